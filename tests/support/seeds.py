"""The seeds of simulations: the first few run with the other tests, and the rest only in the search."""

from __future__ import annotations

import os

import pytest


def seeds(always: int, in_all: int, *, long: bool = False) -> list[object]:
    """Parameters of a test. With `long`, the first few are long tests. `BARNABAS_SEEDS=100:200` names other seeds,
    which then all run.
    """
    chosen = os.environ.get("BARNABAS_SEEDS")
    if chosen:
        first, _, last = chosen.partition(":")
        return list(range(int(first), int(last)))
    first_tier = [pytest.mark.long] if long else []
    return [pytest.param(seed, marks=first_tier if seed < always else pytest.mark.search) for seed in range(in_all)]
