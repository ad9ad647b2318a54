"""Directed scenarios for retention and compaction: records expire or are replaced while a fault happens.

As in `replication`, a correct cluster survives each of them without a violation. A `LifeStage` also runs the workloads
`expiring` and `table`, with one partition each. Their settings allow brokers to delete old records without waiting.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from ...actors.messages.consume import LATEST
from ...actors.messages.envelope import Partition
from ...storage.checkpoint import HIGH_WATERMARKS, write_offsets
from ...storage.log.log import Log
from ...storage.records.batch import Record, decode_batch, encode_batch
from ..invariants.log_contents import Contents
from ..run import Options
from ..state_views import replicas_of
from ..swarm import Settings
from ..workloads.compacted_topic import CompactedTopicWorkload, Set
from ..workloads.one_topic import OneTopic
from ..workloads.retention import Put, RetentionWorkload, Trim
from ..world import EPOCH_WALL_MS
from .replication import QUIET, ScenarioStage

EXPIRING: Settings = {"partitions": 1, "every_ms": 60, "value_bytes": 100, "segment_bytes": 500, "retention_bytes": 0}
TABLE: Settings = {
    "partitions": 1,
    "every_ms": 60,
    "segment_bytes": 1500,
    "delete_retention_ms": 0,
    "min_compaction_lag_ms": 0,
    "dirty_ratio": 0.0,
    "keys": 5,
    "retention_bytes": -1,
}
KEY = 99
"""A key that only the scenario writes."""


class LifeStage(ScenarioStage):
    """A healthy cluster with topics whose records expire or are compacted."""

    def __init__(self, seed: int = 1, expiry: Settings = EXPIRING) -> None:
        figures = {"expiring": expiry, "table": TABLE}
        options = Options(shape=QUIET, faults=False, workloads=tuple(figures), figures=figures, converge_s=6)
        super().__init__(seed, options)
        expiring, table = (self.workloads[name] for name in figures)
        assert isinstance(expiring, RetentionWorkload)
        assert isinstance(table, CompactedTopicWorkload)
        self.expiring, self.table = expiring, table

    def open(self) -> None:
        super().open()
        self.until(lambda: self.table.ends[0] > 0 and self.expiring.made)
        if self.expiring.ends[0] == 0:
            self.write()

    def write(self, meanwhile: Callable[[], None] = lambda: None) -> None:
        """Write one record to the topic `expiring`, and wait for its acknowledgement."""
        end = self.expiring.ends[0]
        self.expiring.ask(Put(self.expiring.producers[0], 0, self.expiring.number, 1, 0))
        meanwhile()
        self.until(lambda: self.expiring.ends[0] > end)

    def contents(self, workload: OneTopic) -> Contents:
        """Return the committed records of the workload's only partition."""
        return workload.lives.contents_of(workload.topic, 0)

    def partition_of(self, workload: OneTopic) -> Partition:
        return next(p for p in self.metadata.partitions if workload.lives.of(p) is self.contents(workload))

    def leader_of(self, workload: OneTopic) -> str:
        return f"b{self.metadata.partitions[self.partition_of(workload)].leader}"

    def log_of(self, workload: OneTopic, broker: str | None = None) -> Log:
        """Return a broker's log of the workload's partition; without a broker, the leader's."""
        host = self.world.hosts[broker or self.leader_of(workload)]
        return cast("Log", replicas_of(host)[self.partition_of(workload)].log)

    def isr_of(self, workload: OneTopic) -> list[str]:
        return [f"b{number}" for number in self.metadata.partitions[self.partition_of(workload)].isr]


def quiet_stage(seed: int) -> LifeStage:
    """Return a stage on which only the scenario writes and deletes records of the topic `expiring`."""
    never = 10**9
    return LifeStage(seed, EXPIRING | {"every_ms": never, "trim_ms": never, "retention_bytes": -1, "retention_ms": -1})


def a_leader_alone_with_its_producers(stage: LifeStage) -> None:
    """The leaders can communicate with controllers and clients, but not with followers. So the new records are not
    committed.
    """
    brokers = stage.machines.brokers
    for name in brokers:
        stage.cut([name], stage.others(name))
    stage.wait(20)
    stage.mend()
    stage.wait(4)


