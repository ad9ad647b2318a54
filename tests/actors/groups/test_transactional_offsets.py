"""Offsets inside a transaction. The test plays the transaction coordinator, which is on the broker `b2`."""

import pytest

from barnabas.actors.coordinator.coordinator import MetadataShared
from barnabas.actors.coordinator.runtime import PATIENCE_MS
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.groups import TransactionalOffsetsDropped
from barnabas.actors.groups import offsets as plain
from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.groups.transactional_offsets import (
    CHECK_MS,
    MAX_TRANSACTIONAL_BYTES,
    RECORD_BYTES,
    REMEMBER_MS,
    VERIFY_MS,
)
from barnabas.actors.messages.classic_groups import JoinGroup, JoinProtocol
from barnabas.actors.messages.envelope import Partition, TopicName
from barnabas.actors.messages.group_admin import DeleteGroup, GroupDeleted
from barnabas.actors.messages.offsets import (
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from barnabas.actors.messages.transactions import (
    CheckTransaction,
    CommitOffsetsInTransaction,
    EndOffsets,
    OffsetsEnded,
    TransactionAnswer,
    VerifyTransaction,
)
from barnabas.actors.metadata.follower import MetadataFollower
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.internal_topics import MAX_CHANGE_BYTES, TRANSACTIONS
from barnabas.actors.metadata.records import BrokerRegistered, BrokerUnfenced, PartitionCreated, TopicCreated
from barnabas.storage.records.markers import TRANSACTIONAL_IDS
from support.limits import at_limit
from support.scenes.group_scene import ORDERS, Scene

COORDINATOR, PRODUCER = "b2/transactions", "@p/client"
ADA, BOB = TRANSACTIONAL_IDS[:2]
FIRST, SECOND = Partition(ORDERS.id, 0), Partition(ORDERS.id, 1)
NONE, UNSTABLE = ErrorCode.NONE, ErrorCode.UNSTABLE_OFFSET_COMMIT


class Transactions(Scene):
    def __init__(self, *arguments, level=2):
        super().__init__(*arguments)
        self.ctx.levels.store(level, self.ctx.disk)

    def begin(self):
        super().begin()
        image = MetadataImage()
        broker = [BrokerRegistered(2, 1, "directory", "b2", ""), BrokerUnfenced(2, 0)]
        image.apply([*broker, TopicCreated("T", TRANSACTIONS), PartitionCreated(Partition("T", 0), [2], [2], 2)], 0)
        self.hear(MetadataShared(MetadataFollower("cluster", None, image)))
        self.sleep(0)  # the log is read in pieces

    def questions(self, kind):
        return [message for to, message in self.answers if to == COORDINATOR and isinstance(message, kind)]

    def send(self, offset, producer=ADA, **said):
        """Send a commit, and return the question that it causes."""
        fields = {"member": "", "epoch": -1, "offsets": [NewOffset(FIRST, offset)]} | said
        self.hear(CommitOffsetsInTransaction(offset, "g", -1, "t", producer, 0, **fields), PRODUCER)
        return self.questions(VerifyTransaction)[-1]

    def answer(self, question, number=-1, error=NONE):
        self.hear(TransactionAnswer(question.id, error, number=number), COORDINATOR)
        return self.newest(PRODUCER, OffsetsCommitted)

    def add(self, offset, number=1, producer=ADA, **said):
        return self.answer(self.send(offset, producer, **said), number).error

    def finish(self, number=1, producer=ADA, *, commit=True):
        self.hear(EndOffsets(number, "g", -1, producer, 0, commit, number), COORDINATOR)

    def stable(self, partition=FIRST):
        [found] = self.ask(FetchOffsets(1, "g", -1, [partition], require_stable=True), OffsetsFetched).offsets
        return found.error or found.offset


@pytest.fixture
def scene():
    return Transactions()


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize(("commit", "expected"), [(True, 7), (False, 3)])
def test_offsets_count_when_their_transaction_commits(scene, commit, expected, fails_over):
    scene.commit_offset(3)
    assert scene.add(7) is NONE
    if fails_over:
        scene.begin()
    assert (scene.offset(), scene.stable(), scene.stable(SECOND)) == (3, UNSTABLE, -1)
    scene.finish(commit=commit)
    assert scene.newest(COORDINATOR, OffsetsEnded).error is NONE
    assert scene.offset() == scene.stable() == expected
    scene.begin()
    assert scene.stable() == expected


def test_the_end_and_a_stable_offset_wait_for_the_replicas(scene):
    scene.add(7)
    scene.held = True
    scene.finish()
    scene.hear(FetchOffsets(1, "g", -1, [FIRST], require_stable=True), "@r/client")
    assert scene.offset() == -1
    assert scene.newest(COORDINATOR, OffsetsEnded) is scene.newest("@r/client", OffsetsFetched) is None
    scene.commit()
    assert scene.newest(COORDINATOR, OffsetsEnded).error is NONE
    assert scene.newest("@r/client", OffsetsFetched).offsets[0].offset == 7


@pytest.mark.parametrize("used", [False, True])
def test_a_replaced_coordinator_that_still_has_its_lease_returns_no_stable_offset(scene, used):
    scene.commit_offset(3)
    if used:
        scene.add(7)
        scene.finish()
    scene.held = True  # its followers fetch from its successor
    scene.hear(FetchOffsets(1, "g", -1, [FIRST], require_stable=True), "@r/client")
    assert scene.newest("@r/client", OffsetsFetched) is None
    scene.sleep(PATIENCE_MS)
    assert scene.newest("@r/client", OffsetsFetched).error is ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_the_proof_for_a_stable_offset_has_no_text_of_the_client(scene):
    before = len(scene.batches)
    scene.ask(FetchOffsets(1, "reader" * 10, -1, [FIRST], require_stable=True), OffsetsFetched)
    [(_, _, proof)] = scene.batches[before:]
    assert b"reader" not in proof


def test_a_stable_offset_of_an_unknown_group_makes_no_group(scene):
    assert scene.stable() == -1
    scene.begin()
    assert scene.ask(DeleteGroup(1, "g", -1), GroupDeleted).error is ErrorCode.GROUP_ID_NOT_FOUND


def test_a_late_end_leaves_the_next_transaction_alone(scene):
    scene.add(7)
    scene.finish()
    scene.add(9, number=2)
    end = scene.end
    scene.finish()
    assert scene.end > end, "only a write proves that this broker is still the coordinator"
    assert (scene.offset(), scene.stable()) == (7, UNSTABLE)
    scene.finish(2, commit=False)
    scene.finish(1)
    assert scene.stable() == 7 and scene.add(9, number=2) is ErrorCode.COORDINATOR_NOT_AVAILABLE


@pytest.mark.parametrize("fails_over", [False, True])
def test_a_verification_is_void_after_the_end_of_its_transaction(scene, fails_over):
    """An abort by a timeout or a person can overtake the consent. Clients would stop after INVALID_TXN_STATE."""
    scene.finish(commit=False)
    if fails_over:
        scene.begin()
    assert scene.add(7) is ErrorCode.COORDINATOR_NOT_AVAILABLE and "g" not in scene.shard.groups


def test_an_ended_number_outlives_its_group_and_then_expires(scene):
    scene.add(7)
    scene.finish()
    assert scene.ask(DeleteGroup(1, "g", -1), GroupDeleted).error is NONE
    scene.begin()
    scene.sleep(REMEMBER_MS - 1)
    assert scene.shard.states.ended
    scene.sleep(1)
    scene.begin()
    assert not scene.shard.states.ended


@pytest.mark.parametrize("order", [(ADA, BOB), (BOB, ADA)])
def test_the_offset_that_was_written_later_wins(scene, order):
    scene.add(7, producer=ADA)
    scene.add(5, producer=BOB)
    for producer in order:
        scene.finish(producer=producer)
    assert scene.stable() == 5
    scene.add(9, number=2)
    scene.commit_offset(8)
    scene.finish(2)
    assert scene.stable() == 8


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH),
        (ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.TRANSACTION_ABORTABLE),
        (ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.CONCURRENT_TRANSACTIONS),
        (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ],
)
def test_nothing_is_written_without_a_verification(scene, error, expected):
    assert scene.answer(scene.send(7), error=error).error is expected and scene.end == 0


