"""The group coordinator of a broker: the `Coordinator` of `__consumer_offsets`.

This actor passes each request to the right `GroupCoordinatorShard`: the name of a group selects the partition. It also
tells the groups of changed topics. These requests are refused:

    no shard            NOT_COORDINATOR: the client must find the leader of the partition
    still loading       COORDINATOR_LOAD_IN_PROGRESS: the client must ask again
    without a lease     NOT_COORDINATOR: this broker may have been replaced without knowing it

When a broker gets its lease back, or leads the partition again, members get time to return (`member_sessions`). A
broker that takes over from another one does not know their last heartbeats, so it gives each member a whole session, as
Kafka does.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from functools import partial

from ..coordinator.acl_changes import AclsMoved
from ..coordinator.coordinator import LEASE_CHECK_MS, Coordinator
from ..coordinator.shard import UNLEASED
from ..errors import ErrorCode
from ..events.groups import CoordinatorFailed, CoordinatorLeft, CoordinatorLoaded
from ..kernel import Address, Context, Message, Millis, Timer
from ..messages.coordinator_logs import TermBegan, TopicsMoved
from ..messages.envelope import Partition, RouteGone
from ..messages.group_admin import GroupsListed, ListGroups
from ..messages.groups import GroupRequest
from ..messages.transactions import TransactionAnswer
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import GROUP_OFFSETS, partition_of
from ..time_keeper import TimeChange
from .coordinator_result import refusal
from .coordinator_shard import GroupCoordinatorShard
from .member_sessions import Place
from .settings import GroupCoordinatorSettings
from .topics import Topics

TURN_MEMBERS = 200
"""How many members are handled in one turn after a change of topics."""


class TopicsTimer(Timer, frozen=True):
    """More groups must be checked after a change of topics."""


class PatternsTimer(Timer, frozen=True):
    """More topic names must be matched with patterns."""


class GroupCoordinator(Coordinator[GroupCoordinatorShard]):
    """Coordinates the groups of all `__consumer_offsets` partitions that this broker leads."""

    def __init__(self, settings: GroupCoordinatorSettings | None = None) -> None:
        super().__init__(GROUP_OFFSETS)
        self.settings = settings or GroupCoordinatorSettings()
        self.topics = Topics()
        # By partition: when this broker stopped coordinating it, and the time left of each session then.
        self._interrupted: dict[Partition, tuple[Millis, dict[Place, int]]] = {}
        # The groups to check after a change of topics, as (partition, leader epoch, group).
        self._groups_to_check: deque[tuple[Partition, int, str]] = deque()
        self._matching = False  # the patterns timer is set

    # --- Inputs ---

    def _dispatch(
        self, sender: Address, message: Message, ctx: Context
    ) -> Iterable[GroupCoordinatorShard | None] | None:
        match message:
            case GroupRequest():
                shard = self._coordinates(message.group)
                self._serve(shard, sender, message, ctx)
                return [shard]
            case TransactionAnswer():
                for asker in self.shards.values():
                    if asker.transactions is not None and asker.transactions.awaits(message):
                        asker.when_writable(partial(asker.transactions.answered, message), ctx)
                        return [asker]
                return []
            case ListGroups():
                ctx.send(sender, self._list(message, ctx))
            case TopicsMoved():
                self._topics_moved(message, ctx)
            case AclsMoved():
                self.topics.authorizer = message.authorizer
                for shard in self.shards.values():
                    if shard.log.loaded:
                        self._look_later(shard, sorted({name for name, _ in shard.patterns()}), ctx)
            case TimeChange():
                self._interrupted.clear()
                for shard in self.shards.values():
                    if shard.log.loaded:
                        shard.time_changed(message, ctx)
            case RouteGone():
                for shard in self.shards.values():
                    shard.route_gone(message.route, ctx)
            case _:
                return super()._dispatch(sender, message, ctx)
        return self.shards.values()

    def _dispatch_timer(self, timer: Timer, ctx: Context) -> None:
        match timer:
            case PatternsTimer():
                self._match(ctx)
            case TopicsTimer():
                self._look_at_topics(ctx)
            case _:
                super()._dispatch_timer(timer, ctx)

    def _after_input(self, touched: Iterable[GroupCoordinatorShard | None], ctx: Context) -> None:
        super()._after_input(touched, ctx)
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
        shards, rest = self._part(request.start)
        found = [listed for shard in shards for listed in shard.listings()]
        states = {state.strip().lower() for state in request.states}
        kinds = {kind.lower() for kind in request.kinds}
        chosen = [
            listed
            for listed in found
            if (not states or listed.state.lower() in states) and (not kinds or listed.kind in kinds)
        ]
        chosen.sort(key=lambda listed: listed.group)
        return GroupsListed(request.id, ErrorCode.NONE, chosen, rest=rest, start=request.start)

    def _has_room(self) -> bool:
        return sum(len(shard.groups) for shard in self.shards.values()) < self.settings.max_groups

    # --- Shards ---

    def _new_shard(self, term: TermBegan) -> GroupCoordinatorShard:
        return GroupCoordinatorShard(term, self.topics, self.settings, self._has_room, self._image)

    def _image(self) -> MetadataImage:
        assert self.metadata is not None, "the broker shares its metadata before the first leader epoch"
        return self.metadata.image

    def _on_removed(self, shard: GroupCoordinatorShard, cause: str, ctx: Context) -> None:
        partition = shard.log.partition
        unanswered = shard.drop("Another broker coordinates this group now.", ctx)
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
        shard.release()

    def _on_unreadable(self, shard: GroupCoordinatorShard, ctx: Context) -> None:
        name = f"{GROUP_OFFSETS}-{shard.log.partition.index}"
        ctx.emit(CoordinatorFailed(partition=name, epoch=shard.log.leader_epoch, cause=shard.unreadable))

    def _on_loaded(self, shard: GroupCoordinatorShard, ctx: Context) -> None:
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

    def _on_lease_regained(self, shard: GroupCoordinatorShard, since: Millis, ctx: Context) -> None:
        shard.resume_sessions(since, ctx)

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
            ctx.set_timer(TopicsTimer(), 1 if self._has_lease(ctx) else LEASE_CHECK_MS)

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
