"""The controller actor. While it leads the quorum, it makes all decisions for the cluster.

This actor passes each message to the module that handles it: `registrations` (brokers that start, fail and stop),
`topics`, `isr_changes`, `producer_ids` and others. `write_queue` ensures that one decision is made at a time.
`Publisher` broadcasts the committed metadata, and `MetadataSource` answers requests for metadata. The actor owns the
Raft implementation, `raft.Raft`.

After every input the actor advances in three steps. It applies the newly committed records in order, also as a
follower, so that it can take over at any time. It checks whether it has won or lost the leadership. And it makes the
next decision.

A leader is *active* only when it has applied the first record of its own epoch. It has then applied everything that
earlier leaders committed (invariant R11, KAFKA-15345). When it loses the leadership, it drops all decisions that were
not committed.

A committed record that cannot be applied stops the node, active or not (R12): `apply` raises an exception, which is not
caught.
"""

from __future__ import annotations

from msgspec.structs import replace

from ...storage.disk.interface import Generation
from ..errors import ErrorCode
from ..events.controller import ControllerElected, ControllerResigned
from ..kernel import Actor, Address, Context, JobDone, Message, PeriodicTimer, Timer, idle_interval_ms, node_of
from ..messages.admin import AdminRequest, MetadataQuery
from ..messages.brokers import (
    AlterPartition,
    AlterReplicaState,
    BrokerHeartbeat,
    Register,
    ReportDamage,
    ReserveProducerIds,
)
from ..messages.coordinators import CreateInternalTopic
from ..messages.describe_cluster import Describe, Described
from ..messages.envelope import PeerGone
from ..messages.leadership import FetchLeadership
from ..messages.metadata import FetchMetadata, MetadataRange, MetadataSnapshot
from ..messages.quorum import BeginEpoch, EndEpoch, Vote, Voted
from ..messages.replication import Fetch, Fetched, Synced
from ..messages.voters import DescribeQuorum, VoterChange
from ..metadata.broadcast import Publisher
from ..metadata.codec import decode_batches
from ..metadata.image import MetadataImage
from ..metadata.records import ClusterDefaults, MetadataRecord
from ..metadata.service import MetadataSource, describe, leadership
from ..quorum.log import LogBase
from .admin_dispatch import answer_admin_query, dispatch_admin_request, subject_of
from .broker_sessions import BrokerSessions
from .configs import follow_file, grown_defaults
from .creations import Creations
from .isr_changes import alter
from .level_changes import LevelChanges
from .periodic_tasks import PeriodicTasks, PeriodicTaskTimer
from .producer_ids import reserve
from .records_to_events import events_of_records
from .registrations import Registrations
from .settings import ControllerConfig as ControllerConfig
from .settings import ControllerDescription as ControllerDescription
from .snapshotting import Snapshots, SnapshotTimer
from .topics import create_internal
from .troubles import Troubles
from .voter_changes import VoterChanges
from .write_queue import ControllerResult, Quorum, WriteQueue, WriteRequest, refusal

CHUNK = 256 << 10  # bytes of metadata to apply before other inputs are handled
TURN = 100  # decisions to make before other inputs are handled

Request = (
    AlterPartition
    | Register
    | ReserveProducerIds
    | ReportDamage
    | AlterReplicaState
    | CreateInternalTopic
    | AdminRequest
)


class BrokerSessionTimer(Timer, frozen=True):
    """The session of a broker may have ended."""


class BroadcastTimer(PeriodicTimer, frozen=True):
    """Time for a heartbeat on both broadcasts."""


class WriteQueueTimer(Timer, frozen=True):
    """Continue: there was more to apply or to decide than one turn allows."""


