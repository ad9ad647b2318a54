"""Gives each replica of a broker the role that the committed metadata names: leader, follower, none, or deleted.

A role concerns most parts of the broker. The old role always ends before the new one begins, so that no request, fetch
or ISR proposal outlives its leader epoch. An error in one partition takes only that replica out of service.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Protocol

from ...storage.disk.interface import Generation
from ...storage.log.log import CorruptLog
from ..errors import ErrorCode
from ..events import broker as events
from ..kernel import Context
from ..messages.delete_records import DeleteRecords
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.state import PartitionState
from ..replication.fetchers import Fetchers
from ..replication.follower_fetches import FollowerFetches
from ..replication.isr_proposals import IsrProposals
from ..replication.partition_errors import PARTITION_ERRORS
from ..replication.replica import Replica
from .awaiting_metadata import Request, asked_for
from .controlled_shutdown import ControlledShutdown
from .coordinator_logs import CoordinatorLogs
from .corrupt_logs import CorruptLogs
from .delete_records import RecordDeletion
from .isr_maintenance import IsrMaintenance
from .offline_replicas import OfflineReplicas
from .pending_roles import PendingRoles
from .reads import Reads
from .replicas import NameInUse, Replicas
from .writes import Writes


class BrokerParts(Protocol):
    """The parts of a broker that a role change concerns."""

    replicas: dict[Partition, Replica]
    replica_manager: Replicas
    offline_replicas: OfflineReplicas
    corrupt_logs: CorruptLogs
    controlled_shutdown: ControlledShutdown
    fetchers: Fetchers
    follower_fetches: FollowerFetches
    isr_maintenance: IsrMaintenance
    isr_proposals: IsrProposals
    reads: Reads
    writes: Writes
    record_deletion: RecordDeletion
    coordinator_logs: CoordinatorLogs

    @property
    def image(self) -> MetadataImage: ...
    @property
    def broker_epoch(self) -> int: ...


class RoleChanges:
    """Begins and ends the roles of one broker's replicas. It uses the parts only after the broker is constructed."""

    def __init__(
        self,
        me: int,
        at_once: int,
        broker: BrokerParts,
        advance: Callable[[Replica, Context], None],
        touched: Callable[[Replica], None],
    ) -> None:
        self.pending = PendingRoles(me, at_once)
        self.after_flush: set[Partition] = set()  # partitions whose logs can be created after the next flush
        self._me = me
        self._broker = broker
        self._advance = advance  # computes the high watermark of a leader again
        self._touched = touched  # notes that a log waits for a flush

    def apply_for(self, request: Request | DeleteRecords, ctx: Context) -> None:
        """Apply waiting role changes for the partitions in a request, before the request is handled."""
        if not self.pending:
            return
        asked = [partition for partition, _ in asked_for(request)]
        if self.pending.removes:  # a new log may need the directory of a replica that is still there
            asked = [partition for partition in asked if partition in self._broker.replicas]
        waited = [partition for partition in asked if self.pending.settle(partition)]
        for partition in waited:
            self.take(partition, ctx)
        if waited:
            self._broker.fetchers.poll(self._broker.broker_epoch, ctx)

    def take(self, partition: Partition, ctx: Context) -> None:
        """Apply the metadata of one partition. If this fails, the partition is taken offline on this broker."""
        try:
            self._reconcile(partition, ctx)
        except NameInUse:
            self.after_flush.add(partition)
        except PARTITION_ERRORS as error:
            self.failed(partition, error, ctx)

    def failed(self, partition: Partition, error: Exception, ctx: Context) -> None:
        """Handle an exception in code for one partition: its replica must not be used any more."""
        broker = self._broker
        replica = broker.replicas.get(partition)
        if isinstance(error, CorruptLog) and replica is not None:
            broker.corrupt_logs.mark_corrupt(replica, str(error), ctx)
        else:
            broker.offline_replicas.take(partition, error, ctx)

    def abandon(self, replica: Replica, ctx: Context) -> None:
        """Fail the waiting writes of a replica that is going offline, and end its role."""
        self._broker.writes.purgatory.fail(replica.partition, ErrorCode.KAFKA_STORAGE_ERROR)
        self._leave_role(replica, ctx)

    def changed(self, partition: Partition) -> None:
        """Let `flush_replies` answer all requests that wait for this partition."""
        self._broker.follower_fetches.sessions.appended(partition)
        self._broker.reads.committed(partition)

    def _reconcile(self, partition: Partition, ctx: Context) -> None:
        broker = self._broker
        if broker.controlled_shutdown.closed:
            return
        state = broker.image.partitions.get(partition)
        if state is None or self._me not in state.replicas:
            broker.offline_replicas.forget(partition)
            replica = broker.replicas.get(partition)
            if replica is not None:
                self._leave_role(replica, ctx)
                self.changed(partition)
                broker.replica_manager.delete(partition, ctx)
            return
        broker.offline_replicas.report(partition, ctx)
        if partition in broker.offline_replicas:
            return
        replica = broker.replica_manager.ensure(state, broker.image, ctx, may_wait=True)
        self._touched(replica)  # what an earlier process wrote may only be in the page cache
        replica.log.date_segments(ctx.now)
        if replica.damaged:
            if broker.corrupt_logs.is_still_counted(replica, state):
                broker.corrupt_logs.report(replica, ctx)
                return
            self._leave_role(replica, ctx)
            replica = broker.corrupt_logs.replace(replica, ctx)
        if state.leader_epoch < replica.leader_epoch:
            return
        if state.leader_epoch == replica.leader_epoch and replica.leader == state.leader:
            self._commit_isr(replica, ctx)
            return
        self._leave_role(replica, ctx)
        if state.leader == self._me:
            replica.lead(self._me, state, ctx.now)
            ctx.emit(
                events.BecameLeader(
                    broker=self._me,
                    partition=broker.image.name(partition),
                    epoch=state.leader_epoch,
                    end=replica.log.end,
                    hw=replica.hw,
                    cause="the controller chose it",
                )
            )
            broker.coordinator_logs.began(replica, ctx)
            self._advance(replica, ctx)
        elif state.leader >= 0:
            following = replica.follow(state, partial(self._lower, replica, ctx))
            broker.fetchers.follow(state.leader, following)
        else:
            replica.wait(state)
        self.changed(partition)

    def _commit_isr(self, replica: Replica, ctx: Context) -> None:
        leading = replica.leading
        if leading is None:
            return
        before = leading.min_insync
        news = self._broker.isr_maintenance.committed(replica, self._broker.image.partitions[replica.partition], ctx)
        if not news and leading.min_insync != before:  # the topic's min.insync.replicas was changed
            self._advance(replica, ctx)

    def _leave_role(self, replica: Replica, ctx: Context) -> None:
        """End the role as leader or follower. Waiting clients get the new leader."""
        broker = self._broker
        partition = replica.partition
        state = broker.image.partitions.get(partition)
        leader, epoch = (-1, -1) if state is None else (state.leader, state.leader_epoch)
        if replica.leading is not None and state is not None and self._will_follow(state):
            broker.writes.purgatory.hand_over(partition, replica.hw, leader, epoch, ctx.now)
        else:
            broker.writes.purgatory.fail(partition, ErrorCode.NOT_LEADER_OR_FOLLOWER, leader, epoch)
        if replica.leading is not None:
            broker.coordinator_logs.ended(partition, ctx)
            broker.isr_proposals.settle(partition)
            broker.record_deletion.refuse(partition, ctx)
        elif replica.following is not None:
            broker.fetchers.leave(replica.leader, partition)

    def _will_follow(self, state: PartitionState) -> bool:
        """Whether this broker can fetch from another leader."""
        return state.leader not in (-1, self._me) and self._me in state.replicas

    def _lower(self, replica: Replica, ctx: Context, offset: int) -> Generation | None:
        return self._broker.replica_manager.lower(replica, offset, ctx.disk)
