"""The coordinator for the groups of one partition during one leader epoch: their state and the handling of their
requests.

Requests are handled one after the other. While a decision is being appended, the next request waits; this is short,
since the broker in the same node answers in the same turn. So each decision is based on all earlier ones.
`runtime` explains when answers are sent, and why no decision must be undone.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from ..coordinator.deadlines import Deadlines
from ..coordinator.runtime import DeferredReply
from ..coordinator.shard import Shard
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis
from ..messages.classic_groups import ClassicHeartbeat, JoinGroup, LeaveGroup, SyncGroup
from ..messages.coordinator_logs import TermBegan
from ..messages.envelope import TopicId
from ..messages.group_admin import DeleteGroup, DescribeGroup, GroupListing
from ..messages.groups import GroupHeartbeat, GroupReply, GroupRequest
from ..messages.offsets import CommitOffsets, DeleteOffsets, FetchOffsets, OffsetsCommitted
from ..messages.transactions import CommitOffsetsInTransaction, EndOffsets
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import TRANSACTIONS
from ..time_keeper import TimeChange
from .admin import delete_group, describe, listing, state_of
from .classic_checks import check_commit
from .classic_group_requests import ClassicGroupRequests
from .consumer_group_heartbeats import ConsumerGroupHeartbeats
from .coordinator_result import CoordinatorResult, GroupRequestRefused, check_name, no_longer, refusal
from .member_sessions import Place
from .offset_expiry import OffsetExpiry
from .offsets import Order, check_committer, commit, delete, fetch, of_topics
from .pending_offsets import PendingOffsets
from .protocol_switch import ProtocolSwitch
from .records import encode_entries
from .settings import GroupCoordinatorSettings
from .state import Group, GroupStates
from .topics import Topics

if TYPE_CHECKING:
    from .transactional_offsets import TransactionalOffsets

LOOK_AGAIN_MS = 1_000
"""When to check the topics of a group again, if the resulting changes could not be written."""

MAX_REMEMBERED = 1_000
"""How many changes by clients outside the groups one partition's coordinator remembers."""

MAX_PARKED = 10_000
"""How many answers may wait for their commit at one partition's coordinator. Beyond that, clients get an error and ask
again.
"""

RETURN_MS = 5_000
"""How long a classic member has to send a heartbeat if its session ended while the coordinator could not serve. Its
heartbeat is overdue by then. Or the client has given up its member id, as librdkafka does, and the group waits in vain.
"""

_REFUSALS = {
    ErrorCode.NOT_ENOUGH_REPLICAS: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.KAFKA_STORAGE_ERROR: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.MESSAGE_TOO_LARGE: ErrorCode.INVALID_REQUEST,
}
"""The error for the client if its records cannot be written; in other cases NOT_COORDINATOR."""