class Controller(Actor):
    """One controller: active, or standby as a voter or an observer of the quorum."""

    def __init__(self, config: ControllerConfig, raft: Quorum) -> None:
        self.config = config
        self.raft = raft
        self.image = MetadataImage()
        self.active_epoch: int | None = None  # the epoch in which this controller is active; None while it is not
        self.sessions = BrokerSessions(config.session_ms, config.heartbeat_ms)
        self.level_changes = LevelChanges(config.id, raft.voters, self.sessions)
        self.write_queue = WriteQueue(raft, level=lambda: self.image.level)
        self.metadata_source = MetadataSource(config.cluster_id, self.image, raft)
        self.registrations: Registrations | None = None  # None unless active
        self.publisher: Publisher | None = None  # None unless active
        self.periodic_tasks: PeriodicTasks | None = None  # None unless active
        self.voter_changes: VoterChanges | None = None  # None unless active
        self.troubles: Troubles | None = None  # None unless active
        self._snapshots = Snapshots(config.snapshot_records, config.cluster_id, raft)
        # By broker: its epoch and the id of its newest AlterPartition request; kept in all epochs.
        self._proposals: dict[int, tuple[int, int]] = {}
        # By node: failed connections that were reported while this controller was not active.
        self._creations: Creations | None = None  # None until the first admin request
        self._dead_peers: dict[str, PeerGone] = {}
        self._file_defaults = ClusterDefaults(
            config.default_partitions, config.default_replication, dict(config.default_configs)
        )
        self._idle = False  # nothing was broadcast since the last heartbeat, so the next one comes later
        self._session_timer_set = False  # the session timer is set
        self._session_timer_was_late = False  # the session timer was late the last time

    @property
    def active(self) -> bool:
        """Whether this controller makes decisions."""
        return self.active_epoch is not None

    # --- Inputs

    def on_start(self, ctx: Context) -> None:
        self.image, snapshots = self._snapshots.start(ctx)
        self.image.static_configs = self.config.static_configs
        self.metadata_source = MetadataSource(self.config.cluster_id, self.image, self.raft)
        self.raft.start(ctx, LogBase(self.image.end, self.image.controller_epoch), snapshots, self.image.voter_set)
        self._advance(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case BrokerHeartbeat():
                self._on_heartbeat(sender, message, ctx)
                if self.active_epoch is None:
                    return  # a standby only notes the time
            case Fetch():
                self.level_changes.on_fetch(message.replica, ctx.levels.of(node_of(sender)), ctx.now)
                self.raft.on_message(sender, message, ctx)
                self._consider_level(ctx)
            case Fetched() | Synced() | Vote() | Voted() | BeginEpoch() | EndEpoch():
                self.raft.on_message(sender, message, ctx)
            case AlterPartition() | Register() | ReserveProducerIds() | ReportDamage() | AlterReplicaState():
                self._on_request(sender, message, ctx)
            case AdminRequest() | CreateInternalTopic():
                self._on_request(sender, message, ctx)
            case FetchMetadata():
                ctx.send(sender, self.metadata_source.answer(message))
            case MetadataSnapshot() | MetadataRange():
                self._snapshots.on_answer(sender, message, ctx)
            case FetchLeadership():
                voters, broadcasts = self.raft.voters.endpoints, self.raft.voters.broadcasts
                ctx.send(sender, leadership(self.image, message, self.config.cluster_id, voters, broadcasts))
            case Describe(probe=True):
                if (written := self.raft.probe_disk(ctx)) is not None:
                    ctx.send(sender, Described(message.id, ErrorCode.NONE), after=written)
            case Describe():
                ctx.send(sender, describe(self.image, message, self.config.cluster_id))
            case MetadataQuery():
                ctx.send(sender, answer_admin_query(self.image, message))
            case PeerGone():
                self._on_peer_gone(sender, message, ctx)
            case _:
                pass  # a message for another actor, or of a newer release
        self._advance(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        self.sessions.slack_ms = ctx.lateness.slack_ms
        if not self.raft.on_timer(timer, ctx):
            match timer:
                case BrokerSessionTimer():
                    self._on_session_timer(ctx)
                case SnapshotTimer():
                    self._snapshots.on_timer(ctx)
                case PeriodicTaskTimer() if self.periodic_tasks is not None:
                    for write in self.periodic_tasks.next_due(ctx):
                        self.write_queue.submit(write, ctx)
                    self._resign_if_stalled(ctx)
                case BroadcastTimer() if self.publisher is not None:
                    self.publisher.heartbeat(ctx)
                    ctx.set_timer(BroadcastTimer(), idle_interval_ms(self.config.heartbeat_ms))
                    self._idle = True
                case _:
                    pass  # WriteQueueTimer, VoterChangeTimer: only the call of `_advance` is needed
        self._advance(ctx)

    def on_synced(self, generation: Generation, ctx: Context) -> None:
        self.raft.on_synced(generation, ctx)
        loaded = self._snapshots.on_synced(generation, ctx)
        if loaded is not None:
            assert not self.active, "the active controller never loads a snapshot"
            self.image = loaded
            self.image.static_configs = self.config.static_configs
            self.metadata_source = MetadataSource(self.config.cluster_id, self.image, self.raft)
        self._advance(ctx)

    def on_job(self, done: JobDone, ctx: Context) -> None:
        self.raft.on_job(done, ctx)
        self._advance(ctx)

    def resign(self, ctx: Context) -> None:
        """The process is stopping: hand the leadership of the quorum over."""
        self.raft.resign(ctx)
        self._advance(ctx)

    def _resign_if_stalled(self, ctx: Context) -> None:
        if self.troubles is not None and (reason := self.troubles.reason_to_resign(ctx)):
            self.raft.resign(ctx, reason)

    def describe(self) -> ControllerDescription:
        config, raft = self.config, self.raft
        return ControllerDescription(
            config.id, self.active, raft.epoch, raft.leader, self.image.end, waiting=len(self.write_queue)
        )

    # --- Requests

    def _on_request(self, sender: Address, message: Request, ctx: Context) -> None:
        if isinstance(message, AlterPartition) and not self._newest(message):
            return
        if self.voter_changes is None:
            reply = refusal(message, ErrorCode.NOT_CONTROLLER, self.raft.leader, "This controller is not active.")
            if reply is not None:
                ctx.send(sender, reply)
            return
        if isinstance(message, DescribeQuorum):
            ctx.send(sender, self.voter_changes.describe(message, ctx))
            return
        if isinstance(message, VoterChange):
            self.voter_changes.on_request(sender, message, ctx)
            return
        level, subject = ctx.levels.of(node_of(sender)), subject_of(message)
        # A broker repeats this request until it has any block, and each copy would need a commit of its own.
        key = ("producer ids", sender, message.broker_epoch) if isinstance(message, ReserveProducerIds) else None
        write = WriteRequest(lambda ctx: self._decide(message, level, ctx), sender, message, key, subject)
        self.write_queue.submit(write, ctx)

    def _newest(self, message: AlterPartition) -> bool:
        """Whether this request is newer than all others from the same registration of the broker.

        A leader forgets a proposal that was refused. If the controller then granted a delayed copy of it, the ISR would
        contain a replica for which the leader does not wait.
        """
        latest = (message.broker_epoch, message.id)
        newest = latest > self._proposals.get(message.broker, (-1, -1))
        if newest:
            self._proposals[message.broker] = latest
        return newest

    def _decide(self, message: Request, sender_level: int, ctx: Context) -> ControllerResult:
        match message:
            case AlterPartition():
                assert self.troubles is not None
                return alter(self.image, message, self.troubles.replaced(ctx.now))
            case Register():
                assert self.registrations is not None
                return self.registrations.register(message, sender_level, ctx)
            case ReportDamage():
                assert self.registrations is not None
                return self.registrations.damaged(message)
            case AlterReplicaState():
                assert self.registrations is not None
                return self.registrations.alter_replica_state(message)
            case ReserveProducerIds():
                return reserve(self.image, message)
            case CreateInternalTopic():
                return create_internal(self.image, message, ctx, self.config.internal_configs)
            case _:
                if self._creations is None or self._creations.end != self.image.end:
                    self._creations = Creations(self.image)
                return dispatch_admin_request(self.image, message, self._creations, self.level_changes, ctx)

    def _on_heartbeat(self, sender: Address, beat: BrokerHeartbeat, ctx: Context) -> None:
        self.level_changes.on_heartbeat(beat, ctx.levels.of(node_of(sender)), self.image)
        if self.registrations is None or not self.raft.confirmed(ctx.now):
            self.sessions.on_heartbeat(beat, ctx.now)
            return  # an answer renews the broker's lease, which a controller without a majority must not do
        deaf = self.registrations.reachability.misses_replies(beat, ctx.now, ctx.lateness.slack_ms)
        fresh = self.sessions.on_heartbeat(beat, ctx.now, deaf=deaf)
        reply, write = self.registrations.heartbeat(beat, fresh and not deaf, ctx)
        if self.troubles is not None and reply.error is ErrorCode.NONE:
            if fresh:
                self.troubles.on_heartbeat(beat, ctx.now)
            reply = replace(reply, probe=self.troubles.probing(ctx.now), troubles=[*self.troubles.present.values()])
        ctx.send(sender, reply)
        self._consider_level(ctx)
        self._consider_defaults(ctx)
        if write is not None:
            self.write_queue.submit(write, ctx)

    def _consider_level(self, ctx: Context) -> None:
        """A node has shown which level it knows: raise the cluster level if the configuration wants that."""
        wanted, changes = self.config.wanted_level, self.level_changes
        if self.image.level < wanted and self.active and changes.obstacle(wanted, self.image, ctx) is None:
            write = WriteRequest(lambda ctx: changes.raise_if_known(wanted, self.image, ctx), key=("level",))
            self.write_queue.submit(write, ctx)

    def _on_peer_gone(self, sender: Address, gone: PeerGone, ctx: Context) -> None:
        self.level_changes.on_peer_gone(gone.node)
        self.raft.on_message(sender, gone, ctx)
        if self.registrations is None:
            # The active controller may have failed with that node; then this one may be elected, and needs the report.
            self._dead_peers[gone.node] = gone
            return
        self._fence_gone(self.registrations, gone, ctx)

    def _fence_gone(self, registrations: Registrations, gone: PeerGone, ctx: Context) -> None:
        write = registrations.peer_gone(gone, ctx.now)
        if write is not None:
            self.write_queue.submit(write, ctx)

    def _on_session_timer(self, ctx: Context) -> None:
        """Handle the end of sessions. A late timer shows that this process was paused, so heartbeats may be queued. The
        controller handles these first, and decides at the next timer.
        """
        self._session_timer_set = False
        end = None if self.registrations is None else self.sessions.next_end(self.image)
        if self.registrations is None or end is None or end > ctx.now:
            return
        if ctx.time.suspends(self.config.session_ms, ctx.now):
            return
        late, self._session_timer_was_late = self._session_timer_was_late, ctx.now - end >= self.config.heartbeat_ms
        if late or not self._session_timer_was_late:
            for write in self.registrations.expire(ctx.now):
                self.write_queue.submit(write, ctx)

    def _arm_sessions(self, ctx: Context) -> None:
        """While active, set a timer for the session that ends first. Heartbeats can only extend it."""
        end = None if self._session_timer_set or not self.active else self.sessions.next_end(self.image)
        if end is not None:
            self._session_timer_set = True
            ctx.set_timer(BrokerSessionTimer(), max(end - ctx.now, self.config.heartbeat_ms // 4))

    # --- Advancing

    def _advance(self, ctx: Context) -> None:
        """Apply committed records, check the leadership and make decisions, until there is nothing more to do or the
        turn is over.
        """
        self._on_leadership_lost(ctx)
        if self.voter_changes is not None and self.voter_changes.waiting:
            self.voter_changes.advance(ctx)
            self._on_leadership_lost(ctx)
        for _ in range(TURN):
            applied = self._apply_committed(ctx)
            self._on_elected(ctx)
            if not applied and not (self.active and self.write_queue.process_next(ctx)):
                break
        else:
            ctx.set_timer(WriteQueueTimer(), 0)
        self._arm_sessions(ctx)
        ctx.levels.store(self.image.level, ctx.disk)
        self._snapshots.consider(self.image, ctx)

    def _apply_committed(self, ctx: Context) -> bool:
        """Apply and publish one chunk of committed batches, and answer the requests behind them. Return False if there
        are no more.
        """
        if self.image.end >= self.raft.hw:
            return False
        data = self.raft.read(self.image.end, CHUNK)
        assert data, f"nothing to read at {self.image.end}, committed up to {self.raft.hw}"
        cause = self.write_queue.cause if self.active else None
        applied: list[MetadataRecord] = []
        for first_offset, _, records in decode_batches(data):
            events = [] if cause is None else events_of_records(self.image, records, first_offset, cause)
            self.image.apply(records, first_offset)
            applied += records
            for event in events:
                ctx.emit(event)
        assert self.image.end <= self.raft.hw, f"applied up to {self.image.end}, committed up to {self.raft.hw}"
        if self.publisher is not None:
            self.publisher.applied(data, applied, ctx)
            if self._idle:  # a receiver that misses this change must notice it soon
                self._idle = False
                ctx.set_timer(BroadcastTimer(), self.config.heartbeat_ms)
        self.write_queue.committed(self.image.end, ctx)
        return True

    def _on_elected(self, ctx: Context) -> None:
        """Become active after applying the first record of this controller's own epoch, and with it all earlier
        records.
        """
        raft, config = self.raft, self.config
        if self.active or not raft.leading or raft.epoch_start < 0 or self.image.end <= raft.epoch_start:
            return
        assert (self.image.controller, self.image.controller_epoch) == (config.id, raft.epoch), (
            "the image names this controller and its epoch"
        )
        self.active_epoch = raft.epoch
        self.voter_changes = VoterChanges(raft, self.image, self.write_queue)
        self.registrations = Registrations(config.cluster_id, self.image, self.sessions)
        for gone in self._dead_peers.values():
            if ctx.now - gone.disconnected_at < config.session_ms:
                self._fence_gone(self.registrations, gone, ctx)
        self._dead_peers = {}
        self.sessions.inherit(self.image, ctx.now)
        self.publisher = Publisher(config.cluster_id, config.id, raft.epoch, self.image, raft.epoch_start)
        self.publisher.applied(raft.read(raft.epoch_start, CHUNK), [], ctx)
        self.publisher.heartbeat(ctx)
        ctx.set_timer(BroadcastTimer(), config.heartbeat_ms)
        self.troubles = Troubles(config.id, self.image, raft, config.session_ms)
        self.periodic_tasks = PeriodicTasks(self.image, self.troubles)
        self.periodic_tasks.next_due(ctx)
        cause = "it applied the first record of its epoch"
        ctx.emit(ControllerElected(controller=config.id, epoch=raft.epoch, offset=self.image.end, cause=cause))
        self._consider_defaults(ctx)

    def _on_leadership_lost(self, ctx: Context) -> None:
        """Drop everything that belongs to the epoch, including timers. Decisions that were not committed are void."""
        if self.active_epoch is None or (self.raft.leading and self.raft.epoch == self.active_epoch):
            return
        epoch, self.active_epoch = self.active_epoch, None
        assert self.voter_changes is not None
        self.voter_changes.fail_all(ctx)
        self.registrations = self.publisher = self.periodic_tasks = self.voter_changes = self.troubles = None
        ctx.cancel_timer(BroadcastTimer())
        ctx.cancel_timer(PeriodicTaskTimer())
        ctx.cancel_timer(BrokerSessionTimer())
        self._idle = self._session_timer_set = self._session_timer_was_late = False
        dropped = self.write_queue.fail_all(ctx)
        cause = (
            "another controller leads the quorum"
            if self.raft.leader not in (-1, self.config.id)
            else "it no longer leads the quorum"
        )
        ctx.emit(ControllerResigned(controller=self.config.id, epoch=epoch, dropped=dropped, cause=cause))

    def _wanted_defaults(self) -> ClusterDefaults:
        return grown_defaults(self.image, self._file_defaults, self.config.grown_min_insync)

    def _consider_defaults(self, ctx: Context) -> None:
        if self.active and self.image.defaults != self._wanted_defaults():
            self.write_queue.submit(WriteRequest(self._follow_file, key=("defaults",)), ctx)

    def _follow_file(self, ctx: Context) -> ControllerResult:
        wanted = self._wanted_defaults()
        cause = f"controller {self.config.id} became active, and its cluster file says so"
        if wanted != self._file_defaults:
            cause = "the cluster has more brokers than the file names, and the file sets no replication factor"
        records = follow_file(self.image, wanted)
        if self.image.defaults is None:
            cause = "the cluster file of the first active controller says so"
            records = [*self.level_changes.of_new_cluster(self.config.first_level, ctx), *records]
        return ControllerResult(records, cause)
