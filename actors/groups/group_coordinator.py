"""The group coordinator of a broker: an actor beside the broker actor, which uses the broker's logs as a client.

This actor passes each request to the right `GroupCoordinatorShard`. There is one shard for each partition of
`__consumer_offsets` that the broker leads, from the start of the leader epoch to its end. The name of a group selects
the partition. The broker reports its leader epochs, the high watermarks, the topics, and how long its lease lasts
(`coordinator_logs`). These requests are refused:

    no shard            NOT_COORDINATOR: the client must find the leader of the partition
    still loading       COORDINATOR_LOAD_IN_PROGRESS: the client must ask again
    without a lease     NOT_COORDINATOR: this broker may have been replaced without knowing it

After a pause, a broker first notices that its lease has ended, and only then handles the requests that have queued up.
When it gets the lease back, or leads the partition again, members get time to return (`member_sessions`). A broker that
takes over from another one does not know their last heartbeats, so it gives each member a whole session, as Kafka does.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable

from ..coordinator.runtime import LoadTimer
from ..errors import ErrorCode
from ..events.groups import CoordinatorFailed, CoordinatorLeft, CoordinatorLoaded
from ..kernel import Actor, Address, Context, Message, Millis, Timer, node_of
from ..messages.consume import Consumed
from ..messages.coordinator_logs import Committed, LeaseRenewed, RecordsAppended, TermBegan, TermEnded, TopicsMoved
from ..messages.envelope import Partition, RouteGone
from ..messages.group_admin import GroupsListed, ListGroups
from ..messages.groups import GroupRequest
from ..metadata.internal_topics import GROUP_OFFSETS, partition_of
from ..time_keeper import TimeChange
from .coordinator_result import refusal
from .coordinator_shard import UNLEASED, GroupCoordinatorShard
from .member_sessions import Place
from .records import UnreadableGroupRecord
from .settings import GroupCoordinatorSettings
from .topics import Topics

LATE_MS = 100
"""A timer that is later than this shows that the process was paused. Queued requests are then handled before any member
is removed.
"""

LOOK_MS = 250
"""How often to check the lease while this broker has none."""

TURN_MEMBERS = 200
"""How many members are handled in one turn after a change of topics."""


class DeadlineTimer(Timer, frozen=True):
    """A deadline of a group or member may have passed."""


class TopicsTimer(Timer, frozen=True):
    """More groups must be checked after a change of topics."""


class PatternsTimer(Timer, frozen=True):
    """More topic names must be matched with patterns."""


class GroupCoordinator(Actor):
    """Coordinates the groups of all `__consumer_offsets` partitions that this broker leads."""

    def __init__(self, settings: GroupCoordinatorSettings | None = None) -> None:
        self.settings = settings or GroupCoordinatorSettings()
        self.topics = Topics()
        self.shards: dict[Partition, GroupCoordinatorShard] = {}
        self._lease_until = Millis(-1)
        self._leased_at = Millis(-1)  # the last renewal of the lease: until then this broker was running and reachable
        self._postponed_at = Millis(-2)  # when a late timer last put off removals, to a timer one millisecond later
        # By partition: when this broker stopped coordinating it, and the time left of each session then.
        self._interrupted: dict[Partition, tuple[Millis, dict[Place, int]]] = {}
        # The groups to check after a change of topics, as (partition, leader epoch, group).
        self._groups_to_check: deque[tuple[Partition, int, str]] = deque()
        self._timer_at: Millis | None = None  # the time for which the deadline timer is set
        self._matching = False  # the patterns timer is set

    def settled(self) -> bool:
        """Whether no answer and no event waits for its commit."""
        return not any(shard.log.delayed for shard in self.shards.values())

    # --- Inputs ---

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        # The shards whose deadlines may have changed; None: all.
        touched: Collection[GroupCoordinatorShard | None] | None = None
        match message:
            case GroupRequest():
                shard = self._coordinates(message.group)
                self._serve(shard, sender, message, ctx)
                touched = [shard]
            case RecordsAppended():
                shard = self._shard(message.partition, message.leader_epoch)
                if shard is not None:
                    shard.log.on_appended(message, ctx)
                touched = [shard]
            case Committed():
                shard = self._shard(message.partition, message.leader_epoch)
                if shard is not None:
                    self._committed(shard, message, ctx)
                touched = [shard]
            # Another node could send this message too, and must be ignored.
            case Consumed() if node_of(sender) == node_of(ctx.me):
                self._read(message, ctx)
            case ListGroups():
                ctx.send(sender, self._list(message, ctx))
            case LeaseRenewed():
                self._leased(message.until, ctx)
            case TermBegan() if message.topic == GROUP_OFFSETS:
                self._begin(message, ctx)
            case TermEnded():
                self._end(message, ctx)
            case TopicsMoved():
                self._topics_moved(message, ctx)
            case TimeChange():
                self._interrupted.clear()
                for shard in self.shards.values():
                    if shard.log.loaded:
                        shard.time_changed(message, ctx)
            case RouteGone():
                for shard in self.shards.values():
                    shard.route_gone(message.route, ctx)
            case _:
                return
        self._set_timer(self.shards.values() if touched is None else touched, ctx)
        self._match_later(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        match timer:
            case DeadlineTimer():
                self._on_deadline(ctx)
            case LoadTimer(partition, epoch):
                shard = self._shard(Partition(*partition), epoch)
                if shard is not None:
                    shard.log.on_timer(ctx)
            case PatternsTimer():
                self._match(ctx)
            case TopicsTimer():
                self._look_at_topics(ctx)
            case _:
                return
        self._set_timer(self.shards.values(), ctx)
        self._match_later(ctx)

    # --- Requests ---

    def _coordinates(self, group: str) -> GroupCoordinatorShard | None:
        """Return the shard for this group; None if another broker coordinates it."""
        topic = self.topics.by_name.get(GROUP_OFFSETS)
        return None if topic is None else self.shards.get(Partition(topic.id, partition_of(group, topic.partitions)))

    def _serve(self, shard: GroupCoordinatorShard | None, sender: Address, request: GroupRequest, ctx: Context) -> None:
        if shard is None:
            reason = f"This broker does not coordinate group {request.group}: look up its coordinator."
            ctx.send(sender, refusal(request, ErrorCode.NOT_COORDINATOR, reason))
        elif not self._has_lease(ctx):
            ctx.send(sender, refusal(request, ErrorCode.NOT_COORDINATOR, UNLEASED))
        elif shard.unreadable:
            ctx.send(sender, refusal(request, ErrorCode.COORDINATOR_NOT_AVAILABLE, shard.unreadable))
        elif not shard.log.loaded:
            reason = "The coordinator is loading the group: try again."
            ctx.send(sender, refusal(request, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, reason))
        else:
            shard.serve(sender, request, ctx)

    def _list(self, request: ListGroups, ctx: Context) -> GroupsListed:
        if not self._has_lease(ctx):
            return GroupsListed(request.id, ErrorCode.NOT_COORDINATOR, reason=UNLEASED)
        if any(not shard.log.loaded for shard in self.shards.values()):
            reason = "The coordinator is loading groups: try again."
            return GroupsListed(request.id, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, reason=reason)
        found = [listed for shard in self.shards.values() for listed in shard.listings()]
        states = {state.strip().lower() for state in request.states}
        kinds = {kind.lower() for kind in request.kinds}
        chosen = [
            listed
            for listed in found
            if (not states or listed.state.lower() in states) and (not kinds or listed.kind in kinds)
        ]
        return GroupsListed(request.id, ErrorCode.NONE, sorted(chosen, key=lambda listed: listed.group))

    def _has_lease(self, ctx: Context) -> bool:
        return ctx.now < self._lease_until

    def _has_room(self) -> bool:
        return sum(len(shard.groups) for shard in self.shards.values()) < self.settings.max_groups

    # --- Leader epochs ---

    def _shard(self, partition: Partition, epoch: int) -> GroupCoordinatorShard | None:
        """Return the shard for exactly this leader epoch."""
        shard = self.shards.get(partition)
        return shard if shard is not None and shard.log.leader_epoch == epoch else None

    def _begin(self, term: TermBegan, ctx: Context) -> None:
        self._drop(term.partition, "this broker leads the partition in a newer epoch", ctx)
        shard = self.shards[term.partition] = GroupCoordinatorShard(term, self.topics, self.settings, self._has_room)
        shard.log.begin(ctx)

    def _end(self, term: TermEnded, ctx: Context) -> None:
        if self._shard(term.partition, term.leader_epoch) is not None:
            self._drop(term.partition, "another broker leads the partition", ctx)

    def _drop(self, partition: Partition, cause: str, ctx: Context) -> None:
        shard = self.shards.pop(partition, None)
        if shard is None:
            return
        unanswered = shard.drop(ctx)
        if shard.log.loaded:
            self._interrupted[partition] = (ctx.now, shard.time_left(self._leased_at))
        ctx.emit(
            CoordinatorLeft(
                partition=f"{GROUP_OFFSETS}-{partition.index}",
                epoch=shard.log.leader_epoch,
                groups=len(shard.groups),
                unanswered=unanswered,
                cause=cause,
            )
        )

    def _read(self, answer: Consumed, ctx: Context) -> None:
        shard = self.shards.get(Partition(*answer.partitions[0].partition)) if answer.partitions else None
        if shard is None or shard.unreadable:
            return
        before = shard.log.loaded
        try:
            shard.log.on_consumed(answer, ctx)
        except UnreadableGroupRecord as error:
            shard.unreadable = f"{error}: a newer version of Barnabas wrote it, so upgrade this broker"
            name = f"{GROUP_OFFSETS}-{shard.log.partition.index}"
            ctx.emit(CoordinatorFailed(partition=name, epoch=shard.log.leader_epoch, cause=shard.unreadable))
        if shard.log.loaded and not before:
            self._loaded(shard, ctx)

    def _committed(self, shard: GroupCoordinatorShard, news: Committed, ctx: Context) -> None:
        before = shard.log.loaded
        shard.committed(news.hw, self._has_lease(ctx), ctx)
        if shard.log.loaded and not before:
            self._loaded(shard, ctx)

    def _loaded(self, shard: GroupCoordinatorShard, ctx: Context) -> None:
        shard.loaded(ctx)
        ended, time_left = self._interrupted.pop(shard.log.partition, (ctx.now, {}))
        shard.carry_on(time_left, ctx.now - ended, ctx)
        groups = shard.groups.values()
        ctx.emit(
            CoordinatorLoaded(
                partition=f"{GROUP_OFFSETS}-{shard.log.partition.index}",
                epoch=shard.log.leader_epoch,
                groups=len(groups),
                members=sum(group.size for group in groups),
                offsets=sum(len(group.offsets) for group in groups),
                cause="it has read all committed records",
            )
        )
        self._look_later(shard, shard.groups, ctx)

    def _leased(self, until: Millis, ctx: Context) -> None:
        lapsed = ctx.now >= self._lease_until
        self._lease_until = max(self._lease_until, until)
        if not self._has_lease(ctx):
            return
        if lapsed:
            for shard in self.shards.values():
                if shard.log.loaded:
                    shard.resume_sessions(self._leased_at, ctx)
        self._leased_at = ctx.now

    # --- Topics ---

    def _topics_moved(self, news: TopicsMoved, ctx: Context) -> None:
        known = self.topics.by_id
        before = {
            topic_id: known[topic_id].name for topic_id in (known if news.whole else news.deleted) if topic_id in known
        }
        gone = self.topics.update(news)
        names = {topic.name for topic in news.topics} | {before[topic_id] for topic_id in gone if topic_id in before}
        for shard in self.shards.values():
            if shard.log.loaded:
                self._look_later(shard, shard.concerned(names, gone), ctx)

    def looking_at(self, partition: Partition) -> set[str]:
        """Return the groups of a partition that must still be checked after a change of topics."""
        shard = self.shards.get(partition)
        later = set() if shard is None else shard.groups_to_recheck
        return later | {name for place, _, name in self._groups_to_check if place == partition}

    def _look_later(self, shard: GroupCoordinatorShard, names: Iterable[str], ctx: Context) -> None:
        self._groups_to_check += [(shard.log.partition, shard.log.leader_epoch, name) for name in names]
        if self._groups_to_check:
            ctx.set_timer(TopicsTimer(), 0)

    def _look_at_topics(self, ctx: Context) -> None:
        """Check a few groups at a time, since each may get a new assignment."""
        left = TURN_MEMBERS
        while self._groups_to_check and left > 0:
            partition, epoch, name = self._groups_to_check.popleft()
            shard = self._shard(partition, epoch)
            if shard is None:
                continue
            group = shard.groups.get(name)
            left -= 1 if group is None else 1 + group.size
            if self._has_lease(ctx):
                shard.topics_moved(name, ctx)
            else:
                self._groups_to_check.append((partition, epoch, name))
        if self._groups_to_check:
            ctx.set_timer(TopicsTimer(), 1 if self._has_lease(ctx) else LOOK_MS)

    def _match(self, ctx: Context) -> None:
        """Continue to match patterns, and check the groups of those that are finished."""
        self._matching = False
        finished = self.topics.patterns.resume()
        for shard in self.shards.values():
            if finished and shard.log.loaded:
                names = {name for name, pattern in shard.patterns() if pattern in finished}
                self._look_later(shard, sorted(names), ctx)

    def _match_later(self, ctx: Context) -> None:
        self.topics.patterns.end_turn(pattern for shard in self.shards.values() for _, pattern in shard.patterns())
        if self.topics.patterns.busy and not self._matching:
            self._matching = True
            ctx.set_timer(PatternsTimer(), 1)  # without a delay it would fire in this turn

    # --- Deadlines ---

    def _on_deadline(self, ctx: Context) -> None:
        due, self._timer_at = self._timer_at, None
        # On a busy machine every timer is late, so a deadline is put off only once.
        late = due is not None and due > self._postponed_at + 1 and ctx.now - due > LATE_MS
        if late:
            self._postponed_at = ctx.now
        if not self._has_lease(ctx):
            self._timer_at = Millis(ctx.now + LOOK_MS)
            ctx.set_timer(DeadlineTimer(), LOOK_MS)
            return
        for shard in list(self.shards.values()):
            if shard.log.loaded:
                shard.on_deadline(late, ctx)

    def _set_timer(self, touched: Iterable[GroupCoordinatorShard | None], ctx: Context) -> None:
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
