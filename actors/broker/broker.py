"""The broker actor: it stores logs, and does not interpret the records in them.

The actor passes each message to the module that handles it:

- `lifecycle`: registration, heartbeats and the lease
- `MetadataFollower`: the metadata of the cluster
- `replicas`: the logs on disk
- `role_changes`: which replicas lead and which follow
- `fetcher` and `fetch_sessions`: replication, as follower and as leader
- `isr_proposals`: changes of the in-sync replicas
- `served_partitions`: which partitions clients may use here
- `writes` and `reads`: producers and consumers
- `verifications`, `markers` and `hanging_transactions`: transactions
- `producer_id_pool`: producer ids
- `coordinator_lookup` and `coordinator_logs`: the coordinators, which are separate actors in the same node

After its start, the broker reads its logs, follows the metadata and registers. It serves no client until it has applied
the metadata beyond its own registration. From then on, only committed metadata decides which partitions it leads or
follows. It serves as leader only while it holds its lease.

If a log is damaged, the broker reports this and serves nothing from it. When the controller has removed the replica
from ISR and ELR, the broker sets the log aside and copies it again from the leader.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

import msgspec

from ...storage.disk.interface import DiskFull, Generation, OutOfDescriptors, StorageError
from ...storage.identity import read_clean_shutdown, remove_clean_shutdown
from ..errors import ErrorCode
from ..events.controller import ControllersChanged
from ..kernel import Actor, Address, Context, JobDone, Message, Millis, PeriodicTimer, Timer
from ..messages.admin import AdminQuery
from ..messages.brokers import HeartbeatReply, PartitionsAltered, ProducerIdsReserved, Registered
from ..messages.consume import Consume, FindOffsets
from ..messages.coordinator_logs import AppendRecords
from ..messages.coordinators import FindCoordinator, InternalTopicCreated
from ..messages.delete_records import DeleteRecords
from ..messages.describe_cluster import Describe, Described
from ..messages.envelope import Partition, PeerGone
from ..messages.epoch_ends import FindEpochEnds
from ..messages.leadership import FetchLeadership
from ..messages.metadata import MetadataRange, MetadataSnapshot, MetadataUpdate
from ..messages.metrics import Measure
from ..messages.partial_reads import CheckRecords
from ..messages.produce import GiveProducerId, Produce
from ..messages.replication import Fetch, Fetched, Synced
from ..messages.transactions import AbortInPartitions, TransactionAnswer, WriteMarkers
from ..metadata.controller_channel import ControllerChannel
from ..metadata.follower import MetadataFollower
from ..metadata.image import MetadataImage
from ..replication.fetch_sessions import FetchSessionTimer, HighWatermarkTimer
from ..replication.fetcher import FetcherTimer, RestTimer
from ..replication.fetchers import Fetchers
from ..replication.follower_fetches import FollowerFetches
from ..replication.isr_proposals import IsrProposals, ProposalTimer
from ..replication.partition_errors import PARTITION_ERRORS
from ..replication.replica import PartitionLeaderRole, Replica
from ..replication.retention import Retention
from ..replication.round_robin import RoundRobin
from ..time_keeper import TimeChange
from . import boot_count
from .awaiting_metadata import AwaitingMetadata, MetadataWaitTimer, Request
from .cleaner import Cleaner, CleanerTimer
from .controlled_shutdown import ControlledShutdown, StopTimer
from .coordinator_logs import CoordinatorLogs
from .coordinator_lookup import CoordinatorLookup, InternalTopicTimer, LookupTimer, refusal
from .corrupt_logs import CorruptLogs
from .delete_records import DeletionTimer, RecordDeletion, RestOfDeletion
from .disk_space import DiskSpace
from .isr_maintenance import IsrMaintenance
from .lifecycle import BrokerLifecycle, HeartbeatTimer, RegisterTimer
from .majority_watch import MajorityWatch
from .metrics import Metrics
from .offline_replicas import OfflineReplicas
from .pending_roles import RolesTimer
from .produce_purgatory import ProducePurgatory
from .producer_expiration import ProducerExpiration
from .producer_id_pool import ProducerIdPool, ProducerIdTimer
from .queries import BrokerQueries
from .reads import Reads, ReadTimer, SearchTimer
from .replicas import Replicas, RetiredTimer
from .role_changes import RoleChanges
from .served_partitions import ServedPartitions
from .transactions.hanging_transactions import HangingTransactions
from .transactions.verifications import VerificationTimer
from .voter_probes import VoterProbeTimer
from .writes import AckTimer, Writes


class FlushedTimer(Timer, frozen=True):
    """Time to tell the next logs of the last flush."""


class OutdatedBroker(StorageError):
    """The broker's roles and open logs follow from metadata that no longer exists, so its process must end."""


