"""Deleting records from the side of the client: whom it asks, when it asks again, and what 10,000 partitions cost."""

from __future__ import annotations

from functools import partial

import pytest

from barnabas.actors.clients.commands import Failure, RemoveRecords
from barnabas.actors.clients.delete_records import ANSWER_MS, DeletionRequests
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.clients.offset_lookup import OffsetLookup
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.consume import LATEST, FindOffsets, FoundOffset, OffsetsFound
from barnabas.actors.messages.delete_records import DeletedPartition, DeleteRecords, RecordsDeleted
from barnabas.actors.messages.envelope import Partition, TopicId, TopicName
from barnabas.actors.messages.leadership import BrokerPlace, FetchLeadership, Leadership, PartitionLeader
from support.processor_time import processor_time
from support.recording import Recording

ORDERS = TopicId("ORDERS")


class Scene:
    """An admin that deletes records of one topic, and a cluster of one broker."""

    def __init__(self, partitions: int, offset: int = 5) -> None:
        self.ctx = Recording("a/admin")
        self.leadership = LeadershipCache(["b1"])
        self.lookup = OffsetLookup(self.leadership, ANSWER_MS)
        self.deletions = DeletionRequests(self.leadership, self.lookup, self)
        self.lookup.start(self.ctx)
        self.deletions.start(self.ctx)
        self.leadership.start(self.ctx)
        self.partitions = [Partition(ORDERS, index) for index in range(partitions)]
        self.starts: list[dict[int, int]] = []
        offsets = dict.fromkeys(range(partitions), offset)
        self.deletions.delete(RemoveRecords("token", "orders", offsets, 60_000), self.ctx)
        self.poll()
        question = self.ctx.drain(FetchLeadership)[-1]
        leaders = [PartitionLeader(partition, 1, 1) for partition in self.partitions]
        names = [TopicName(ORDERS, "orders", partitions)]
        self.tell(Leadership(question.id, ErrorCode.NONE, "c", 1, [BrokerPlace(1, "b1")], names, leaders))

    def deleted(self, token: object, starts: dict[int, int]) -> None:
        self.starts.append(starts)

    def failed(self, token: object, failure: Failure) -> None:
        raise AssertionError(failure)

    def tell(self, leadership: Leadership) -> None:
        moved = self.leadership.on_message(leadership, self.ctx)
        self.lookup.on_leadership_change(moved)
        self.deletions.on_leadership_change(moved)
        self.poll()

    def poll(self) -> None:
        """What the admin does after every input."""
        for answer in self.lookup.poll(self.ctx):
            self.deletions.drain(answer)
        self.deletions.poll(self.ctx)

    def answer(self, request: DeleteRecords, error: ErrorCode = ErrorCode.NONE) -> None:
        """The broker answers for each partition by itself, as its followers get there."""
        for asked in request.partitions:
            answer = DeletedPartition(asked.partition, error, asked.offset)
            self.deletions.on_deleted(RecordsDeleted(request.id, [answer]), self.ctx)
            self.poll()


def test_a_request_is_not_repeated_with_the_heartbeats_of_the_controller() -> None:
    scene = Scene(3)
    [request] = scene.ctx.drain(DeleteRecords)
    assert [asked.partition for asked in request.partitions] == scene.partitions
    for _ in range(10):
        scene.ctx.sleep(250)
        scene.deletions.on_leadership_change([])
        scene.poll()
    assert scene.ctx.drain(DeleteRecords) == []
    scene.ctx.sleep(ANSWER_MS)
    scene.poll()
    [again] = scene.ctx.drain(DeleteRecords)  # the first request or its answer is lost
    scene.answer(again)
    scene.answer(request)
    assert scene.starts == [{0: 5, 1: 5, 2: 5}]


def test_only_partitions_that_have_moved_are_asked_for_again() -> None:
    scene = Scene(3)
    scene.ctx.drain(DeleteRecords)
    scene.leadership.hint(scene.partitions[1], 1, 2)
    scene.deletions.on_leadership_change([scene.partitions[1]])
    scene.poll()
    [request] = scene.ctx.drain(DeleteRecords)
    assert [(asked.partition.index, asked.leader_epoch) for asked in request.partitions] == [(1, 2)]


def test_a_refusal_that_may_pass_is_followed_by_another_request() -> None:
    scene = Scene(2)
    [request] = scene.ctx.drain(DeleteRecords)
    scene.answer(request, ErrorCode.REQUEST_TIMED_OUT)
    assert scene.ctx.drain(DeleteRecords) == []
    scene.ctx.sleep(1_000)
    scene.poll()
    [again] = scene.ctx.drain(DeleteRecords)
    scene.answer(again)
    assert scene.starts == [{0: 5, 1: 5}]


def test_the_ends_of_all_partitions_lead_to_one_request() -> None:
    scene = Scene(1_000, LATEST)
    assert scene.ctx.drain(DeleteRecords) == []
    [question] = scene.ctx.drain(FindOffsets)
    found = [FoundOffset(query.partition, ErrorCode.NONE, 7, -1, 1, 1) for query in question.queries]
    for answer in scene.lookup.on_found(OffsetsFound(question.id, found), scene.ctx):
        scene.deletions.drain(answer)
    scene.poll()
    [request] = scene.ctx.drain(DeleteRecords)
    assert {asked.offset for asked in request.partitions} == {7}
    assert len(request.partitions) == 1_000


@pytest.mark.long
def test_ten_times_as_many_partitions_cost_about_ten_times_as_much() -> None:
    def delete(partitions: int) -> None:
        scene = Scene(partitions)
        [request] = scene.ctx.drain(DeleteRecords)
        scene.answer(request)
        assert len(scene.starts[0]) == partitions

    small, large = processor_time(lambda: partial(delete, 1_000)), processor_time(lambda: partial(delete, 10_000))
    assert large < 30 * small, f"10,000 partitions cost {large / small:.0f} times as much as 1,000"
