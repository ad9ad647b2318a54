"""A quorum with slow disks and slow links still elects a leader, within a few epochs.

An election takes two consecutive flushes and two messages. If voters start a new election before that time has passed,
each candidate replaces the one before, and none wins while the machines are slow. A run of `chaos` on a busy machine
needed 342 epochs in 31 s.
"""

from __future__ import annotations

import pytest

from barnabas.actors.messages.replication import Fetch
from barnabas.simulation.state_views import raft_of
from barnabas.simulation.world import Perfect
from support.scenes.voter_scene import Voter1
from support.worlds.raft_world import RaftWorld

MS = 1000


class Slow(Perfect):
    """A network on which every message takes this long."""

    def __init__(self, us: int) -> None:
        self._us = us

    def delays(self, source: str, target: str, size: int, now: int) -> tuple[int, ...]:
        return (self._us,)


def slow_quorum(seed: int, flush_ms: int, message_ms: int) -> tuple[RaftWorld, str]:
    """Return three voters with some committed records, and their leader."""
    quorum = RaftWorld(seed, 3)
    quorum.world.network = Slow(message_ms * MS)
    quorum.world.flush_time = lambda host: flush_ms * MS
    quorum.start()
    assert quorum.world.run_while(lambda: quorum.quorum.true_hw < 20, 20_000 * MS)
    [leader] = [name for name in quorum.names if (raft := raft_of(quorum.world.hosts[name])) and raft.leading]
    return quorum, leader


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(("flush_ms", "message_ms"), [(1, 1), (60, 10), (100, 20), (200, 40), (400, 50)])
def test_a_leader_that_died_is_replaced_in_a_few_epochs(seed: int, flush_ms: int, message_ms: int) -> None:
    quorum, leader = slow_quorum(seed, flush_ms, message_ms)
    before = max(quorum.quorum.leaders)
    quorum.world.crash(leader)
    began, goal = quorum.world.now, quorum.quorum.true_hw + 5
    assert quorum.world.run_while(lambda: quorum.quorum.true_hw < goal, 20_000 * MS), "nobody leads"
    assert (quorum.world.now - began) // MS <= 600 + 20 * (flush_ms + message_ms)
    assert max(quorum.quorum.leaders) - before <= 6


def test_a_quorum_whose_elections_were_lost_for_long_does_not_wait_for_long() -> None:
    quorum, leader = slow_quorum(1, 1, 1)
    [other, third] = [name for name in quorum.names if name != leader]
    quorum.world.crash(third)
    quorum.world.crash(leader)
    quorum.world.run_until(quorum.world.now + 60_000 * MS)
    quorum.world.start(third)
    began, goal = quorum.world.now, quorum.quorum.true_hw + 5
    assert quorum.world.run_while(lambda: quorum.quorum.true_hw < goal, 20_000 * MS)
    assert (quorum.world.now - began) // MS <= 1_300, f"{other} waited too long"


def test_a_voter_repeats_its_fetch_when_the_leader_has_not_heard_from_it():
    """After a pause the voter's own timer would wait for seconds, and its metadata would be that much behind."""
    voter = Voter1()
    voter.follow(2, 1)
    voter.sync()
    [lost] = voter.ctx.drain(Fetch)
    voter.follow(2, 1)
    assert voter.ctx.drain(Fetch) == [lost]
