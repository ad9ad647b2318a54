"""Decides when the producer sends its batches: few requests to each leader, each with all batches that wait for it.

The cost of a request, for the client, the leader and its followers, hardly depends on its size. So the producer should
send few requests, as long as this does not delay records. It groups the batches by leader:

- A batch is *due* when its linger time is over, and *full* when it takes no more records or the application flushes it.
- When one batch is due, every leader gets the waiting batches of its partitions, due or not. (Kafka's clients do this
  for one leader.) So each leader gets one request per linger time, all at the same time, and each broker flushes once
  for all partitions that it leads and follows.
- While a request to a leader is unanswered, only full batches are sent to it. Batches that are due take more records
  until the answer arrives (Nagle's algorithm, RFC 896), or for `PATIENCE_MS` if the network is slow. In addition, the
  time between requests is `PACE` times the response time. So a cluster that is slow or has many partitions
  automatically gets fewer and larger batches, and latency under load stays a small multiple of the response time.
  Without this rule a hundred partitions produce 20,000 batches a second at any load, and the queues only grow.
- On a slow network all answers take long. An answer that takes much longer than the fastest one has waited in a queue,
  and a second request would only wait behind the first. (TCP Vegas distinguishes the two cases in the same way.) So the
  producer waits at least `PACE` times the difference between the usual and the fastest response time, and does not send
  five requests to a busy cluster. In a queue all answers are late; a single late answer only shows a slow disk, and
  should not delay the next requests. So the usual response time is the median of the last five.
- A batch that must be repeated is sent at once.

Order and safety do not depend on this module: `PartitionQueue` ensures them. A caller that changes a partition queue
calls `batch_opened`, `recheck` or `recheck_all`, and `ready` looks only at the leaders concerned. To look at all
partition queues after every message would cost more than the messages themselves.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from ..kernel import Address, Millis
from ..messages.envelope import Partition
from .leadership_cache import LeadershipCache, Route
from .partition_queue import PartitionQueue

PACE = 1.5
"""The time between two requests is at least this multiple of the response time, so that brokers have time for other
clients.
"""

PATIENCE_MS = 50
"""How long only full batches are sent to a leader while a request to it is unanswered."""

MOST_MS = 500
"""Longer response times count as this."""


class _ResponseTimes:
    """The response times of one leader, in milliseconds."""

    __slots__ = ("least", "recent", "usual")

    def __init__(self) -> None:
        self.usual = 0.0  # moving average; each value counts as at most `PATIENCE_MS`
        self.least = float(MOST_MS)  # the fastest; it rises slowly, in case the network has become slower
        self.recent: deque[int] = deque(maxlen=5)

    def add(self, milliseconds: int) -> None:
        """Add the response time of one answer."""
        took = min(milliseconds, MOST_MS)
        self.usual += (min(took, PATIENCE_MS) - self.usual) / 8
        self.least = min(took, self.least + (took - self.least) / 256)
        self.recent.append(took)

    @property
    def send_interval_ms(self) -> float:
        """The least time between two requests."""
        return PACE * self.usual

    @property
    def patience(self) -> float:
        """How long only full batches should be sent while a request is unanswered."""
        return max(PATIENCE_MS, PACE * (sorted(self.recent)[len(self.recent) // 2] - self.least))


class ReadyQueue(NamedTuple):
    """A partition queue whose batches may be sent to its leader (None: no leader). With `partial` this includes a batch
    that is not full.
    """

    partition_queue: PartitionQueue
    route: Route | None
    partial: bool


class _Leader:
    """The partition queues with batches for one leader (or of all partitions without a leader)."""

    __slots__ = ("due", "held", "partition_queues", "stale")

    def __init__(self) -> None:
        self.partition_queues: dict[Partition, PartitionQueue] = {}
        self.stale = True  # something has changed: check the queues at the next call
        self.due: Millis | None = None  # when to check the queues; None: only after a change
        self.held: Millis | None = None  # until when batches that are due wait for an answer


class SendScheduler:
    """All partition queues of one producer with waiting or unacknowledged batches."""

    def __init__(self, leadership: LeadershipCache) -> None:
        self._leadership = leadership
        self._leaders: dict[Address | None, _Leader] = {}
        self._leader_of: dict[Partition, _Leader] = {}
        self._sent_at: dict[Address, Millis] = {}  # by leader: the last request with batches that were not full
        self._last_sent_at = Millis(0)  # the newest of these times
        self._response_times: dict[Address, _ResponseTimes] = {}

    def __iter__(self) -> Iterator[PartitionQueue]:
        """Iterate over the partition queues."""
        for leader in list(self._leaders.values()):
            yield from list(leader.partition_queues.values())

    def batch_opened(self, partition_queue: PartitionQueue, due: Millis) -> None:
        """A new batch with this due time was opened. The batch before it may be full now."""
        leader = self._leader_of.get(partition_queue.partition) or self._place(partition_queue)
        if len(partition_queue.accumulator.waiting) > 1:
            leader.stale = True
        elif leader.due is None or due < leader.due:
            leader.due = due

    def recheck(self, partition: Partition) -> None:
        """The partition has got an answer, or has changed otherwise."""
        leader = self._leader_of.get(partition)
        if leader is not None:
            leader.stale = True

    def on_response(self, to: Address, took_ms: int) -> None:
        """Record the response time of a leader."""
        if to not in self._response_times:
            self._response_times[to] = _ResponseTimes()
        self._response_times[to].add(took_ms)

    def recheck_all(self) -> None:
        """Check all queues at the next call of `ready`, since anything may have changed, including the leaders."""
        partition_queues = list(self)
        self._leaders.clear()
        self._leader_of.clear()
        for partition_queue in partition_queues:
            self._place(partition_queue)

    def forget(self, partition: Partition) -> None:
        """Remove a partition without batches, or of a deleted topic."""
        leader = self._leader_of.pop(partition, None)
        if leader is not None:
            del leader.partition_queues[partition]

    def ready(self, now: Millis) -> list[ReadyQueue]:
        """Return the queues whose batches may be sent now. The caller sends them, and then calls `next_wakeup`."""
        going: list[ReadyQueue] = []
        due = any(leader.due is not None and leader.due <= now for leader in self._leaders.values())
        for to, leader in self._leaders.items():
            if leader.stale or due:
                leader.stale = True  # for `next_wakeup`
                self._collect_sendable(to, leader, now, due, going)
        return going

    def overdue(self, now: Millis) -> list[PartitionQueue]:
        """Return the partition queues in which the deadline of a batch may have passed."""
        leaders = [leader for leader in self._leaders.values() if leader.due is not None and leader.due <= now]
        for leader in leaders:
            leader.stale = True
        return [partition_queue for leader in leaders for partition_queue in leader.partition_queues.values()]

    def next_wakeup(self, now: Millis) -> Millis | None:
        """Return when to call `ready` again if nothing changes before."""
        for to, leader in list(self._leaders.items()):
            if leader.stale:
                leader.stale = False
                leader.due = _next_due_time(leader, now)
                if not leader.partition_queues:
                    del self._leaders[to]
        return min((leader.due for leader in self._leaders.values() if leader.due is not None), default=None)

    def _place(self, partition_queue: PartitionQueue) -> _Leader:
        route = self._leadership.route(partition_queue.partition)
        to = None if route is None else route.to
        leader = self._leaders.get(to)
        if leader is None:
            leader = self._leaders[to] = _Leader()
        leader.stale = True
        leader.partition_queues[partition_queue.partition] = partition_queue
        self._leader_of[partition_queue.partition] = leader
        return leader

    def _request_interval_ms(self) -> int:
        """The least time between two requests, given by the slowest leader for which batches wait."""
        known = self._response_times
        return int(
            max((known[to].send_interval_ms for to in self._leaders if to is not None and to in known), default=0.0)
        )

    def _collect_sendable(
        self, to: Address | None, leader: _Leader, now: Millis, due: bool, going: list[ReadyQueue]
    ) -> None:
        unanswered = False
        waiting: list[PartitionQueue] = []
        for partition_queue in list(leader.partition_queues.values()):
            if not partition_queue.busy:
                self.forget(partition_queue.partition)
                continue
            unanswered = unanswered or partition_queue.unanswered
            batch = partition_queue.next_batch(now)
            if batch is None:
                pass
            elif partition_queue.is_ready(batch):
                going.append(
                    ReadyQueue(partition_queue, self._leadership.route(partition_queue.partition), partial=False)
                )
            else:
                waiting.append(partition_queue)
                due = due or batch.due <= now
        leader.held = None
        if not due or not waiting:
            return
        if to is not None:
            # Other batches are sent in this turn, so these may be sent too.
            held = self._last_sent_at + self._request_interval_ms() if self._last_sent_at < now else now
            if unanswered:
                patience = self._response_times[to].patience if to in self._response_times else PATIENCE_MS
                held = max(held, self._sent_at.get(to, now) + int(patience))
            if held > now:
                leader.held = Millis(held)
                return
            self._sent_at[to] = self._last_sent_at = now
        going += [
            ReadyQueue(partition_queue, self._leadership.route(partition_queue.partition), partial=True)
            for partition_queue in waiting
        ]


def _next_due_time(leader: _Leader, now: Millis) -> Millis | None:
    """Return the next time at which a linger time, a backoff or a deadline ends."""
    times = [
        time
        for partition_queue in leader.partition_queues.values()
        if (time := partition_queue.next_deadline(now)) is not None
    ]
    if leader.held is not None:
        times.append(leader.held)
    return min(times, default=None)
