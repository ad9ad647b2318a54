"""Handles the heartbeat protocol, for the groups of one partition during one leader epoch.

The log has the state of a group (`state`), and `consumer_group_draft` decides how the group changes. This module keeps
what only this coordinator needs: waiting heartbeats, the time and the connection of each member's last heartbeat, and
what the last answers contained. The next coordinator starts without this information.

A heartbeat waits until there is something new for its member, or until its time is over. When a group changes, the
coordinator immediately handles the waiting heartbeats of all members concerned, as if they had just arrived. So the
duration of a rebalance depends only on its number of steps, not on a heartbeat interval.

After a new assignment all members of a group send several heartbeats. If 1,000 members join together, a new assignment
for each of them would waste most of this work. So a large group waits before its next assignment, for a time that grows
with the number of members (`_assignment_due`), and one assignment then covers all changes. In a small group, and for
the first change after a quiet time, the coordinator computes the assignment at once.

A member is removed in these cases:

- It sends no heartbeat for the session timeout.
- Its connection has closed, and it does not reconnect within its grace period.
- It does not give up partitions within its rebalance timeout.
- It leaves.

A late timer shows that this process was paused. Heartbeats may then be queued, so the coordinator handles them before
it removes any member.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial

import msgspec

from ...storage.uuids import format_uuid
from ..coordinator.deadlines import Deadlines
from ..errors import ErrorCode
from ..events.groups import GroupAssigned, GroupSettled, MemberGone, MemberJoined, PlanRefused
from ..kernel import Address, Context, Event, Millis
from ..messages.envelope import Partition
from ..messages.groups import (
    AT_LEADER,
    COORDINATORS_GRACE,
    JOINING,
    LEAVING,
    LEAVING_FOR_A_WHILE,
    UNIFORM,
    GroupHeartbeat,
    GroupHeartbeatDone,
    GroupReply,
)
from .consumer_group_draft import PLAN_MS, ConsumerGroupDraft, ReportedOwnership, names_of
from .coordinator_result import MAX_NAME, CoordinatorResult, CoordinatorShard, GroupRequestRefused, refusal
from .member_sessions import MemberSessions, Place
from .offsets import Order
from .records import Member, MemberState, grouped, partitions_of
from .settings import GroupCoordinatorSettings
from .state import ConsumerGroup, Group

AGAIN_MS = 1_000
"""When to try again to remove a member, if the removal could not be written."""

MAX_ASSIGNMENT_INTERVAL_MS = 1_000
"""The longest time between two assignments of a large group. Kafka always waits this long
(`group.consumer.assignment.interval.ms`).
"""

MAX_CAUSES = 3
"""How many causes of an assignment an event lists. It gives only the number of the others."""


class DelayedHeartbeat(msgspec.Struct, frozen=True):
    """A heartbeat that is not answered yet."""

    sender: Address
    request: GroupHeartbeat
    reported: ReportedOwnership


class ClassicJoin(msgspec.Struct, frozen=True):
    """The JoinGroup of a classic member (`mixed_group_requests`). `answer` gets the member's new epoch."""

    sender: Address
    member: str
    reported: ReportedOwnership
    answer: Callable[[int], GroupReply]


class _LastReply(msgspec.Struct, frozen=True):
    """The contents of the newest answer to a member."""

    sequence: int
    epoch: int
    assigned: frozenset[Partition]
    task: int  # the group epoch for which the member was asked to compute an assignment; -1: none