def test_a_commit_without_an_answer_of_the_transaction_coordinator_gets_a_retriable_error(scene):
    question = scene.send(7)
    scene.sleep(VERIFY_MS)
    assert scene.answer(question, 1).error is ErrorCode.COORDINATOR_NOT_AVAILABLE and scene.end == 0
    scene.send(8)
    scene.lose()
    assert scene.newest(PRODUCER, OffsetsCommitted).error is ErrorCode.NOT_COORDINATOR


def test_a_late_verification_does_not_set_an_offset_back(scene):
    earlier = scene.send(7)
    assert scene.add(9) is NONE
    scene.answer(earlier, 1)
    scene.finish()
    assert scene.stable() == 9


def test_the_member_is_checked_after_the_verification(scene):
    member = scene.member("a", "orders")
    assert scene.add(5) is scene.add(6, member="a", epoch=member.epoch) is NONE
    assert scene.add(7, member="a", epoch=member.epoch - 1) is ErrorCode.STALE_MEMBER_EPOCH
    question = scene.send(8, member="a", epoch=member.epoch)
    member.beat(member_epoch=-1)
    assert scene.answer(question, 1).error is ErrorCode.UNKNOWN_MEMBER_ID
    scene.finish()
    assert scene.stable() == 6


def test_a_classic_member_commits_during_a_rebalance_but_only_in_its_generation(scene):
    timeouts = {"session_timeout_ms": 9_000, "rebalance_timeout_ms": 9_000}
    join = JoinGroup(1, "g", -1, "", protocol_type="consumer", protocols=[JoinProtocol("range", b"")], **timeouts)
    scene.hear(join, "@a/client")
    live = scene.shard.classic.live("g")
    [member] = live.members
    assert scene.commit_offset(5, member=member, epoch=live.generation).error is ErrorCode.REBALANCE_IN_PROGRESS
    assert scene.add(5, member=member, epoch=live.generation) is NONE
    assert scene.add(6, member=member, epoch=live.generation - 1) is ErrorCode.ILLEGAL_GENERATION
    assert scene.add(7, member="b", epoch=live.generation) is ErrorCode.UNKNOWN_MEMBER_ID


