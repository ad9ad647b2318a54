"""A member of a consumer group: the client side of the heartbeat protocol, modelled on KIP-848.

The partitions that a member owns change in three ways only:

- The coordinator's answer contains a new partition. The member owns it from that moment.
- The answer lacks an owned partition. The member asks the application to give it up, and reports this with the next
  heartbeat after the application has done so (`released`). No other member gets the partition before.
- The answer says that the member has been removed from the group. The member loses all partitions at once, since they
  may already have other owners, and joins again.

One heartbeat is outstanding at a time. The coordinator holds it until there is something new, so the member sends the
next one as soon as it has the answer. The member repeats a heartbeat that is not answered in time, or whose coordinator
has changed. Heartbeats are numbered, and only the answer to the newest counts; later answers to older ones are ignored.
The member repeats its subscription and its owned partitions until an answer confirms them.

After a pause of the process or a network partition, the coordinator may have removed a member that does not know it
yet. So each answer says for how long the membership is certain (`session_renewed`). After that time the application
gets no records until another answer arrives. A removed member cannot commit offsets, because the coordinator fences it.

The owner passes messages and timers to this object, and reports changes of leadership. This object reports events to
the callback object.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

import msgspec

from ..errors import ErrorCode
from ..groups.records import grouped
from ..kernel import Context, Millis, Timer
from ..messages.envelope import Partition, TopicId
from ..messages.groups import (
    COORDINATORS_GRACE,
    JOINING,
    LEAVING,
    LEAVING_FOR_A_WHILE,
    UNIFORM,
    GroupHeartbeat,
    GroupHeartbeatDone,
    Plan,
    PlanTask,
)
from ..messages.offsets import CommitOffsets, NewOffset
from .commands import Failure, Why
from .coordinator_discovery import CoordinatorDiscovery
from .leadership_cache import backoff_ms

WAIT_MS = 1_000
ANSWER_MS = 2_000
"""How long an answer may be late, beyond the time that the coordinator may hold the heartbeat, before the member
repeats it.
"""

UNRELEASED_MS = 15_000
"""How long one coordinator may answer that the predecessor of a static member is still in the group: the session of the
predecessor ends within that time. A new coordinator starts all sessions again, so the time starts again too.
"""

BRISK_MS = 100
"""The pause before the next heartbeat if the coordinator answered the last one at once without anything new."""

_LATER = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.UNKNOWN_LEADER_EPOCH,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode.THROTTLING_QUOTA_EXCEEDED,
    ErrorCode.REQUEST_TIMED_OUT,
}


class MemberSettings(msgspec.Struct, frozen=True):
    """How a member takes part in its group. Times are in milliseconds."""

    group: str
    instance: str = ""  # the name of a static member (Kafka's group.instance.id)
    client_id: str = ""
    host: str = ""
    rack: str = ""
    assignor: str = UNIFORM
    rebalance_timeout_ms: int = 60_000  # how long the application may take to give up partitions
    # How soon after its connection has closed it is removed; None: only by its session.
    grace_ms: int | None = COORDINATORS_GRACE
    wait_ms: int = WAIT_MS  # how long the coordinator may hold a heartbeat while it has no news
    metadata: bytes = b""


class MemberCallbacks(Protocol):
    """Receives the events of a member. None of these methods may call the member back."""

    def assigned(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """The member owns these partitions from now on. `GroupMember.names` has the names of their topics."""
        ...

    def session_renewed(self, lease_ms: int, ctx: Context) -> None:
        """The coordinator keeps the membership for at least this many milliseconds from now, even if it hears nothing
        more.
        """
        ...

    def revoke(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Give these partitions up, then call `released`."""
        ...

    def lost(self, partitions: Sequence[Partition], reason: str, ctx: Context) -> None:
        """The member does not own these partitions any more, so it cannot commit their offsets."""
        ...

    def refused(self, failure: Failure, ctx: Context) -> None:
        """The group refuses this member. It stays outside until it subscribes again."""
        ...

    def left(self, ctx: Context) -> None:
        """The coordinator knows that the member has left, or could not be reached in time."""
        ...


