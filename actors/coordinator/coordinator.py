"""The base of a coordinator: an actor beside the broker actor, which uses the broker's logs as a client.

A coordinator has one `Shard` for each partition of its topic that the broker leads, from the start of the leader epoch
to its end. The broker reports its leader epochs, the high watermarks, and how long its lease lasts
(`coordinator_logs`). After a pause, a coordinator first notices that the lease has ended, and only then handles the
requests that have queued up. Without a lease no deadline expires, because clients may be unable to reach this broker.

A subclass handles its own messages and timers in `_dispatch` and `_dispatch_timer`, and passes the others on.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Generic, TypeVar

from ..kernel import Actor, Address, Context, Message, Millis, Timer, node_of
from ..messages.consume import Consumed
from ..messages.coordinator_logs import Committed, LeaseRenewed, RecordsAppended, TermBegan, TermEnded
from ..messages.envelope import Partition
from ..metadata.follower import MetadataFollower
from .runtime import LoadTimer, UnreadableRecord
from .shard import Shard

LATE_MS = 100
"""A timer that is later than this shows that the process was paused. Queued requests are then handled before any
deadline expires.
"""

LEASE_CHECK_MS = 250
"""How often to check the lease while this broker has none."""

ShardT = TypeVar("ShardT", bound=Shard)


class MetadataShared(Message, frozen=True):
    """Local message: the broker lets a coordinator read its metadata. It comes before the first `TermBegan`."""

    metadata: MetadataFollower


class DeadlineTimer(Timer, frozen=True):
    """A deadline of a shard may have passed."""


class Coordinator(Actor, ABC, Generic[ShardT]):
    """Keeps the shards of one internal topic, the broker's lease, and one timer for all deadlines."""

    def __init__(self, topic: str) -> None:
        self.topic = topic
        self.shards: dict[Partition, ShardT] = {}
        self.metadata: MetadataFollower | None = None  # None until the broker serves, and so while there is no shard
        self._lease_until = Millis(-1)
        self._leased_at = Millis(-1)  # the last renewal of the lease: until then this broker was running and reachable
        self._postponed_at = Millis(-2)  # when a late timer last put off deadlines, to a timer one millisecond later
        self._timer_at: Millis | None = None  # the time for which the deadline timer is set

    def settled(self) -> bool:
        """Whether no answer and no event waits for its commit."""
        return not any(shard.log.delayed for shard in self.shards.values())

    # --- What a subclass adds ---

    @abstractmethod
    def _new_shard(self, term: TermBegan) -> ShardT:
        """Create the empty shard of a new leader epoch."""

    @abstractmethod
    def _on_loaded(self, shard: ShardT, ctx: Context) -> None:
        """The shard has applied all records of earlier leader epochs."""

    @abstractmethod
    def _on_unreadable(self, shard: ShardT, ctx: Context) -> None:
        """The shard has found a record that it cannot read, and stays unloaded."""

    @abstractmethod
    def _on_removed(self, shard: ShardT, cause: str, ctx: Context) -> None:
        """The leader epoch of the shard is over: call its `drop`."""

    @abstractmethod
    def _on_lease_regained(self, shard: ShardT, since: Millis, ctx: Context) -> None:
        """Clients may have been unable to reach this loaded shard from `since` until now."""

    # --- Inputs ---

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        touched = self._dispatch(sender, message, ctx)
        if touched is not None:
            self._after_input(touched, ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        self._dispatch_timer(timer, ctx)
        self._after_input(self.shards.values(), ctx)

    def _dispatch(self, sender: Address, message: Message, ctx: Context) -> Iterable[ShardT | None] | None:
        """Handle a message. Return the shards whose deadlines may have changed, or None if the message is unknown."""
        match message:
            case RecordsAppended():
                shard = self._shard(message.partition, message.leader_epoch)
                if shard is not None:
                    shard.log.on_appended(message, ctx)
                return [shard]
            case Committed():
                shard = self._shard(message.partition, message.leader_epoch)
                if shard is not None:
                    self._committed(shard, message, ctx)
                return [shard]
            # Another node could send this message too, and must be ignored.
            case Consumed() if node_of(sender) == node_of(ctx.me):
                self._read(message, ctx)
            case MetadataShared():
                self.metadata = message.metadata
            case LeaseRenewed():
                self._leased(message.until, ctx)
            case TermBegan() if message.topic == self.topic:
                self._begin(message, ctx)
            case TermEnded():
                if self._shard(message.partition, message.leader_epoch) is not None:
                    self._remove(message.partition, "another broker leads the partition", ctx)
            case _:
                return None
        return self.shards.values()

    def _dispatch_timer(self, timer: Timer, ctx: Context) -> None:
        match timer:
            case DeadlineTimer():
                self._on_deadline(ctx)
            case LoadTimer(partition, epoch):
                shard = self._shard(Partition(*partition), epoch)
                if shard is not None:
                    shard.log.on_timer(ctx)

    # --- Leader epochs ---

    def _shard(self, partition: Partition, epoch: int) -> ShardT | None:
        """Return the shard for exactly this leader epoch."""
        shard = self.shards.get(partition)
        return shard if shard is not None and shard.log.leader_epoch == epoch else None

    def _part(self, start: int) -> tuple[list[ShardT], int]:
        """Return the shards for one part of a long list, and the start of the next part or -1. See `ListGroups`."""
        if start < 0:
            return list(self.shards.values()), -1
        later = sorted(partition for partition in self.shards if partition.index >= start)
        return [self.shards[partition] for partition in later[:1]], later[1].index if len(later) > 1 else -1

    def _begin(self, term: TermBegan, ctx: Context) -> None:
        self._remove(term.partition, "this broker leads the partition in a newer epoch", ctx)
        shard = self.shards[term.partition] = self._new_shard(term)
        shard.log.begin(ctx)

    def _remove(self, partition: Partition, cause: str, ctx: Context) -> None:
        shard = self.shards.pop(partition, None)
        if shard is not None:
            self._on_removed(shard, cause, ctx)

    def _read(self, answer: Consumed, ctx: Context) -> None:
        shard = self.shards.get(Partition(*answer.partitions[0].partition)) if answer.partitions else None
        if shard is None or shard.unreadable:
            return
        before = shard.log.loaded
        try:
            shard.log.on_consumed(answer, ctx)
        except UnreadableRecord as error:
            shard.unreadable = f"{error}: a newer version of Barnabas wrote it, so upgrade this broker"
            self._on_unreadable(shard, ctx)
        if shard.log.loaded and not before:
            self._on_loaded(shard, ctx)

    def _committed(self, shard: ShardT, news: Committed, ctx: Context) -> None:
        before = shard.log.loaded
        shard.committed(news.hw, self._has_lease(ctx), ctx)
        if shard.log.loaded and not before:
            self._on_loaded(shard, ctx)

    # --- The lease ---

    def _has_lease(self, ctx: Context) -> bool:
        return ctx.now < self._lease_until

    def _leased(self, until: Millis, ctx: Context) -> None:
        lapsed = ctx.now >= self._lease_until
        self._lease_until = max(self._lease_until, until)
        if not self._has_lease(ctx):
            return
        if lapsed:
            for shard in self.shards.values():
                if shard.log.loaded:
                    self._on_lease_regained(shard, self._leased_at, ctx)
        self._leased_at = ctx.now

    # --- Deadlines ---

    def _on_deadline(self, ctx: Context) -> None:
        due, self._timer_at = self._timer_at, None
        # On a busy machine every timer is late, so a deadline is put off only once.
        late = due is not None and due > self._postponed_at + 1 and ctx.now - due > LATE_MS
        if late:
            self._postponed_at = ctx.now
        if not self._has_lease(ctx):
            self._timer_at = Millis(ctx.now + LEASE_CHECK_MS)
            ctx.set_timer(DeadlineTimer(), LEASE_CHECK_MS)
            return
        for shard in list(self.shards.values()):
            if shard.log.loaded:
                shard.on_deadline(late, ctx)

    def _after_input(self, touched: Iterable[ShardT | None], ctx: Context) -> None:
        """Set one timer for all deadlines; it may fire too early, but never too late. `touched` are the shards whose
        deadlines may have become earlier.
        """
        found = (shard.next_deadline() for shard in touched if shard is not None and shard.log.loaded)
        at = min((at for at in found if at is not None), default=None)
        if at is None:
            return
        at = Millis(max(at, ctx.now + 1))
        if self._timer_at is None or at < self._timer_at:
            self._timer_at = at
            ctx.set_timer(DeadlineTimer(), at - ctx.now)