def a_tombstone_that_was_missed(stage: LifeStage) -> None:
    """A replica is down while a key is deleted. When it returns, the other replicas have already removed the tombstone,
    but the replica still has the old value.
    """
    table, process = stage.table, stage.table.producers[0]
    stage.until(lambda: table.takes(process))
    table.ask(Set(process, 0, 0, [KEY], []))

    def offsets() -> list[int]:
        return stage.contents(table).offsets.get(b"k%d" % KEY, [])

    stage.until(lambda: len(offsets()) == 1)
    away = stage.others(stage.leader_of(table))[0]
    stage.world.crash(away)
    stage.until(lambda: table.takes(process))
    table.ask(Set(process, 0, 1, [KEY], [0]))
    stage.until(lambda: len(offsets()) == 2)

    def forgotten() -> bool:
        log, offset = stage.log_of(table), offsets()[1]
        return all(record.offset != offset for record in decode_batch(log.read(offset, 1, limit=log.end)))

    stage.until(forgotten, 60)
    stage.world.start(away)
    stage.wait(4)


def _hide_a_tail(stage: LifeStage) -> str:
    """A leader dies with a record that only it has. The next leader has another one at that offset, and deletes all
    records. Return the old leader, whose log now ends at the log start.
    """
    expiring = stage.expiring
    old = stage.leader_of(expiring)
    end = stage.log_of(expiring).end

    def die_alone() -> None:
        stage.cut([old], stage.others(old))
        stage.until(lambda: stage.log_of(expiring, old).durable_end > end)
        stage.world.crash(old)
        stage.mend()

    stage.write(die_alone)
    expiring.ask(Trim(0, LATEST))
    stage.until(lambda: stage.log_of(expiring).durable_start > end)
    return old


def a_tail_at_the_log_start_asks_to_join(stage: LifeStage) -> None:
    """The old leader returns with a record that nobody can compare any more. It must delete it before it joins,
    also if the answers to its fetches are lost.
    """
    old = _hide_a_tail(stage)
    stage.silence(stage.leader_of(stage.expiring), old)
    stage.world.start(old)
    stage.wait(2)
    stage.mend()
    stage.until(lambda: old in stage.isr_of(stage.expiring))


def a_tail_at_the_log_start_loses_power(stage: LifeStage) -> None:
    """The old leader returns with a record that nobody can compare any more, and the new leader has a later one. The
    power fails as soon as the old leader has that. Only some failures keep the record and lose the new log start.
    """
    expiring = stage.expiring
    for _ in range(8):
        old = _hide_a_tail(stage)
        stage.write()
        copy = (old, stage.partition_of(expiring))
        stage.world.start(old)
        stage.until(lambda: stage.copies.copies[copy].mirror.end == expiring.ends[0])  # noqa: B023
        stage.world.power_loss(old)
        stage.machines.reboot(old)
        stage.world.start(old)
        stage.wait(1)
        stage.until(lambda: len(stage.isr_of(expiring)) == len(stage.machines.brokers))


def a_checkpoint_above_a_lost_truncation(stage: LifeStage) -> None:
    """An old leader starts with records that were never committed, below the high watermark of its checkpoint: its disk
    has lost a truncation, but kept a later write. The new leader's answers do not reach it for a while.
    """
    table, process = stage.table, stage.table.producers[0]
    stage.until(lambda: table.takes(process))
    table.ask(Set(process, 0, 0, [KEY], []))
    stage.until(lambda: b"k%d" % KEY in stage.contents(table).offsets)
    old, log = stage.leader_of(table), stage.log_of(table)
    stage.cut([old], stage.others(old))
    for _ in range(4):
        batch = encode_batch([Record(b"k%d" % KEY, bytes(900), (), EPOCH_WALL_MS)])
        log.append(bytearray(batch), log.epochs.latest, EPOCH_WALL_MS)
    end = log.end
    stage.world.crash(old)
    stage.until(lambda: table.ends[0] > end + 20)
    write_offsets(stage.disk(old), HIGH_WATERMARKS, {(table.topic, 0): end})
    stage.oracle.lossy.add(old)
    stage.world.start(old)
    stage.wait(5)
    stage.mend()
    stage.wait(4)
