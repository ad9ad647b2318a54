"""Compaction at brokers: the choice of partitions, the removal of tombstones, and equal results at followers.

The brokers are real and run in simulated time. `test_compaction` tests the storage part.
"""

from __future__ import annotations

from random import Random

import pytest

from barnabas.actors.broker import writes
from barnabas.actors.broker.cleaner import REST_MIN_MS, REST_SHARE, Cleaner, CleanerTimer, cleanable_to
from barnabas.actors.broker.produce_purgatory import ProducePurgatory
from barnabas.actors.broker.writes import Writes
from barnabas.actors.clients.commands import AlterCluster, SendRecords
from barnabas.actors.controller.controller import Controller
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.broker import CompactionFailed, LogBegunAnew, LogCompacted, LogDamaged, LogQuarantined
from barnabas.actors.kernel import JobDone, JobId, Millis, Payload
from barnabas.actors.messages.produce import Produce, ProduceBatch, Produced
from barnabas.actors.metadata.controller_channel import ControllerChannel
from barnabas.actors.metadata.follower import MetadataFollower
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import PartitionCreated, TopicCreated
from barnabas.actors.metadata.topic_configs import validate
from barnabas.actors.replication.replica import Replica
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world import Perfect
from barnabas.storage.checkpoint import CLEANED, HIGH_WATERMARKS, read_offsets, write_offsets
from barnabas.storage.compaction.compaction import OVERTAKEN, LogCompaction
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from barnabas.storage.verify import compare_replicas, verify_log
from support.compaction import living, picture
from support.logs import ORDERS, P0, WALL_MS, flush, state
from support.recording import Recording
from support.serving import ASKER, Serving
from support.worlds.cluster_world import NODES
from support.worlds.cluster_world import Cluster as WorldCluster

COMPACT = {
    "cleanup.policy": "compact",
    "segment.bytes": "2000",
    "min.cleanable.dirty.ratio": "0.1",
    "delete.retention.ms": "3000",
}


class Compacting(WorldCluster):
    """A cluster with a compacted topic. `written` has all acknowledged records in order."""

    def __init__(self, seed: int = 1, shape: Shape | None = None, **configs: str) -> None:
        super().__init__(seed, shape=shape)
        self.configs = {**COMPACT, **{name.replace("_", "."): value for name, value in configs.items()}}
        self.written: list[Record] = []

    def begin(self) -> Compacting:
        self.machines.start()
        for name in ("admin", "p"):
            self.world.start(name)
        configs = {"min.insync.replicas": "2", **self.configs}
        self.world.tell("admin", "admin", AlterCluster.create_topic("t", "orders", 1, 3, configs))
        self.until(lambda: self.made and self.whole(), 10_000)
        return self

    def controller(self) -> Controller:
        """Return the active controller."""
        node = self.world.hosts[self.active()].node
        assert node is not None
        controller = node.actors["controller"]
        assert isinstance(controller, Controller)
        return controller

    def put(self, *items: tuple[str, str | None]) -> None:
        """Write keyed records and wait for their acknowledgement."""
        tokens = []
        for key, value in items:
            self.number += 1
            token = f"t{self.number}"
            tokens.append(token)
            record = Record(key.encode(), None if value is None else value.encode())
            self.world.tell("p", "producer", SendRecords("orders", [record], [token], 0))
        self.until(lambda: all(token in self.acked for token in tokens), 20_000)
        for token, (key, value) in zip(tokens, items, strict=True):
            offset = self.acked[token]
            self.written.append(Record(key.encode(), None if value is None else value.encode(), (), -1, offset))
        self.written.sort(key=lambda record: record.offset)

    def fill(self, count: int = 60, keys: int = 3) -> None:
        for start in range(0, count, 20):
            self.put(*((f"k{n % keys}", f"value {self.number + n} of this key") for n in range(start, start + 20)))

    def has(self, name: str) -> list[Record]:
        """Return all records of a replica."""
        replica = self.replica(name)
        assert replica is not None
        log, found, offset = replica.log, [], replica.log.start
        while offset < log.end:
            data = bytes(log.read(offset, 1 << 20, limit=log.end))
            for position, header in iter_headers(data):
                found += decode_batch(data[position : position + header.size])
                offset = header.next_offset
        return [record._replace(timestamp=-1) for record in found]

    def compacted(self, name: str) -> bool:
        """Return whether the log is compacted up to its active segment."""
        replica = self.replica(name)
        return replica is not None and replica.log.cleaned == replica.log.segments[-1].base > 0


