"""A coordinator accepts requests at its limits, and its successor can read what they have written."""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.coordinator_result import MAX_MEMBER_BYTES, MAX_NAME
from barnabas.actors.groups.coordinator_shard import MAX_PARKED
from barnabas.actors.groups.offsets import MAX_GROUP_OFFSETS, MAX_OFFSETS
from barnabas.actors.groups.records import Entry, OffsetKey, OffsetValue, encode_entries
from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.messages.envelope import Partition, TopicId, TopicName
from barnabas.actors.messages.offsets import MAX_OFFSET_METADATA, CommitOffsets, NewOffset
from support.limits import at_limit
from support.scenes.classic_scene import Classic
from support.scenes.group_scene import ORDERS, Scene


@at_limit("coordinator_result.MAX_NAME", "coordinator_result.MAX_MEMBER_BYTES")
def test_a_member_with_the_longest_ids_and_the_largest_subscription_joins():
    scene, name = Scene(), "m" * MAX_NAME
    topics = [f"{number:0249}" for number in range(MAX_MEMBER_BYTES // 249)]
    assert scene.member(name, "orders", *topics, instance="i" * MAX_NAME).owns()
    assert scene.member("more", "orders", *topics, "t" * 249).last.error is ErrorCode.INVALID_REQUEST
    assert scene.member(name + "m", "orders").last.error is ErrorCode.INVALID_REQUEST
    scene.crash()
    scene.begin()
    assert scene.group().size == 1


@at_limit("offsets.MAX_OFFSETS", "offsets.MAX_OFFSET_METADATA")
def test_the_largest_commit_and_the_longest_metadata_are_accepted():
    scene, partition = Scene(), Partition(ORDERS.id, 0)
    for more, error in ((0, ErrorCode.NONE), (1, ErrorCode.INVALID_COMMIT_OFFSET_SIZE)):
        assert scene.commit_offset(0, offsets=[NewOffset(partition, 1)] * (MAX_OFFSETS + more)).error is error
    for more, error in ((0, ErrorCode.NONE), (1, ErrorCode.OFFSET_METADATA_TOO_LARGE)):
        offset = NewOffset(partition, 2, metadata="x" * (MAX_OFFSET_METADATA + more))
        assert scene.commit_offset(0, offsets=[offset]).partitions[0].error is error


@pytest.mark.long
@at_limit("offsets.MAX_GROUP_OFFSETS")
def test_a_group_with_the_most_offsets_can_only_replace_them():
    topics = [TopicName(TopicId(f"T{number}"), f"t{number}", 10_000) for number in range(MAX_GROUP_OFFSETS // 10_000)]
    scene = Scene(topics=[ORDERS, *topics])
    for topic in topics:
        scene.commit_offset(0, offsets=[NewOffset(Partition(topic.id, index), 1) for index in range(10_000)])
    assert len(scene.group().offsets) == MAX_GROUP_OFFSETS
    assert scene.commit_offset(2, ORDERS).partitions[0].error is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    assert scene.commit_offset(2, topics[0]).partitions[0].error is ErrorCode.NONE


@pytest.mark.heavy
@at_limit("GroupCoordinatorSettings.max_groups")
def test_a_broker_holds_the_most_groups():
    """The coordinator finds most of them in its log, which is quicker than a request for each."""
    scene, offsets, step = Scene(), [NewOffset(Partition(ORDERS.id, 0), 1)], 1_000
    most, value = scene.settings.max_groups, OffsetValue(1, -1, "", scene.ctx.wall)
    for first in range(step, most, step):
        entries = [Entry(OffsetKey(f"g{number}", ORDERS.id, 0), value) for number in range(first, first + step)]
        scene.store(encode_entries(entries, scene.ctx.wall))
    scene.begin()
    scene.sleep(1)  # it loads in slices
    for number in range(step):
        scene.hear(CommitOffsets(1, f"g{number}", -1, member="", epoch=-1, offsets=offsets), "@c/client")
        assert scene.answers.pop()[1].error is ErrorCode.NONE
    assert scene.commit_offset(1).error is ErrorCode.POLICY_VIOLATION
    assert len(scene.shard.groups) == most


@pytest.mark.long
@at_limit("GroupCoordinatorSettings.max_members")
def test_a_group_holds_the_most_members():
    scene = Scene()
    for number in range(scene.settings.max_members):
        scene.member(f"m{number}", "orders")
    assert scene.member("more", "orders").last.error is ErrorCode.GROUP_MAX_SIZE_REACHED
    assert scene.group().size == scene.settings.max_members


@at_limit("GroupCoordinatorSettings.max_session_ms")
def test_a_member_may_ask_for_the_longest_session():
    scene = Scene()
    longest = scene.settings.max_session_ms
    assert Classic(scene, "a").join(session_timeout_ms=longest + 1).error is ErrorCode.INVALID_SESSION_TIMEOUT
    assert Classic(scene, "a").join(session_timeout_ms=longest).error is ErrorCode.NONE


@pytest.mark.long
@at_limit("coordinator_shard.MAX_PARKED")
def test_one_request_more_than_may_wait_is_refused():
    scene, offsets = Scene(), [NewOffset(Partition(ORDERS.id, 0), 1)]
    scene.held = True
    for number in range(MAX_PARKED):
        scene.hear(CommitOffsets(number, "g", -1, member="", epoch=-1, offsets=offsets), "@c/client")
    assert scene.commit_offset(1).error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    scene.commit()
    assert sum(answer.error is ErrorCode.NONE for _, answer in scene.answers) == MAX_PARKED


def test_the_limit_of_metadata_can_be_set():
    scene = Scene(GroupCoordinatorSettings(offset_metadata_chars=2))
    offsets = [NewOffset(Partition(ORDERS.id, index), 1, metadata="x" * (2 + index)) for index in (0, 1)]
    done = scene.commit_offset(0, offsets=offsets)
    assert [each.error for each in done.partitions] == [ErrorCode.NONE, ErrorCode.OFFSET_METADATA_TOO_LARGE]