class GroupCoordinatorShard(Shard):
    """All groups of one partition. It implements `CoordinatorShard` for the request handlers."""

    def __init__(
        self,
        term: TermBegan,
        topics: Topics,
        settings: GroupCoordinatorSettings,
        room: Callable[[], bool],
        image: Callable[[], MetadataImage],
    ) -> None:
        self.topics = topics
        self.settings = settings
        self.states = GroupStates()
        super().__init__(term, self.states)
        self.heartbeats = ConsumerGroupHeartbeats(self, settings)
        self.classic = ClassicGroupRequests(self, settings)
        self.expiry = OffsetExpiry(self, settings)
        self._protocols = ProtocolSwitch(self, self.classic, self.heartbeats, self._serve)
        self.transactions: TransactionalOffsets | None = None  # None: no transaction has used these groups
        self._image = image
        self._has_room = room  # whether this broker may take another group
        self._order = Order()  # the highest sequence number of each member, to recognize delayed requests
        self._loaded_at = Millis(-1)
        self._pending_offsets = PendingOffsets()
        # Answers to changes by clients outside the groups.
        self._recent_replies: OrderedDict[tuple[type, str, int], GroupReply] = OrderedDict()
        self._topic_checks: Deadlines[str] = Deadlines()  # when to check the topics of a group again

    @property
    def groups(self) -> Mapping[str, Group]:
        return self.states.groups

    def members(self, group: str) -> int:
        live = self.classic.live(group)
        if live is not None:
            return len(live.members) + len(live.pending_members)
        stored = self.groups.get(group)
        return 0 if stored is None else stored.size

    # --- Requests ---

    def serve(self, sender: Address, request: GroupRequest, ctx: Context) -> None:
        """Answer a request, now or later. The caller has checked the leader epoch, that the state is loaded, and the
        broker's lease.
        """
        if request.leader_epoch not in (-1, self.log.leader_epoch):
            behind = request.leader_epoch < self.log.leader_epoch
            error = ErrorCode.NOT_COORDINATOR if behind else ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            reason = f"This coordinator is in epoch {self.log.leader_epoch}, the request in {request.leader_epoch}."
            ctx.send(sender, refusal(request, error, reason))
        elif self.log.delayed >= MAX_PARKED and not isinstance(request, FetchOffsets):
            reason = f"{MAX_PARKED} answers wait for their commit: try again."
            ctx.send(sender, refusal(request, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason))
        else:
            self.when_writable(partial(self._serve, sender, request), ctx)

    def _serve(self, sender: Address, request: GroupRequest, ctx: Context) -> None:
        group = self.groups.get(request.group) or Group(request.group)
        try:
            check_name(request)
            if isinstance(request, GroupHeartbeat | CommitOffsets | JoinGroup):
                self.check_room(group)
            known = self._known(request)
            match request:
                case _ if known is not None:
                    self.log.reply_when_committed(sender, known, ctx)
                case GroupHeartbeat():
                    self._protocols.heartbeat(group, sender, request, ctx)
                case CommitOffsets():
                    self._commit(group, sender, request, ctx)
                case FetchOffsets():
                    self._fetch(group, sender, request, ctx)
                case JoinGroup() | SyncGroup() | ClassicHeartbeat() | LeaveGroup():
                    self._protocols.classic_request(group, sender, request, ctx)
                case CommitOffsetsInTransaction():
                    self._transactions(ctx).commit(sender, request, ctx)
                case EndOffsets():
                    self._transactions(ctx).end(group, sender, request, ctx)
                case DeleteOffsets():
                    self._change(request, delete(self._seen(group), sender, request, self.topics), ctx)
                case DescribeGroup():
                    ctx.send(sender, describe(self._seen(group), self._state(group), request, self.topics))
                case DeleteGroup():
                    self._change(request, delete_group(group, self.members(group.name), sender, request), ctx)
                    self.classic.forget(group.name)
                case _:
                    raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, f"{type(request).__name__} is not known here.")
        except GroupRequestRefused as refused:
            self.log.reply_when_committed(sender, refusal(request, refused.error, refused.reason), ctx)

    def check_room(self, group: Group) -> None:
        if not group.known and self.classic.live(group.name) is None and not self._has_room():
            reason = (
                f"Group {group.name} cannot be made: its broker has {self.settings.max_groups} groups, "
                "and takes no more. Delete groups that nobody uses."
            )
            raise GroupRequestRefused(ErrorCode.POLICY_VIOLATION, reason)

    def _transactions(self, ctx: Context) -> TransactionalOffsets:
        if self.transactions is None:
            from .transactional_offsets import TransactionalOffsets

            self.transactions = TransactionalOffsets(self, self._image, ctx)
        return self.transactions

    def _commit(self, group: Group, sender: Address, request: CommitOffsets, ctx: Context) -> None:
        live = self.classic.live(group.name)
        if live is not None and live.members:
            check_commit(live, request)
        else:
            check_committer(group, request)
        if self._order.late((request.group, request.member), request.sequence):
            return
        decision = commit(group, sender, request, self.topics, ctx.wall, self.settings.offset_metadata_chars)
        if request.member:
            self.write(group.name, decision, ctx, None)
        else:
            self._change(request, decision, ctx)

    def _fetch(self, group: Group, sender: Address, request: FetchOffsets, ctx: Context) -> None:
        """Answer at once with the offsets below the high watermark. Only the sender's own unanswered commit comes
        first, as on a connection to Kafka. In a cluster with transactions, a stable offset needs a write.
        """
        room = self.log.delayed < MAX_PARKED
        stable = request.require_stable and self._image().topic(TRANSACTIONS) is not None
        if stable and not room:
            reason = f"{MAX_PARKED} answers wait for their commit: try again."
            ctx.send(sender, refusal(request, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason))
        elif stable:
            self._transactions(ctx).fetch_stable(group, sender, request, ctx)
        elif room and group.name in self._pending_offsets and self.log.owes(sender, OffsetsCommitted):
            self.log.reply_when_committed(sender, fetch(group, group.offsets, request), ctx)
        else:
            ctx.send(sender, fetch(group, self._pending_offsets.at_high_watermark(group), request))

    # --- Changes by clients outside a group ---

    def _known(self, request: GroupRequest) -> GroupReply | None:
        """Return the earlier answer to the same request. A delayed copy of a request must not be executed again.

        This works only for requests that name the leader epoch: their ids are random, so no two requests share an id.
        """
        named = request.leader_epoch >= 0 and not getattr(request, "member", "")
        return self._recent_replies.get((type(request), request.group, request.id)) if named else None

    def _change(self, request: GroupRequest, decision: CoordinatorResult, ctx: Context) -> None:
        """Write a change by a client that is not a member, and remember the answer until the leader epoch ends."""
        place = (type(request), request.group, request.id)
        if decision.entries and request.leader_epoch >= 0:
            self._recent_replies[place] = decision.replies[0][1]
            if len(self._recent_replies) > MAX_REMEMBERED:
                self._recent_replies.popitem(last=False)
        self.write(request.group, decision, ctx, lambda ctx: self._forget(place))

    def _forget(self, place: tuple[type, str, int]) -> None:
        self._recent_replies.pop(place, None)

    def _seen(self, group: Group) -> Group:
        """Return the group with its current state. For classic groups the log has only a part of this state."""
        live = self.classic.live(group.name)
        if live is None:
            return group
        seen = Group(group.name)
        seen.offsets, seen.transactional, seen.classic = group.offsets, group.transactional, live.value(0)
        return seen

    def _state(self, group: Group) -> str:
        live = self.classic.live(group.name)
        return state_of(group) if live is None else live.state.value

    # --- Writing, see `CoordinatorShard` ---

    @property
    def groups_to_recheck(self) -> set[str]:
        """The groups whose topics must be checked again."""
        return set(self._topic_checks.keys())

    def recheck_topics_later(self, group: str, ctx: Context) -> None:
        self._topic_checks.set(group, Millis(ctx.now + LOOK_AGAIN_MS))

    def write(
        self, group: str, decision: CoordinatorResult, ctx: Context, refused: Callable[[Context], None] | None
    ) -> None:
        """Append the records of a decision. Afterwards apply them, and send the answers when they are committed."""
        if not decision.entries:
            self._send_result(decision, ctx)
            return

        def written(error: ErrorCode, reason: str, ctx: Context) -> None:
            if error is ErrorCode.NONE:
                before = self.groups.get(group) or Group(group)
                self._pending_offsets.appended(before, decision.entries, self.log.end)
                for entry in decision.entries:
                    self.states.apply(entry)
                if group not in self.groups:
                    self.classic.tidy(group)
                self.expiry.changed(group, ctx)
                self._send_result(decision, ctx)
                if decision.applied is not None:
                    decision.applied(ctx)
                return
            for to, reply in decision.replies:
                code = _REFUSALS.get(error, ErrorCode.NOT_COORDINATOR)
                if error is ErrorCode.MESSAGE_TOO_LARGE and isinstance(reply, OffsetsCommitted):
                    code = ErrorCode.INVALID_COMMIT_OFFSET_SIZE
                ctx.send(to, no_longer(reply, code, f"The coordinator cannot write it now: {reason}."))
            if refused is not None:
                refused(ctx)

        self.log.append(encode_entries(decision.entries, ctx.wall), written, ctx)

    def _send_result(self, decision: CoordinatorResult, ctx: Context) -> None:
        for event in decision.events:
            self.log.emit_when_committed(event, ctx)
        for to, reply in decision.replies:
            self.log.reply_when_committed(to, reply, ctx)

    def listings(self) -> list[GroupListing]:
        """Return an entry for each group, for the answer to `ListGroups`."""
        names = dict.fromkeys([*self.groups, *(live.name for live in self.classic.live_groups())])
        groups = [self.groups.get(name) or Group(name) for name in names]
        return [listing(self._seen(group), self._state(group)) for group in groups]

    # --- Events from outside ---

    def loaded(self, ctx: Context) -> None:
        """The state is complete: start sessions and expiry."""
        self.restart_sessions(ctx)
        self.expiry.loaded(ctx)
        if self.states.ended or any(group.transactional for group in self.groups.values()):
            self._transactions(ctx)
        self._loaded_at = ctx.now

    def restart_sessions(self, ctx: Context) -> None:
        """Give each member a whole session."""
        self.heartbeats.loaded(self.groups.values(), ctx)
        self.classic.loaded(self.groups.values(), ctx)

    def resume_sessions(self, since: Millis, ctx: Context) -> None:
        """Members could not reach this coordinator from `since` until now: give them time to return."""
        since = max(since, self._loaded_at)
        self.heartbeats.sessions.resume(since, max(RETURN_MS, self.settings.session_ms), ctx.now)
        self.classic.sessions.resume(since, RETURN_MS, ctx.now)

    def time_left(self, at: Millis) -> dict[Place, int]:
        """Return how long the session of each member lasts from this time on."""
        return self.heartbeats.sessions.time_left(at) | self.classic.sessions.time_left(at)

    def carry_on(self, time_left: Mapping[Place, int], away_ms: int, ctx: Context) -> None:
        """Continue the sessions of this broker's previous leader epoch, which ended `away_ms` ago."""
        for sessions in (self.heartbeats.sessions, self.classic.sessions):
            sessions.carry_on(time_left, away_ms, ctx.now)

    def route_gone(self, route: str, ctx: Context) -> None:
        """A connection has closed: its members have a grace period to reconnect."""
        self.heartbeats.route_gone(route, ctx)
        self.classic.route_gone(route, ctx)

    def topics_moved(self, name: str, ctx: Context) -> None:
        """Topics were created, deleted or extended: check whether this concerns the group."""
        self.when_writable(partial(self._topics_moved, name), ctx)

    def _topics_moved(self, name: str, ctx: Context) -> None:
        group = self.groups.get(name)
        if group is None:
            return
        gone = {topic for topic in group.offset_topics() if topic not in self.topics.by_id}
        if gone:
            self.write(name, CoordinatorResult(of_topics(group, gone)), ctx, partial(self.recheck_topics_later, name))
            self.when_writable(partial(self._members_moved, name), ctx)
        else:
            self.heartbeats.topics_moved(group, ctx)

    def _members_moved(self, name: str, ctx: Context) -> None:
        group = self.groups.get(name)
        if group is not None:
            self.heartbeats.topics_moved(group, ctx)

    def concerned(self, names: set[str], gone: set[TopicId]) -> list[str]:
        """Return the groups that a change of these topics may concern, and those with offsets of deleted topics."""
        found = []
        for name, group in self.groups.items():
            members = group.consumer.members.values() if group.consumer is not None else ()
            reads = any(member.pattern or not names.isdisjoint(member.topics) for member in members)
            if reads or (gone and not gone.isdisjoint(group.offset_topics())):
                found.append(name)
        return found

    def patterns(self) -> list[tuple[str, str]]:
        """Return the group and the pattern of each member that subscribes by pattern."""
        return [
            (name, member.pattern)
            for name, group in self.groups.items()
            if group.consumer is not None
            for member in group.consumer.members.values()
            if member.pattern
        ]

    def time_changed(self, change: TimeChange, ctx: Context) -> None:
        """A test has skipped time, or has frozen or thawed the timeouts."""
        if ctx.time.frozen or change.kind == "thaw":
            self._postpone_timeouts(ctx)
        if change.kind == "thaw":
            self.restart_sessions(ctx)
        if change.kind == "advance":
            self.expiry.check_all(ctx)
        if change.sessions:
            for protocol in (self.heartbeats, self.classic):
                protocol.sessions.ends.set_all(ctx.now)
                protocol.on_deadline(False, ctx)

    def _postpone_timeouts(self, ctx: Context) -> None:
        for deadlines in (*self.heartbeats.timeouts, *self.classic.timeouts):
            deadlines.postpone(Millis(ctx.now + self.settings.session_ms))

    def next_deadline(self) -> Millis | None:
        classic, expiry = self.classic.next_deadline(), self.expiry.next_deadline()
        found = [self.heartbeats.next_deadline(), classic, expiry, super().next_deadline(), self._topic_checks.next()]
        if self.transactions is not None:
            found.append(self.transactions.next_deadline())
        return min((at for at in found if at is not None), default=None)

    def on_deadline(self, late: bool, ctx: Context) -> None:
        if ctx.time.frozen:
            self._postpone_timeouts(ctx)
        self.heartbeats.on_deadline(late, ctx)
        self.classic.on_deadline(late, ctx)
        self.expiry.on_deadline(ctx)
        if self.transactions is not None:
            self.transactions.on_deadline(ctx)
        for name in self._topic_checks.due(ctx.now):
            self.topics_moved(name, ctx)
        super().on_deadline(late, ctx)

    def committed(self, hw: int, leased: bool, ctx: Context) -> None:
        self._pending_offsets.committed(hw)
        super().committed(hw, leased, ctx)

    def drop(self, reason: str, ctx: Context) -> int:
        delayed = super().drop(reason, ctx)
        waiting = [
            *self.heartbeats.drop(),
            *self.classic.drop(),
            *(self.transactions.drop() if self.transactions else ()),
        ]
        for sender, request in waiting:
            ctx.send(sender, refusal(request, ErrorCode.NOT_COORDINATOR, reason))
        return delayed + len(waiting)

    def release(self) -> None:
        """Let go of the parts that refer to this shard. Otherwise its groups stay until the garbage collector runs."""
        del self.heartbeats, self.classic, self.expiry, self._protocols, self.transactions

    def _refuse(self, delayed: DeferredReply, error: ErrorCode, reason: str, ctx: Context) -> None:
        if delayed.to is not None and isinstance(delayed.what, GroupReply):
            ctx.send(delayed.to, no_longer(delayed.what, error, reason))
