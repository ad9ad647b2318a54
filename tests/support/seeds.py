"""The seeds of simulations: the first few run with the other tests, and the rest only in the search."""

from __future__ import annotations

import os

import pytest
from hypothesis import settings

from barnabas.simulation.swarm import Shape

LIGHT = Shape(partitions=3, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=100)
"""For runs about another workload than the plain writes, which would take most of their processor time."""


def seeds(always: int, in_all: int, *, also: int | None = None, long: bool = False) -> list[object]:
    """Parameters of a test. The seed `also` runs with the first few. With `long`, these are long tests.
    `BARNABAS_SEEDS=100:200` names other seeds, which then all run.
    """
    chosen = os.environ.get("BARNABAS_SEEDS")
    if chosen:
        first, _, last = chosen.partition(":")
        return list(range(int(first), int(last)))
    first_tier = [pytest.mark.long] if long else []
    first_few = {*range(always), also}
    return [pytest.param(seed, marks=first_tier if seed in first_few else pytest.mark.search) for seed in range(in_all)]


def further(*chosen: object) -> list[object]:
    """Parameters that only the search runs, for a test whose seeds do not count from 0."""
    return [pytest.param(seed, marks=pytest.mark.search) for seed in chosen]


def examples(in_search: int) -> int:
    """`max_examples` of a property that needs many. The other tiers draw the same share of them as of the usual 100."""
    return in_search * settings().max_examples // 100