@pytest.mark.parametrize(
    "delete",
    [
        lambda scene: scene.ask(DeleteGroup(1, "g", -1), GroupDeleted),
        lambda scene: scene.ask(DeleteOffsets(1, "g", -1, [FIRST]), OffsetsDeleted),
        lambda scene: scene.move(deleted=[ORDERS]),
    ],
)
def test_a_deletion_takes_the_offsets_of_open_transactions_too(scene, delete):
    scene.add(7)
    delete(scene)
    scene.finish()
    assert scene.newest(COORDINATOR, OffsetsEnded).error is NONE and not scene.shard.groups


def test_a_group_does_not_expire_during_a_transaction():
    scene = Transactions(GroupCoordinatorSettings(retention_ms=60_000, observed_ms=30_000))
    scene.commit_offset(3)
    scene.add(7)
    scene.sleep(100_000)
    scene.finish(commit=False)
    assert scene.stable() == 3
    scene.sleep(30_000)
    assert not scene.shard.groups


def test_offsets_whose_end_was_lost_are_dropped(scene):
    scene.add(7)
    scene.begin()
    scene.sleep(CHECK_MS)
    scene.answer(scene.questions(CheckTransaction)[-1])
    scene.sleep(CHECK_MS)
    assert scene.stable() is UNSTABLE
    scene.add(9, number=2, offsets=[NewOffset(SECOND, 9)])
    scene.answer(scene.questions(CheckTransaction)[-1], error=ErrorCode.INVALID_TXN_STATE)
    assert (scene.stable(), scene.stable(SECOND)) == (-1, UNSTABLE)
    assert [event.offsets for event in scene.ctx.events if isinstance(event, TransactionalOffsetsDropped)] == [1]


def test_the_next_commit_does_not_adopt_offsets_whose_end_was_lost(scene):
    scene.add(7)
    scene.add(9, number=2, offsets=[NewOffset(SECOND, 9)])
    scene.finish(2)
    assert (scene.stable(), scene.stable(SECOND)) == (-1, 9)


def test_nothing_is_written_below_the_cluster_level():
    scene = Transactions(level=1)
    scene.finish()
    assert scene.newest(COORDINATOR, OffsetsEnded).error.retriable and scene.end == 0


def test_offsets_in_transactions_count_for_the_limits_of_groups(monkeypatch):
    monkeypatch.setattr(plain, "MAX_GROUP_OFFSETS", 1)
    scene = Transactions(GroupCoordinatorSettings(max_groups=1))
    scene.add(7)
    assert scene.commit_offset(1, index=1).partitions[0].error is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    assert scene.add(8) is NONE
    scene.finish()
    assert scene.stable() == 8


@pytest.mark.parametrize("metadata", [pytest.param("", marks=pytest.mark.long), "é" * 4_096], ids=["many", "long"])
@at_limit("transactional_offsets.MAX_TRANSACTIONAL_BYTES")
def test_the_end_of_the_largest_transaction_fits_into_a_batch(metadata):
    most = MAX_TRANSACTIONAL_BYTES // (RECORD_BYTES + len(f"g{metadata}".encode()))
    wide = TopicName("W" * 22, "wide", most + 1)
    scene = Transactions(None, [wide])
    *fitting, last = [NewOffset(Partition(wide.id, index), 1 << 62, 1 << 30, metadata) for index in range(most + 1)]
    assert scene.add(1, offsets=fitting) is NONE
    assert scene.add(2, producer=BOB, offsets=[last]) is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    scene.finish()
    assert len(scene.group().offsets) == most and len(scene.batches[-1][2]) < MAX_CHANGE_BYTES


def test_an_earlier_epoch_adds_the_offset_of_a_kept_partition(scene):
    member = scene.member("a", "orders")
    earlier = member.epoch
    scene.member("b", "pens")
    member.beat()
    assert member.epoch > earlier
    assert scene.add(5, member="a", epoch=earlier) is NONE
