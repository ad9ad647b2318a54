"""The voters of a fork do not wait for a leader when they start, and still disturb none."""

import pytest

from barnabas.simulation.state_views import raft_of
from barnabas.simulation.world import Perfect
from support.worlds.raft_world import RaftWorld


@pytest.fixture(params=range(3))
def voters(request):
    made = RaftWorld(request.param, pre_vote_at_start=True)
    made.world.network = Perfect()
    made.world.flush_time = lambda host: 1000
    made.start()
    assert made.converge() is None
    return made


def test_voters_that_start_together_have_a_leader_before_the_election_timeout(voters):
    epoch = max(voters.quorum.leaders)
    for step in (voters.world.crash, voters.world.start):
        for name in voters.names:
            step(name)
    assert voters.world.run_while(lambda: max(voters.quorum.leaders) == epoch, 290_000)


def test_a_follower_that_starts_alone_causes_no_election(voters):
    epoch = max(voters.quorum.leaders)
    follower = next(name for name in voters.names if not raft_of(voters.world.hosts[name]).leading)
    voters.world.crash(follower)
    voters.world.start(follower)
    assert voters.converge() is None
    assert max(voters.quorum.leaders) == epoch
