"""Lookups of offsets: which brokers a client asks, when it asks again, and the cost of 10,000 queries."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import pytest

from barnabas.actors.clients.leadership_cache import FetchDue, LeadershipCache
from barnabas.actors.clients.offset_lookup import LEADERLESS_MS, OffsetLookup, OffsetLookupRequest
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.consume import LATEST, FindOffsets, FoundOffset, OffsetsFound
from barnabas.actors.messages.envelope import Partition, TopicId, TopicName
from barnabas.actors.messages.leadership import BrokerPlace, FetchLeadership, Leadership, PartitionLeader
from support.processor_time import processor_time
from support.recording import Recording

TIMEOUT_MS = 2_000


class Scene:
    """A lookup, and a cluster of one broker that has topics of up to 1,000 partitions."""

    def __init__(self, partitions: int) -> None:
        self.ctx = Recording("c/client")
        self.leadership = LeadershipCache(["b1"])
        self.lookup = OffsetLookup(self.leadership, TIMEOUT_MS)
        self.lookup.start(self.ctx)
        self.leadership.start(self.ctx)
        self.places = [(f"t{number // 1_000}", number % 1_000) for number in range(partitions)]
        names = dict.fromkeys(topic for topic, _ in self.places)
        self.topics = [TopicName(TopicId(name.upper()), name, min(partitions, 1_000)) for name in names]
        self.offset = 0

    def ask(self) -> None:
        owner = object()
        queries = [OffsetLookupRequest(owner, topic, index, LATEST, None) for topic, index in self.places]
        self.lookup.ask(queries, self.ctx)
        self.lookup.poll(self.ctx)

    def tell(self, leader: int = 1, epoch: int = 1) -> None:
        """The broker answers the newest request for leaders."""
        question = self.ctx.drain(FetchLeadership)[-1]
        self.offset += 1
        leaders = [PartitionLeader(Partition(TopicId(t.upper()), index), leader, epoch) for t, index in self.places]
        digest = Leadership(question.id, ErrorCode.NONE, "c", self.offset, [BrokerPlace(1, "b1")], self.topics, leaders)
        self.lookup.on_leadership_change(self.leadership.on_message(digest, self.ctx))
        self.lookup.poll(self.ctx)

    def answer(self, request: FindOffsets) -> int:
        """The broker answers a request for offsets. Return how many queries this answered."""
        found = [FoundOffset(query.partition, ErrorCode.NONE, 7, -1, 1, 1) for query in request.queries]
        return len(self.lookup.on_found(OffsetsFound(request.id, found), self.ctx))


def test_all_topics_of_many_queries_are_asked_for_with_one_question() -> None:
    scene = Scene(10_000)
    scene.ctx.drain(FetchLeadership)
    scene.ask()
    [question] = scene.ctx.drain(FetchLeadership)
    assert question.topics == [f"t{number}" for number in range(10)]


def test_one_request_goes_to_a_leader_and_is_not_repeated_while_nothing_moves() -> None:
    scene = Scene(3)
    scene.ask()
    scene.tell()
    [request] = scene.ctx.drain(FindOffsets)
    assert len(request.queries) == 3
    scene.ctx.sleep(TIMEOUT_MS - 1)
    scene.lookup.on_leadership_change([])  # the controller's heartbeat
    scene.lookup.poll(scene.ctx)
    assert scene.ctx.drain(FindOffsets) == []
    scene.ctx.sleep(1)
    scene.lookup.poll(scene.ctx)
    [again] = scene.ctx.drain(FindOffsets)
    assert (scene.answer(again), scene.answer(request)) == (3, 0)


def test_another_leader_is_asked_at_once() -> None:
    scene = Scene(3)
    scene.ask()
    scene.tell()
    scene.ctx.drain(FindOffsets)
    scene.leadership.hint(Partition(TopicId("T0"), 1), 1, 2)
    scene.lookup.on_leadership_change([Partition(TopicId("T0"), 1)])
    scene.lookup.poll(scene.ctx)
    [request] = scene.ctx.drain(FindOffsets)
    assert [query.partition.index for query in request.queries] == [1]


def test_who_leads_is_asked_again_while_a_partition_has_no_leader() -> None:
    scene = Scene(1)
    scene.ask()
    scene.tell(leader=-1)
    assert scene.ctx.drain(FindOffsets) == []
    scene.leadership.on_timer(FetchDue(), scene.ctx)
    scene.tell(leader=-1)  # the partition has no leader yet
    assert FetchDue() not in scene.ctx.timers
    scene.ctx.sleep(LEADERLESS_MS)
    scene.lookup.poll(scene.ctx)
    assert FetchDue() in scene.ctx.timers


@pytest.mark.long
def test_ten_times_as_many_queries_cost_about_ten_times_as_much() -> None:
    def lookup(partitions: int) -> Callable[[], None]:
        scene = Scene(partitions)

        def ask() -> None:
            scene.ask()
            scene.tell()
            [request] = scene.ctx.drain(FindOffsets)
            assert scene.answer(request) == partitions

        return ask

    small, large = (processor_time(partial(lookup, partitions)) for partitions in (1_000, 10_000))
    assert large < 30 * small, "a quadratic step would make it 100 times"
