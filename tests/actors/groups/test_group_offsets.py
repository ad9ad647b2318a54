"""A coordinator keeps and deletes offsets and whole groups, and the next coordinator finds the same state."""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.offsets import subscribed
from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.messages.coordinator_logs import Committed
from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.messages.group_admin import DeleteGroup, DescribeGroup, GroupDeleted, GroupDescribed
from barnabas.actors.messages.offsets import (
    CommitOffsets,
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from support.scenes.group_scene import HOME, ORDERS, PENS, Scene, everything, settle

# --- Offsets ---


def test_a_member_commits_in_its_epoch_and_nobody_else_does() -> None:
    scene = Scene()
    member = scene.member("a", "orders")
    assert scene.commit_offset(5, member="a", epoch=member.epoch).partitions[0].error is ErrorCode.NONE
    assert scene.offset() == 5
    for said, error in (
        ({"member": "a", "epoch": member.epoch - 1}, ErrorCode.STALE_MEMBER_EPOCH),
        ({"member": "a", "epoch": member.epoch + 1}, ErrorCode.STALE_MEMBER_EPOCH),
        ({"member": "b", "epoch": member.epoch}, ErrorCode.UNKNOWN_MEMBER_ID),
        ({}, ErrorCode.UNKNOWN_MEMBER_ID),
    ):
        refused = scene.commit_offset(7, **said)
        assert (refused.error, refused.partitions) == (error, []) and refused.reason.endswith(".")
    assert scene.offset() == 5


def test_whoever_was_put_out_commits_nothing_any_more() -> None:
    scene = Scene()
    member = scene.member("a", "orders")
    scene.sleep(10_100)
    refused = scene.commit_offset(7, member="a", epoch=member.epoch)
    assert refused.error is ErrorCode.UNKNOWN_MEMBER_ID
    assert scene.offset() == -1


def test_offsets_of_a_group_without_members_are_reset_from_outside() -> None:
    scene = Scene()
    member = scene.member("a", "orders")
    scene.commit_offset(5, member="a", epoch=member.epoch)
    refused = scene.commit_offset(0)
    assert refused.error is ErrorCode.UNKNOWN_MEMBER_ID and "stop its consumers first" in refused.reason
    member.beat(member_epoch=-1)
    assert scene.commit_offset(0).error is ErrorCode.NONE
    assert scene.offset() == 0


def test_a_simple_consumer_commits_without_a_group() -> None:
    scene = Scene()
    assert scene.commit_offset(3).error is ErrorCode.NONE
    assert (scene.offset(), scene.offset(index=1)) == (3, -1)
    assert scene.commit_offset(3, epoch=4).error is ErrorCode.ILLEGAL_GENERATION


@pytest.mark.parametrize(
    ("new", "error", "words"),
    [
        ({"offset": -1}, ErrorCode.OFFSET_OUT_OF_RANGE, "begin at 0"),
        ({"partition": Partition(ORDERS.id, 6)}, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "no orders-6"),
        ({"partition": Partition(TopicId("X"), 0)}, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "no topic"),
        ({"metadata": "x" * 4097}, ErrorCode.OFFSET_METADATA_TOO_LARGE, "4096"),
    ],
)
def test_an_offset_that_cannot_be_is_refused_in_words_and_the_others_are_kept(
    new: dict[str, object], error: ErrorCode, words: str
) -> None:
    scene = Scene()
    bad = NewOffset(**{"partition": Partition(ORDERS.id, 0), "offset": 1, **new})  # type: ignore[arg-type]
    done = scene.commit_offset(0, offsets=[bad, NewOffset(Partition(PENS.id, 1), 9, 4, "note")])
    assert [outcome.error for outcome in done.partitions] == [error, ErrorCode.NONE]
    assert words in done.partitions[0].reason
    fetched = scene.ask(FetchOffsets(1, "g", -1), OffsetsFetched).offsets
    assert [(kept.partition, kept.offset, kept.leader_epoch, kept.metadata) for kept in fetched] == [
        (Partition(PENS.id, 1), 9, 4, "note")
    ]


def test_the_next_coordinator_knows_the_negative_offset_of_a_kafka_client() -> None:
    scene = Scene()
    scene.commit_offset(7)
    scene.commit_offset(0, offsets=[NewOffset(Partition(ORDERS.id, 0), -2, may_be_negative=True)])
    scene.lose()
    scene.crash()
    scene.begin()
    scene.sleep(10)
    assert scene.offset() == -2


def test_an_old_copy_of_a_commit_takes_nothing_back() -> None:
    scene = Scene()
    member = scene.member("a", "orders")
    for sequence, offset in ((1, 10), (2, 20)):
        scene.commit_offset(offset, member="a", epoch=member.epoch, sequence=sequence)
    late = CommitOffsets(1, "g", 1, "a", member.epoch, [NewOffset(Partition(ORDERS.id, 0), 10)], sequence=1)
    scene.hear(late, "@c/client")
    assert scene.offset() == 20


def test_a_change_from_outside_that_comes_twice_is_made_once() -> None:
    scene = Scene()
    reset = CommitOffsets(4711, "g", scene.epoch, "", -1, [NewOffset(Partition(ORDERS.id, 0), 0)])
    assert scene.ask(reset, OffsetsCommitted).error is ErrorCode.NONE
    member = scene.member("a", "orders")
    scene.commit_offset(9, member="a", epoch=member.epoch)
    # a repeated request, as if the first answer had been lost
    assert scene.ask(reset, OffsetsCommitted).error is ErrorCode.NONE
    member.beat(member_epoch=-1)
    # an old copy of the request, which arrives when it would be valid again
    assert scene.ask(reset, OffsetsCommitted).error is ErrorCode.NONE
    assert scene.offset() == 9
    gone = DeleteGroup(4712, "g", scene.epoch)
    assert scene.ask(gone, GroupDeleted).error is ErrorCode.NONE
    scene.commit_offset(3)
    assert scene.ask(gone, GroupDeleted).error is ErrorCode.NONE
    assert scene.offset() == 3


@pytest.mark.parametrize(("topics", "pattern"), [(["orders"], ""), ([], "ord.*")])
def test_offsets_of_topics_that_members_read_are_not_deleted(topics: list[str], pattern: str) -> None:
    scene = Scene()
    scene.commit_offset(1, ORDERS)
    scene.commit_offset(1, PENS)
    scene.member("a", *topics, pattern=pattern)
    asked = DeleteOffsets(1, "g", -1, [Partition(ORDERS.id, 0), Partition(PENS.id, 0), Partition(PENS.id, 1)])
    done = scene.ask(asked, OffsetsDeleted)
    errors = [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode.NONE, ErrorCode.NONE]
    assert [outcome.error for outcome in done.partitions] == errors
    assert list(scene.group().offsets) == [Partition(ORDERS.id, 0)]
    missing = scene.ask(DeleteOffsets(1, "x", -1, []), OffsetsDeleted)
    assert missing.error is ErrorCode.GROUP_ID_NOT_FOUND


def test_a_deletion_searches_patterns_in_the_order_of_the_members(monkeypatch: pytest.MonkeyPatch) -> None:
    """Searches share the steps of a turn. In the order of a set, a seed would not repeat in another process."""
    scene, patterns, asked = Scene(), [f"o{{0,{n}}}rders" for n in range(1, 9)], []
    for number, pattern in enumerate(patterns):
        scene.member(f"m{number}", pattern=pattern)
    monkeypatch.setattr(scene.shard.topics.patterns, "search", lambda pattern: not asked.append(pattern))
    subscribed(scene.group(), scene.shard.topics)
    assert asked == patterns


# --- Administration ---


def test_a_group_is_described_and_deleted_when_it_has_no_members() -> None:
    scene = Scene()
    member = scene.member("a", "orders", client_id="app", host="here")
    scene.commit_offset(1, member="a", epoch=member.epoch)
    seen = scene.ask(DescribeGroup(1, "g", -1), GroupDescribed).description
    assert seen is not None and (seen.kind, seen.state, seen.protocol, seen.leader) == (
        "consumer",
        "Stable",
        "uniform",
        "a",
    )
    assert [(each.member, each.client_id, each.host, each.epoch) for each in seen.members] == [("a", "app", "here", 2)]
    refused = scene.ask(DeleteGroup(1, "g", -1), GroupDeleted)
    assert refused.error is ErrorCode.NON_EMPTY_GROUP and "a member" in refused.reason
    member.beat(member_epoch=-1)
    assert scene.ask(DeleteGroup(1, "g", -1), GroupDeleted).error is ErrorCode.NONE
    assert scene.shard.groups == {}
    for asked, kind in ((DescribeGroup(1, "g", -1), GroupDescribed), (DeleteGroup(1, "g", -1), GroupDeleted)):
        answer = scene.ask(asked, kind)
        assert answer.error is ErrorCode.GROUP_ID_NOT_FOUND and "no group g" in answer.reason


# --- Terms ---


def test_nothing_is_said_before_it_is_committed() -> None:
    scene = Scene()
    scene.held = True
    member = scene.member("a", "orders")
    assert member.last is None and scene.answers == []
    scene.commit()
    assert member.hear() is not None and member.owns() == [0, 1, 2, 3, 4, 5]


def test_what_waits_for_its_commit_for_too_long_is_told_that_nobody_knows() -> None:
    scene = Scene()
    scene.held = True
    asked = CommitOffsets(1, "g", -1, "", -1, [NewOffset(Partition(ORDERS.id, 0), 3)])
    scene.hear(asked, "@c/client")
    scene.sleep(5_000)
    answer = scene.newest("@c/client", OffsetsCommitted)
    assert answer is not None and answer.error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    scene.commit()
    assert scene.offset() == 3


def test_when_the_term_is_over_all_who_wait_are_sent_elsewhere() -> None:
    scene = Scene()
    waiting = scene.member("a", "orders")
    waiting.beat()
    scene.held = True
    joining = scene.member("b", "orders")
    scene.lose()
    for member in (waiting, joining):
        answer = member.hear()
        assert answer is not None and answer.error is ErrorCode.NOT_COORDINATOR
    assert HOME not in scene.groups.shards
    scene.sleep(60_000)


def test_the_next_coordinator_knows_what_was_committed_and_nothing_else() -> None:
    scene = Scene()
    first, second = scene.member("a", "orders"), scene.member("b", "orders")
    settle(first, second)
    scene.commit_offset(5, member="a", epoch=first.epoch)
    before = scene.group()
    scene.held = True
    third = scene.member("c", "orders")
    scene.lose()
    scene.crash()
    scene.held = False
    scene.begin()
    scene.sleep(10)
    after = scene.group()
    assert after.consumer is not None and before.consumer is not None
    assert list(after.consumer.members) == ["a", "b"] and third.name not in after.consumer.members
    assert scene.offset() == 5
    settle(first, second)
    assert everything(first, second) == [0, 1, 2, 3, 4, 5]


def test_while_it_is_read_everybody_is_asked_to_come_again() -> None:
    scene = Scene()
    for offset in range(40):
        scene.commit_offset(offset)
    scene.begin()
    asked = FetchOffsets(1, "g", -1, [Partition(ORDERS.id, 0)])
    assert scene.ask(asked, OffsetsFetched).error is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    scene.sleep(50)
    assert scene.offset() == 39


def test_without_its_lease_it_says_nothing_but_that_it_may_be_replaced() -> None:
    scene = Scene()
    scene.groups._lease_until = scene.ctx.now + 1_000  # type: ignore[assignment]
    member = scene.member("a", "orders")
    scene.ctx.sleep(1_001)
    refused = scene.commit_offset(5, member="a", epoch=member.epoch)
    assert refused.error is ErrorCode.NOT_COORDINATOR and "lost contact" in refused.reason
    scene.sleep(20_000)
    scene.lease()
    # the coordinator could not receive heartbeats, so that time does not count
    assert scene.group().size == 1
    scene.sleep(9_000)
    assert scene.group().size == 1


def test_what_cannot_be_written_changes_nothing_and_is_said_in_words() -> None:
    scene = Scene()
    scene.refuses = ErrorCode.NOT_ENOUGH_REPLICAS
    member = scene.member("a", "orders")
    assert member.last is not None and member.last.error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert scene.shard.groups == {}
    scene.refuses = ErrorCode.NONE
    member.epoch = 0
    member.beat()
    assert member.owns() == [0, 1, 2, 3, 4, 5]
    scene.refuses = ErrorCode.NOT_ENOUGH_REPLICAS
    scene.sleep(11_000)  # the member is silent, but the coordinator cannot write its removal
    assert scene.group().size == 1
    scene.refuses = ErrorCode.NONE
    scene.sleep(1_100)
    assert scene.group().size == 0


def test_a_group_that_nobody_needed_for_the_retention_time_is_forgotten() -> None:
    scene = Scene(GroupCoordinatorSettings(retention_ms=60_000, observed_ms=30_000))
    member = scene.member("a", "orders")
    scene.commit_offset(5, member="a", epoch=member.epoch)
    for _ in range(100):
        scene.sleep(1_000)
        member.beat()
    assert scene.offset() == 5  # the group has a member
    member.beat(member_epoch=-1)
    scene.sleep(59_000)
    assert scene.offset() == 5
    scene.sleep(4_000)
    assert scene.shard.groups == {}


def test_a_group_without_members_and_offsets_is_forgotten_soon() -> None:
    scene = Scene()
    scene.member("a", "orders").beat(member_epoch=-1)
    scene.sleep(599_000)
    assert "g" in scene.shard.groups
    scene.sleep(2_000)
    assert scene.shard.groups == {}
    assert scene.ctx.events[-1].sentence() == "group g was deleted, with no committed offsets"


def test_offsets_that_come_late_keep_a_group_that_was_to_be_forgotten() -> None:
    scene = Scene()
    scene.member("a", "orders").beat(member_epoch=-1)
    scene.sleep(590_000)
    scene.commit_offset(5)
    scene.sleep(3_600_000)
    assert scene.offset() == 5


def test_a_wall_clock_that_jumps_expires_nothing_at_once() -> None:
    scene = Scene(GroupCoordinatorSettings(retention_ms=60_000, observed_ms=30_000))
    scene.commit_offset(5)
    scene.ctx._wall = scene.ctx._wall + 10**12  # type: ignore[assignment]
    scene.begin()
    scene.sleep(29_000)
    assert scene.offset() == 5


def send_commit(scene: Scene, sender: str, index: int, offset: int) -> None:
    new = NewOffset(Partition(ORDERS.id, index), offset)
    scene.hear(CommitOffsets(1, "g", -1, "", -1, [new]), sender)


def test_a_fetch_gets_the_offsets_at_the_high_watermark_while_commits_wait() -> None:
    scene = Scene()
    scene.commit_offset(3)
    scene.held = True
    for index, offset in [(0, 4), (1, 7)]:
        send_commit(scene, "@writer/client", index, offset)
    scene.hear(DeleteOffsets(1, "g", -1, [Partition(ORDERS.id, 0)]), "@writer/client")
    send_commit(scene, "@writer/client", 0, 5)
    seen = []
    for _, end, _ in scene.batches:
        scene.hear(Committed(HOME, scene.epoch, end))
        answer = scene.ask(FetchOffsets(1, "g", -1, require_stable=True), OffsetsFetched)
        seen.append({each.partition.index: each.offset for each in answer.offsets})
    assert seen == [{0: 3}, {0: 4}, {0: 4, 1: 7}, {1: 7}, {0: 5, 1: 7}]


def test_a_group_keeps_its_offsets_until_its_deletion_is_committed() -> None:
    scene = Scene()
    scene.commit_offset(3)
    scene.held = True
    scene.hear(DeleteGroup(1, "g", -1), "@admin/client")
    assert scene.offset() == 3
    scene.commit()
    assert scene.offset() == -1


def test_a_fetch_does_not_overtake_a_commit_of_the_same_client() -> None:
    scene = Scene()
    scene.held = True
    send_commit(scene, "@c/client", 0, 4)
    scene.hear(FetchOffsets(2, "g", -1), "@c/client")
    assert scene.answers == []
    scene.commit()
    assert [each.offset for each in scene.newest("@c/client", OffsetsFetched).offsets] == [4]


def test_a_group_is_described_while_a_commit_waits() -> None:
    scene = Scene()
    scene.commit_offset(3)
    scene.held = True
    send_commit(scene, "@writer/client", 0, 4)
    assert scene.ask(DescribeGroup(1, "g", -1), GroupDescribed).description.state == "Empty"


def test_a_commit_that_is_too_large_for_the_log_gets_the_error_for_commits() -> None:
    scene = Scene()
    scene.refuses = ErrorCode.MESSAGE_TOO_LARGE
    assert scene.commit_offset(3).error is ErrorCode.INVALID_COMMIT_OFFSET_SIZE


def test_an_earlier_epoch_commits_exactly_the_partitions_that_were_kept_since() -> None:
    scene = Scene()
    member = scene.member("a", "orders")
    owned_in = {member.epoch: set(member.owned)}
    for number in range(6):
        other = scene.member(f"b{number}", "orders")
        for step in ("joined", "left"):
            if step == "left":
                other.beat(member_epoch=-1)
            for _ in range(3):
                member.beat()
                if step == "joined":
                    other.beat()
            owned_in[member.epoch] = set(member.owned)
            scene.begin()  # the next coordinator knows the same
            scene.sleep(10)
            for epoch in sorted(owned_in)[:-1]:
                kept = set.intersection(*(owned for since, owned in owned_in.items() if since >= epoch))
                assert 0 < len(kept) < ORDERS.partitions
                for index in range(ORDERS.partitions):
                    wanted = ErrorCode.NONE if (ORDERS.id, index) in kept else ErrorCode.STALE_MEMBER_EPOCH
                    assert scene.commit_offset(1, index=index, member="a", epoch=epoch).error is wanted
    assert len(owned_in) == 13