class BrokerConfig(msgspec.Struct, frozen=True):
    """The identity of this broker, the controllers' endpoints, and the broker's timeouts in milliseconds."""

    id: int
    cluster_id: str
    directory_id: str
    controllers: dict[int, str]  # those in the cluster file; the metadata may name more
    broadcasts: dict[int, str] = {}  # the endpoints of their PUB sockets
    rack: str = ""
    listeners: dict[str, str] = {}  # the advertised addresses for other protocols, as name -> "HOST:PORT"
    boot_id: str = ""  # the boot id of the machine; if it is the same as at the last start, the page cache has survived
    heartbeat_ms: int = 250
    lease_ms: int = 2700
    replica_lag_ms: int = 5000
    fetch_wait_ms: int = 250
    fetch_retry_ms: int = 250
    # After a larger answer the leader probably has more records. The follower fetches them while it flushes, and does
    # not wait for other followers.
    small_answer_bytes: int = 128 << 10
    grace_ms: int = 60_000  # after this time, directories without a topic in the metadata are removed
    stop_ms: int = 10_000  # the time limit for a controlled shutdown
    # Role changes in one slice, before other messages are handled; each takes up to a millisecond, or more on a busy
    # disk.
    roles_at_once: int = 10
    static_configs: dict[str, str] = {}  # the broker configs in the cluster file
    coordinators: tuple[str, ...] = ()  # the names of the coordinator actors in the same node

    @property
    def idle_fetch_wait_ms(self) -> int:
        """The wait of a follower whose leader gets no writes. A lost answer must not cost it its place in the ISR."""
        return max(self.fetch_wait_ms, min(4 * self.fetch_wait_ms, self.replica_lag_ms // 5))


class HousekeepingTimer(PeriodicTimer, frozen=True):
    """Time for periodic work, once a second: checkpoints, and in-sync replicas that lag."""


class StrayLogsTimer(Timer, frozen=True):
    """The grace period is over: remove log directories whose topics are not in the metadata."""


class Stop(Message, frozen=True):
    """Local message: hand over all leaderships, then end the process (SIGTERM)."""


HOUSEKEEPING_MS = 1000
FLUSHED_LOGS_PER_TURN = 500
REVIEWS_PER_TICK = 2000
"""How many replicas are checked per second for followers that lag; each check takes about 10 us."""


class Broker(Actor):
    """One broker. The module's docstring lists its parts."""

    def __init__(self, config: BrokerConfig) -> None:
        self.config = config
        self.me = config.id
        self.controllers = ControllerChannel(config.controllers, config.broadcasts)
        self.lifecycle = BrokerLifecycle(
            config.id,
            config.cluster_id,
            config.directory_id,
            config.rack,
            self.controllers,
            config.heartbeat_ms,
            config.lease_ms,
            config.listeners,
            self._silent_leaders,
        )
        self.metadata = MetadataFollower(config.cluster_id, self.controllers)
        self.metadata.image.static_configs = config.static_configs
        self.replica_manager = Replicas(config.id)
        self.replicas = self.replica_manager.open
        self.roles = RoleChanges(config.id, config.roles_at_once, self, self._advance, self._touched)
        self.offline_replicas = OfflineReplicas(
            config.id,
            self.controllers,
            self.replica_manager,
            self.lifecycle,
            self.metadata,
            self.roles.abandon,
            self.roles.changed,
        )
        purgatory = ProducePurgatory()
        self.controlled_shutdown = ControlledShutdown(
            self.lifecycle, self.replica_manager, self.roles.failed, config.stop_ms, purgatory
        )
        served = ServedPartitions(
            self.replicas, self.offline_replicas, self.metadata, self.lifecycle, self.controlled_shutdown
        )
        self.isr_proposals = IsrProposals(config.id, self.controllers)
        self.follower_fetches = FollowerFetches(
            self.replicas,
            self.metadata,
            self.isr_proposals,
            self._advance,
            self.roles.failed,
            config.replica_lag_ms,
            config.small_answer_bytes,
        )
        self.isr_maintenance = IsrMaintenance(
            self.replicas,
            self.isr_proposals,
            self.follower_fetches,
            self.lifecycle,
            self.metadata,
            self._isr_changed,
        )
        self.fetchers = Fetchers(
            config.id,
            config.directory_id,
            self.replicas,
            self.metadata,
            config.fetch_wait_ms,
            config.fetch_retry_ms,
            config.idle_fetch_wait_ms,
            config.small_answer_bytes,
            self.roles.failed,
        )
        self.majority_watch = MajorityWatch(config.id, config.lease_ms)
        self.queries = BrokerQueries(
            config.id, config.cluster_id, self.lifecycle, self.metadata, self.replicas, self._probe_disk
        )
        self.producer_ids = ProducerIdPool(config.id, self.controllers)
        self.reads = Reads(served, self.roles.failed)
        self.writes = Writes(served, self._appended, self._advance, self.roles.failed, purgatory)
        self.hanging_transactions = HangingTransactions(served, self.writes.markers)
        self.overtaking_guard = self.writes.guard
        self.corrupt_logs = CorruptLogs(
            config.id, self.controllers, self.replica_manager, self.lifecycle, self.metadata, self.writes.purgatory
        )
        self.metrics = Metrics(config.id, self.replicas, self.lifecycle)
        self.coordinator_lookup = CoordinatorLookup(config.id, self.controllers, self.lifecycle, self.metadata)
        self.coordinator_logs = CoordinatorLogs(
            served, self.metadata, self._appended, self.roles.failed, config.coordinators
        )
        self.producer_expiration = ProducerExpiration(config.id, self.replicas, self.metadata)
        self.retention = Retention(config.id, self.replicas, self.metadata, self._start_moved, self.roles.failed)
        self.cleaner = Cleaner(config.id, self.replicas, self.metadata, self._touched, self.roles.failed)
        self.record_deletion = RecordDeletion(config.id, served, self.metadata, self._start_moved, self.roles.failed)
        self.disk_space = DiskSpace(config.id)
        # The replicas, a few per tick, for the check of their ISR and of damage.
        self._reviews = RoundRobin(self.replicas, REVIEWS_PER_TICK)
        self._unsynced: dict[Partition, None] = {}
        self._flushed = Generation(0)  # of the last flush
        self._flush_not_counted: dict[Partition, None] = {}  # logs that have not counted the last flush yet
        self._awaiting_metadata = AwaitingMetadata()
        self._same_boot = False  # whether the machine has not rebooted since the broker's last run
        self._boot_count = (
            0,
            Generation(0),
        )  # the number of this start, and the flush generation at which it is durable
        self._caught_up = False
        self._serving = False  # the metadata is applied beyond this broker's own registration

    # --- State for other parts of the node ---

    @property
    def image(self) -> MetadataImage:
        """The committed metadata as this broker has applied it. A snapshot replaces the object, so do not keep it."""
        return self.metadata.image

    @property
    def broker_epoch(self) -> int:
        """The metadata offset of this process's registration; -1 before it."""
        return self.lifecycle.broker_epoch

    @property
    def serving(self) -> bool:
        """Whether the metadata is applied beyond this process's registration. Before that, it may be outdated."""
        return self._serving

    def catching_up(self) -> int:
        """Return how many replicas are not in sync with their leaders yet since the start. Once there are none, the
        result stays 0. Partitions without a leader do not count, because nothing can be copied for them.
        """
        if self._caught_up:
            return 0
        behind = sum(self._behind())
        self._caught_up = self._serving and not behind
        return behind

    def _behind(self) -> Iterator[bool]:
        for state in self.image.partitions.values():
            yield state.leader != -1 and self.me in state.original and self.me not in (*state.isr, *state.offline)

    # --- Inputs ---

    def on_start(self, ctx: Context) -> None:
        marker = read_clean_shutdown(ctx.disk)
        if marker is not None:
            self.controlled_shutdown.previous_broker_epoch = marker.broker_epoch
            remove_clean_shutdown(ctx.disk)
        self._same_boot = bool(self.config.boot_id) and _read_boot(ctx) == self.config.boot_id
        self._boot_count = boot_count.next_boot(ctx.disk)
        self.replica_manager.recover(clean=marker is not None, ctx=ctx)
        self.metadata.start(ctx)
        self.retention.start(ctx)
        self._maybe_register(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        # The three messages of a write come first, because they are the most frequent.
        if type(message) is Fetch:
            self.follower_fetches.on_fetch(sender, message, ctx)
            if self.isr_proposals.waiting:
                self.isr_maintenance.propose(ctx)
        elif type(message) is Fetched and not self.controlled_shutdown.closed:
            for partition in self.fetchers.answered(sender, message, self.lifecycle.broker_epoch, ctx):
                self._unsynced[partition] = None
                self.cleaner.client_served()
            if self.writes.purgatory.in_doubt:
                self._resolve_doubts(ctx)
        elif type(message) is Produce and message.kafka_client and not self.roles.pending:
            self.cleaner.client_served()  # Kafka clients name no leader epoch, so they never wait for metadata
            self.writes.produce(sender, message, ctx)
        else:
            self._dispatch(sender, message, ctx)
        self._flush_replies(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        self._dispatch_timer(timer, ctx)
        self._flush_replies(ctx)

    def on_turn_end(self, ctx: Context) -> None:
        sessions = self.follower_fetches.sessions
        while sessions.ready_followers:  # a log that cannot be read causes more answers, also to clients
            sessions.flush_replies(ctx)
            self._flush_replies(ctx)

    def _flush_replies(self, ctx: Context) -> None:
        """Send clients the answers that have become possible while one input was handled, combined per request."""
        if self.writes.purgatory.ready_replies:
            self.writes.purgatory.flush_replies(ctx)
        if self.reads.ready:
            self.reads.flush_replies(ctx)

    def _dispatch(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Produce() | Consume() | FindOffsets() | FindEpochEnds():
                self.cleaner.client_served()
                if self._awaiting_metadata.defer_if_newer(sender, message, self.image, ctx):
                    self.metadata.refresh(ctx)
                else:
                    self._serve(sender, message, ctx)
            case HeartbeatReply():
                self.majority_watch.heard(ctx)
                self.lifecycle.on_reply(message, ctx, self.metadata.epoch)
                self._heed_troubles(ctx)
                self.coordinator_logs.leased(self.lifecycle.lease_until, ctx)
                self.controlled_shutdown.maybe_finish(ctx)
            case MetadataUpdate():
                self.majority_watch.heard(ctx)
                self._adopt(self.metadata.on_update(message, ctx), ctx)
                self.lifecycle.on_active_controller(self.metadata.active, ctx)
            case Synced():
                self.follower_fetches.on_synced(message, ctx)
                self.isr_maintenance.propose(ctx)
            case MetadataRange():
                self._adopt(self.metadata.on_range(message, ctx), ctx)
            case MetadataSnapshot():
                self._adopt(self.metadata.on_snapshot(message, ctx), ctx)
            case PartitionsAltered():
                self.isr_maintenance.on_altered(message, ctx)
            case Registered(error=ErrorCode.INCONSISTENT_TOPIC_ID):  # it has already read metadata of the wrong cluster
                raise OutdatedBroker(message.reason)
            case Registered():
                if self.lifecycle.on_registered(message, ctx):
                    self._write_boot(ctx)
                    self._adopt(True, ctx)
            case AppendRecords():
                self.cleaner.client_served()
                self.coordinator_logs.append(sender, message, ctx)
            case WriteMarkers() | AbortInPartitions():
                self.writes.write_markers(sender, message, ctx)
            case TransactionAnswer():
                self.writes.verifications.answered(message, ctx)
                self.hanging_transactions.answered(message, ctx)
            case FetchLeadership() | Describe() | AdminQuery():
                self.queries.answer(sender, message, self._serving, self.majority_watch.lost_at, ctx)
            case Measure():
                ctx.send(sender, self.metrics.answer(message, self.image, self.majority_watch.lost_at, ctx))
            case FindCoordinator():
                if self._serving:
                    self.coordinator_lookup.find(sender, message, ctx)
                else:
                    ctx.send(sender, refusal(message, ErrorCode.COORDINATOR_NOT_AVAILABLE, "this broker is starting"))
            case InternalTopicCreated():
                self.coordinator_lookup.created(message, ctx)
            case DeleteRecords():
                self.roles.apply_for(message, ctx)
                self.record_deletion.delete(sender, message, ctx)
            case GiveProducerId():
                self.producer_ids.give(sender, message, self.broker_epoch, ctx)
            case ProducerIdsReserved():
                self.producer_ids.reserved(message, ctx)
            case CheckRecords():
                self.reads.check_records(message, self.replicas.values(), ctx)
            case PeerGone():
                self.metadata.on_peer_gone(message.node, ctx)
            case Described():
                self.queries.voter_probes.on_flushed(message, ctx)
            case TimeChange(kind="advance") if not self.controlled_shutdown.closed:
                self.producer_expiration.time_skipped(message.ms, ctx)
                self._unsynced.update(dict.fromkeys(self.retention.time_skipped(message.at, ctx)))
            case Stop():
                self.controlled_shutdown.begin(self.image.end, ctx)
            case _:
                pass

    def _dispatch_timer(self, timer: Timer, ctx: Context) -> None:
        match timer:
            case HeartbeatTimer():
                if self.lifecycle.keeps_frozen_lease(ctx):
                    self.coordinator_logs.leased(self.lifecycle.lease_until, ctx)
                self.lifecycle.heartbeat(self.image.end, ctx)
            case FetchSessionTimer():
                self.follower_fetches.sessions.on_timer(timer.replica, ctx)
            case HousekeepingTimer():
                self._housekeeping(ctx)
            case FetcherTimer() | RestTimer():
                self.fetchers.on_timer(timer, self.broker_epoch, ctx)
            case HighWatermarkTimer():
                self.follower_fetches.sessions.on_hw_timer(ctx)
            case ReadTimer():
                self.reads.on_timer(timer.number, ctx)
            case FlushedTimer():
                self._tell_logs_of_flush(ctx)
            case RestOfDeletion():
                self.record_deletion.on_rest(ctx)
            case SearchTimer():
                self.reads.on_search_timer(ctx)
            case AckTimer():
                self.writes.on_timer(ctx)
            case VerificationTimer():
                self.writes.verifications.on_timer(timer, ctx)
            case CleanerTimer() if not self.controlled_shutdown.closed:
                self.cleaner.on_timer(ctx, may_begin=self.retention.trusts_clock(ctx))
            case DeletionTimer():
                self.record_deletion.on_timer(timer, ctx)
            case RegisterTimer():
                self.lifecycle.on_register_timer(ctx)
            case ProposalTimer():
                self.isr_maintenance.on_timer(ctx)
            case ProducerIdTimer():
                self.producer_ids.on_timer(self.broker_epoch, ctx)
            case LookupTimer() | InternalTopicTimer():
                self.coordinator_lookup.on_timer(timer, ctx)
            case MetadataWaitTimer():
                self._serve_waiting(timer.number, ctx)
            case RolesTimer():
                self._apply_pending_roles(ctx)
            case RetiredTimer() if not self.controlled_shutdown.closed:
                self.replica_manager.remove_retired(ctx)
            case StrayLogsTimer() if self.roles.pending:
                # Found logs may still be opened for waiting roles.
                ctx.set_timer(StrayLogsTimer(), self.config.grace_ms)
            case StrayLogsTimer():
                self.replica_manager.remove_stray_logs(self.image, ctx)
            case VoterProbeTimer():
                self.queries.voter_probes.finish(timer.number, ctx)
            case StopTimer():
                self.controlled_shutdown.on_timer(ctx)
            case _:
                self._adopt(self.metadata.on_timer(timer, ctx), ctx)

    def on_job(self, done: JobDone, ctx: Context) -> None:
        if self.replica_manager.on_job(done):
            self._maybe_register(ctx)
            for partition in self.offline_replicas.reopened(ctx):
                self.roles.take(partition, ctx)
            self._flush_replies(ctx)
            self.fetchers.poll(self.broker_epoch, ctx)
        elif self.cleaner.on_job(done, ctx):
            self._flush_replies(ctx)

    def on_synced(self, generation: Generation, ctx: Context) -> None:
        self._drop_unflushed(ctx)
        self._flushed = generation
        self._flush_not_counted.update(self._unsynced)
        self._tell_logs_of_flush(ctx)
        if self.controlled_shutdown.closed:
            self.controlled_shutdown.synced(generation, ctx)
        else:
            self.cleaner.synced(ctx)
            self.replica_manager.remove_retired(ctx)
            if self.roles.after_flush:
                self.roles.pending.add(sorted(self.roles.after_flush), self.image)
                self.roles.after_flush.clear()
                ctx.set_timer(RolesTimer(), 0)
        self._flush_replies(ctx)

    def _tell_logs_of_flush(self, ctx: Context) -> None:
        """Let the next logs count their flushed records. A flush of thousands of logs takes several turns."""
        partitions, generation = [*islice(self._flush_not_counted, FLUSHED_LOGS_PER_TURN)], self._flushed
        if len(partitions) < len(self._flush_not_counted):
            ctx.set_timer(FlushedTimer(), 0)
        moved: dict[int, list[Partition]] = {}
        for partition in partitions:
            del self._flush_not_counted[partition]
            replica = self.replicas.get(partition)
            if replica is None:
                self._unsynced.pop(partition, None)
                continue
            try:
                changed, settled = _synced(replica, generation)
            except PARTITION_ERRORS as error:
                self.roles.failed(partition, error, ctx)
                continue
            if settled:
                self._unsynced.pop(partition, None)
            if not changed:
                continue
            if replica.leading is not None:
                self._advance(replica, ctx)
            elif replica.following is not None:
                moved.setdefault(replica.leader, []).append(partition)
        if moved:
            self.fetchers.synced(moved, self.broker_epoch, ctx)

    def _drop_unflushed(self, ctx: Context) -> None:
        """Take replicas offline whose files were missing at a flush, before the flush counts for anything."""
        unflushed = ctx.disk.take_unflushed()
        if unflushed:
            for partition, replica in list(self.replicas.items()):
                if replica.log.directory in unflushed:
                    self.roles.failed(partition, StorageError(unflushed[replica.log.directory]), ctx)

    # --- Membership ---

    def _maybe_register(self, ctx: Context) -> None:
        """Register when all logs have been read."""
        if self.lifecycle.state != "recovering" or not self.replica_manager.recovered:
            return
        claims, nameless = self.replica_manager.claims(ctx.disk)
        life, after = self._boot_count
        self.lifecycle.register(
            claims, nameless, self._same_boot, self.controlled_shutdown.previous_broker_epoch, ctx, life, after
        )
        ctx.set_timer(HousekeepingTimer(), HOUSEKEEPING_MS)

    def _write_boot(self, ctx: Context) -> None:
        """Only after the registration: a process that never registered must not confirm that the page cache has
        survived. A new boot id is appended, because a kill before the next flush would undo a `replace`.
        """
        if not self._same_boot:
            ctx.disk.delete(BOOT_PATH)
            ctx.disk.append(BOOT_PATH, self.config.boot_id.encode())

    def _silent_leaders(self, now: Millis) -> dict[int, int]:
        return self.fetchers.silent_leaders(now)

    def _heed_troubles(self, ctx: Context) -> None:
        """Act on what the active controller has said about nodes in trouble."""
        self.follower_fetches.replaced = {trouble.node for trouble in self.lifecycle.troubles if trouble.replaced}
        if self.lifecycle.probing and ctx.lateness.stalls.flushing_since is None:
            self._probe_disk(ctx)

    def _probe_disk(self, ctx: Context) -> Generation | None:
        """Write the boot id again, which changes nothing after the registration, so that even an idle disk flushes.
        Return the generation of the write; None if nothing was written.
        """
        if self.lifecycle.state == "running":
            with suppress(DiskFull, OutOfDescriptors):
                return ctx.disk.replace(BOOT_PATH, self.config.boot_id.encode())
        return None

    # --- Metadata ---

    def _adopt(self, changed: bool, ctx: Context) -> None:
        """Committed metadata has changed, or this broker was just registered: take over the new roles."""
        if not changed:
            return
        if 0 <= self.broker_epoch < self.image.recovered_at:  # it would delete the logs that the metadata has lost
            raise OutdatedBroker("the metadata was recovered from a minority while this broker ran: start it again")
        if self.lifecycle.is_displaced(self.image.brokers.get(self.me)):
            raise OutdatedBroker("a late registration of an earlier process has replaced this one: start it again")
        ctx.levels.store(self.image.level, ctx.disk)
        if self.controllers.follow(self.image.voter_set):
            cause = f"it has applied the metadata up to offset {self.image.end}"
            ctx.emit(ControllersChanged(broker=self.me, voters=list(self.image.voters), cause=cause))
        if self.broker_epoch < 0 or self.image.end <= self.broker_epoch:
            return
        partitions = self.metadata.take_changed()
        if not self._serving:
            self._serving = True
            partitions = None
            self.lifecycle.heartbeat(self.image.end, ctx)
            ctx.set_timer(StrayLogsTimer(), self.config.grace_ms)
            self.cleaner.start(ctx)
        self.coordinator_logs.adopted(partitions, ctx)
        if partitions is None:
            partitions = sorted({*self.image.partitions, *self.replicas})
        self.roles.pending.add(partitions, self.image)
        if self.lifecycle.fenced and self.image.may_lead(self.me):
            # Just unfenced: renew the lease at once, since the controller may soon make this broker a leader.
            self.lifecycle.heartbeat(self.image.end, ctx)
        self.lifecycle.on_metadata(self.image.end, self.image.controller_epoch, ctx)
        self.coordinator_lookup.adopted(ctx)
        self._apply_pending_roles(ctx)
        self._serve_waiting(None, ctx)

    def _apply_pending_roles(self, ctx: Context) -> None:
        """Take over some of the waiting roles, and continue later. Other messages are handled in between."""
        partitions = self.roles.pending.drain()
        for partition in partitions:
            self.roles.take(partition, ctx)
        if self.roles.pending:
            ctx.set_timer(RolesTimer(), 1)  # a short pause for heartbeats and clients
        self.follower_fetches.sessions.flush_replies(ctx)  # followers hear of a new role without delay
        self._flush_replies(ctx)
        self.fetchers.poll(self.broker_epoch, ctx)
        self.isr_maintenance.consider(partitions, ctx)

    def _isr_changed(self, replica: Replica, leading: PartitionLeaderRole, ctx: Context) -> None:
        if not leading.enough:
            self.writes.purgatory.fail(replica.partition, ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND)
        self._advance(replica, ctx)

    # --- Serving ---

    def _serve(self, sender: Address, request: Request, ctx: Context) -> None:
        self.roles.apply_for(request, ctx)
        match request:
            case Produce():
                self.writes.produce(sender, request, ctx)
            case Consume():
                self.reads.consume(sender, request, ctx)
            case FindOffsets():
                self.reads.find_offsets(sender, request, ctx)
            case FindEpochEnds():
                self.reads.find_epoch_ends(sender, request, ctx)

    def _serve_waiting(self, number: int | None, ctx: Context) -> None:
        for sender, request in self._awaiting_metadata.drain(number, ctx):
            self._serve(sender, request, ctx)

    def _appended(self, replica: Replica, ctx: Context) -> None:
        self._unsynced[replica.partition] = None
        leading = replica.leading
        if leading is not None:
            leading.log_grew(ctx.now)
            if (replica.log.lazy and len(leading.isr) == 1) or leading.held:
                # Otherwise only a flush or a follower's progress can move the high watermark.
                self._advance(replica, ctx)
        self.follower_fetches.sessions.appended(replica.partition)
        try:
            self.retention.appended(replica, ctx)
        except PARTITION_ERRORS as error:
            self.roles.failed(replica.partition, error, ctx)

    def _resolve_doubts(self, ctx: Context) -> None:
        """Answer the writes that this broker took as leader, as far as it knows their fate as a follower."""
        purgatory = self.writes.purgatory
        for partition in list(purgatory.in_doubt):
            following = self.replicas[partition].following
            assert following is not None, "the end of a role ends its doubts"
            purgatory.resolve(partition, following.log, following.hw, following.leader_start)
        self.fetchers.poll(self.broker_epoch, ctx)  # without waiting for a flush, which may hang
        self.controlled_shutdown.maybe_finish(ctx)

    def _touched(self, replica: Replica) -> None:
        """The log of a replica waits for a flush."""
        self._unsynced[replica.partition] = None

    def _start_moved(self, replica: Replica, ctx: Context) -> None:
        """The log start of a leader has moved: it must be flushed and sent to the followers."""
        self._unsynced[replica.partition] = None
        self.follower_fetches.sessions.hw_moved(replica.partition, ctx)
        if replica.log.producers.open:  # a reader that waits for a transaction may be below the new start
            self.reads.committed(replica.partition)

    def _advance(self, replica: Replica, ctx: Context) -> None:
        """Compute the high watermark again, and answer the requests that waited for it."""
        leading, partition = replica.leading, replica.partition
        if leading is None:
            return
        try:
            before = replica.hw
            hw = leading.high_watermark(before)
            if hw > before:
                replica.hw = hw
                self.follower_fetches.sessions.hw_moved(partition, ctx)
                self.reads.committed(partition)
            elif leading.inherited is not None:
                self.isr_maintenance.report_inherited(leading, hw, ctx)
            self.coordinator_logs.committed(replica, ctx)
            self.record_deletion.progressed(replica, ctx)
            leading.held = not (leading.enough and self.lifecycle.holds_lease(ctx.now))
            if not leading.held:
                self.writes.purgatory.complete(partition, hw, leading.epoch, replica.log.start)
        except PARTITION_ERRORS as error:
            self.roles.failed(partition, error, ctx)

    # --- Periodic work ---

    def _housekeeping(self, ctx: Context) -> None:
        ctx.set_timer(HousekeepingTimer(), HOUSEKEEPING_MS)
        if not self.controlled_shutdown.closed:
            self.replica_manager.checkpoint_some(ctx.disk)
            self._unsynced.update(dict.fromkeys(self.replica_manager.flush_lazy(ctx)))
        for replica in self._reviews.next()[0]:
            replica.log.tail.expire(ctx.now)
            if replica.damaged:
                if replica.partition in self.image.partitions and self._serving:
                    self.roles.take(replica.partition, ctx)
            elif replica.leading is not None:
                self.isr_maintenance.review(replica, replica.leading, self.config.replica_lag_ms, ctx)
                if replica.log.producers.open:
                    self.hanging_transactions.review(replica, ctx)
        self.hanging_transactions.tick(ctx.now)
        self.isr_maintenance.propose(ctx)
        self.producer_expiration.tick(ctx)
        if not self.controlled_shutdown.closed:
            self.retention.tick(ctx)
            self.offline_replicas.tick(ctx)
        self.disk_space.tick(ctx)
        if not self.lifecycle.fenced and not self._caught_up:
            self._caught_up = self._serving and not any(self._behind())
        self.majority_watch.tick(ctx)


def _synced(replica: Replica, generation: Generation) -> tuple[bool, bool]:
    """Tell a replica which generation is durable. Return whether its progress has changed, and whether it waits for no
    further flush.
    """
    following = replica.following
    cut = cutting = False
    if following is not None and following.truncating is not None:
        cut = following.synced(generation)
        cutting = following.truncating is not None
    changed = replica.log.synced(generation) or cut
    return changed, replica.log.settled and not cutting


BOOT_PATH = "boot-id"


def _read_boot(ctx: Context) -> str:
    """Return the boot id of the machine at the last registered start; empty if there was none."""
    size = ctx.disk.size(BOOT_PATH)
    return "" if size is None else ctx.disk.read(BOOT_PATH, 0, size).decode("ascii", "replace")
