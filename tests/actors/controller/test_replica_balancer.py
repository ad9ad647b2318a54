"""Reassignment plans: how many replicas move when brokers join and leave, within the limits of consistent hashing."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from barnabas.actors.controller.placement import Candidate, place
from barnabas.actors.controller.replica_balancer import extended, rebalanced
from barnabas.bench.placement import by_ring, candidates, measure, most, row, share_moved, share_of

PAGE = Path(__file__).resolve().parents[3] / "docs" / "internals" / "performance.md"


@pytest.mark.parametrize("brokers", [3, *(pytest.param(more, marks=pytest.mark.long) for more in (4, 10, 100))])
def test_ten_thousand_partitions_move_as_little_as_promised(brokers: int) -> None:
    figures = measure(brokers)
    assert max(figures.most, figures.added_most, figures.removed_most) <= 1.25
    assert figures.added <= 1.5 / (brokers + 1)
    assert figures.removed == figures.removed_own
    assert row(figures) in PAGE.read_text(), f"docs/internals/performance.md says something else than {row(figures)}"


def test_a_cluster_that_grows_one_by_one_and_shrinks_again_keeps_the_promise_at_every_step() -> None:
    sets = by_ring(range(1, 4), 20, 50)
    for brokers in range(4, 13):
        after = {**sets, **rebalanced(sets, candidates(range(1, brokers + 1)))}
        assert share_moved(sets, after) <= 1.5 / brokers
        assert most(after, brokers) <= 1.25
        sets = after
    for gone in range(1, 9):
        after = {**sets, **rebalanced(sets, candidates(range(gone + 1, 13)))}
        assert share_moved(sets, after) == share_of(gone, sets)
        assert most(after, 12 - gone) <= 1.25
        sets = after


def test_a_plan_that_was_carried_out_leaves_nothing_to_do() -> None:
    sets = by_ring(range(1, 4), 10, 30)
    done = {**sets, **rebalanced(sets, candidates(range(1, 6)))}
    assert rebalanced(done, candidates(range(1, 6))) == {}


def test_half_a_plan_goes_on_where_it_was() -> None:
    sets = by_ring(range(1, 4), 10, 30)
    plan = rebalanced(sets, candidates(range(1, 5)))
    half = {**sets, **dict(list(plan.items())[: len(plan) // 2])}
    whole = {**half, **rebalanced(half, candidates(range(1, 5)))}
    assert share_moved(sets, whole) <= 1.5 / 4
    assert most(whole, 4) <= 1.25


def test_a_new_broker_leads_its_share() -> None:
    sets = by_ring(range(1, 4), 1, 60)
    after = {**sets, **rebalanced(sets, candidates(range(1, 5)))}
    leaders = Counter(members[0] for members in after.values())
    assert max(leaders.values()) - min(leaders.values()) <= 1


def test_without_leaders_only_what_must_move_is_in_the_plan() -> None:
    sets = by_ring(range(1, 5), 10, 30)
    plan = rebalanced(sets, candidates(range(2, 5)), leaders=False)
    assert set(plan) == {key for key, members in sets.items() if 1 in members}


@settings(max_examples=60)
@given(st.integers(1, 8), st.integers(0, 3), st.integers(1, 3), st.integers(1, 40), st.data())
def test_whatever_there_is_sets_stay_sets_and_racks_are_spread(
    brokers: int, racks: int, replication: int, partitions: int, data: st.DataObject
) -> None:
    replication = min(replication, brokers)
    before = [Candidate(n, f"r{n % racks}" if racks else "") for n in range(1, brokers + 1)]
    sets: dict[tuple[str, int], tuple[int, ...]] = {
        ("orders", index): members
        for index, members in enumerate(place("orders", range(partitions), replication, before))
    }
    stay = data.draw(st.sets(st.integers(1, brokers + 2), min_size=replication))
    after = [Candidate(n, f"r{n % racks}" if racks else "") for n in sorted(stay)]
    whole = {**sets, **rebalanced(sets, after)}
    rack_of = {candidate.broker: candidate.rack for candidate in after}
    for members in whole.values():
        assert len(set(members)) == replication
        assert set(members) <= stay
        if racks:
            assert len({rack_of[broker] for broker in members}) == min(replication, len(set(rack_of.values())))


@pytest.mark.parametrize("brokers", [3, 5])
def test_more_replicas_keep_the_old_ones_and_share_load_and_leaders(brokers: int) -> None:
    sets = {(f"topic-{number}", 0): (1,) for number in range(60)}
    plan = extended(sets, sorted(sets), 3, candidates(range(1, brokers + 1)))
    assert all(1 in replicas and len(set(replicas)) == 3 for replicas in plan.values())
    load = Counter(broker for replicas in plan.values() for broker in replicas if broker != 1)
    assert max(load.values()) <= 1.25 * 120 / (brokers - 1)
    assert set(Counter(replicas[0] for replicas in plan.values()).values()) == {60 // brokers}


def test_more_replicas_go_to_other_racks() -> None:
    sets = {("topic", index): (1,) for index in range(20)}
    plan = extended(sets, sorted(sets), 2, [Candidate(1, "a"), Candidate(2, "a"), Candidate(3, "b")])
    assert {frozenset(replicas) for replicas in plan.values()} == {frozenset({1, 3})}