class ConsumerGroupHeartbeats:
    """The groups of one partition that use the heartbeat protocol: answers heartbeats and removes members after
    timeouts.
    """

    def __init__(self, shard: CoordinatorShard, settings: GroupCoordinatorSettings) -> None:
        self.settings = settings.sized(settings.consumer_group_size)
        self.session_ms = settings.session_ms
        self._heartbeat_ms = min(settings.session_ms // 3, settings.heartbeat_ms or settings.session_ms)
        self._shard = shard
        self._topics = shard.topics
        self.sessions = MemberSessions()
        self._revocations: Deadlines[Place] = Deadlines()
        self._classic_step_deadlines: Deadlines[Place] = (
            Deadlines()
        )  # until when classic members must send JoinGroup or SyncGroup
        self._delay_deadlines: Deadlines[Place] = Deadlines()
        self._plans: Deadlines[str] = Deadlines()  # by group: when the assignment that its leader computes is due
        self._delayed: dict[str, dict[str, DelayedHeartbeat]] = {}
        self._last_replies: dict[Place, _LastReply] = {}
        # By group: the group epoch, and the leaders that did not deliver a legal plan for it.
        self._failed: dict[str, tuple[int, list[str]]] = {}
        self._assigned_at: dict[str, Millis] = {}  # by group: when the newest assignment was made
        self._assignments: Deadlines[str] = Deadlines()  # when groups that wait for an assignment get it
        self._causes: dict[str, list[str]] = {}  # by group: why it waits for a new assignment
        self._order = Order()  # recognises heartbeats that a newer one has overtaken

    # --- Heartbeats ---

    def on_request(self, group: Group, sender: Address, request: GroupHeartbeat, ctx: Context) -> None:
        """Handle a heartbeat. Raises `GroupRequestRefused`."""
        request = _with_member_id(request, ctx)
        self._check(group, request)
        if self.is_overtaken(request):
            return
        if request.member_epoch < JOINING:
            self._leave(group, sender, request, ctx)
            return
        waiting = DelayedHeartbeat(sender, request, _reported_ownership(request))
        if self._idle(group, waiting):
            self._renew_session(group, waiting, ctx)
            self._unanswered(group, request.member)
            if request.wait_ms > 0:
                self._wait(group, waiting, ctx)
            else:
                assert group.consumer is not None, "an idle member belongs to a consumer group"
                answer = self._answer(group, group.consumer, waiting, ctx)
                self._shard.write(group.name, CoordinatorResult(replies=[(sender, answer)]), ctx, None)
            return
        draft = ConsumerGroupDraft(group, self._topics, ctx.wall, self.settings.max_members)
        namesake = draft.state.static.get(request.instance, "") if request.instance else ""
        draft.heartbeat(request, gone=self.sessions.is_disconnected((group.name, namesake)))
        self._renew_session(group, waiting, ctx)
        if request.plan is not None:
            self._plan(draft, request, ctx)
        self._unanswered(group, request.member)
        self.conclude(group, draft, ctx, waiting)

    def is_overtaken(self, request: GroupHeartbeat) -> bool:
        """Whether this heartbeat or a newer one of its member was seen before."""
        return self._order.late((request.group, request.member), request.sequence)

    def try_request(self, group: Group, request: GroupHeartbeat, ctx: Context) -> None:
        """Raise `GroupRequestRefused` if this group, which has only classic members, would refuse the heartbeat."""
        request = _with_member_id(request, ctx)
        self._check(group, request)
        ConsumerGroupDraft(group, self._topics, ctx.wall, self.settings.max_members).heartbeat(request, gone=False)

    @staticmethod
    def _check(group: Group, request: GroupHeartbeat) -> None:
        known = None if group.consumer is None else group.consumer.members.get(request.member)
        if known is not None and known.classic is not None:
            reason = f"{request.member} is the id of a classic member of group {group.name}: join with another id."
            raise GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)
        if request.member_epoch < LEAVING_FOR_A_WHILE:
            reason = f"A member epoch is {LEAVING_FOR_A_WHILE} or more, not {request.member_epoch}."
            raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        if not request.member or max(len(request.member), len(request.instance)) > MAX_NAME:
            reason = f"A member id has 1 to {MAX_NAME} characters, and an instance id (static member) at most as many."
            raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        if request.member_epoch == LEAVING_FOR_A_WHILE and not request.instance:
            raise GroupRequestRefused(
                ErrorCode.INVALID_REQUEST, "Only a static member, which has an instance id, may leave temporarily."
            )

    def _idle(self, group: Group, waiting: DelayedHeartbeat) -> bool:
        """Whether neither the member nor the group has changed, so that the heartbeat needs no decision."""
        request, reported = waiting.request, waiting.reported
        member = None if group.consumer is None else group.consumer.members.get(request.member)
        if member is None or group.consumer is None or request.plan is not None:
            return False
        value = group.consumer.value
        settled = member.state is MemberState.STABLE and member.epoch == value.assignment_epoch == value.epoch
        return (
            settled
            and reported.epoch == member.epoch
            and (
                reported.owned == member.assigned
                or (reported.owned is None and self._confirmed_reply(group.name, request) is not None)
            )
            and (request.topics is None or tuple(sorted(set(request.topics))) == member.topics)
            and request.pattern in (None, member.pattern)
            and (not member.pattern or request.identity == member.identity)
            and request.assignor in (None, member.assignor)
            and request.metadata in (b"", member.metadata)
            and request.rebalance_timeout_ms in (-1, member.rebalance_timeout_ms)
        )

    def _renew_session(self, group: Group, waiting: DelayedHeartbeat, ctx: Context) -> None:
        """Restart the member's session, and remember its connection."""
        place = (group.name, waiting.request.member)
        self.sessions.renew(place, waiting.sender, self.session_ms, ctx.now)

    def _plan(self, draft: ConsumerGroupDraft, request: GroupHeartbeat, ctx: Context) -> None:
        """Take a plan from the leader. A plan for another group epoch is ignored, since it only arrived late."""
        value = draft.state.value
        assert request.plan is not None
        wanted = request.member == value.leader and draft.task() is not None
        if not wanted or request.plan.group_epoch != value.epoch:
            return
        problem = draft.planned(request.plan)
        if problem is not None:
            self._fail_leader(draft, f"the assignment of {draft.state.value.leader} is not valid: {problem}", ctx)

    def _fail_leader(self, draft: ConsumerGroupDraft, cause: str, ctx: Context) -> None:
        value = draft.state.value
        epoch, failed = self._failed.get(draft.name, (value.epoch, []))
        failed = [*failed, value.leader] if epoch == value.epoch else [value.leader]
        self._failed[draft.name] = (value.epoch, failed)
        successor = next((name for name in draft.state.planners() if name not in failed), UNIFORM)
        ctx.emit(
            PlanRefused(group=draft.name, epoch=value.epoch, member=value.leader, successor=successor, cause=cause)
        )

    # --- Classic members ---

    def heard_from(self, place: Place, member: Member, sender: Address, ctx: Context) -> None:
        """Restart the session of a classic member, and remember its connection."""
        self.sessions.renew(place, sender, self._session_of(member), ctx.now)

    def _session_of(self, member: Member) -> int:
        return self.session_ms if member.classic is None else member.classic.session_timeout_ms

    def await_step(self, place: Place, member: Member, ctx: Context) -> None:
        """Start the rebalance timeout of a classic member, unless it is running."""
        if not self.awaits_step(place):
            self._classic_step_deadlines.set(place, Millis(ctx.now + member.rebalance_timeout_ms))

    def awaits_step(self, place: Place) -> bool:
        """Whether a classic member must still send JoinGroup or SyncGroup."""
        return self._classic_step_deadlines.at(place) is not None

    def step_taken(self, place: Place) -> None:
        """Stop the rebalance timeout of a classic member."""
        self._classic_step_deadlines.drop(place)

    def forget_group(self, name: str, members: Iterable[str]) -> None:
        """Forget a stable group that has become a classic one."""
        self._assigned_at.pop(name, None)
        self._delayed.pop(name, None)
        for member in members:
            self._forget((name, member))

    # --- Answers ---

    def _wait(self, group: Group, waiting: DelayedHeartbeat, ctx: Context) -> None:
        place = (group.name, waiting.request.member)
        wait = min(waiting.request.wait_ms, self.session_ms // 3)
        self._delayed.setdefault(group.name, {})[waiting.request.member] = waiting
        self._delay_deadlines.set(place, Millis(ctx.now + wait))

    def _unanswered(self, group: Group, member: str) -> None:
        """Drop the earlier waiting heartbeat of this member: it gets no answer any more."""
        self._delayed.get(group.name, {}).pop(member, None)
        self._delay_deadlines.drop((group.name, member))

    def _has_news(self, group: str, state: ConsumerGroup, waiting: DelayedHeartbeat) -> bool:
        """Whether the member needs an answer now, because its state has changed since the last answer that it has
        confirmed.
        """
        request, reported = waiting.request, waiting.reported
        member = state.members[request.member]
        known = self._confirmed_reply(group, request)
        now = (member.epoch, member.assigned)
        owned = known.assigned if reported.owned is None and known is not None else reported.owned  # None: not known
        behind = member.epoch != request.member_epoch or owned != member.assigned
        if behind and (known is None or (known.epoch, known.assigned) != now):
            return True
        task = _task_of(state, request.member)
        return task >= 0 and (known is None or known.task != task)

    def _confirmed_reply(self, group: str, request: GroupHeartbeat) -> _LastReply | None:
        """Return the last answer if the member has confirmed it. None: there was no answer, or it may be lost."""
        told = self._last_replies.get((group, request.member))
        return told if told is not None and request.heard >= told.sequence else None

    def _answer(
        self,
        group: Group,
        state: ConsumerGroup,
        waiting: DelayedHeartbeat,
        ctx: Context,
        draft: ConsumerGroupDraft | None = None,
    ) -> GroupReply:
        """Return the answer to a heartbeat, with the member as it is in `state`. If `state` belongs to a draft, `draft`
        is given too.
        """
        request, reported = waiting.request, waiting.reported
        member = state.members[request.member]
        if reported.owned is not None:
            shown = request.member_epoch == JOINING or reported.owned != member.assigned
        else:
            known = self._confirmed_reply(group.name, request)
            changed = known is None or (known.epoch, known.assigned) != (member.epoch, member.assigned)
            shown = changed or request.topics is not None
        task = None
        if _task_of(state, request.member) >= 0:
            task = (draft or ConsumerGroupDraft(group, self._topics, ctx.wall)).task()
        self._last_replies[group.name, request.member] = _LastReply(
            request.sequence, member.epoch, member.assigned, -1 if task is None else task.group_epoch
        )
        return GroupHeartbeatDone(
            request.id,
            ErrorCode.NONE,
            "",
            member=request.member,
            member_epoch=member.epoch,
            heartbeat_ms=self._heartbeat_ms,
            session_ms=self.session_ms,
            assigned=grouped(member.assigned) if shown else None,
            topics=list(names_of(self._topics, member.assigned)) if shown else [],
            task=task,
            sequence=request.sequence,
        )

    # --- Changes of a group ---

    def _leave(self, group: Group, sender: Address, request: GroupHeartbeat, ctx: Context) -> None:
        draft = ConsumerGroupDraft(group, self._topics, ctx.wall)
        member = draft.state.members.get(request.member)
        if member is None:
            raise draft.unknown(request)
        self._unanswered(group, request.member)
        if request.member_epoch == LEAVING:
            draft.remove([request.member], "left")
        else:
            draft.leave_for_a_while(request.member, member)
        self.conclude(group, draft, ctx, replies=[(sender, left(request))])

    def topics_moved(self, group: Group, ctx: Context) -> None:
        """Topics were created, deleted or extended: start a new assignment if this concerns the group."""
        if group.consumer is not None and group.consumer.members:
            draft = ConsumerGroupDraft(group, self._topics, ctx.wall)
            if draft.topics_moved():
                self.conclude(group, draft, ctx)

    def conclude(
        self,
        group: Group,
        draft: ConsumerGroupDraft,
        ctx: Context,
        fresh: DelayedHeartbeat | None = None,
        replies: Sequence[tuple[Address, GroupReply]] = (),
        join: ClassicJoin | None = None,
    ) -> None:
        """Write the changes of a group, and answer all members concerned."""
        name = group.name
        for member in draft.gone:
            self._forget((name, member))
        epoch, failed = self._failed.get(name, (-1, []))
        due = self._assignment_due(name, len(draft.state.members))
        draft.conclude(failed if epoch == draft.state.value.epoch and not draft.causes else (), ctx.now >= due)
        waiting = self._delayed.get(name, {})
        speaker = "" if fresh is None else fresh.request.member

        def heartbeat_of(member: str) -> DelayedHeartbeat | None:
            return fresh if member == speaker else waiting.get(member)

        def reported(member: str) -> ReportedOwnership | None:
            heartbeat = join if join is not None and join.member == member else heartbeat_of(member)
            return None if heartbeat is None else heartbeat.reported

        draft.settle(reported, speaker if join is None else join.member)
        answers = list(replies)
        if join is not None:
            answers.append((join.sender, join.answer(draft.state.members[join.member].epoch)))
        answered = []
        others = dict.fromkeys([*draft.changes, draft.state.value.leader])
        others.pop(speaker, None)
        for member in [*others, speaker]:
            each = heartbeat_of(member)
            if each is None:
                continue
            if member not in draft.state.members:
                reason = f"{member} is no longer a member of group {name}: join again."
                answers.append((each.sender, refusal(each.request, ErrorCode.UNKNOWN_MEMBER_ID, reason)))
            elif self._has_news(name, draft.state, each) or each.request.wait_ms <= 0:
                answers.append((each.sender, self._answer(group, draft.state, each, ctx, draft)))
            elif each is fresh:
                self._wait(group, each, ctx)
                continue
            else:
                continue
            answered.append(member)
        for member in answered:
            self._unanswered(group, member)
        if draft.causes:
            self._plans.drop(name)
        self._watch(name, draft.state, [member for member, now in draft.changes.items() if now is not None], ctx)
        causes = self._schedule_assignment(draft, due, ctx)
        decision = CoordinatorResult(draft.entries(), answers, _events(group, draft, causes))
        removed = list(draft.gone)
        self._shard.write(name, decision, ctx, lambda ctx: self._unwritten(name, answered, removed, ctx))

    def _assignment_due(self, name: str, members: int) -> Millis:
        """Return the earliest time for a new assignment of this group.

        The pause grows with the group. So while members join at a steady rate, the group grows by the same factor
        between two assignments, and all assignments together cost only a few times as much as the last one.
        """
        last = self._assigned_at.get(name)
        pause = self.settings.assignment_interval_ms
        if members > self.settings.small_group:
            pause = max(pause, min(members * self.settings.interval_per_member_ms, MAX_ASSIGNMENT_INTERVAL_MS))
        return Millis(last + pause if last is not None and pause else 0)

    def _schedule_assignment(self, draft: ConsumerGroupDraft, due: Millis, ctx: Context) -> list[str]:
        """Schedule the assignment if it was not made now. Return the causes of the assignment."""
        name = draft.name
        causes = [*self._causes.pop(name, ()), *draft.causes]
        if draft.unassigned:
            self._causes[name] = causes
            if self._assignments.at(name) is None:
                self._assignments.set(name, due)
            return causes
        self._assignments.drop(name)
        if not draft.state.members:
            self._assigned_at.pop(name, None)
        elif draft.assigned:
            self._assigned_at[name] = ctx.now
        return causes

    def _assign(self, name: str, ctx: Context) -> None:
        """Compute the assignment for which a group has waited."""
        group = self._shard.groups.get(name)
        if group is None or group.consumer is None:
            return
        draft = ConsumerGroupDraft(group, self._topics, ctx.wall)
        if draft.unassigned:
            self.conclude(group, draft, ctx)

    def _unwritten(self, name: str, answered: Iterable[str], removed: Iterable[str], ctx: Context) -> None:
        """Undo this object's changes after a failed write. The members did not get their answers, and removed members
        are still in the group, so their removal is scheduled again.
        """
        for member in answered:
            self._last_replies.pop((name, member), None)
        self._shard.recheck_topics_later(name, ctx)
        group = self._shard.groups.get(name)
        if group is None or group.consumer is None:
            return
        for member in removed:
            if member in group.consumer.members and not self.sessions.expected((name, member)):
                self.sessions.expect((name, member), Millis(ctx.now + AGAIN_MS))
        if ConsumerGroupDraft(group, self._topics, ctx.wall).unassigned:
            self._assignments.set(name, Millis(ctx.now + AGAIN_MS))

    def _watch(self, group: str, state: ConsumerGroup, members: Iterable[str], ctx: Context) -> None:
        """Set the timeouts for these members after a change: for giving up partitions, and for the leader's plan."""
        for name in members:
            place, member = (group, name), state.members[name]
            if member.state is not MemberState.UNREVOKED:
                self._revocations.drop(place)
            elif self._revocations.at(place) is None:
                self._revocations.set(place, Millis(ctx.now + member.rebalance_timeout_ms))
        leader = state.value.leader
        if not leader or _task_of(state, leader) < 0:
            self._plans.drop(group)
            self._failed.pop(group, None)
        elif self._plans.at(group) is None:
            self._plans.set(group, Millis(ctx.now + PLAN_MS))

    # --- Timeouts and connections ---

    @property
    def timeouts(self) -> tuple[Deadlines[Place] | Deadlines[str], ...]:
        """The deadlines at which the coordinator gives up on members."""
        return self.sessions.ends, self._revocations, self._classic_step_deadlines, self._plans

    def next_deadline(self) -> Millis | None:
        """Return the time at which `on_deadline` must be called next."""
        clocks = (
            self._revocations,
            self._classic_step_deadlines,
            self._delay_deadlines,
            self._plans,
            self._assignments,
        )
        found = (self.sessions.next_expiry(), *(clock.next() for clock in clocks))
        return min((at for at in found if at is not None), default=None)

    def on_deadline(self, late: bool, ctx: Context) -> None:
        """Answer heartbeats that have waited long enough, and remove members whose timeouts have expired. If this timer
        is `late`, the process was paused and may have unread heartbeats, so no member is removed.
        """
        for name, member in self._delay_deadlines.due(ctx.now):
            self._shard.when_writable(partial(self._waited, name, member), ctx)
        if late:
            return
        silent: dict[str, dict[str, str]] = {}
        for name, member in self.sessions.take_expired(ctx.now):
            how = "lost its connection" if self.sessions.is_disconnected((name, member)) else "sent no heartbeat"
            silent.setdefault(name, {})[member] = how
        for name, member in self._revocations.due(ctx.now):
            silent.setdefault(name, {})[member] = "did not give up its partitions in time"
        for name, member in self._classic_step_deadlines.due(ctx.now):
            silent.setdefault(name, {})[member] = "did not rejoin in time"
        for name, members in silent.items():
            self._shard.when_writable(partial(self._remove_members, name, members), ctx)
        for name in self._plans.due(ctx.now):
            self._shard.when_writable(partial(self._unplanned, name), ctx)
        for name in self._assignments.due(ctx.now):
            self._shard.when_writable(partial(self._assign, name), ctx)

    def _waited(self, name: str, member: str, ctx: Context) -> None:
        """Answer a heartbeat that has waited long enough."""
        waiting = self._delayed.get(name, {}).pop(member, None)
        group = self._shard.groups.get(name)
        if waiting is None or group is None or group.consumer is None or member not in group.consumer.members:
            return
        answer = self._answer(group, group.consumer, waiting, ctx)
        self._shard.write(name, CoordinatorResult(replies=[(waiting.sender, answer)]), ctx, None)

    def _unplanned(self, name: str, ctx: Context) -> None:
        """The leader of the group has not computed an assignment in time: let the next member do it."""
        group = self._shard.groups.get(name)
        if group is None or group.consumer is None:
            return
        draft = ConsumerGroupDraft(group, self._topics, ctx.wall)
        if draft.task() is not None:
            self._fail_leader(draft, f"{draft.state.value.leader} sent no assignment within {PLAN_MS} ms", ctx)
            self.conclude(group, draft, ctx)

    def _remove_members(self, name: str, members: Mapping[str, str], ctx: Context) -> None:
        """Remove these members, for the given reasons."""
        group = self._shard.groups.get(name)
        if group is None or group.consumer is None:
            return
        draft = ConsumerGroupDraft(group, self._topics, ctx.wall)
        for member, cause in members.items():
            draft.remove([member], cause)
            self._forget((name, member))
        if draft.causes:
            self.conclude(group, draft, ctx)

    def route_gone(self, route: str, ctx: Context) -> None:
        """A connection has closed. Its members have a grace period to reconnect."""
        self.sessions.connection_closed(route, self._grace, ctx.now)

    def _grace(self, place: Place) -> int | None:
        group = self._shard.groups.get(place[0])
        member = None if group is None or group.consumer is None else group.consumer.members.get(place[1])
        if member is None or member.epoch == LEAVING_FOR_A_WHILE or member.grace_ms is None:
            return None
        return self.settings.grace_ms if member.grace_ms == COORDINATORS_GRACE else member.grace_ms

    # --- Leader epochs ---

    def loaded(self, groups: Iterable[Group], ctx: Context) -> None:
        """The groups were loaded or converted: start the sessions of their members."""
        for group in groups:
            if group.consumer is not None:
                for name, member in group.consumer.members.items():
                    self.sessions.expect((group.name, name), Millis(ctx.now + self._session_of(member)))
                self._watch(group.name, group.consumer, group.consumer.members, ctx)
                if ConsumerGroupDraft(group, self._topics, ctx.wall).unassigned:
                    self._assignments.set(group.name, ctx.now)

    def drop(self) -> list[tuple[Address, GroupHeartbeat]]:
        """Another broker is the coordinator now. Return all waiting heartbeats."""
        waiting = [each for members in self._delayed.values() for each in members.values()]
        self._delayed.clear()
        return [(each.sender, each.request) for each in waiting]

    def _forget(self, place: Place) -> None:
        """Forget a member that was removed."""
        self.sessions.forget(place)
        self._revocations.drop(place)
        self._classic_step_deadlines.drop(place)
        self._last_replies.pop(place, None)


def left(request: GroupHeartbeat) -> GroupHeartbeatDone:
    """Return the answer to a member that leaves."""
    return GroupHeartbeatDone(
        request.id,
        ErrorCode.NONE,
        "",
        member=request.member,
        member_epoch=request.member_epoch,
        sequence=request.sequence,
    )


def _reported_ownership(request: GroupHeartbeat) -> ReportedOwnership:
    owned = None if request.owned is None else partitions_of(request.owned)
    if owned is None and request.member_epoch == JOINING:
        owned = frozenset()
    return ReportedOwnership(owned, request.member_epoch)


def _task_of(state: ConsumerGroup, member: str) -> int:
    """Return the group epoch for which this member must compute an assignment; -1: none."""
    value = state.value
    pending = value.assignor == AT_LEADER and value.epoch != value.assignment_epoch
    return value.epoch if pending and value.leader == member else -1


def _events(group: Group, draft: ConsumerGroupDraft, causes: Sequence[str]) -> list[Event]:
    """Return the events for a decision. `causes` are those of the assignment that was made or scheduled."""
    before = group.consumer
    after = draft.state
    known: Collection[str] = () if before is None else before.members
    cause = _sentence(causes) or "every member applied its new assignment"
    events: list[Event] = []
    count = len(known)
    for name, why in draft.gone.items():
        if name in known:
            count -= 1
            events.append(MemberGone(group=group.name, member=name, members=count, cause=why))
    for name, member in draft.changes.items():
        if member is not None and name not in known:
            count += 1
            events.append(
                MemberJoined(
                    group=group.name, member=name, client=member.client_id, members=count, cause="it asked to join"
                )
            )
    value = after.value
    if after.members and (before is None or before.value.assignment_epoch != value.assignment_epoch):
        events.append(
            GroupAssigned(
                group=group.name,
                epoch=value.assignment_epoch,
                assignor=value.assignor,
                members=len(after.members),
                partitions=len(after.targets),
                cause=cause,
            )
        )
    if after.members and after.stable and not (before is not None and before.stable and before.value == value):
        events.append(GroupSettled(group=group.name, epoch=value.epoch, members=len(after.members), cause=cause))
    return events


def _sentence(causes: Sequence[str]) -> str:
    """Join the first causes, and add the number of the others."""
    more = len(causes) - MAX_CAUSES
    return "; ".join([*causes[:MAX_CAUSES], *([f"and {more} more" if more > 1 else causes[-1]] if more > 0 else [])])


def _with_member_id(request: GroupHeartbeat, ctx: Context) -> GroupHeartbeat:
    """Choose an id for a member that joins without one."""
    if request.member or request.member_epoch != JOINING:
        return request
    return msgspec.structs.replace(request, member=format_uuid(ctx.random.randbytes(16)))
