"""Handles the requests of the classic protocol, for the groups of one partition during one leader epoch.

`classic_group` has the states of a group. This module answers the requests with Kafka's errors, and removes members
after these timeouts:

    session     The member sends nothing. A member with a waiting request stays alive as long as its connection.
    join        The member does not send JoinGroup within the rebalance timeout, while others have joined.
    sync        The member has joined, but does not send SyncGroup within the rebalance timeout (KAFKA-12890).
    new id      The member got an id, and does not join with it within the session timeout (in a rebalance:
                `NEW_ID_MS`).

A static member that returns within its session gets its old place. If its predecessor still sends requests, they are
refused with FENCED_INSTANCE_ID. The return causes no rebalance as long as the member's subscription is the same
(KIP-345).
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from msgspec.structs import replace

from ..coordinator.deadlines import Deadlines
from ..errors import ErrorCode
from ..events.groups import GroupAssigned, MemberGone, MemberJoined
from ..kernel import Address, Context, Event, Millis, node_of
from ..messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    LeaveGroup,
    MemberLeft,
    SyncGroup,
)
from ..messages.groups import COORDINATORS_GRACE, GroupReply, GroupRequest
from .classic_checks import (
    check_generation,
    check_instance,
    check_join,
    check_room,
    fenced,
    inconsistent,
    leaver,
    member_of,
    new_member,
    rebalancing,
    unknown,
)
from .classic_group import ClassicGroup, ClassicState, JoinRequest, LiveMember
from .coordinator_result import CoordinatorResult, CoordinatorShard, refusal
from .member_sessions import MemberSessions, Place
from .records import ClassicKey, Entry
from .settings import GroupCoordinatorSettings
from .state import Group

NEW_ID_MS = 5_000
"""How long a rebalance waits for a client that got a member id. A client uses its id at once, unless it has given up
the request, for example during a pause of the broker.
"""


class ClassicGroupRequests:
    """The classic groups of one partition: answers their requests and removes members after timeouts."""

    def __init__(self, shard: CoordinatorShard, settings: GroupCoordinatorSettings) -> None:
        self._shard = shard
        self._settings = settings.sized(settings.classic_group_size)
        self._groups: dict[str, ClassicGroup] = {}
        self.sessions = MemberSessions()
        self._rounds: Deadlines[str] = Deadlines()  # until when all members must have joined, or sent SyncGroup
        # New groups that wait for more members before the first rebalance: until when at most, and how many members
        # they had when the present delay began.
        self._delayed: dict[str, tuple[Millis, int]] = {}
        # Members that have not fetched their assignment of this generation.
        self._unsynced: dict[str, dict[str, None]] = {}

    def live(self, name: str) -> ClassicGroup | None:
        """Return the current state of the group; None if it is not a classic group."""
        return self._groups.get(name)

    def live_groups(self) -> Iterable[ClassicGroup]:
        """Return the current state of all classic groups."""
        return self._groups.values()

    # --- Requests ---

    def serve(self, group: Group, sender: Address, request: GroupRequest, ctx: Context) -> None:
        """Answer a request, now or after other members have acted. Raises `GroupRequestRefused`."""
        match request:
            case JoinGroup():
                self._join(group, sender, request, ctx)
            case SyncGroup():
                self._sync(sender, request, ctx)
            case ClassicHeartbeat():
                self._beat(sender, request, ctx)
            case LeaveGroup():
                self._leave(sender, request, ctx)
            case _:
                raise AssertionError(f"{type(request).__name__} is not of this protocol")

    # --- Joining ---

    def _join(self, stored: Group, sender: Address, request: JoinGroup, ctx: Context) -> None:
        check_join(request, self._settings)
        group = self._groups.get(request.group)
        if group is None:
            if request.member:
                raise unknown(request)
            group = self._groups[request.group] = ClassicGroup(request.group, stored.classic)
        if request.instance:
            self._join_static(group, sender, request, ctx)
        elif not request.member:
            self._join_new(group, sender, request, ctx)
        elif request.member in group.pending_members:
            self._admit(group, request.member, sender, request, ctx)
        else:
            self._rejoin(group, sender, request, ctx)

    def _join_new(self, group: ClassicGroup, sender: Address, request: JoinGroup, ctx: Context) -> None:
        name = new_member(request.client_id, ctx)
        check_room(group, self._settings)
        if not request.needs_id:
            self._admit(group, name, sender, request, ctx)
            return
        if not group.fits(request.protocol_type, request.protocols):
            raise inconsistent(group.name)
        group.pending_members[name] = None
        self.sessions.renew((group.name, name), sender, request.session_timeout_ms, ctx.now)
        if group.state is ClassicState.PREPARING:
            self.sessions.shorten((group.name, name), Millis(ctx.now + NEW_ID_MS))
        reason = f"Join again as {name}."
        answer = GroupJoined(request.id, ErrorCode.MEMBER_ID_REQUIRED, reason, name)
        self._shard.write(group.name, CoordinatorResult(replies=[(sender, answer)]), ctx, None)

    def _join_static(self, group: ClassicGroup, sender: Address, request: JoinGroup, ctx: Context) -> None:
        known = group.static.get(request.instance)
        if request.member:
            check_instance(group, request, request.member, request.instance)
            self._rejoin(group, sender, request, ctx)
            return
        if known is None:
            check_room(group, self._settings)
            self._admit(group, new_member(request.client_id, ctx), sender, request, ctx)
            return
        self._replace(group, known, sender, request, ctx)

    def _admit(self, group: ClassicGroup, name: str, sender: Address, request: JoinGroup, ctx: Context) -> None:
        """Add a new member to the group."""
        if not group.fits(request.protocol_type, request.protocols):
            self._tidy(group)
            raise inconsistent(group.name)
        if not group.members:
            group.protocol_type = request.protocol_type
        group.add(
            LiveMember(
                name,
                request.instance,
                request.client_id,
                request.host,
                request.rebalance_timeout_ms,
                request.session_timeout_ms,
                list(request.protocols),
                request.grace_ms,
            )
        )
        event = MemberJoined(
            group=group.name,
            member=name,
            client=request.client_id,
            members=len(group.members),
            cause="it asked to join",
        )
        self._emit(group.name, [event], ctx)
        self._wait_for_others(group, name, sender, request, ctx)

    def _replace(self, group: ClassicGroup, known: str, sender: Address, request: JoinGroup, ctx: Context) -> None:
        """A static member has returned with a new id. Requests with the old id are fenced from now on."""
        if not group.fits(request.protocol_type, request.protocols, without=known):
            raise inconsistent(group.name)
        new = new_member(request.client_id, ctx)
        old = group.members[known]
        for waiting in (old.joining, old.syncing):
            if waiting is not None:
                refused = fenced(request.instance)
                ctx.send(waiting.sender, refusal(waiting.request, refused.error, refused.reason))
        self._forget((group.name, known))
        member = group.rename(known, new)
        member.syncing = None
        protocol = group.protocol
        same = member.metadata(protocol) == next((p.metadata for p in request.protocols if p.name == protocol), None)
        self._renew(group, member, request)
        if group.state is not ClassicState.STABLE or not same or group.elect_protocol() != protocol:
            self._wait_for_others(group, new, sender, request, ctx)
            return
        self._renew_session(group, new, sender, ctx)
        answer = self._joined(group, new, request)
        # The leader need not compute an assignment. Older clients have no field for this, so they get another member's
        # name as the leader (KIP-814).
        if group.leader == new:
            leader = new if request.skips else known
            members = answer.members if request.skips else []
            answer = replace(answer, leader=leader, members=members, skip_assignment=request.skips)
        decision = CoordinatorResult(self._entries(group, ctx), [(sender, answer)])
        self._shard.write(group.name, decision, ctx, partial(self.rebalance, group.name))

    def _rejoin(self, group: ClassicGroup, sender: Address, request: JoinGroup, ctx: Context) -> None:
        """Handle JoinGroup of an existing member: a rebalance is running, the member has missed an answer, or its
        subscription has changed.
        """
        member = group.members.get(request.member)
        if member is None:
            self._tidy(group)
            raise unknown(request)
        if not group.fits(request.protocol_type, request.protocols, without=request.member):
            raise inconsistent(group.name)
        same = {each.name: each.metadata for each in member.protocols} == {
            each.name: each.metadata for each in request.protocols
        }
        known = len(member.protocols) == 1 and member.metadata(group.protocol) == next(
            (each.metadata for each in request.protocols if each.name == group.protocol), None
        )
        leads = group.leader == request.member
        answered = (group.state is ClassicState.COMPLETING and same) or (
            group.state is ClassicState.STABLE and (same or known) and not leads
        )
        self._renew(group, member, request)
        if not answered:
            self._wait_for_others(group, request.member, sender, request, ctx)
            return
        self._renew_session(group, request.member, sender, ctx)
        answer = self._joined(group, request.member, request)
        self._shard.write(group.name, CoordinatorResult(replies=[(sender, answer)]), ctx, None)

    @staticmethod
    def _renew(group: ClassicGroup, member: LiveMember, request: JoinGroup) -> None:
        group.know(member, list(request.protocols))
        member.rebalance_timeout_ms = request.rebalance_timeout_ms
        member.session_timeout_ms = request.session_timeout_ms
        member.client_id, member.host, member.grace_ms = request.client_id, request.host, request.grace_ms

    # --- Rebalances ---

    def _wait_for_others(
        self, group: ClassicGroup, name: str, sender: Address, request: JoinGroup, ctx: Context
    ) -> None:
        member = group.members[name]
        if member.joining is not None and member.joining.sender != sender:
            older = member.joining
            reason = "The same member has joined on another connection."
            ctx.send(older.sender, refusal(older.request, ErrorCode.UNKNOWN_MEMBER_ID, reason))
        group.let_join(member, JoinRequest(sender, request))
        self._renew_session(group, name, sender, ctx)
        self._prepare(group, ctx)
        self._maybe_complete(group, ctx)

    def _prepare(self, group: ClassicGroup, ctx: Context) -> None:
        """Start a rebalance, unless the group is already preparing one."""
        if group.state is ClassicState.PREPARING:
            return
        delay = self._settings.join_delay_ms if group.state is ClassicState.EMPTY else 0
        for member in group.members.values():
            if member.syncing is not None:
                asked, member.syncing = member.syncing, None
                self._expect(group, member, ctx)
                refused = rebalancing()
                ctx.send(asked.sender, refusal(asked.request, refused.error, refused.reason))
        for name in group.pending_members:
            self.sessions.shorten((group.name, name), Millis(ctx.now + NEW_ID_MS))
        group.state = ClassicState.PREPARING
        self._rounds.set(group.name, Millis(ctx.now + (delay or group.rebalance_timeout_ms)))
        if delay:
            self._delayed[group.name] = (Millis(ctx.now + group.rebalance_timeout_ms), len(group.members))

    def _maybe_complete(self, group: ClassicGroup, ctx: Context) -> None:
        """Complete the first phase of the rebalance if all members have joined."""
        if group.state is ClassicState.PREPARING and group.all_joined and group.name not in self._delayed:
            self._complete(group, ctx)

    def _complete(self, group: ClassicGroup, ctx: Context) -> None:
        """Start a generation with the members that have joined. Static members keep their places even if they have not
        joined.
        """
        self._rounds.drop(group.name)
        self._delayed.pop(group.name, None)
        away = [name for name, member in group.members.items() if member.joining is None and not member.instance]
        self._remove(group, dict.fromkeys(away, "it did not rejoin in time"), ctx)
        group.pending_members.clear()
        present = [name for name, member in group.members.items() if member.joining is not None]
        if group.members and not present:
            self._rounds.set(group.name, Millis(ctx.now + group.rebalance_timeout_ms))
            return  # only static members are left, and none has joined: wait until they return or their sessions end
        if group.leader not in present:
            group.leader = next(iter(present), "")
        group.next_generation()
        if group.state is ClassicState.EMPTY:
            self._shard.write(group.name, CoordinatorResult(self._entries(group, ctx)), ctx, None)
            return
        replies: list[tuple[Address, GroupReply]] = []
        for name, member in group.members.items():
            if member.joining is None:
                continue
            asked = member.joining
            group.let_join(member, None)
            assert isinstance(asked.request, JoinGroup), "the delayed request of a joining member is a JoinGroup"
            replies.append((asked.sender, self._joined(group, name, asked.request)))
            self._expect(group, member, ctx)
        self._rounds.set(group.name, Millis(ctx.now + group.rebalance_timeout_ms))
        self._shard.write(group.name, CoordinatorResult(replies=replies), ctx, None)

    def _joined(self, group: ClassicGroup, name: str, request: JoinGroup) -> GroupJoined:
        leads = group.leader == name
        return GroupJoined(
            request.id,
            ErrorCode.NONE,
            "",
            name,
            group.generation,
            group.protocol_type,
            group.protocol,
            group.leader,
            group.joined_members() if leads else [],
        )

    # --- Syncing ---

    def _sync(self, sender: Address, request: SyncGroup, ctx: Context) -> None:
        group = self._groups.get(request.group)
        member = member_of(group, request, request.member, request.instance)
        assert group is not None, "a group with a member exists"
        check_generation(group, request.generation)
        if request.protocol_type and request.protocol_type != group.protocol_type:
            raise inconsistent(group.name)
        if request.protocol and request.protocol != group.protocol:
            raise inconsistent(group.name)
        self._renew_session(group, request.member, sender, ctx)
        match group.state:
            case ClassicState.PREPARING:
                raise rebalancing()
            case ClassicState.COMPLETING:
                member.syncing = JoinRequest(sender, request)
                if group.leader == request.member:
                    self._assign(group, request, ctx)
            case ClassicState.STABLE:
                answer = self._synced(group, member, request)
                self._shard.write(group.name, CoordinatorResult(replies=[(sender, answer)]), ctx, None)
            case ClassicState.EMPTY:
                raise unknown(request)

    def _assign(self, group: ClassicGroup, request: SyncGroup, ctx: Context) -> None:
        """Take the leader's assignment: write the generation, then answer all members that have sent SyncGroup."""
        given = {each.member: each.assignment for each in request.assignments}
        for name, member in group.members.items():
            member.assignment = given.get(name, b"")
        group.state = ClassicState.STABLE
        missing = [name for name, member in group.members.items() if member.syncing is None]
        self._unsynced[group.name] = dict.fromkeys(missing)
        replies: list[tuple[Address, GroupReply]] = []
        for member in group.members.values():
            if member.syncing is not None:
                asked, member.syncing = member.syncing, None
                assert isinstance(asked.request, SyncGroup), "the delayed request of a syncing member is a SyncGroup"
                self._expect(group, member, ctx)
                replies.append((asked.sender, self._synced(group, member, asked.request)))
        event = GroupAssigned(
            group=group.name,
            epoch=group.generation,
            assignor=group.protocol,
            members=len(group.members),
            partitions=-1,
            cause=f"the group leader {group.leader} sent it",
        )
        decision = CoordinatorResult(self._entries(group, ctx), replies, [event])
        self._shard.write(group.name, decision, ctx, partial(self.rebalance, group.name))

    def _entries(self, group: ClassicGroup, ctx: Context) -> list[Entry]:
        """Return the records to write for a classic group. They also remove the group's records of the heartbeat
        protocol.
        """
        stored = self._shard.groups.get(group.name)
        other = [] if stored is None or stored.consumer is None else stored.kind_to_forget()
        return [*other, Entry(ClassicKey(group.name), group.value(ctx.wall))]

    def rebalance(self, name: str, ctx: Context, leaving: str | None = None) -> None:
        """Replace a generation that could not be written, or that no leader has computed. The member `leaving` is
        removed first.
        """
        group = self._groups.get(name)
        if group is not None and group.state is ClassicState.STABLE:
            if leaving is not None:
                self._remove(group, {leaving: f"{leaving} left"}, ctx)
            self._prepare(group, ctx)
            self._maybe_complete(group, ctx)

    def _synced(self, group: ClassicGroup, member: LiveMember, request: SyncGroup) -> GroupReply:
        self._unsynced.get(group.name, {}).pop(member.member, None)
        if not self._unsynced.get(group.name) and group.state is ClassicState.STABLE:
            self._rounds.drop(group.name)
        return GroupSynced(request.id, ErrorCode.NONE, "", group.protocol_type, group.protocol, member.assignment)

    # --- Heartbeats, leaving ---

    def _beat(self, sender: Address, request: ClassicHeartbeat, ctx: Context) -> None:
        group = self._groups.get(request.group)
        member_of(group, request, request.member, request.instance)
        assert group is not None, "a group with a member exists"
        check_generation(group, request.generation)
        self._renew_session(group, request.member, sender, ctx)
        if group.state is ClassicState.PREPARING:
            raise rebalancing()
        answer = ClassicHeartbeatDone(request.id, ErrorCode.NONE, "")
        self._shard.write(group.name, CoordinatorResult(replies=[(sender, answer)]), ctx, None)

    def _leave(self, sender: Address, request: LeaveGroup, ctx: Context) -> None:
        group = self._groups.get(request.group)
        outcomes = []
        going: dict[str, str] = {}
        for leaving in request.members:
            name, error = leaver(group, leaving)
            outcomes.append(MemberLeft(leaving.member, leaving.instance, error))
            if group is not None and error is ErrorCode.NONE:
                going[name] = f"it left{f': {leaving.reason}' if leaving.reason else ''}"
        answer = GroupLeft(request.id, ErrorCode.NONE, "", outcomes)
        self._shard.write(request.group, CoordinatorResult(replies=[(sender, answer)]), ctx, None)
        if group is not None and going:
            self._remove(group, going, ctx)
            self._moved(group, ctx)

    def _remove(self, group: ClassicGroup, members: dict[str, str], ctx: Context) -> None:
        events: list[Event] = []
        for name, cause in members.items():
            member = group.remove(name)
            self._forget((group.name, name))
            if member is None:
                continue
            for asked in (member.joining, member.syncing):
                if asked is not None:
                    refused = unknown(asked.request)
                    ctx.send(asked.sender, refusal(asked.request, refused.error, refused.reason))
            events.append(MemberGone(group=group.name, member=name, members=len(group.members), cause=cause))
        self._emit(group.name, events, ctx)

    def _moved(self, group: ClassicGroup, ctx: Context) -> None:
        """Start a rebalance after members have left, or complete the running one if no other member is missing."""
        if group.state in (ClassicState.STABLE, ClassicState.COMPLETING):
            self._prepare(group, ctx)
        self._maybe_complete(group, ctx)
        self._tidy(group)

    def _tidy(self, group: ClassicGroup) -> None:
        """Remove a group that has no members and no records."""
        stored = self._shard.groups.get(group.name)
        nothing = stored is None or stored.classic is None
        if nothing and not group.members and not group.pending_members and group.state is ClassicState.EMPTY:
            self._groups.pop(group.name, None)

    def _emit(self, name: str, events: list[Event], ctx: Context) -> None:
        if events:
            self._shard.write(name, CoordinatorResult(events=events), ctx, None)

    # --- Timeouts and connections ---

    def _renew_session(self, group: ClassicGroup, name: str, sender: Address, ctx: Context) -> None:
        self.sessions.renew((group.name, name), sender, group.members[name].session_timeout_ms, ctx.now)

    def _expect(self, group: ClassicGroup, member: LiveMember, ctx: Context) -> None:
        """The member was waiting for the coordinator, so its session starts again now."""
        self.sessions.expect((group.name, member.member), Millis(ctx.now + member.session_timeout_ms))

    @property
    def timeouts(self) -> tuple[Deadlines[Place] | Deadlines[str], ...]:
        """The deadlines at which the coordinator gives up on members."""
        return self.sessions.ends, self._rounds

    def next_deadline(self) -> Millis | None:
        """Return the time at which `on_deadline` must be called next."""
        found = (self.sessions.next_expiry(), self._rounds.next())
        return min((at for at in found if at is not None), default=None)

    def on_deadline(self, late: bool, ctx: Context) -> None:
        """Remove members whose timeouts have expired, and complete rebalances that take too long. If this timer is
        `late`, the process was paused and may have unread requests, so nothing expires.
        """
        if late:
            return
        for name in self._rounds.due(ctx.now):
            self._shard.when_writable(partial(self._round_over, name), ctx)
        for name, member in self.sessions.take_expired(ctx.now):
            self._shard.when_writable(partial(self._silent, name, member), ctx)

    def _round_over(self, name: str, ctx: Context) -> None:
        group = self._groups.get(name)
        if group is None:
            return
        until, members = self._delayed.get(name, (ctx.now, 0))
        if ctx.now < until and len(group.members) > members:  # as in Kafka, the delay repeats while members arrive
            self._delayed[name] = (until, len(group.members))
            self._rounds.set(name, Millis(min(until, ctx.now + self._settings.join_delay_ms)))
            return
        if group.state is ClassicState.PREPARING:
            self._complete(group, ctx)
            self._tidy(group)
            return
        waiting = [member for member, each in group.members.items() if each.syncing is None]
        late = waiting if group.state is ClassicState.COMPLETING else [*self._unsynced.get(name, {})]
        late = [member for member in late if member in group.members]
        if late:
            self._remove(group, dict.fromkeys(late, "it joined, but did not send SyncGroup in time"), ctx)
            self._moved(group, ctx)

    def _silent(self, name: str, member: str, ctx: Context) -> None:
        group = self._groups.get(name)
        if group is None or (member not in group.members and member not in group.pending_members):
            return
        live = group.members.get(member)
        if live is not None and (live.joining is not None or live.syncing is not None):
            self._expect(group, live, ctx)  # the member waits for the coordinator
            return
        cause = (
            "its connection closed, and it did not come back"
            if self.sessions.is_disconnected((name, member))
            else "it sent no heartbeat"
        )
        self._remove(group, {member: cause}, ctx)
        self._moved(group, ctx)

    def route_gone(self, route: str, ctx: Context) -> None:
        """A connection has closed. Drop its waiting requests. Its members have a grace period to reconnect."""
        for name, member in self.sessions.connection_closed(route, self._grace, ctx.now):
            group = self._groups.get(name)
            live = None if group is None else group.members.get(member)
            if group is not None and live is not None:
                if live.joining is not None and _on(route, live.joining):
                    group.let_join(live, None)
                live.syncing = None if live.syncing is None or _on(route, live.syncing) else live.syncing

    def _grace(self, place: Place) -> int | None:
        group = self._groups.get(place[0])
        member = None if group is None else group.members.get(place[1])
        if member is None or member.grace_ms is None:
            return None
        return self._settings.grace_ms if member.grace_ms == COORDINATORS_GRACE else member.grace_ms

    # --- Leader epochs ---

    def loaded(self, groups: Iterable[Group], ctx: Context) -> None:
        """The groups were loaded or converted: start the sessions of their members."""
        for stored in groups:
            if stored.classic is None:
                continue
            group = self._groups.get(stored.name)
            if group is None:
                group = self._groups[stored.name] = ClassicGroup(stored.name, stored.classic)
            for member in group.members.values():
                self._expect(group, member, ctx)

    def tidy(self, name: str) -> None:
        """The group has no records any more. Remove it unless it has members."""
        group = self._groups.get(name)
        if group is not None:
            self._tidy(group)

    def forget(self, name: str) -> None:
        """Remove a group that was deleted or now uses the heartbeat protocol."""
        group = self._groups.pop(name, None)
        if group is not None:
            self._rounds.drop(name)
            self._delayed.pop(name, None)
            self._unsynced.pop(name, None)
            for member in [*group.members, *group.pending_members]:
                self._forget((name, member))

    def drop(self) -> list[tuple[Address, GroupRequest]]:
        """Another broker is the coordinator now. Return all waiting requests."""
        waiting: list[tuple[Address, GroupRequest]] = []
        for group in self._groups.values():
            for name, member in group.members.items():
                if member.waiting:
                    waiting += member.waiting
                    self.sessions.forget((group.name, name))  # the time for which it has waited does not count
        self._groups.clear()
        return waiting

    def _forget(self, place: Place) -> None:
        self.sessions.forget(place)
        self._unsynced.get(place[0], {}).pop(place[1], None)


def _on(route: str, asked: JoinRequest) -> bool:
    return node_of(asked.sender) == route
