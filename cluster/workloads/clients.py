"""The producer and the consumer of a workload. They use the same clients as any application."""

from __future__ import annotations

import os
from collections import defaultdict
from contextlib import suppress
from queue import SimpleQueue

from ...actors.clients.partitioner import partition_of
from ...client import Consumer, Producer, SendFuture
from ...client.access import Bootstrap
from ...client.errors import BufferFull
from ..config.settings import DAY_MS, Workload
from .sequences import HEADER, PartitionCheck, label
from .status import WorkloadStatus


class WorkloadProducer:
    """Writes numbered records. It repeats them through a long outage, because a failed record leaves a gap."""

    def __init__(
        self, bootstrap: Bootstrap, node: int, workload: Workload, partitions: int, status: WorkloadStatus
    ) -> None:
        self._workload = workload
        self._status = status
        self._name = f"{node}-{os.urandom(4).hex()}"
        self._numbers = [0] * partitions
        self._sent = 0
        self._outcomes: SimpleQueue[SendFuture] = SimpleQueue()
        self._producer = Producer(
            bootstrap, acks=workload.acks, idempotent=workload.idempotent, max_block_ms=0, delivery_timeout_ms=DAY_MS
        )

    @property
    def settled(self) -> bool:
        """Whether every record has its outcome."""
        return self._status.records + self._status.failed == self._sent

    def work(self, most: int) -> int:
        """Send up to `most` records without waiting, and return their number."""
        self._count_outcomes()
        before = self._sent
        with suppress(BufferFull):
            for _ in range(most):
                self._send()
        return self._sent - before

    def close(self, timeout: float) -> None:
        self._producer.close(timeout)
        self._count_outcomes()

    def _send(self) -> None:
        workload, partitions = self._workload, len(self._numbers)
        key = b"key-%d" % (self._sent % workload.keys) if workload.keys else None
        partition = self._sent % partitions if key is None else partition_of(key, partitions)
        header = label(self._name, self._numbers[partition])
        value = header[: workload.size].ljust(workload.size, b".")
        future = self._producer.send(workload.topic, value, key, headers=[(HEADER, header)], partition=partition)
        future.add_done_callback(self._outcomes.put)
        self._numbers[partition] += 1
        self._sent += 1

    def _count_outcomes(self) -> None:
        while not self._outcomes.empty():
            error = self._outcomes.get().exception()
            if error is None:
                self._status.records += 1
            else:
                self._status.failed += 1
                self._status.error = str(error)


class WorkloadConsumer:
    """Reads records, and checks their numbers."""

    settled = True

    def __init__(self, bootstrap: Bootstrap, node: int, workload: Workload, status: WorkloadStatus) -> None:
        self._status = status
        self._checks: dict[int, PartitionCheck] = defaultdict(lambda: PartitionCheck(status))
        self._consumer = Consumer(
            bootstrap,
            workload.topic,
            group=workload.group,
            reset="earliest",
            client_id=f"node-{node}" if workload.group else "",
        )

    def work(self, most: int) -> int:
        """Read up to `most` records that have arrived, and return their number."""
        records = self._consumer.poll(0, most) if most else []
        for record in records:
            self._checks[record.partition].read(record.offset, dict(record.headers).get(HEADER) or b"")
        self._status.records += len(records)
        return len(records)

    def close(self, timeout: float) -> None:
        self._consumer.close(timeout)