def test_every_replica_compacts_its_log_and_all_end_with_the_same() -> None:
    cluster = Compacting().begin()
    cluster.fill(100)
    cluster.until(lambda: all(map(cluster.compacted, NODES)), 20_000)
    for name in NODES:
        found = cluster.has(name)
        assert picture(found) == picture(cluster.written)
        assert len(found) < 60  # compaction leaves the active segment alone
        assert verify_log(cluster.disk(name), "orders-0") == []
    assert {event.broker for event in cluster.events if isinstance(event, LogCompacted)} == {1, 2, 3}
    disks = {name: cluster.disk(name) for name in NODES}
    assert compare_replicas(disks, "orders-0", cluster.written[-1].offset + 1) == []
    cluster.run(1500)
    assert all(read_offsets(disk, CLEANED).offsets == {("orders", 0): cluster.replica(name).log.cleaned}  # type: ignore[union-attr]
               for name, disk in disks.items())  # fmt: skip


def test_a_consumer_reads_the_last_value_of_each_key_from_a_compacted_log() -> None:
    cluster = Compacting().begin()
    cluster.fill(100)
    cluster.until(lambda: all(map(cluster.compacted, NODES)), 20_000)
    read = cluster.read_all()
    last = set(picture(cluster.written).values())
    assert last <= {(offset, value.encode()) for value, offset in read.items()}


def test_a_broker_that_restarts_goes_on_where_its_cleaner_was() -> None:
    cluster = Compacting().begin()
    cluster.fill(100)
    cluster.until(lambda: all(map(cluster.compacted, NODES)), 20_000)
    cluster.run(2_000)
    follower = cluster.followers()[0]
    cleaned = cluster.replica(follower).log.cleaned  # type: ignore[union-attr]
    cluster.world.power_loss(follower)
    cluster.world.start(follower)
    cluster.until(cluster.whole, 20_000)
    replica = cluster.replica(follower)
    assert replica is not None
    assert (replica.log.cleaned, replica.log.compacted) == (cleaned, True)
    assert picture(cluster.has(follower)) == picture(cluster.written)


def test_a_tombstone_goes_everywhere_once_its_time_is_over() -> None:
    cluster = Compacting().begin()
    cluster.put(("gone", "1"), ("gone", None))
    for _ in range(8):
        cluster.fill(40)
        cluster.run(2_000)
    assert not any(record.key == b"gone" for name in NODES for record in cluster.has(name))
    assert {cluster.replica(name).log.purged for name in NODES} != {0}  # type: ignore[union-attr]
    for name in NODES:
        assert living(cluster.has(name)) == living(cluster.written)


def test_who_was_away_longer_than_tombstones_are_kept_begins_anew_and_nothing_comes_back() -> None:
    cluster = Compacting().begin()
    cluster.put(("gone", "1"))
    cluster.fill(40)
    away = cluster.followers()[0]
    cluster.run(500)
    cluster.world.crash(away)
    cluster.put(("gone", None))
    others = [name for name in NODES if name != away]
    for _ in range(12):
        cluster.fill(40)
        cluster.run(2_000)
    assert not any(record.key == b"gone" for name in others for record in cluster.has(name))
    cluster.world.start(away)
    cluster.until(cluster.whole, 30_000)
    told = [event for event in cluster.events if isinstance(event, LogBegunAnew)]
    assert [event.broker for event in told] == [int(away[1:])]
    assert "tombstones" in told[0].cause
    assert living(cluster.has(away)) == living(cluster.written)
    cluster.fill(20)
    cluster.run(1_000)
    assert len([event for event in cluster.events if isinstance(event, LogBegunAnew)]) == 1


def test_a_follower_that_is_up_and_slow_holds_tombstones_back() -> None:
    cluster = Compacting().begin()
    cluster.put(("gone", "1"))
    cluster.fill(40)
    cluster.run(1_000)
    slow = cluster.followers()[0]
    link = (cluster.leader(), slow)
    network = cluster.world.network
    cluster.world.network = Deaf(link)  # it gets no answers, but the controllers get its messages
    cluster.put(("gone", None))
    for _ in range(8):
        cluster.fill(40)
        cluster.run(2_000)
    assert any(record.key == b"gone" for record in cluster.has(cluster.leader()))
    cluster.world.network = network
    cluster.until(cluster.whole, 30_000)
    for _ in range(8):
        cluster.fill(40)
        cluster.run(2_000)
    assert not any(record.key == b"gone" for name in NODES for record in cluster.has(name))
    assert not [event for event in cluster.events if isinstance(event, LogBegunAnew)]


