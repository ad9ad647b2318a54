"""Forges violations in copies of one simulated cluster, because starting a cluster costs more than most forgeries."""

from __future__ import annotations

import gc
import os
import traceback
import warnings
from collections.abc import Callable
from typing import TypeVar

from barnabas.simulation.oracle import Violation

Cluster = TypeVar("Cluster")


def assert_found(invariant: str, forge: Callable[[Cluster], None], cluster: Cluster) -> None:
    """Assert that the forgery violates this invariant. It runs in a fork, so the cluster stays as it is."""
    reading, writing = os.pipe()
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the child needs no other thread
        child = os.fork()
    if not child:
        try:
            gc.disable()
            with open(writing, "w") as pipe:
                pipe.write(_outcome(forge, cluster))
        finally:
            os._exit(0)
    os.close(writing)
    with open(reading) as pipe:
        outcome = pipe.read()
    os.waitpid(child, 0)
    assert outcome.startswith(f"{invariant} at "), outcome


def _outcome(forge: Callable[[Cluster], None], cluster: Cluster) -> str:
    try:
        forge(cluster)
    except Violation as violation:
        return str(violation)
    except Exception:  # noqa: BLE001  # the parent shows it
        return traceback.format_exc()
    return "no violation was found"
