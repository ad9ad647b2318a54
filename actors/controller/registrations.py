"""Handles brokers that start, fail, return and stop: registration, sessions and fencing (KIP-631).

The epoch of a broker is the metadata offset of its registration. A new incarnation is fenced until one of its
heartbeats shows that it has applied the metadata up to that offset. So it serves no client before it knows what has
changed while it was away.

Each node locks its data directory as long as it runs. So a registration with the same directory id proves that the
earlier process has ended, and replaces it at once. A registration with another directory id must wait until the session
of the earlier process has ended. The controller refuses a delayed registration of an earlier process; it recognises it
by its incarnation, or by the number of starts that the directory counts. If a directory returns with a smaller count,
it is an older copy: it may join after the session has ended, and proves nothing about its logs. A late request
of a dead process may look like any of these starts. So each new process must first repeat the epoch that it replaces,
which a process that ended before cannot know.

Fencing is cheap and reversible. Safety depends on epochs and never on the time of fencing. The controller fences a
broker when its session ends. (Heartbeats of a broker that receives no answers do not renew the session: see
`BrokerReachability`.) It also fences a broker at once when a connection to it is refused (`PeerGone`), unless the
broker has sent a heartbeat since. One heartbeat reverses this, and after such a false report the controller ignores
further reports about this broker for a while.

A stopping broker gets `may_stop` when it leads nothing, is in no ISR, and every running broker has applied the metadata
that says so. So no client is sent to a broker that has stopped.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Context, Incarnation, Message, Millis
from ..messages.brokers import (
    AlterReplicaState,
    BrokerHeartbeat,
    HeartbeatReply,
    RecoveredReplica,
    Register,
    Registered,
    ReportDamage,
)
from ..messages.envelope import Partition, PeerGone
from ..metadata.image import MetadataImage
from ..metadata.records import BrokerFenced, BrokerRegistered, BrokerStopping, BrokerUnfenced, MetadataRecord
from .broker_reachability import BrokerReachability
from .broker_sessions import BrokerSessions
from .isr_changes import broker_error
from .partition_elections import (
    Restart,
    damage_change,
    fence_changes,
    registration_changes,
    replica_state_change,
    stop_changes,
    unfence_changes,
)
from .write_queue import ControllerResult, WriteRequest

HINTS_IGNORED_MS = 30_000
STRAY_MS = 100  # a heartbeat that arrives so soon after the report may have been sent before the broker failed


class _FencedOnDisconnect(NamedTuple):
    """A broker incarnation that was fenced because a connection was refused."""

    incarnation: Incarnation
    at: Millis


class Registrations:
    """The active controller's state about brokers in one epoch. Only `sessions` continues after the epoch."""

    def __init__(self, cluster_id: str, image: MetadataImage, sessions: BrokerSessions) -> None:
        self._cluster_id = cluster_id
        self._image = image
        self._sessions = sessions
        self.reachability = BrokerReachability(sessions.session_ms // 6)
        self._fenced_on_disconnect: dict[int, _FencedOnDisconnect] = {}
        # Until when reports of refused connections to these brokers are ignored.
        self._unreachable_until: dict[int, Millis] = {}
        # By stopping broker: the end of the metadata that shows it without leaderships and ISR memberships.
        self._left: dict[int, int] = {}

    # --- Registration

    def register(self, message: Register, highest_level: int, ctx: Context) -> ControllerResult:
        """Register a broker that knows the cluster levels up to `highest_level`, or refuse it with a reason."""
        known = self._image.brokers.get(message.broker)
        removed = self._image.removed.get(message.broker)
        if message.cluster_id != self._cluster_id:
            reason = f"This is cluster {self._cluster_id}, broker {message.broker} belongs to {message.cluster_id}."
            return self._refused(message, ErrorCode.INCONSISTENT_CLUSTER_ID, reason)
        if known is None and removed is None and self._has_foreign_logs(message):
            reason = (
                f"Broker {message.broker} has records, but the controllers have never known it, so they have lost "
                "their data: start them with their earlier directories, or give the broker an empty one."
            )
            return self._refused(message, ErrorCode.INCONSISTENT_TOPIC_ID, reason)
        if highest_level < self._image.level:
            reason = (
                f"The cluster has level {self._image.level}, broker {message.broker} knows {highest_level}: upgrade it."
            )
            return self._refused(message, ErrorCode.UNSUPPORTED_VERSION, reason)
        if known is not None and known.incarnation == message.incarnation:
            return ControllerResult([], reply=lambda: self._registered(message))
        if known is not None and message.incarnation in known.retired:
            reason = f"A later start of broker {message.broker} has registered already."
            return self._refused(message, ErrorCode.DUPLICATE_BROKER_REGISTRATION, reason)
        if removed is not None and message.incarnation in (*removed.retired, removed.incarnation):
            reason = f"Broker {message.broker} was removed from the cluster: start it again to let it register again."
            return self._refused(message, ErrorCode.DUPLICATE_BROKER_REGISTRATION, reason)
        directory_id = message.directory_id.removesuffix("?") if message.nameless else message.directory_id
        same_directory = known is not None and known.directory_id == directory_id
        if known is not None and not same_directory and self._sessions.alive(known.id, known.incarnation, ctx.now):
            reason = (
                f"Broker {message.broker} is running at {known.endpoint} with another data directory "
                f"({known.directory_id}, not {message.directory_id}); its session has not ended."
            )
            return self._refused(message, ErrorCode.DUPLICATE_BROKER_REGISTRATION, reason)
        older = same_directory and known is not None and message.life < known.life
        if older and known is not None and self._sessions.alive(known.id, known.incarnation, ctx.now):
            reason = f"A later start of broker {message.broker} has registered already."
            return self._refused(message, ErrorCode.DUPLICATE_BROKER_REGISTRATION, reason)
        if known is not None and message.replaces not in (None, known.epoch):
            return self._refused(message, ErrorCode.STALE_BROKER_EPOCH, "", known.epoch)
        restart = Restart(
            same_directory=same_directory and not older,
            same_boot=message.same_boot,
            clean=known is not None and message.clean_epoch == known.epoch,
            recovered={Partition(*replica.partition): replica for replica in message.recovered}
            | self._logs_without_topic_id(message),
        )
        record = BrokerRegistered(
            message.broker,
            message.incarnation,
            directory_id,
            message.endpoint,
            message.rack,
            message.life,
            dict(sorted(message.listeners.items())),
        )
        now = ctx.now

        def reply() -> Message:
            state = self._image.brokers[message.broker]
            self._sessions.registered(message.broker, state.incarnation, state.epoch, now)
            self._forget(message.broker)
            return self._registered(message)

        how = "after a clean stop" if restart.clean else ("again" if same_directory else "with a new data directory")
        if older:
            how = "with an older copy of its data directory"
        cause = f"broker {message.broker} started {how}"
        return ControllerResult([record, *registration_changes(self._image, message.broker, restart)], cause, reply)

    def _has_foreign_logs(self, message: Register) -> bool:
        """Whether the broker would delete records as stray. A cluster that was founded again may have the same id."""
        image = self._image
        return image.recovered_at < 0 and any(
            log.end and log.partition.topic not in image.topics for log in message.recovered
        )

    def _logs_without_topic_id(self, message: Register) -> dict[Partition, RecoveredReplica]:
        """Return the logs without a topic id, for the partitions that their directories are named after. Such a log may
        belong to an earlier topic, so its end proves nothing: it counts as damaged unless the page cache has survived.
        """
        if not message.nameless:
            return {}
        image = self._image
        ids = image.topic_ids | {str(topic): topic for topic in image.topics}
        known = image.brokers.get(message.broker)
        whole = message.same_boot or (known is not None and message.clean_epoch == known.epoch)
        return {
            Partition(ids[log.partition.topic], log.partition.index): (
                log if whole and not log.cut else replace(log, damaged="its topic id is missing")
            )
            for log in message.nameless
            if log.partition.topic in ids
        }

    def _registered(self, message: Register) -> Message:
        epoch = self._image.brokers[message.broker].epoch
        return Registered(message.id, ErrorCode.NONE, epoch, self._image.controller)

    def _refused(self, message: Register, error: ErrorCode, reason: str, epoch: int = -1) -> ControllerResult:
        return ControllerResult([], reply=lambda: Registered(message.id, error, epoch, self._image.controller, reason))

    def _forget(self, broker: int) -> None:
        self._fenced_on_disconnect.pop(broker, None)
        self._left.pop(broker, None)

    # --- Heartbeats

    def heartbeat(self, beat: BrokerHeartbeat, fresh: bool, ctx: Context) -> tuple[HeartbeatReply, WriteRequest | None]:
        """Return the answer to a heartbeat, and the decision that follows from it. A late or repeated heartbeat leads
        to no decision.
        """
        image = self._image
        error = broker_error(image, beat.broker, beat.broker_epoch)
        if error is ErrorCode.NONE and image.brokers[beat.broker].incarnation != beat.incarnation:
            error = ErrorCode.STALE_BROKER_EPOCH
        if error is not ErrorCode.NONE:
            return HeartbeatReply(beat.sequence, error, image.controller), None
        state = image.brokers[beat.broker]
        write: WriteRequest | None = None
        if not fresh or self._on_heartbeat_after_disconnect(beat, ctx.now):
            pass
        elif beat.want_stop:
            if not self._idle(beat.broker):
                write = WriteRequest(lambda _: self._stop(beat), key=("stop", beat.broker))
        elif state.fenced and beat.metadata_offset > state.epoch:
            write = WriteRequest(lambda _: self._unfence(beat), key=("unfence", beat.broker))
        may_stop = beat.want_stop and self._may_stop(beat.broker)
        reply = HeartbeatReply(
            beat.sequence, ErrorCode.NONE, image.controller, state.fenced, may_stop, image.controller_epoch
        )
        return reply, write

    def _unfence(self, beat: BrokerHeartbeat) -> ControllerResult:
        state = self._image.brokers.get(beat.broker)
        if state is None or state.epoch != beat.broker_epoch or not state.fenced:
            return ControllerResult([])
        records: list[MetadataRecord] = [BrokerUnfenced(beat.broker, state.epoch)]
        records += unfence_changes(self._image, beat.broker)
        return ControllerResult(records, f"broker {beat.broker} sends heartbeats and has caught up with the metadata")

    def damaged(self, report: ReportDamage) -> ControllerResult:
        """A running broker has found a damaged log: it leaves the ISR and ELR of this partition, and copies the log
        again.
        """
        if broker_error(self._image, report.broker, report.broker_epoch) is not ErrorCode.NONE:
            return ControllerResult([])
        change = damage_change(self._image, report.broker, Partition(*report.partition), report.leader_epoch)
        return ControllerResult(
            [] if change is None else [change], f"broker {report.broker} found damaged data in its log"
        )

    def alter_replica_state(self, message: AlterReplicaState) -> ControllerResult:
        """A running broker cannot use its files of one partition, or can use them again."""
        if broker_error(self._image, message.broker, message.broker_epoch) is not ErrorCode.NONE:
            return ControllerResult([])
        partition = Partition(*message.partition)
        change = replica_state_change(self._image, message.broker, partition, offline=message.offline)
        how = f"is offline: {message.cause}" if message.offline else "can be used again"
        return ControllerResult([] if change is None else [change], f"the replica of broker {message.broker} {how}")

    # --- Stopping

    def _stop(self, beat: BrokerHeartbeat) -> ControllerResult:
        state = self._image.brokers.get(beat.broker)
        if state is None or state.epoch != beat.broker_epoch:
            return ControllerResult([])
        records: list[MetadataRecord] = [] if state.stopping else [BrokerStopping(beat.broker, state.epoch)]
        records += stop_changes(self._image, beat.broker)
        return ControllerResult(records, f"broker {beat.broker} asked for a controlled shutdown")

    def _idle(self, broker: int) -> bool:
        """Whether a stopping broker has nothing left to hand over. This is always true for a fenced broker."""
        return self._image.brokers[broker].stopping and not self._has_duties(broker)

    def _has_duties(self, broker: int) -> bool:
        return any(broker in state.isr for state in self._image.partitions.values())

    def _may_stop(self, broker: int) -> bool:
        if not self._idle(broker):
            self._left.pop(broker, None)
            return False
        shown = self._left.setdefault(broker, self._image.end)
        for other, state in self._image.brokers.items():
            if other == broker or state.fenced:
                continue
            contact = self._sessions.last_heartbeat(other, state.incarnation)
            if contact is None or contact.metadata_offset < shown:
                return False
        return True

    # --- Fencing

    def expire(self, now: Millis) -> list[WriteRequest]:
        """Return one decision for all sessions that have ended. Its result is the same as if the brokers were fenced
        one after the other (R14).
        """
        brokers = self._sessions.expired(self._image, now)
        if not brokers:
            return []
        return [WriteRequest(lambda ctx: self._fence_expired(ctx.now), key=("expire",))]

    def _fence_expired(self, now: Millis) -> ControllerResult:
        brokers = self._sessions.expired(self._image, now)
        deaf = bool(brokers) and all(self.reachability.is_cut_off(broker) for broker in brokers)
        silent = f"sent no heartbeat for {self._sessions.session_ms + self._sessions.slack_ms} ms"
        named = " and ".join(f"broker {broker}" for broker in brokers)
        return self._fence(brokers, f"{named} {'received no answer to heartbeats' if deaf else silent}")

    def peer_gone(self, gone: PeerGone, now: Millis) -> WriteRequest | None:
        """A connection was refused: fence the broker at this endpoint, unless the report may be outdated or false."""
        there = [state for _, state in sorted(self._image.brokers.items()) if state.endpoint == gone.node]
        fenced = [state.id for state in there if not state.fenced and self._trusts_disconnect(gone, state.id, now)]
        if not fenced:
            return None
        return WriteRequest(lambda ctx: self._fence_gone(gone, fenced[0], ctx.now), key=("gone", fenced[0]))

    def _trusts_disconnect(self, gone: PeerGone, broker: int, now: Millis) -> bool:
        state = self._image.brokers[broker]
        if gone.incarnation not in (0, state.incarnation) or now < self._unreachable_until.get(broker, 0):
            return False
        contact = self._sessions.last_heartbeat(broker, state.incarnation)
        return contact is None or not 0 <= gone.disconnected_at < contact.heard_at

    def _fence_gone(self, gone: PeerGone, broker: int, now: Millis) -> ControllerResult:
        state = self._image.brokers.get(broker)
        if state is None or state.fenced or not self._trusts_disconnect(gone, broker, now):
            return ControllerResult([])
        self._fenced_on_disconnect[broker] = _FencedOnDisconnect(state.incarnation, now)
        return self._fence([broker], f"broker {broker}'s process has ended (connection refused)")

    def _fence(self, brokers: Sequence[int], cause: str) -> ControllerResult:
        records: list[MetadataRecord] = [
            BrokerFenced(broker, self._image.brokers[broker].epoch, cause) for broker in brokers
        ]
        records += fence_changes(self._image, brokers)

        def reply() -> None:
            for broker in brokers:
                self._sessions.ended(broker)

        return ControllerResult(records, cause, reply)

    def _on_heartbeat_after_disconnect(self, beat: BrokerHeartbeat, now: Millis) -> bool:
        """Handle a heartbeat of a broker that was fenced because a connection was refused. The broker is alive, so such
        reports about it are ignored for a while.

        Return True if the heartbeat came so soon that it may have been sent before the broker failed. It is then
        ignored, and the next heartbeat decides.
        """
        hint = self._fenced_on_disconnect.get(beat.broker)
        if hint is None or hint.incarnation != beat.incarnation or not self._image.brokers[beat.broker].fenced:
            return False
        if now - hint.at < STRAY_MS:
            return True
        del self._fenced_on_disconnect[beat.broker]
        self._unreachable_until[beat.broker] = Millis(now + HINTS_IGNORED_MS)
        return False
