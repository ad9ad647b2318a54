"""Handles damaged logs: reports them to the controller, and replaces them when the cluster does not depend on them any
more.

When the bytes on disk differ from what was written, the broker stops using the log at once: it serves and acknowledges
nothing from it. It reports the damage until the controller has removed the replica from ISR and ELR and has raised the
leader epoch. Only then does the broker rename the log, so that an administrator can examine it, and copy a new one from
the leader.

The new leader epoch is necessary even if the replica was in neither ISR nor ELR. In the old epoch, the leader remembers
the progress of the old log, and could add the new, empty log to the ISR.

If the damaged log is the last one that is known to have all committed records, the controller leaves the partition
without a leader, and the log stays in its place.
"""

from __future__ import annotations

from ..errors import ErrorCode
from ..events import broker as events
from ..kernel import Context
from ..messages.brokers import ReportDamage
from ..metadata.controller_channel import ControllerChannel
from ..metadata.follower import MetadataFollower
from ..metadata.state import PartitionState
from ..replication.replica import Replica
from .lifecycle import BrokerLifecycle
from .produce_purgatory import ProducePurgatory
from .replicas import Replicas


class CorruptLogs:
    """Reports and replaces the damaged logs of one broker."""

    def __init__(
        self,
        broker: int,
        controllers: ControllerChannel,
        logs: Replicas,
        lifecycle: BrokerLifecycle,
        metadata: MetadataFollower,
        acks: ProducePurgatory,
    ) -> None:
        self._broker = broker
        self._controllers = controllers
        self._replicas = logs
        self._lifecycle = lifecycle
        self._metadata = metadata
        self._acks = acks

    def mark_corrupt(self, replica: Replica, why: str, ctx: Context) -> None:
        """Stop using a damaged log, and report it."""
        if replica.damaged:
            return
        replica.damaged = why
        ctx.emit(
            events.LogDamaged(broker=self._broker, partition=self._metadata.image.name(replica.partition), cause=why)
        )
        self._acks.fail(replica.partition, ErrorCode.KAFKA_STORAGE_ERROR)
        self.report(replica, ctx)

    def report(self, replica: Replica, ctx: Context) -> None:
        """Ask the active controller to remove this replica from ISR and ELR, and to raise the leader epoch."""
        state = self._metadata.image.partitions.get(replica.partition)
        if state is not None:
            epoch = self._lifecycle.broker_epoch
            report = ReportDamage(self._broker, epoch, replica.partition, state.leader_epoch)
            self._controllers.tell_active(report, ctx)

    def is_still_counted(self, replica: Replica, state: PartitionState) -> bool:
        """Whether the replica may still be in ISR or ELR, or the leader epoch has not risen yet."""
        return self._broker in (*state.isr, *state.elr) or state.leader_epoch <= replica.leader_epoch

    def replace(self, replica: Replica, ctx: Context) -> Replica:
        """Set the damaged log aside, and start a new one."""
        image = self._metadata.image
        name = self._replicas.quarantine(replica.partition, ctx)
        ctx.emit(
            events.LogQuarantined(
                broker=self._broker, partition=image.name(replica.partition), directory=name, cause=replica.damaged
            )
        )
        return self._replicas.ensure(image.partitions[replica.partition], image, ctx)
