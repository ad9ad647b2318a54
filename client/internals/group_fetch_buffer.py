"""The application's side of a consumer group: rebalances, callbacks and commits.

The I/O thread receives the assignments of the group. The application handles them in its own thread, when it asks for
records (with `poll`, or in the next turn of a loop), and before it gets more records. So a callback never interrupts
the application. When the consumer must give up a partition, the application has already processed the records that it
got from there.

    assigned   The consumer reads the partition from now on. `on_assigned` is called.
    revoked    `on_revoked` is called, while positions may still be committed. Then the buffered records are dropped,
               and the position is committed (with auto_commit). Only then may another member get the partition.
    lost       Another member may already have the partition. Buffered records are dropped, nothing is committed, and
               `on_lost` is called.

After a pause longer than its session timeout, the consumer may have been removed from the group without knowing it.
Then the application gets no records (`suspended`) until the coordinator has answered: either the consumer is still a
member, or all its partitions are lost.

With auto_commit, a poll commits the positions that the application had reached before it. So the records of earlier
polls count as processed, those of the current poll do not.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from ...actors.clients.commands import Failure
from ...actors.kernel import Message
from ...transport.clock import monotonic
from ..errors import error_of
from ..fetch_buffer import FetchBuffer, PartitionBuffer, TopicPartition
from .core import Reply

if TYPE_CHECKING:
    from ...actors.clients.consumer_coordinator import AssignedPartition

RebalanceCallback = Callable[[list[TopicPartition]], Awaitable[None] | None]
"""A function that gets the affected partitions. For an asyncio consumer it may be a coroutine function."""

POLLED_EVERY = 1.0
"""Seconds between two messages that tell the I/O thread that the application still polls."""


class RebalanceKind(Enum):
    """The effect of a rebalance on its partitions."""

    ASSIGNED = "assigned"
    REVOKED = "revoked"
    LOST = "lost"


class Rebalance(NamedTuple):
    """A change of the assignment that the application must handle.

    `generations` has a number for each partition, which identifies this assignment of it. It is 0 if the partition was
    not assigned before.
    """

    change: RebalanceKind
    places: list[TopicPartition]
    generations: dict[TopicPartition, int]
    reason: str = ""


class GroupFetchBuffer(FetchBuffer):
    """Receives the records and rebalances of a consumer in a group. New partitions are kept separately until the
    application has handled their assignment.
    """

    def __init__(self) -> None:
        super().__init__()
        self.rebalances: deque[Rebalance] = deque()
        self._lease_until = math.inf  # the consumer is surely a member until this time (of `monotonic`)
        # new partitions whose assignment is not handled yet, by generation
        self._coming: dict[int, PartitionBuffer] = {}
        self._generations: dict[TopicPartition, int] = {}  # the latest generation of each partition

    def buffer_of(self, topic: str, partition: int) -> PartitionBuffer:
        return self.partitions.get(TopicPartition(topic, partition)) or PartitionBuffer()

    def find(self, topic: str, partition: int, generation: int) -> PartitionBuffer:
        return self._coming.get(generation) or self.buffer_of(topic, partition)

    def assigned(self, given: Sequence[AssignedPartition]) -> None:
        with self.changed:
            generations = {}
            for new in given:
                place = PartitionBuffer()
                place.generation = new.generation
                place.position = new.start.offset if new.start.offset >= 0 else -1
                self._coming[new.generation] = place
                at = TopicPartition(new.topic, new.partition)
                generations[at] = self._generations[at] = new.generation
            self._add(RebalanceKind.ASSIGNED, generations)

    def alive_for(self, lease_ms: int) -> None:
        with self.changed:
            silent = self.suspended
            self._lease_until = monotonic() + lease_ms / 1000
            if silent:
                self.notify()

    @property
    def suspended(self) -> bool:
        """Return whether other members may already read these partitions. Then the application gets no records until
        the coordinator has answered.
        """
        return monotonic() > self._lease_until

    def revoking(self, places: Sequence[tuple[str, int]]) -> None:
        with self.changed:
            self._add(RebalanceKind.REVOKED, self._taken(places))

    def lost(self, places: Sequence[tuple[str, int]], reason: str) -> None:
        with self.changed:
            self._add(RebalanceKind.LOST, self._taken(places), reason)

    def _taken(self, places: Sequence[tuple[str, int]]) -> dict[TopicPartition, int]:
        return {TopicPartition(*at): self._generations.pop(TopicPartition(*at), 0) for at in places}

    def _add(self, change: RebalanceKind, generations: dict[TopicPartition, int], reason: str = "") -> None:
        self.rebalances.append(Rebalance(change, sorted(generations), generations, reason))
        self.notify()

    def install(self, rebalance: Rebalance) -> None:
        """Start to return records of newly assigned partitions. The caller holds the lock."""
        for at, generation in rebalance.generations.items():
            place = self._coming.pop(generation, None)
            if place is not None:
                self.partitions[at] = place

    def group_failed(self, failure: Failure) -> None:
        with self.changed:
            self.errors.append(error_of(failure))
            self.notify()

    def committed(self, token: object, failure: Failure | None) -> None:
        assert isinstance(token, Reply)
        token.set(error=None if failure is None else error_of(failure))

    def answered(self, token: object, answer: Message) -> None:
        assert isinstance(token, Reply)
        token.set(answer)

    def offsets_committed(self, token: object, found: dict[tuple[str, int], tuple[int, str]]) -> None:
        assert isinstance(token, Reply)
        token.set(found)


class GroupOptions:
    """The group options of a consumer, and the times of its last poll and last automatic commit."""

    def __init__(
        self,
        *,
        auto_commit: bool,
        auto_commit_interval: float,
        on_assigned: RebalanceCallback | None,
        on_revoked: RebalanceCallback | None,
        on_lost: RebalanceCallback | None,
    ) -> None:
        if auto_commit_interval < 0:
            raise ValueError(f"auto_commit_interval is 0 seconds or more, not {auto_commit_interval:g}")
        self.auto_commit = auto_commit
        self._interval = auto_commit_interval
        self.callbacks = {
            RebalanceKind.ASSIGNED: on_assigned,
            RebalanceKind.REVOKED: on_revoked,
            RebalanceKind.LOST: on_lost,
        }
        self.handling = False  # a callback of the application is running
        self._polled_at = 0.0
        self._commit_at = monotonic() + auto_commit_interval
        self.committed: dict[TopicPartition, int] = {}  # the positions in the latest commit requests
        self.interrupted = False  # a partition was taken away after records that no commit includes

    def polled(self) -> bool:
        """Note that the application polls. Return whether the I/O thread must know about it."""
        now = monotonic()
        if now - self._polled_at < POLLED_EVERY:
            return False
        self._polled_at = now
        return True

    def commit_is_due(self) -> bool:
        """Return whether it is time for an automatic commit. If so, the next one is due after another interval."""
        now = monotonic()
        if not self.auto_commit or now < self._commit_at:
            return False
        self._commit_at = now + self._interval
        return True
