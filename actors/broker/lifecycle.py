"""The membership of a broker in the cluster: its registration, its heartbeats, and its lease.

    recovering --logs read--> registering --broker epoch--> catching up --metadata past it--> running --> stopping

The broker sends heartbeats to all controllers, so a new active controller can continue its session. Only an answer of
the active controller renews the lease. The lease ends 300 ms before the session at the controller. It counts from the
time at which the broker *sent* the answered heartbeat. So after a pause or a network partition, the broker stops
serving before another leader is elected. The safety of the data never depends on the lease. It prevents outdated reads,
and reduces the number of records that are lost with acks=1.

While the metadata does not change and answers come promptly, the broker leaves out every second heartbeat.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Mapping
from typing import Literal

from msgspec.structs import replace

from ...storage.disk.interface import Generation
from ..errors import ErrorCode
from ..kernel import Context, Millis, PeriodicTimer, Timer, idle_interval_ms
from ..messages.brokers import BrokerHeartbeat, HeartbeatReply, RecoveredReplica, Register, Registered
from ..messages.troubles import Pace, Trouble
from ..metadata.controller_channel import ControllerChannel
from ..metadata.state import BrokerState

LOGS_PER_MS = 10
"""How many logs in the registration add one millisecond to the wait for an answer. The controller needs time for
thousands of logs, and an earlier repetition would only add work.
"""

PROMPT_MS = 50  # a later answer to a heartbeat shows a busy machine or a slow network
BEATS_PER_LEASE = 5  # an idle broker renews its lease at least so often

State = Literal["recovering", "registering", "running", "stopping"]


class RegisterTimer(Timer, frozen=True):
    """Time to register with the next controller."""


class HeartbeatTimer(PeriodicTimer, frozen=True):
    """Time for a heartbeat."""


class BrokerLifecycle:
    """The membership of one broker, with its state and its lease."""

    def __init__(
        self,
        broker: int,
        cluster_id: str,
        directory_id: str,
        rack: str,
        controllers: ControllerChannel,
        heartbeat_ms: int,
        lease_ms: int,
        listeners: Mapping[str, str] | None = None,
        silent_leaders: Callable[[Millis], dict[int, int]] = lambda now: {},
    ) -> None:
        self.listeners = dict(listeners or {})  # the advertised addresses for other protocols
        self.broker = broker
        self.cluster_id = cluster_id
        self.directory_id = directory_id
        self.rack = rack
        self.controllers = controllers
        self.heartbeat_ms = heartbeat_ms
        self.lease_ms = lease_ms
        self.state: State = "recovering"
        self.broker_epoch = -1
        self.refused = ""  # why the last registration was refused
        self.may_stop = False
        self.fenced = True
        self.lease_until = Millis(-1)
        self.troubles: list[Trouble] = []  # of all nodes, from the last answer of the active controller
        self.probing = False  # the active controller compares the disks of the brokers
        self._silent_leaders = silent_leaders
        self._register: Register | None = None
        # The flush generation at which the count of starts in the registration is durable.
        self._after: Generation | None = None
        self._request = 0
        self._last_controller = -1  # the controller that was asked last
        self._sequence = 0
        self._answered_sequence = 0  # the last heartbeat that an active controller has answered
        self._heartbeats_sent_at: OrderedDict[int, Millis] = OrderedDict()
        self._metadata_end = -1  # in the last heartbeat
        self._metadata_unchanged = False  # the metadata is the same as at the last two heartbeats
        self._idle = False  # the next heartbeat is postponed
        self._controller_epoch = -1  # at the last change of the metadata

    def holds_lease(self, now: Millis) -> bool:
        """Whether this broker may serve as a leader now."""
        return now < self.lease_until

    def keeps_frozen_lease(self, ctx: Context) -> bool:
        """Renew a running lease without the controller if timeouts are frozen: the session does not end either."""
        if not ctx.time.frozen or self.fenced or not self.holds_lease(ctx.now):
            return False
        self.lease_until = max(self.lease_until, Millis(ctx.now + self.lease_ms))
        return True

    # --- Registration ---

    def register(
        self,
        recovered: list[RecoveredReplica],
        nameless: list[RecoveredReplica],
        same_boot: bool,
        clean_epoch: int,
        ctx: Context,
        life: int = 0,
        after: Generation | None = None,
    ) -> None:
        """Register after all logs have been read.

        The registration is sent only when `life`, the count of starts, is durable at flush generation `after`.
        """
        self._after = after
        self.state = "registering"
        endpoint = ctx.me.rpartition("/")[0]
        self._register = Register(
            ctx.incarnation,  # as the id, so that no answer to an earlier process matches
            self.cluster_id,
            self.broker,
            ctx.incarnation,
            f"{self.directory_id}?" if nameless else self.directory_id,
            endpoint,
            self.rack,
            recovered,
            same_boot,
            clean_epoch,
            life,
            self.listeners,
            nameless=nameless,
            replaces=-1,
        )
        self._ask(ctx)

    def _ask(self, ctx: Context) -> None:
        assert self._register is not None
        controllers = self.controllers
        following = controllers.next_in_turn(Register)
        self._last_controller = controllers.active if controllers.active in controllers else following
        controllers.active = -1
        controllers.send(self._last_controller, self._register, ctx, after=self._after)
        ctx.set_timer(RegisterTimer(), 100 + len(self._register.recovered) // LOGS_PER_MS + ctx.random.randint(0, 50))

    def on_registered(self, answer: Registered, ctx: Context) -> bool:
        """Handle the answer to a registration. Return True if this broker is registered now."""
        if self.state != "registering" or answer.id != ctx.incarnation:
            return False
        if answer.error is ErrorCode.NONE:
            self.broker_epoch = answer.broker_epoch
            self.state = "running"
            self.refused = ""
            ctx.cancel_timer(RegisterTimer())
            self.heartbeat(0, ctx)
            return True
        self.refused = answer.reason
        asked, self._last_controller = self._last_controller, -1
        known = answer.leader in self.controllers and answer.leader != asked
        assert self._register is not None
        if answer.broker_epoch >= 0 and answer.broker_epoch != self._register.replaces:
            self._register = replace(self._register, replaces=answer.broker_epoch)
        elif answer.error is not ErrorCode.NOT_CONTROLLER or not known:
            return False
        self.controllers.active = answer.leader
        self._ask(ctx)
        return False

    def is_displaced(self, registered: BrokerState | None) -> bool:
        """Whether the controller has taken a late request of an earlier process for a start with an older copy of the
        directory. One of release 0.3.0 does so if this broker was cut off, and then never accepts this process again.
        """
        if registered is None or self._register is None or not 0 <= self.broker_epoch < registered.epoch:
            return False
        return registered.directory_id == self.directory_id and registered.life < self._register.life

    def on_register_timer(self, ctx: Context) -> None:
        """The registration was not answered, or by the wrong controller: ask the next one."""
        self._last_controller = -1
        if self.state == "registering":
            self._ask(ctx)

    def on_active_controller(self, active: int, ctx: Context) -> None:
        """A broadcast has named the active controller: register there at once."""
        if self.state == "registering" and active in self.controllers and active != self._last_controller:
            self.controllers.active = active
            self._ask(ctx)

    # --- Heartbeats ---

    def heartbeat(self, metadata_end: int, ctx: Context) -> None:
        """Send a heartbeat to all controllers."""
        if self.state not in ("running", "stopping"):
            return
        self._metadata_unchanged, self._metadata_end = metadata_end == self._metadata_end, metadata_end
        self._idle = False
        self._sequence += 1
        self._heartbeats_sent_at[self._sequence] = ctx.now
        while len(self._heartbeats_sent_at) > 64:
            self._heartbeats_sent_at.popitem(last=False)
        pace = Pace.of(ctx.lateness.stalls, ctx.now)
        beat = BrokerHeartbeat(
            self._sequence,
            self.broker,
            self.broker_epoch,
            ctx.incarnation,
            metadata_end,
            self.state == "stopping",
            self._answered_sequence,
            pace if pace.longest_ms or self.probing else None,
            tuple(self._silent_leaders(ctx.now).items()),
        )
        self.controllers.tell_all(beat, ctx)
        ctx.set_timer(HeartbeatTimer(), self.heartbeat_ms)

    def on_metadata(self, metadata_end: int, controller_epoch: int, ctx: Context) -> None:
        """The metadata has changed. Send a heartbeat at once if it was postponed: a stopping broker may wait for it.
        Also send one to a new active controller, because the election has used up a part of the lease.
        """
        elected, self._controller_epoch = controller_epoch != self._controller_epoch, controller_epoch
        self._metadata_unchanged = False
        if (self._idle or elected) and metadata_end != self._metadata_end:
            self.heartbeat(metadata_end, ctx)

    def on_reply(self, reply: HeartbeatReply, ctx: Context, newest_epoch: int = -1) -> None:
        """Handle the answer to a heartbeat. Only the active controller renews the lease, counted from the time of the
        heartbeat.

        A controller that was replaced without knowing it has an older epoch than the newest known one; its answer is
        ignored.
        """
        sent = self._heartbeats_sent_at.get(reply.sequence)
        if sent is None or reply.error is not ErrorCode.NONE or 0 <= reply.controller_epoch < newest_epoch:
            return
        if reply.sequence > self._answered_sequence:
            self.troubles, self.probing = reply.troubles, reply.probe
        self._answered_sequence = max(self._answered_sequence, reply.sequence)
        self.controllers.active = reply.leader
        self.fenced = reply.fenced
        if not reply.fenced:
            self.lease_until = max(self.lease_until, Millis(sent + self.lease_ms))
        self.may_stop = reply.may_stop
        prompt = reply.sequence == self._sequence and ctx.now - sent <= PROMPT_MS
        if prompt and self._metadata_unchanged and not self.fenced and self.state == "running":
            self._postpone(ctx)

    def _postpone(self, ctx: Context) -> None:
        interval_ms = idle_interval_ms(self.heartbeat_ms, self.lease_ms // BEATS_PER_LEASE)
        if interval_ms > self.heartbeat_ms:
            self._idle = True
            ctx.set_timer(HeartbeatTimer(), interval_ms)

    def stop(self) -> None:
        """Start a controlled shutdown: the next heartbeats ask the controller to move all leaderships away."""
        if self.state == "running":
            self.state = "stopping"
