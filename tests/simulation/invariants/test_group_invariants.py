"""Every check of groups can fail: each test forges a violation in a small cluster without faults."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.coordinator_shard import GroupCoordinatorShard
from barnabas.actors.groups.records import Member, MemberState, OffsetValue
from barnabas.actors.kernel import Incarnation, Message
from barnabas.actors.messages.envelope import Envelope, Partition, TopicId
from barnabas.actors.messages.group_admin import DeleteGroup, GroupDeleted
from barnabas.actors.messages.groups import GroupHeartbeatDone
from barnabas.actors.messages.offsets import (
    CommitOffsets,
    CommittedOffset,
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetOutcome,
    OffsetsCommitted,
    OffsetsFetched,
)
from barnabas.simulation.invariants.groups import _Commit
from barnabas.simulation.scenarios.groups import GroupStage
from barnabas.simulation.state_views import coordinator_of
from barnabas.simulation.workloads.group_application import GROUP
from barnabas.simulation.world import Host
from support.forgeries import assert_found


class Calm:
    """A stable group of three members, and short names for its parts."""

    def __init__(self) -> None:
        self.stage = GroupStage(1)
        self.stage.open()
        self.stage.until(self.owned)  # the group is stable before its members know it
        found = coordinator_of(self.stage.world, GROUP)
        assert found is not None
        self.host: Host = found.host
        self.shard: GroupCoordinatorShard = found.shard
        group = self.shard.groups[GROUP]
        assert group.consumer is not None
        self.consumer = group.consumer
        self.offsets = group.offsets
        self.first, self.second, *_ = self.consumer.members

    def owned(self) -> bool:
        """Return whether each member knows its own partitions."""
        return all(self.client(name).coordinator.member.owned for name in self.stage.members)

    def member(self, name: str) -> Member:
        return self.consumer.members[name]

    def put(self, name: str, **changes: object) -> None:
        self.consumer.members[name] = replace(self.member(name), **changes)

    def partition(self) -> Partition:
        """Return a partition with an acknowledged commit."""
        return next(iter(self.stage.checker._acked[GROUP]))

    def look(self) -> None:
        self.stage.checker._looked[self.host.name, self.shard.log.partition, self.shard.log.leader_epoch] = (-1, True)
        self.stage.oracle.look(self.stage.world, self.host)

    def client(self, name: str) -> Any:
        node = self.stage.world.hosts[name].node
        assert node is not None
        return node.actors["consumer"]

    def hears(self, body: Message) -> None:
        """The coordinator receives this message from the client `x`."""
        envelope = Envelope(1, "x/y", Incarnation(1), "groups", Incarnation(1), body)
        self.stage.oracle.delivered(self.stage.world, self.host.name, envelope)

    def says(self, body: Message) -> None:
        """The coordinator sends this message to the client `x`."""
        envelope = Envelope(1, f"{self.host.name}/groups", Incarnation(1), "y", Incarnation(1), body)
        self.stage.oracle.sent(self.stage.world, self.host.name, "@x#1", envelope)


def g1(calm: Calm) -> None:
    calm.put(calm.first, revoking=calm.member(calm.second).assigned, state=MemberState.UNREVOKED)
    calm.look()


def g2(calm: Calm) -> None:
    mine, others = calm.client("m1"), calm.client("m2")
    mine.coordinator.member.owned.update(dict.fromkeys(others.coordinator.member.owned))
    calm.stage.oracle.look(calm.stage.world, calm.stage.world.hosts["m1"])


def g3_twice(calm: Calm) -> None:
    both = calm.member(calm.first).target | calm.member(calm.second).target
    calm.put(calm.first, target=both, state=MemberState.UNRELEASED)
    calm.look()


def g3_nobody(calm: Calm) -> None:
    calm.put(calm.first, target=frozenset(), assigned=frozenset())
    calm.look()


def g3_unwanted(calm: Calm) -> None:
    calm.put(calm.first, topics=("another",))
    calm.look()


def g4_reached(calm: Calm) -> None:
    other = calm.member(calm.second).assigned
    calm.put(calm.second, assigned=frozenset())
    calm.put(calm.first, assigned=calm.member(calm.first).assigned | other)
    calm.look()


def g4_told(calm: Calm) -> None:
    for epoch in (5, 4):
        calm.says(GroupHeartbeatDone(1, ErrorCode.NONE, "", "a member", epoch))


def g4_believed(calm: Calm) -> None:
    calm.client("m1").coordinator.member.epoch -= 1
    calm.stage.oracle.look(calm.stage.world, calm.stage.world.hosts["m1"])


def _commit(calm: Calm, member: str, epoch: int) -> None:
    partition = calm.partition()
    calm.hears(CommitOffsets(1, GROUP, -1, member, epoch, [NewOffset(partition, 3, -1, "forged")]))
    calm.says(OffsetsCommitted(1, ErrorCode.NONE, "", [OffsetOutcome(partition)]))


def g5_stranger(calm: Calm) -> None:
    _commit(calm, "stranger", 3)


def _commit_late(calm: Calm, *, owns: bool, got_epochs_ago: int) -> None:
    """A member commits in its previous epoch. That is valid only for a partition that it has owned since then."""
    epoch, partition = calm.member(calm.first).epoch, calm.partition()
    assigned = frozenset([partition] if owns else [])
    calm.put(calm.first, assigned=assigned, kept_since={partition: epoch - got_epochs_ago})
    _commit(calm, calm.first, epoch - 1)


def g5_late(calm: Calm) -> None:
    _commit_late(calm, owns=True, got_epochs_ago=0)


def g5_lost(calm: Calm) -> None:
    _commit_late(calm, owns=False, got_epochs_ago=1)


def g5_outsider(calm: Calm) -> None:
    _commit(calm, "", -1)


def g6_not_written(calm: Calm) -> None:
    _commit(calm, calm.first, calm.member(calm.first).epoch)


def _told(calm: Calm, offset: int) -> None:
    partition = calm.partition()
    calm.hears(FetchOffsets(1, GROUP, 1 << 30, [partition]))
    calm.says(OffsetsFetched(1, ErrorCode.NONE, "", [CommittedOffset(partition, offset=offset)]))


def g6_forgotten(calm: Calm) -> None:
    _told(calm, -1)


def g6_another(calm: Calm) -> None:
    _told(calm, 0)


def _noted(calm: Calm) -> OffsetValue:
    """Return the first of several commits with metadata. Only applications add metadata to commits."""
    commits = calm.stage.checker._commits[GROUP, calm.partition()]

    def noted() -> list[OffsetValue]:
        return [each.value for each in commits if each.value.metadata]

    calm.stage.until(lambda: len(noted()) > 2)
    return noted()[0]


def g6_again(calm: Calm) -> None:
    calm.offsets[calm.partition()] = replace(_noted(calm), stamp=1)
    calm.look()


def g6_deleted(calm: Calm) -> None:
    """An offset comes back after its group was deleted."""
    calm.hears(DeleteGroup(2, GROUP, -1))
    calm.says(GroupDeleted(2, ErrorCode.NONE, ""))
    kept = calm.offsets[calm.partition()]
    calm.hears(FetchOffsets(1, GROUP, 1 << 30, [calm.partition()]))
    answer = CommittedOffset(calm.partition(), offset=kept.offset, metadata=kept.metadata)
    calm.says(OffsetsFetched(1, ErrorCode.NONE, "", [answer]))


def g7_on_request(calm: Calm) -> None:
    """The request may only delete the offset of a topic that nobody reads."""
    calm.hears(DeleteOffsets(2, GROUP, -1, [Partition(TopicId("other"), 0)]))
    g7(calm)


def g6_refused_deletion(calm: Calm) -> None:
    calm.hears(DeleteGroup(2, GROUP, -1))
    g6_forgotten(calm)


def g7(calm: Calm) -> None:
    calm.offsets.clear()
    calm.look()


def g8_members(calm: Calm) -> None:
    calm.shard.settings = replace(calm.shard.settings, max_members=2)
    calm.look()


def g8_words(calm: Calm) -> None:
    calm.put(calm.first, metadata=b"x" * 1_100_000)
    calm.look()


def g9(calm: Calm) -> None:
    calm.offsets[calm.partition()] = OffsetValue(10**6, -1, "", 1)
    calm.look()


def gl2(calm: Calm) -> None:
    calm.shard.log.loaded = False
    calm.stage.oracle.at_rest(calm.stage.world)


FORGES: tuple[Callable[[Calm], None], ...] = (
    g1, g2, g3_twice, g3_nobody, g3_unwanted, g4_reached, g4_told, g4_believed, g5_stranger, g5_late, g5_outsider,
    g5_lost, g6_not_written, g6_forgotten, g6_another, g6_again, g6_deleted, g6_refused_deletion, g7,
    g7_on_request, g8_members, g8_words, g9, gl2,
)  # fmt: skip
FORGED = [(forge.__name__.partition("_")[0].upper(), forge) for forge in FORGES]


@pytest.fixture(scope="module")
def shared() -> Calm:
    return Calm()


@pytest.mark.parametrize(("invariant", "forge"), FORGED, ids=[forge.__name__ for forge in FORGES])
def test_a_forged_violation_is_found(invariant: str, forge: Callable[[Calm], None], shared: Calm) -> None:
    assert_found(invariant, forge, shared)


def test_calm_groups_break_no_promise_and_test_most() -> None:
    stage = GroupStage(2, {"max_members": 3, "classic": 2})
    stage.open()
    stage.wait(3)
    assert {"G1", "G2", "G3", "G4", "G8", "G9"} <= {name for name, count in stage.oracle.premises.items() if count}


def test_of_commits_with_one_value_that_which_is_committed_is_acknowledged_and_not_a_later_copy() -> None:
    calm = Calm()
    checker, log = calm.stage.checker, calm.shard.log
    value = OffsetValue(3, -1, "forged", 1)
    commits = checker._commits[GROUP, calm.partition()]
    commits += [_Commit(end, log.leader_epoch, value) for end in (log.hw, log.hw + 5)]
    _commit(calm, calm.first, calm.member(calm.first).epoch)
    assert checker._acked[GROUP][calm.partition()][-1].end == log.hw


def test_a_commit_that_a_coordinator_writes_whose_term_is_over_takes_no_group_back() -> None:
    """Found by seed 413: a paused coordinator continued within its lease, and accepted a commit that its successor
    already had.
    """
    calm = Calm()
    log, noted = calm.shard.log, _noted(calm)
    calm.stage.checker._terms[log.partition] = log.leader_epoch + 1
    known = len(calm.stage.checker._commits[GROUP, calm.partition()])
    calm.offsets[calm.partition()] = replace(noted, stamp=1)
    calm.look()
    assert len(calm.stage.checker._commits[GROUP, calm.partition()]) == known


def test_a_group_may_have_members_and_no_record() -> None:
    """Found by seed 854428741531866: a coordinator stores classic members only after their first round."""
    calm = Calm()
    del calm.shard.groups[GROUP]
    assert not calm.stage.checker._may_read(calm.shard, GROUP, [calm.partition()])
