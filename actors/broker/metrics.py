"""Answers `Measure` requests with the metrics of a broker, for dashboards, traces and tests.

The broker continuously counts only the bytes written and the bytes and offsets sent to consumers; this costs one
addition per batch. Everything else is collected when a client asks. The broker then compares the offsets of each open
replica with those of the last request. Replicas that differ get the number of this request, the *moment*. A client
names the last moment that it knows, and gets only replicas with a newer one. So any number of clients can share one
table, and an answer is only as long as the number of changes. After a lost answer, the client simply names the same
moment again. Moments start again after a restart, so a request also names the process.

A request costs about 0.5 us per replica.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ..kernel import Context
from ..messages.envelope import Partition
from ..messages.metrics import Measure, Measured, ReplicaMeasure
from ..metadata.image import MetadataImage
from ..replication.replica import Replica
from .lifecycle import BrokerLifecycle

_Ends = tuple[bool, int, int, int, int, int, int]


class Metrics:
    """Collects the metrics of one broker and answers `Measure` requests."""

    def __init__(self, broker: int, replicas: Mapping[Partition, Replica], lifecycle: BrokerLifecycle) -> None:
        self._broker = broker
        self._replicas = replicas
        self._lifecycle = lifecycle
        self._moment = 0  # a counter that dates changes, so that a request can ask only for newer ones
        # By partition: the last values, and the moment at which they changed.
        self._seen: dict[Partition, tuple[_Ends, int]] = {}

    def answer(self, request: Measure, image: MetadataImage, majority_lost_at: int, ctx: Context) -> Measured:
        """Return the replicas that have changed since the client's last request."""
        if request.partitions is None:
            self._look()
            since = request.since if request.life == ctx.incarnation else 0
            told: Iterable[Partition] = [partition for partition, (_, at) in self._seen.items() if at > since]
        else:
            told = [partition for partition in request.partitions if partition in self._replicas]
        return Measured(
            id=request.id,
            broker=self._broker,
            life=ctx.incarnation,
            moment=self._moment,
            state=self._lifecycle.state,
            fenced=self._lifecycle.fenced,
            wall=ctx.wall,
            metadata_offset=image.end,
            controller=image.controller,
            controller_epoch=image.controller_epoch,
            open=len(self._replicas),
            disk_free=ctx.disk.free(),
            replicas=[_measure(self._replicas[partition]) for partition in told],
            majority_lost_at=majority_lost_at,
            troubles=self._lifecycle.troubles if majority_lost_at < 0 else [],
        )

    def _look(self) -> None:
        self._moment += 1
        seen = self._seen
        for partition, replica in self._replicas.items():
            ends = _ends(replica)
            known = seen.get(partition)
            if known is None or known[0] != ends:
                seen[partition] = (ends, self._moment)
        if len(seen) > len(self._replicas):
            self._seen = {partition: known for partition, known in seen.items() if partition in self._replicas}


def _ends(replica: Replica) -> _Ends:
    """Return the values of a replica that `Measure` reports when they change."""
    log = replica.log
    return (
        replica.leading is not None,
        replica.leader_epoch,
        log.start,
        log.end,
        log.durable_end,
        replica.hw,
        replica.bytes_out,
    )


def _measure(replica: Replica) -> ReplicaMeasure:
    leading, epoch, start, end, durable, hw, _ = _ends(replica)
    log = replica.log
    stable = log.last_stable(hw) if replica.readable_hw >= 0 else hw
    return ReplicaMeasure(
        partition=replica.partition,
        leading=leading,
        leader_epoch=epoch,
        start=start,
        end=end,
        durable=durable,
        hw=hw,
        size=log.size_bytes,
        bytes_in=log.bytes_in,
        bytes_out=replica.bytes_out,
        records_out=replica.records_out,
        held_at=stable if stable < hw else -1,
    )
