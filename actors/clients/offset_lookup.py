"""Looks up offsets: the start and the end of partitions, and offsets by timestamp.

The client asks the leader of the partition until a leader answers, also when the leader changes meanwhile. An offset is
final; after a retriable error the client asks again. A new leader answers OFFSET_NOT_AVAILABLE until it knows its own
high watermark. An older value could make a consumer go back.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Timer
from ..messages.consume import FindOffsets, FoundOffset, OffsetQuery, OffsetsFound
from ..messages.envelope import Partition
from .commands import Failure, Why
from .leadership_cache import LeadershipCache, backoff_ms

LEADERLESS_MS = 250
"""How often to ask a broker for the leader of a partition without one. A broadcast usually names the new leader
earlier.
"""


class LookupDue(Timer, frozen=True):
    """Time to send a query again, or its deadline has passed."""


class OffsetLookupRequest:
    """A query for one offset of a partition: the start, the end, or by timestamp."""

    __slots__ = (
        "attempt",
        "deadline",
        "index",
        "known_by",
        "next_at",
        "owner",
        "partition",
        "read_committed",
        "timestamp",
        "topic",
    )

    def __init__(
        self,
        owner: object,
        topic: str,
        index: int,
        timestamp: int,
        deadline: Millis | None,
        known_by: Millis | None = None,
    ) -> None:
        self.owner = owner  # the object that asks; it gets the answer
        self.topic = topic
        self.index = index
        self.timestamp = timestamp
        self.deadline = deadline  # None: no deadline
        self.known_by = known_by  # when to report that an unknown partition does not exist; None: at the deadline
        self.next_at = Millis(0)  # when to ask (again)
        self.attempt = 0
        self.read_committed = False  # for a client that does not always read committed
        self.partition: Partition | None = None  # as in the last request


_Requests = dict[tuple[Address, bool], tuple[list[OffsetLookupRequest], list[OffsetQuery]]]  # by leader and isolation


class OffsetLookupResult(NamedTuple):
    """The result of a query. If `found` is None, `failure` has the reason."""

    query: OffsetLookupRequest
    found: FoundOffset | None
    failure: Failure | None = None


class OffsetLookup:
    """All offset queries of one client.

    There may be 10,000 queries, and the owner calls `poll` after every message. So `poll` looks at the queries only
    when one of them is due, or after a change that may concern any of them.
    """

    def __init__(self, leadership: LeadershipCache, request_timeout_ms: int, read_committed: bool = False) -> None:
        self._read_committed = read_committed
        self._leadership = leadership
        self._timeout_ms = request_timeout_ms
        self._queries: dict[object, dict[OffsetLookupRequest, None]] = {}  # by owner
        self._in_flight: dict[int, list[OffsetLookupRequest]] = {}
        self._due_at = Millis(0)  # no query is due before this time
        self._next_id = 0

    def start(self, ctx: Context) -> None:
        """Choose the first request id. The client calls this from its `on_start`."""
        self._next_id = ctx.random.getrandbits(40)

    def ask(self, queries: Iterable[OffsetLookupRequest], ctx: Context) -> None:
        """Add queries; `poll` sends them."""
        topics: dict[str, None] = {}
        for query in queries:
            self._queries.setdefault(query.owner, {})[query] = None
            topics[query.topic] = None
        self._due_at = Millis(0)
        self._leadership.want_all(topics, ctx)  # also for known topics: a query is sent again when its leader changes

    def cancel(self, owner: object) -> None:
        """Remove all queries of this owner."""
        self._queries.pop(owner, None)

    def on_leadership_change(self, moved: Iterable[Partition]) -> None:
        """These partitions have new leaders: send their queries again at once."""
        self._due_at = Millis(0)  # a topic may have become known, or may not exist
        news = set(moved)
        if not news:
            return
        for queries in self._queries.values():
            for query in queries:
                name = self._leadership.topics.get(query.topic)
                if query.partition in news or (name is not None and Partition(name.id, query.index) in news):
                    query.next_at = Millis(0)

    def poll(self, ctx: Context) -> list[OffsetLookupResult]:
        """Send the queries that are due, one request per leader. Return the queries whose time is over."""
        if not self._queries:
            self._in_flight.clear()
            return []
        if ctx.now < self._due_at:
            return []
        late: list[OffsetLookupRequest] = []
        times: list[Millis] = []
        requests: _Requests = {}
        for queries in self._queries.values():
            for query in queries:
                if self._is_expired(query, ctx.now):
                    late.append(query)
                    continue
                if query.next_at <= ctx.now:
                    self._ask_leader(query, requests, ctx)
                times.append(query.next_at)
                if query.deadline is not None:
                    times.append(query.deadline)
                if query.known_by is not None and self._partition_is_unknown(query):
                    times.append(query.known_by)
        for (to, read_committed), (asked, wire) in requests.items():
            self._next_id += 1
            self._in_flight[self._next_id] = asked
            ctx.send(to, FindOffsets(self._next_id, wire, read_committed))
        for query in late:
            self._drop(query)
        if times:
            self._due_at = Millis(max(ctx.now + 1, min(times)))
            ctx.set_timer(LookupDue(), self._due_at - ctx.now)
        return [OffsetLookupResult(query, None, self._timeout_failure(query)) for query in late]

    def _ask_leader(
        self,
        query: OffsetLookupRequest,
        requests: _Requests,
        ctx: Context,
    ) -> None:
        """Add a query to the request for its leader. A query without a leader waits for `on_leadership_change`."""
        name = self._leadership.topics.get(query.topic)
        if name is None or query.index >= name.partitions:
            query.next_at = Millis(ctx.now + self._timeout_ms)
            return
        partition = Partition(name.id, query.index)
        route = self._leadership.route(partition)
        if route is None:
            query.next_at = Millis(ctx.now + LEADERLESS_MS)
            self._leadership.refresh(ctx)
            return
        query.partition = partition
        query.next_at = Millis(ctx.now + self._timeout_ms)
        asked, wire = requests.setdefault((route.to, self._read_committed or query.read_committed), ([], []))
        asked.append(query)
        wire.append(OffsetQuery(partition, route.epoch, query.timestamp))

    def on_found(self, message: OffsetsFound, ctx: Context) -> list[OffsetLookupResult]:
        """Handle the answers to queries. A second answer to the same query is ignored."""
        asked = self._in_flight.pop(message.id, [])
        answers: list[OffsetLookupResult] = []
        for query, found in zip(asked, message.offsets, strict=False):  # in the order of the request
            if query.partition != found.partition or query not in self._queries.get(query.owner, ()):
                continue
            if found.error is ErrorCode.NONE:
                self._drop(query)
                answers.append(OffsetLookupResult(query, found))
            elif found.error.retriable:
                query.attempt += 1
                query.next_at = Millis(ctx.now + backoff_ms(query.attempt, ctx))
                self._due_at = Millis(0)
                if self._leadership.hint(found.partition, found.leader, found.leader_epoch):
                    query.next_at = ctx.now
                elif found.error is not ErrorCode.OFFSET_NOT_AVAILABLE:
                    self._leadership.refresh(ctx)
            else:
                self._drop(query)
                sentence = f"{query.topic}-{query.index} has no such offset: {found.error.name}"
                answers.append(OffsetLookupResult(query, None, Failure(Why.REFUSED, sentence, found.error)))
        return answers

    def _drop(self, query: OffsetLookupRequest) -> None:
        queries = self._queries[query.owner]
        del queries[query]
        if not queries:
            del self._queries[query.owner]

    def _is_expired(self, query: OffsetLookupRequest, now: Millis) -> bool:
        if query.deadline is not None and query.deadline <= now:
            return True
        return query.known_by is not None and query.known_by <= now and self._partition_is_unknown(query)

    def _partition_is_unknown(self, query: OffsetLookupRequest) -> bool:
        """Whether a broker has answered about the topic, and the partition does not exist."""
        name = self._leadership.topics.get(query.topic)
        return self._leadership.answered_about(query.topic) and (name is None or query.index >= name.partitions)

    def _timeout_failure(self, query: OffsetLookupRequest) -> Failure:
        if not self._leadership.answered_about(query.topic):
            return self._leadership.unreachable()
        name = self._leadership.topics.get(query.topic)
        if name is None:
            return self._leadership.no_topic(query.topic)
        if query.index >= name.partitions:
            sentence = f"{query.topic} has {name.partitions} partitions, there is no partition {query.index}"
            return Failure(Why.UNKNOWN_TOPIC, sentence)
        return Failure(Why.TIMED_OUT, f"the leader of {query.topic}-{query.index} did not return its offsets in time")