class HeartbeatDue(Timer, frozen=True):
    """Time for the next heartbeat, or to repeat the last one."""


class GroupMember:
    """A member of a consumer group, from `subscribe` to `leave`."""

    def __init__(
        self,
        settings: MemberSettings,
        link: CoordinatorDiscovery,
        callbacks: MemberCallbacks,
        planner: Callable[[PlanTask], Plan] | None = None,
    ) -> None:
        self.settings = settings
        self.link = link
        self.member = ""  # a random id, chosen when the member first joins
        self.epoch = JOINING
        self.owned: dict[Partition, None] = {}  # assigned, and not given up yet
        self.names: dict[TopicId, str] = {}  # the names of all topics that were assigned, by id
        self._callbacks = callbacks
        self._planner = planner
        self._is_member = False  # is a member, or is joining
        self._leaving_until: Millis | None = None  # None: the member is not leaving
        self._topics: list[str] = []
        self._pattern = ""
        self._target: dict[Partition, None] = {}  # the assignment by the coordinator
        self._releasing: dict[Partition, None] = {}  # owned partitions that the application is giving up
        self._sequence = 0  # numbers heartbeats and commits, so that the coordinator recognizes delayed copies
        self._heartbeat_id = 0  # the number of the newest heartbeat
        self._heartbeat_in_flight = False  # whether the newest heartbeat is still unanswered
        self._answered_heartbeat_id = -1  # the number of the newest heartbeat that was answered
        self._heartbeat_sent_at = Millis(0)
        self._heartbeat_may_wait = False  # whether the coordinator may hold the newest heartbeat
        self._has_changes = True  # the subscription or the owned partitions have changed since the last confirmation
        self._plan: Plan | None = None  # repeated until the coordinator confirms it
        self._attempt = 0
        # Since when another member uses our static name, as (leader epoch, time).
        self._unreleased: tuple[int, Millis] | None = None

    # --- Requests of the owner ---

    @property
    def is_member(self) -> bool:
        """Whether the coordinator counts this client as a member, as far as the client knows."""
        return self._is_member and self.epoch > JOINING

    def subscribe(self, topics: Sequence[str], pattern: str, ctx: Context) -> None:
        """Subscribe to these topics, and to those that match the regular expression ("": none). Join the group if
        necessary.
        """
        self._topics, self._pattern = sorted(set(topics)), pattern
        if not self.member:
            self.member = f"{ctx.random.getrandbits(128):032x}"
            self.link.start(ctx)
        self._is_member = True
        self._leaving_until = None
        self._has_changes = True
        self._heartbeat(ctx)

    def released(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """The application has given these partitions up."""
        for partition in partitions:
            if self._releasing.pop(partition, False) is None:
                del self.owned[partition]
                self._has_changes = True
        if self._is_member and not self._releasing and self._has_changes:
            self._reconcile(ctx)  # take partitions that were assigned again in the meantime
            self._heartbeat(ctx)

    def leave(self, timeout_ms: int, ctx: Context) -> None:
        """Leave the group. `left` follows when the coordinator has confirmed it, or after `timeout_ms`.

        The member gives up all partitions at once. The coordinator keeps the place of a static member until its session
        ends, so that the member may return.
        """
        self.owned.clear()
        self._target.clear()
        self._releasing.clear()
        if not self._is_member or (self.epoch == JOINING and self._heartbeat_id == 0):
            self._is_member = False
            self._callbacks.left(ctx)
            return
        self._leaving_until = Millis(ctx.now + timeout_ms)
        self._heartbeat(ctx)

    def commit(self, number: int, offsets: list[NewOffset], ctx: Context) -> bool:
        """Send a commit with the current member epoch. It may get lost. Return False if there is no coordinator to send
        it to.
        """
        route = self.link.route()
        if route is None or not self.is_member:
            self.link.mark_unknown(ctx)
            return False
        self._sequence += 1
        instance = self.settings.instance
        request = CommitOffsets(
            number, self.link.group, route.epoch, self.member, self.epoch, offsets, instance, self._sequence
        )
        ctx.send(route.to, request)
        return True

    def heartbeat_now(self, ctx: Context) -> None:
        """The coordinator may have changed: send a heartbeat at once, and retry soon while the new one loads."""
        if self._is_member:
            self._attempt = 0
            self._heartbeat(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        if not isinstance(timer, HeartbeatDue):
            return False
        if self._is_member:
            if self._heartbeat_in_flight:  # the heartbeat was not answered in time
                self._attempt += 1
                self.link.mark_unknown(ctx)
            self._heartbeat(ctx)
        return True

    # --- Heartbeats ---

    def _heartbeat(self, ctx: Context) -> None:
        if self._leaving_until is not None and ctx.now >= self._leaving_until:
            self._finish_leaving(ctx)
            return
        route = self.link.route()
        if route is None:
            self.link.mark_unknown(ctx)
            self._heartbeat_in_flight = False
            self._heartbeat_in(backoff_ms(self._attempt, ctx), ctx)
            self._attempt += 1
            return
        settings, leaving = self.settings, self._leaving_until is not None
        # A lost answer may have contained a new member epoch. The coordinator accepts an older epoch only from a member
        # that lists its owned partitions.
        whole = self._has_changes or self.epoch == JOINING or self._answered_heartbeat_id != self._heartbeat_id
        self._sequence += 1
        self._heartbeat_id, self._heartbeat_in_flight, self._heartbeat_sent_at = self._sequence, True, ctx.now
        epoch, wait = self.epoch, settings.wait_ms
        if leaving:
            epoch, wait = (LEAVING_FOR_A_WHILE if settings.instance else LEAVING), 0
        elif whole or self._plan is not None:
            wait = 0  # the answer confirms what the member reports, so it should come at once
        self._heartbeat_may_wait = wait > 0
        message = GroupHeartbeat(
            id=self._sequence,
            group=self.link.group,
            leader_epoch=route.epoch,
            member=self.member,
            member_epoch=epoch,
            sequence=self._sequence,
            wait_ms=wait,
            topics=self._topics if whole else None,
            pattern=self._pattern if whole else None,
            owned=grouped(self.owned) if whole else None,
            instance=settings.instance,
            rack=settings.rack,
            rebalance_timeout_ms=settings.rebalance_timeout_ms if whole else -1,
            assignor=settings.assignor if whole else None,
            client_id=settings.client_id,
            host=settings.host,
            grace_ms=settings.grace_ms,
            metadata=settings.metadata if whole else b"",
            plan=self._plan,
            heard=self._answered_heartbeat_id,
        )
        ctx.send(route.to, message)
        self._heartbeat_in(wait + (ANSWER_MS if not leaving else ANSWER_MS // 4), ctx)

    def _heartbeat_in(self, delay_ms: int, ctx: Context) -> None:
        if self._leaving_until is not None:
            delay_ms = min(delay_ms, max(0, self._leaving_until - ctx.now))
        ctx.set_timer(HeartbeatDue(), delay_ms)

    # --- Answers ---

    def on_answer(self, answer: GroupHeartbeatDone, ctx: Context) -> None:
        """Handle the coordinator's answer to a heartbeat."""
        if (
            not self._is_member
            or not self._heartbeat_in_flight
            or answer.sequence != self._heartbeat_id
            or answer.member != self.member
        ):
            return
        self._heartbeat_in_flight = False
        if answer.error in _LATER:
            self._try_later(answer.error, ctx)
        elif self._leaving_until is not None:
            self._finish_leaving(ctx)
        elif answer.error is ErrorCode.NONE:
            self._answered_heartbeat_id = self._heartbeat_id
            self._attempt = 0
            self._unreleased = None
            self._on_heartbeat_answer(answer, ctx)
        elif answer.error in {ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID}:
            self._rejoin_after_removal(answer, ctx)
        elif answer.error is ErrorCode.UNRELEASED_INSTANCE_ID and self._may_wait(ctx):
            self._heartbeat_in(backoff_ms(self._attempt, ctx), ctx)
            self._attempt += 1
        else:
            self._is_member = False
            ctx.cancel_timer(HeartbeatDue())
            self._lose_partitions(answer.reason, ctx)
            sentence = answer.reason or f"group {self.link.group} refused this member: {answer.error.name}"
            self._callbacks.refused(Failure(Why.REFUSED, sentence, answer.error), ctx)

    def _try_later(self, error: ErrorCode, ctx: Context) -> None:
        self._unreleased = None  # this broker is not an active coordinator, so no session ends there
        if error not in {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_ENOUGH_REPLICAS}:
            self.link.mark_unknown(ctx)
        self._heartbeat_in(backoff_ms(self._attempt, ctx), ctx)
        self._attempt += 1

    def _may_wait(self, ctx: Context) -> bool:
        route = self.link.route()
        term = route.epoch if route is not None else -1
        if self._unreleased is None or self._unreleased[0] != term:
            self._unreleased = (term, ctx.now)
        return ctx.now - self._unreleased[1] < UNRELEASED_MS

    def _on_heartbeat_answer(self, answer: GroupHeartbeatDone, ctx: Context) -> None:
        news = answer.member_epoch != self.epoch or answer.assigned is not None or answer.task is not None
        self._has_changes, self._plan = False, None  # the coordinator has confirmed both
        if (
            answer.session_ms > 0
        ):  # the session starts when the coordinator receives the heartbeat, which is later than `_heartbeat_sent_at`
            self._callbacks.session_renewed(answer.session_ms - (ctx.now - self._heartbeat_sent_at), ctx)
        self.epoch = answer.member_epoch
        self.names.update((name.id, name.name) for name in answer.topics)
        if answer.task is not None and self._planner is not None:
            self._plan = self._planner(answer.task)
        if answer.assigned is not None:
            self._target = {Partition(of.topic, index): None for of in answer.assigned for index in of.partitions}
            self._reconcile(ctx)
        hasty = self._heartbeat_may_wait and ctx.now - self._heartbeat_sent_at < BRISK_MS
        if self._has_changes or self._plan is not None or news or not hasty:
            self._heartbeat(ctx)
        else:
            self._heartbeat_in(BRISK_MS, ctx)

    def _reconcile(self, ctx: Context) -> None:
        """Take new partitions, and ask the application to give up those that are not assigned any more."""
        gained = [partition for partition in self._target if partition not in self.owned]
        spare = [partition for partition in self.owned if partition not in self._target | self._releasing]
        if gained:
            self.owned.update(dict.fromkeys(gained))
            self._has_changes = True
            self._callbacks.assigned(gained, ctx)
        if spare:
            self._releasing.update(dict.fromkeys(spare))
            self._callbacks.revoke(spare, ctx)

    def _rejoin_after_removal(self, answer: GroupHeartbeatDone, ctx: Context) -> None:
        """The coordinator has removed this member: join again under the same member id."""
        self.epoch = JOINING
        self._has_changes = True
        self._plan = None
        self._lose_partitions(answer.reason or answer.error.name, ctx)
        self._heartbeat(ctx)

    def _lose_partitions(self, reason: str, ctx: Context) -> None:
        owned = [*self.owned]
        self.owned.clear()
        self._target.clear()
        self._releasing.clear()
        self.epoch = JOINING
        if owned:
            self._callbacks.lost(owned, reason, ctx)

    def _finish_leaving(self, ctx: Context) -> None:
        self._is_member = False
        self._heartbeat_in_flight = False
        self._leaving_until = None
        self.epoch = JOINING
        ctx.cancel_timer(HeartbeatDue())
        self._callbacks.left(ctx)
