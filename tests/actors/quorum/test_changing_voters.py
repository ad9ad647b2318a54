"""How one controller counts the voters in its log, and treats controllers that are not among them (KIP-853)."""

from __future__ import annotations

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Payload
from barnabas.actors.messages.envelope import METADATA
from barnabas.actors.messages.quorum import BeginEpoch, Vote, Voted
from barnabas.actors.messages.replication import Fetch, Fetched, FetchedPartition, FetchingController, FetchPartition
from barnabas.actors.metadata.codec import encode_records
from barnabas.actors.metadata.records import VotersChanged
from barnabas.actors.metadata.voter_addresses import locate
from barnabas.actors.quorum.voters import Voter
from support.scenes.voter_scene import VOTERS, Voter1


def answer(voter: Voter1, **fields: object) -> None:
    """Answer the voter's last fetch as its leader."""
    voter.sync()
    fetch = voter.ctx.drain(Fetch)[-1]
    part = FetchedPartition(METADATA, ErrorCode.NONE, voter.raft.epoch, 0, 0, **fields)
    voter.hear(Fetched(fetch.id, ErrorCode.NONE, 0, 0, [part]))
    voter.sync()


def with_voters(*numbers: int) -> Voter1:
    """Return a follower whose log has these voters in an uncommitted record."""
    voter = Voter1()
    voter.follow(2, 1)
    record = VotersChanged({number: Voter(f"c{number}", f"d{number}") for number in numbers})
    answer(voter, records=Payload(encode_records([record], leader_epoch=1)))
    return voter


def observe(leader: Voter1, number: int, offset: int, cluster: str = "cluster") -> list[FetchedPartition]:
    wanted = FetchPartition(METADATA, leader.raft.epoch, offset, leader.raft.epoch if offset else -1, offset, 0)
    leader.hear(Fetch(1, number, -1, "new disk", 0, 0, 250, [wanted], [], FetchingController(cluster, "c9", "")))
    return [fetched.partitions[0] for fetched in leader.ctx.drain(Fetched)]


def test_a_set_counts_from_its_append_also_after_a_restart_and_not_after_its_truncation() -> None:
    voter = with_voters(1, 2, 3, 4)
    assert (sorted(voter.raft.voters), voter.raft.hw) == ([1, 2, 3, 4], 0)
    voter.power()
    assert sorted(voter.raft.voters) == [1, 2, 3, 4]
    voter.follow(3, 2)
    answer(voter, diverging=(-1, 0))
    assert (voter.raft.voters, voter.raft.log_end) == (VOTERS, 0)


def test_an_observer_only_asks_for_the_leader_but_votes_if_it_is_asked() -> None:
    voter = with_voters(2, 3)
    voter.time_out()
    assert [(vote.pre, vote.voter_directory_id) for vote in voter.ctx.drain(Vote)] == [(True, "")] * 2
    voter.voted(2, 3, pre=True)
    assert voter.raft.epoch == 1
    assert voter.vote(2, last_epoch=1, end=1)


def test_a_voter_votes_for_a_stranger_and_follows_it_at_the_address_that_it_names() -> None:
    voter = Voter1()
    assert voter.vote(5, candidate=7)
    voter.hear(BeginEpoch("cluster", 5, 7, "d7", "c7"))
    assert [to for to, message in voter.ctx.sent if isinstance(message, Fetch)] == ["c7/controller"]


def test_two_disks_with_one_id_do_not_both_get_the_vote_also_after_a_restart() -> None:
    voter = Voter1()
    assert voter.vote(5)
    voter.power()
    voter.hear(Vote("cluster", False, 5, 2, "new disk", 1, "d1", 0, 0))
    voter.sync()
    assert [reply.granted for reply in voter.ctx.drain(Voted)] == [False]
    assert voter.vote(5)


def test_a_new_disk_gets_only_committed_records_and_commits_nothing() -> None:
    leader = Voter1().elect()
    leader.sync()
    assert (observe(leader, 2, 0), observe(leader, 2, 1), leader.raft.hw) == ([], [], 0)
    leader.fetched(3, 1, leader.raft.epoch)
    leader.ctx.drain(Fetched)
    assert [part.records is not None for part in observe(leader, 2, 0)] == [True]
    assert observe(leader, 2, 0, cluster="another") == []


def test_the_cluster_file_wins_and_the_log_adds_what_the_file_lacks() -> None:
    assert locate(VOTERS, {1: "c1", 2: "moved"}, {2: "pub"}) == {**VOTERS, 2: Voter("moved", "d2", "pub")}
    assert locate(VOTERS, {7: "c7"}, {}) == VOTERS