def test_a_wrong_high_watermark_on_disk_costs_no_committed_value() -> None:
    """A disk that ignores flushes may lose a truncation, but keep a later checkpoint. Seed 333 found this."""
    cluster = Compacting(shape=Shape(combined=False)).begin()
    cluster.put(("kept", "committed"))
    old = cluster.leader()
    log = cluster.replica(old).log
    for _ in range(3):  # no follower gets these records
        batch = encode_batch([Record(b"kept", bytes(900), (), WALL_MS)])
        log.append(bytearray(batch), log.epochs.latest, WALL_MS)
    cluster.world.crash(old)
    cluster.fill(20)
    write_offsets(cluster.disk(old), HIGH_WATERMARKS, {("orders", 0): len(cluster.written)})
    network = cluster.world.network
    cluster.world.network = Deaf((cluster.leader(), old), most=0)
    cluster.world.start(old)
    cluster.run(5_000)
    assert cluster.replica(old).hw == 4
    cluster.world.network = network
    cluster.until(cluster.whole, 30_000)
    cluster.fill(100)
    cluster.until(lambda: cluster.compacted(old), 20_000)
    assert picture(cluster.has(old)) == picture(cluster.written)


class Deaf(Perfect):
    """A network that drops the messages from one node to another that have more than `most` bytes."""

    def __init__(self, link: tuple[str, str], most: int = 130) -> None:
        self._link, self._most = link, most

    def delays(self, source: str, target: str, size: int, now: int) -> tuple[int, ...]:
        return () if (source, target) == self._link and size > self._most else (100,)


def test_young_records_are_left_alone() -> None:
    cluster = Compacting(min_compaction_lag_ms="60000").begin()
    cluster.fill(100)
    cluster.run(10_000)
    assert not [event for event in cluster.events if isinstance(event, LogCompacted)]
    cluster.run(60_000)
    assert [event for event in cluster.events if isinstance(event, LogCompacted)]


def test_old_records_do_not_wait_for_a_full_segment() -> None:
    cluster = Compacting(max_compaction_lag_ms="5000", segment_bytes="1000000").begin()
    cluster.fill(40)
    cluster.run(2_000)
    assert not [event for event in cluster.events if isinstance(event, LogCompacted)]
    cluster.run(10_000)
    assert len(cluster.has(cluster.leader())) == 3


def test_damage_that_the_cleaner_finds_is_reported_and_repaired() -> None:
    cluster = Compacting().begin()
    cluster.fill(60)
    cluster.run(1_200)
    follower = cluster.followers()[0]
    cluster.disk(follower).corrupt(f"orders-0/{0:020d}.log", 100, 1)
    cluster.fill(60)
    cluster.until(lambda: bool(cluster.told(LogDamaged)), 20_000)
    cluster.until(cluster.whole, 30_000)
    assert living(cluster.has(follower)) == living(cluster.written)


def counted(cluster: Compacting, number: int) -> bool:
    """Return whether the controller counts a replica as in sync, or whether a leader still proposes it."""
    [state] = cluster.controller().image.partitions.values()
    terms = [replica.leading for replica in map(cluster.replica, NODES) if replica is not None and replica.leading]
    proposals = [term.proposal for term in terms if term.epoch == state.leader_epoch and term.proposal is not None]
    return number in state.isr or any(number in dict(proposal.isr) for proposal in proposals)


@pytest.mark.parametrize("in_sync", [True, False])
def test_a_log_that_begins_anew_is_not_in_sync_for_what_its_damaged_predecessor_had(in_sync: bool) -> None:
    """Otherwise the empty replica could become leader if the replicas with the records fail."""
    cluster = Compacting().begin()
    cluster.fill(60)
    cluster.run(1_200)
    leader, follower = cluster.leader(), cluster.followers()[0]
    number = int(follower[1:])
    if not in_sync:
        cluster.world.crash(follower)
        cluster.until(lambda: number not in cluster.isr(leader), 10_000)
        cluster.world.start(follower)
        cluster.until(lambda: counted(cluster, number), 10_000)
    broker, replica = cluster.broker(follower), cluster.replica(follower)
    assert broker is not None and replica is not None
    [state] = broker.image.partitions.values()
    assert (number in state.isr) == in_sync
    node = cluster.world.hosts[follower].node
    assert node is not None
    broker.corrupt_logs.mark_corrupt(replica, "as the test wants", node._contexts["broker"])

    def back() -> bool:
        copy = cluster.replica(follower)
        assert copy is not None
        assert copy.log.end >= 60 or not counted(cluster, number), f"{cluster.world.now}: {copy.log.end}"
        return bool(cluster.told(LogQuarantined)) and copy.log.end >= 60 and counted(cluster, number)

    cluster.until(back, 30_000)


