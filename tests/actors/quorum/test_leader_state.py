"""The quorum's leader judges a follower's log that ends where the leader's own log begins, at a snapshot."""

from __future__ import annotations

import pytest

from barnabas.actors.kernel import Address, Millis
from barnabas.actors.messages.envelope import METADATA
from barnabas.actors.messages.replication import Fetch, Fetched, FetchPartition
from barnabas.actors.quorum.config import RaftConfig
from barnabas.actors.quorum.leader_state import LeaderState
from barnabas.actors.quorum.log import LogBase
from barnabas.actors.quorum.voters import VoterSet
from barnabas.storage.disk.interface import Generation
from support.logs import flush, grow, new_log
from support.recording import Recording
from support.scenes.voter_scene import VOTERS


@pytest.mark.parametrize(("last_epoch", "diverging"), [(2, None), (1, (1, 2))])
def test_a_log_that_ends_where_the_snapshot_does_fits_only_if_its_last_record_is_of_that_epoch(
    last_epoch: int, diverging: tuple[int, int] | None
) -> None:
    """Otherwise the last record was never committed, and a follower that kept it would apply it after a restart."""
    ctx = Recording("c1/controller")
    log = new_log()
    grow(log, "ab", 1)
    grow(log, "cdef", 2)
    flush(log)
    log.advance_start(3)
    voters = VoterSet(VOTERS)
    term = LeaderState(RaftConfig(1, "cluster", "d1", voters), voters, log, 2, Generation(0), Millis(0))
    wanted = FetchPartition(METADATA, 2, 3, last_epoch, 3, 0)
    progress = term.on_fetch(
        Address("c2/controller"), Fetch(1, 2, -1, "d2", 0, 0, 100, [wanted]), LogBase(3, 2), 3, ctx
    )
    assert progress is (diverging is None)
    answers = [answer.partitions[0].diverging for answer in ctx.drain(Fetched)]
    assert answers == ([] if diverging is None else [diverging])
