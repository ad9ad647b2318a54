"""Appends transaction markers to the partitions that this broker leads.

A marker may be repeated or late. The leader writes it only if its number is higher than that of the producer's last
marker, and otherwise acknowledges it when that one is committed. Markers may use the disk's reserve: a full disk must
not keep readers waiting.
"""

from __future__ import annotations

from collections.abc import Callable

from ....storage.disk.interface import DiskFull
from ....storage.records.markers import Marker, encode_marker
from ...errors import ErrorCode
from ...events.transactions import TransactionAbortedInPartition
from ...kernel import Address, Context, Millis
from ...messages.envelope import Partition
from ...messages.produce import Produced, ProducedBatch
from ...messages.transactions import AbortInPartitions, WriteMarkers
from ...replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ...replication.replica import Replica
from ..produce_purgatory import ProducePurgatory
from ..served_partitions import ServedPartitions

COMMIT_WAIT_MS = 5_000

ReplicaCallback = Callable[[Replica, Context], None]


class Markers:
    """Writes the markers of coordinators, of administrators, and of this leader itself."""

    def __init__(
        self,
        served: ServedPartitions,
        purgatory: ProducePurgatory,
        appended: ReplicaCallback,
        advance: ReplicaCallback,
        failed: PartitionFailed,
    ) -> None:
        self._served_partitions = served
        self._purgatory = purgatory
        self._on_append = appended
        self._advance_hw = advance
        self._on_failure = failed

    def write(self, sender: Address, request: WriteMarkers | AbortInPartitions, ctx: Context) -> None:
        """Write the markers of a request, and acknowledge each when it is committed."""
        refused: list[ProducedBatch] = []
        for partition in dict.fromkeys(request.partitions):
            replica = self._served_partitions.find(partition, -1, ctx)
            error = self._write(replica, request, ctx) if isinstance(replica, Replica) else replica
            if error is ErrorCode.NONE:
                self._acknowledge(sender, request.id, partition, refused, ctx)
            else:
                refused.append(ProducedBatch(partition, error))
        if refused:
            ctx.send(sender, Produced(request.id, refused))

    def abort(self, replica: Replica, producer_id: int, cause: str, ctx: Context, number: int = -1) -> bool:
        """Abort a producer's open transaction without its coordinator. Return whether the marker is written."""
        state = replica.log.producers.states[producer_id]
        marker = Marker(producer_id, state.epoch, False, max(number, state.number), max(0, state.coordinator_epoch))
        if not self._append(replica, marker, ctx):
            return False
        name = f"{replica.topic}-{replica.partition.index}"
        ctx.emit(
            TransactionAbortedInPartition(
                broker=replica.leader,
                partition=name,
                producer_id=producer_id,
                first_offset=state.first_offset,
                cause=cause,
            )
        )
        return True

    def _write(self, replica: Replica, request: WriteMarkers | AbortInPartitions, ctx: Context) -> ErrorCode:
        assert replica.leading is not None, "a served partition has a leader role"
        if not replica.leading.enough or ctx.levels.stored(ctx.disk) < request.since_level:
            return ErrorCode.NOT_ENOUGH_REPLICAS
        producer_id, epoch = request.producer_id, request.producer_epoch
        state = replica.log.producers.states.get(producer_id)
        if isinstance(request, WriteMarkers):
            if state is not None and state.number >= request.number:
                return ErrorCode.NONE
            coordinator_epoch = max(request.coordinator_epoch, -1 if state is None else state.coordinator_epoch)
            written = self._append(
                replica, Marker(producer_id, epoch, request.commit, request.number, coordinator_epoch), ctx
            )
        elif state is not None and epoch < state.epoch:
            return ErrorCode.INVALID_PRODUCER_EPOCH
        elif state is not None and request.coordinator_epoch < state.coordinator_epoch:
            return ErrorCode.TRANSACTION_COORDINATOR_FENCED
        elif state is None or state.first_offset < 0:
            return ErrorCode.NONE
        else:
            written = self.abort(replica, producer_id, "an administrator asked for it", ctx)
        return ErrorCode.NONE if written else ErrorCode.KAFKA_STORAGE_ERROR

    def _append(self, replica: Replica, marker: Marker, ctx: Context) -> bool:
        try:
            replica.log.append(encode_marker(marker, ctx.wall), replica.leader_epoch, ctx.wall)
        except DiskFull:
            return False
        except PARTITION_ERRORS as error:
            self._on_failure(replica.partition, error, ctx)
            return False
        self._on_append(replica, ctx)
        return True

    def _acknowledge(
        self, sender: Address, request: int, partition: Partition, refused: list[ProducedBatch], ctx: Context
    ) -> None:
        replica = self._served_partitions.find(partition, -1, ctx)
        if not isinstance(replica, Replica):  # the append has taken it offline
            refused.append(ProducedBatch(partition, replica))
            return
        end, deadline = replica.log.end, Millis(ctx.now + COMMIT_WAIT_MS)
        self._purgatory.watch(partition, end, replica.leader_epoch, sender, request, end - 1, deadline)
        self._advance_hw(replica, ctx)