def test_a_segment_that_the_largest_lag_closes_is_cleaned_before_its_snapshot_is_flushed() -> None:
    cluster = Compacting(segment_bytes="1000000", max_compaction_lag_ms="1000").begin()
    cluster.world.flush_time = lambda host: 20_000
    for _ in range(5):
        cluster.fill(20)
        cluster.run(2_000)
    cluster.until(lambda: all(map(cluster.compacted, NODES)), 5_000)
    assert not cluster.told(CompactionFailed)


def test_a_disk_without_room_fails_a_cleaning_in_words() -> None:
    cluster = Compacting().begin()
    cluster.run(1_000)
    follower = cluster.followers()[0]
    disk, broker = cluster.disk(follower), cluster.broker(follower)
    assert broker is not None
    cluster.fill(100)
    cluster.until(lambda: broker.cleaner.busy, 20_000)
    disk.full = disk.usage() + 1_000_000
    cluster.until(lambda: bool(cluster.told(CompactionFailed)), 20_000)
    [failed] = cluster.told(CompactionFailed)
    assert failed.cause == writes.FULL
    disk.full = None
    cluster.until(lambda: cluster.compacted(follower), 60_000)
    assert picture(cluster.has(follower)) == picture(cluster.written)


def test_a_cleaning_whose_producer_snapshot_was_dropped_is_no_failure() -> None:
    cluster = Compacting().begin()
    cluster.run(1_000)
    leader = cluster.leader()
    cleaner, log = cluster.broker(leader).cleaner, cluster.replica(leader).log
    cluster.fill(100)
    cluster.until(lambda: cleaner.busy, 20_000)
    cleaning = LogCompaction(log, cleaner._cleaning.plan)
    job = cleaning.job()
    log._snapshots.drop(job.snapshots[0])  # as at the start of a new segment
    cleaning.on_result(job, None, "it does not exist")
    assert cleaning.failure == OVERTAKEN


def test_a_cleaning_that_a_deletion_overtakes_is_no_failure() -> None:
    cluster = Compacting(cleanup_policy="compact,delete").begin()
    cluster.run(1_000)
    leader = cluster.leader()
    cleaner, log = cluster.broker(leader).cleaner, cluster.replica(leader).log
    cluster.fill(100)
    cluster.until(lambda: cleaner.busy, 20_000)
    cleaning = cleaner._cleaning
    log.delete_segments_before(log.segments[1].base)
    cluster.until(lambda: cleaning.over, 1_000)
    assert cleaning.failure == OVERTAKEN
    cluster.fill(100)
    cluster.until(lambda: cluster.compacted(leader), 60_000)
    assert not cluster.told(CompactionFailed)


def test_a_dirty_segment_that_waits_for_its_deletion_is_no_reason_to_clean() -> None:
    cluster = Compacting(cleanup_policy="compact,delete").begin()
    cluster.run(1_000)
    leader = cluster.leader()
    broker, replica = cluster.broker(leader), cluster.replica(leader)
    broker.cleaner._backoff_until[replica.partition] = Millis(10**12)
    cluster.fill(100)
    cluster.run(2_000)
    broker.cleaner._backoff_until.clear()
    ctx = cluster.world.hosts[leader].node._contexts["broker"]
    assert broker.cleaner._choice(replica, ctx) is not None
    replica.log.delete_segments_before(replica.log.segments[-1].base)
    assert len(replica.log.segments) > 1, "they stay until the new start is durable"
    assert broker.cleaner._choice(replica, ctx) is None


# --- What is cleaned ---


def sealed(*timestamps: int) -> Log:
    log = Log.open(MemoryDisk(Random(1)), "orders-0", bytes(16), LogSettings(segment_bytes=1), None)
    for timestamp in timestamps:
        log.append(bytearray(encode_batch([Record(b"k", b"v", (), timestamp)])), 0, timestamp)
    flush(log)
    return log


def test_the_high_watermark_the_active_segment_and_young_records_end_what_is_cleaned() -> None:
    log = sealed(10, 20, 30, 40)
    assert cleanable_to(log, 4, 100, 0) == 3
    assert cleanable_to(log, 2, 100, 0) == 2
    assert cleanable_to(log, 4, 100, 75) == 2
    assert cleanable_to(log, 4, 100, 95) == 0


def test_what_is_not_durable_is_not_cleaned() -> None:
    log = sealed(10, 20)
    log.append(bytearray(encode_batch([Record(b"k", b"v", (), 30)])), 0, 30)
    log.append(bytearray(encode_batch([Record(b"k", b"v", (), 40)])), 0, 40)
    assert cleanable_to(log, 4, 100, 0) == 2


# --- How fast ---


def test_the_cleaner_rests_only_if_clients_were_served_since_its_last_slice() -> None:
    ctx, log, image = Recording("b1/broker"), sealed(10, 20, 30, 40), MetadataImage()
    image.apply([TopicCreated(ORDERS, "orders", {"cleanup.policy": "compact"}), PartitionCreated(P0, [1], [1], 1)], 0)
    replica = Replica(P0, "orders", log, 0, 1, 1 << 20)
    replica.lead(1, state(isr=(1,)), Millis(0))
    replica.hw = log.end
    cleaner = Cleaner(
        1,
        {P0: replica},
        MetadataFollower("cluster", ControllerChannel({1: "c1"}), image),
        lambda touched: None,
        lambda *failed: None,
    )

    def rest_after_a_slice(served: bool) -> int:
        cleaner.on_timer(ctx)
        job = ctx.jobs.pop()
        if served:
            cleaner.client_served()
        ctx.sleep(20)
        cleaner.on_job(JobDone(JobId(1), job, job.run(log.disk)), ctx)
        rest = ctx.timers[CleanerTimer()] - ctx.now
        ctx.sleep(rest)
        return rest

    assert [rest_after_a_slice(served) for served in (False, True, False)] == [
        REST_MIN_MS,
        20 * REST_SHARE,
        REST_MIN_MS,
    ]


def test_the_cleaners_of_leader_and_followers_hear_that_clients_write() -> None:
    cluster = Compacting().begin()
    brokers = [broker for name in NODES if (broker := cluster.broker(name)) is not None]
    for broker in brokers:
        broker.cleaner.serving = False
    cluster.run(2_000)
    assert [broker.cleaner.serving for broker in brokers] == [False] * 3  # heartbeats are not clients
    cluster.put(("k", "v"))
    assert [broker.cleaner.serving for broker in brokers] == [True] * 3


# --- Configs and producers ---


@pytest.mark.parametrize("value", ["0", "1", "0.5", ".25", "1.0", "0.0"])
def test_a_share_is_a_number_from_0_to_1(value: str) -> None:
    assert validate({"min.cleanable.dirty.ratio": value}) == []


@pytest.mark.parametrize("value", ["", "-0.1", "1.1", "2", "half", "1e3", "nan", "0,5"])
def test_anything_else_is_not_a_share(value: str) -> None:
    assert validate({"min.cleanable.dirty.ratio": value}) == [
        f"min.cleanable.dirty.ratio must be a number from 0 to 1, not {value!r}."
    ]


def test_the_smallest_lag_is_not_more_than_the_largest() -> None:
    [sentence] = validate({"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "9"})
    assert sentence == "min.compaction.lag.ms (10) must not be more than max.compaction.lag.ms (9)."
    assert validate({"min.compaction.lag.ms": "10"}) == []


@pytest.mark.parametrize("compression", [0, 1, 4])
def test_a_record_without_a_key_is_refused_on_a_compacted_topic_and_nowhere_else(compression: int) -> None:
    serving = Serving(isr=(1, 2))
    writes = Writes(serving, serving.on_appended, serving.on_repeated, serving.on_failure, ProducePurgatory())
    keyed, keyless = Record(b"k", b"v", (), WALL_MS), Record(None, b"v", (), WALL_MS)

    def send(*records: Record) -> tuple[ErrorCode, str]:
        data = encode_batch(records, compression=compression)
        writes.produce(ASKER, Produce(1, 1, 1000, [ProduceBatch(P0, 0, Payload(data))]), serving.ctx)
        [produced] = serving.ctx.drain(Produced)
        return produced.batches[0].error, produced.batches[0].reason

    assert send(keyed, keyless)[0] is ErrorCode.NONE
    serving.replica.log.configure(LogSettings(compacted=True))
    sentence = "record 1 of the batch has no key: a compacted topic needs keys"
    assert send(keyed, keyless) == (ErrorCode.INVALID_RECORD, sentence)
    assert send(keyed)[0] is ErrorCode.NONE
