"""Checks retention, compaction and deletion by the contents of the records.

    P21      Consumers get the records that were committed, also from a compacted log. A read skips none.
    P24      Replaying a compacted log results in the producer states that the replica has. Its index has each
             abort whose records exist, and none whose marker is gone.
    P25      The cleaner never compacts above the high watermark (KAFKA-13194). If a record is missing from a compacted
             log, a later record with the same key is committed, or the record was a tombstone whose retention time was
             over, or its transaction was aborted. A marker is missing only if all batches of its transaction are.
    KEYS     A consumer that reads a log from the beginning ends with the last committed record of each key. A deleted
             key never comes back.
    EXPIRY   A leader only deletes records that are too old, that exceed the size limit, or that a client asked to
             delete.
    START    At the end of a run, no follower's log begins before the leader's log, except for very recent deletions.
    DELETED  When a client gets the answer that records are deleted, no in-sync replica has them on its disk any more.
    TIME     A search by time finds the first committed record with this time or a later one.

The checker stores the records of each batch when it first sees the batch, before any cleaner can change it.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Iterator
from contextlib import suppress
from operator import attrgetter
from typing import NamedTuple, cast

import msgspec

from ...actors.errors import ErrorCode
from ...actors.events.broker import LogStartMoved
from ...actors.kernel import Address, Event
from ...actors.messages.consume import Consume, Consumed, FindOffsets, OffsetsFound
from ...actors.messages.delete_records import DeleteRecords, RecordsDeleted
from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.partial_reads import ConsumePartly
from ...actors.metadata.image import MetadataImage
from ...storage.compaction.compaction import LogCompaction
from ...storage.disk.interface import StorageError
from ...storage.disk.memory import MemoryDisk
from ...storage.log.abort_index import Abort
from ...storage.log.log import CorruptLog, Log
from ...storage.log.producer_state import ProducerStates
from ...storage.log.recovery import read_start
from ...storage.records.batch import BatchHeader, Record, decode_batch, iter_headers, parse_header
from ...storage.records.markers import Marker, decode_marker, in_transaction
from ..oracle import Checker
from ..state_views import DurableReader, ReplicaView, broker_of, images_of, leading_of, replicas_of
from ..world import EPOCH_WALL_MS, Host, World
from .replica_logs import ReplicaLog, ReplicaLogsChecker
from .run_view import RunView

FOLLOWED_US = 3_000_000
"""After this time, followers know the start of their leader's log, and that it is committed."""

_BASE_AND_SIZE = attrgetter("base", "size")

WATCHED = {"expiring": "expiring", "table": "table", "balances": "transactions"}
"""The topics whose records are stored, and their workloads."""


class Contents(msgspec.Struct):
    """The committed records of one partition. Those of a transaction count for their keys from its commit on."""

    batches: dict[tuple[int, int], bytes] = {}  # by base offset and leader epoch
    records: dict[int, Record] = {}  # committed records by offset
    offsets: dict[bytes, list[int]] = {}  # the offsets of each key, in order
    seen: int = 0  # the number of committed batches that are in `records`
    since: dict[int, int] = {}  # offset -> the time in us when it was first seen as committed
    open: dict[int, list[Record]] = {}  # the records of transactions without a marker, by producer id
    undecided: set[int] = set()  # the offsets of these records
    aborted: set[int] = set()
    markers: dict[int, list[int]] = {}  # the offset of a marker -> the offsets of its transaction's records

    def add(self, header: BatchHeader, records: list[Record], marker: Marker | None) -> None:
        """Take the next committed batch."""
        self.records.update((record.offset, record) for record in records)
        if marker is not None:
            records = self.open.pop(marker.producer_id, [])
            offsets = [record.offset for record in records]
            self.markers[header.base_offset] = offsets
            self.undecided.difference_update(offsets)
            if not marker.commit:
                self.aborted.update(offsets)
                return
        elif in_transaction(header):
            self.open.setdefault(header.producer_id, []).extend(records)
            self.undecided.update(record.offset for record in records)
            return
        for record in records:
            if record.key is not None:
                insort(self.offsets.setdefault(record.key, []), record.offset)

    def counts(self, offset: int) -> bool:
        """Whether the record at this offset is a value of its key."""
        return offset not in self.markers and offset not in self.aborted and offset not in self.undecided

    def last(self, key: bytes, end: int) -> Record | None:
        """Return the last committed record of a key below `end`."""
        offsets = self.offsets.get(key, [])
        place = bisect_right(offsets, end - 1)
        return self.records[offsets[place - 1]] if place else None

    def next(self, record: Record) -> int | None:
        """Return the offset of the next committed record with the same key."""
        assert record.key is not None, "a compacted topic refuses records without a key"
        offsets = self.offsets[record.key]
        place = bisect_right(offsets, record.offset)
        return offsets[place] if place < len(offsets) else None


class Batches:
    """A cache of decoded batches: each batch is decoded only once, although all replicas have it."""

    def __init__(self) -> None:
        self._known: dict[bytes, tuple[BatchHeader, list[Record]]] = {}

    def decoded(self, batch: bytes) -> tuple[BatchHeader, list[Record]]:
        """Return the header and the records of a batch. Raises InvalidBatch."""
        known = self._known.get(batch)
        if known is None:
            [(_, header)] = iter_headers(batch)
            known = self._known[batch] = (header, decode_batch(batch))
        return known

    def whole(self, data: bytes) -> Iterator[tuple[BatchHeader, list[Record]]]:
        """Decode all batches in `data`. Raises InvalidBatch if the data contains anything else."""
        position = 0
        while position < len(data):
            # the length field does not count itself and the base offset
            end = position + 12 + int.from_bytes(data[position + 8 : position + 12])
            yield self.decoded(data[position:end])
            position = end


class Replay(NamedTuple):
    """The result of reading a whole log."""

    records: dict[int, Record]
    states: ProducerStates
    aborts: list[Abort]
    covered: set[int]  # the offsets within its batches, also of records that were removed


_Request = tuple[str, int, int, Partition]
"""The broker, the incarnation of the client, and the id. The listeners for Kafka clients share one incarnation."""


class LogContentsChecker(Checker):
    """Checks the contents of logs. The module's docstring lists the invariants."""

    looks_at = frozenset(("broker",))
    says = (Consumed, RecordsDeleted, OffsetsFound)
    hears = (DeleteRecords, FindOffsets, Consume, ConsumePartly)

    def __init__(self, run: RunView) -> None:
        self.run = run
        self.copies: ReplicaLogsChecker = run.copies
        self.contents: dict[Partition, Contents] = {}
        self._batches = Batches()
        self.asked: dict[Partition, int] = {}  # the highest offset that a client asked to delete up to
        self._deletions: dict[_Request, int] = {}  # the offsets
        self._reads: dict[_Request, int] = {}  # the offsets
        self._searches: dict[_Request, int] = {}  # the times; -1: no search by time alone
        # a compacted log with its start, and its sealed segments, at the last check
        self._looked: dict[tuple[str, Partition], tuple[object, tuple[object, ...]]] = {}
        self._names: dict[tuple[str, int], Partition] = {}
        self._hw: dict[tuple[str, Partition], int] = {}  # the highest high watermark that each replica has known
        self._cleanings: dict[str, LogCompaction | None] = {}
        self._moved: dict[Partition, int] = {}  # when the start of each log last moved, in us

    def of(self, partition: Partition) -> Contents:
        found = self.contents.get(partition)
        if found is None:
            found = self.contents[partition] = Contents()
        return found

    def partition_of(self, topic: str, index: int) -> Partition:
        return self._names[topic, index]

    def contents_of(self, topic: str, index: int) -> Contents:
        """Return the committed records of a partition, by the topic's name."""
        return self.of(self.partition_of(topic, index))

    # --- Contents ---

    def handled(self, world: World, host: Host) -> None:
        replicas = replicas_of(host)
        for copy in self.copies.changed:
            topic = (replicas.get(copy.partition) or self.copies.closed[copy.partition]).topic
            if topic in WATCHED:
                self._names[topic, copy.partition.index] = copy.partition
                self._remember(copy, world)
        for partition, replica in replicas.items():
            if replica.topic in WATCHED and not self.oracle.lossy.covers(host.name, replica.log.directory):
                self._judge(world, host, partition, replica)
        self._bound(host)

    def _remember(self, copy: ReplicaLog, world: World) -> None:
        contents, log = self.of(copy.partition), cast("Log", copy.log)
        for line in copy.added:
            if (line.base, line.epoch) in contents.batches or line.base < log.start:
                continue
            data = log.read(line.base, 1, limit=log.end)
            position, header = next(iter_headers(data))
            if (header.base_offset, header.crc) == (line.base, line.crc):
                contents.batches[line.base, line.epoch] = bytes(data[position : position + header.size])
        committed = self.copies.history(copy.partition).order
        while contents.seen < len(committed):
            line = committed[contents.seen]
            known = contents.batches.get((line.base, line.epoch))
            if known is None:
                break
            contents.seen += 1
            header, records = self._batches.decoded(known)
            contents.add(header, records, decode_marker(known) if header.is_control else None)
            contents.since.update((record.offset, world.now) for record in records)

    # --- Compaction ---

    def _bound(self, host: Host) -> None:
        broker = broker_of(host)
        cleaner = None if broker is None else broker.cleaner
        cleaning = None if cleaner is None else cleaner._cleaning
        if cleaning is self._cleanings.get(host.name):
            return
        self._cleanings[host.name] = cleaning
        if cleaning is not None and cleaner is not None and cleaner._replica is not None:
            self.premise("P25")
            hw = cleaner._replica.hw
            if cleaning.plan.limit > hw:
                what = f"{host.name} cleans {cleaning.log.directory} up to {cleaning.plan.limit}"
                self.violated("P25", f"{what}, beyond its high watermark {hw}")

    def _judge(self, world: World, host: Host, partition: Partition, replica: ReplicaView) -> None:
        log = cast("Log", replica.log)
        if not log.compacted or not log.segments:
            return
        place = (host.name, partition)
        hw = self._hw[place] = max(replica.hw, self._hw.get(place, 0))  # a restarted broker may have a lower one
        sealed = tuple(map(_BASE_AND_SIZE, log.segments[:-1]))
        which, looked = self._looked.get(place, (None, ()))
        # The check reads the whole log. So it follows each removal, but new segments only when they are a quarter more.
        if which == (log, log.start) and sealed[: len(looked)] == looked and 4 * len(sealed) <= 5 * len(looked):
            return
        self._looked[place] = ((log, log.start), sealed)
        contents = self.of(partition)
        end = min(log.segments[-1].base, hw)
        if contents.seen == 0 or not self.copies.seen(partition):
            return
        try:
            present, states, aborts, covered = self._read(log)
        except CorruptLog as damage:
            self.violated("P25", f"{host.name} cannot read {log.directory}: {damage}")
        self.premise("P25 log")
        known = max(contents.records, default=-1) + 1
        for offset in range(log.start, min(end, known)):
            record, found = contents.records.get(offset), present.get(offset)
            if record is None or found is record:
                continue
            if found is not None:
                if found != record:
                    self.violated("P25", f"{_at(host, log)} has {found} where {record} was committed")
                continue
            if offset in contents.markers and not covered.isdisjoint((offset, *contents.markers[offset])):
                self.violated(
                    "P25", f"{_at(host, log)} lacks the marker at {offset}, but has a batch of its transaction"
                )
            self._missing(world, host, partition, log, record)
        listed = {abort.marker_offset for abort in log.aborts.overlapping(log.start, log.end)}
        if not {abort.marker_offset for abort in aborts} <= listed <= present.keys():
            self.violated("P24", f"{_at(host, log)} lists the aborts at {sorted(listed)}, its log says {aborts}")
        self._ends(host, log, contents, present, min(end, known))
        if log.start == 0:
            self.premise("P24")
            if states != log.producers:
                self.violated("P24", f"{_at(host, log)} has {log.producers.states}, its log says {states.states}")

    def _missing(self, world: World, host: Host, partition: Partition, log: Log, record: Record) -> None:
        contents = self.of(partition)
        if record.offset in contents.undecided:
            if contents.seen == len(self.copies.history(partition).order):
                self.violated("P25", f"{_at(host, log)} lacks {record}, whose transaction is open")
            return
        marker = record.offset in contents.markers
        if record.offset in contents.aborted or (not marker and contents.next(record) is not None):
            return
        if record.value is not None and not marker:
            self.violated("P25", f"{_at(host, log)} lacks {record}, the last that was committed of its key")
        self.premise("P25 marker" if marker else "P25 tombstone")
        if record.offset >= log.purged:
            self.violated("P25", f"{_at(host, log)} lacks the tombstone or marker {record}, but says {log.purged}")
        settings = self.run.swarm.workloads.get(WATCHED[replicas_of(host)[partition].topic])
        retention = 0 if settings is None else settings["delete_retention_ms"]
        assert isinstance(retention, int)
        if "wall_jump" not in self.run.swarm.weights and world.now - contents.since[record.offset] < retention * 990:
            self.violated("P25", f"{_at(host, log)} removed {record} before its {retention} ms were over")

    def _ends(self, host: Host, log: Log, contents: Contents, present: dict[int, Record], end: int) -> None:
        """KEYS: Check that a consumer of this log ends with the right record of each key."""
        last: dict[bytes, Record] = {}
        for offset, record in sorted(present.items()):
            if offset < end and record.key is not None and contents.counts(offset):
                last[record.key] = record
        for key in contents.offsets:
            expected, found = contents.last(key, end), last.get(key)
            self.premise("KEYS")
            if expected is None or expected.offset < log.start or contents.next(expected) is not None:
                continue  # the follower copies an already compacted log, and has not reached the newer record yet
            if found != expected and not (found is None and expected.value is None):
                self.violated("KEYS", f"{_at(host, log)} ends with {found} below {end}, the last one was {expected}")

    def _read(self, log: Log) -> Replay:
        """Read all records of a log, and compute the producer states."""
        found = Replay({}, ProducerStates(), [], set())
        offset = log.start
        while offset < log.end:
            data = bytes(log.read(offset, 1 << 20, limit=log.end))
            assert data, f"{log.directory} gives nothing at {offset}, and ends at {log.end}"
            position = 0
            for header, records in self._batches.whole(data):
                marker = decode_marker(data[position : position + header.size]) if header.is_control else None
                found.aborts.extend(found.states.replay([(header, marker)]))
                found.records.update((record.offset, record) for record in records)
                found.covered.update(range(header.base_offset, header.next_offset))
                position, offset = position + header.size, header.next_offset
        return found

    # --- Responses to clients ---

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is DeleteRecords:
            for wanted in body.partitions:
                self._deletions[target, envelope.incarnation, body.id, wanted.partition] = wanted.offset
                self.asked[wanted.partition] = max(self.asked.get(wanted.partition, 0), wanted.offset)
        elif isinstance(body, Consume):
            for read in body.partitions:
                if read.partition in self.contents:
                    self._reads[target, envelope.incarnation, body.id, read.partition] = read.offset
        elif type(body) is FindOffsets:
            for query in body.queries:
                time = query.timestamp if len(body.queries) == 1 else -1
                self._searches[target, envelope.incarnation, body.id, query.partition] = time

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is Consumed:
            for part in body.partitions:
                contents = self.contents.get(part.partition)
                if contents is not None and part.records is not None and part.error is ErrorCode.NONE:
                    self._served(source, part.partition, contents, bytes(part.records.data))
                    asked = self._reads.get((source, envelope.to_incarnation, body.id, part.partition))
                    if asked is not None and len(part.records):
                        self._skipped(world.hosts[source], part.partition, asked, parse_header(part.records.data))
        elif type(body) is RecordsDeleted:
            for deleted in body.partitions:
                offset = self._deletions.get((source, envelope.to_incarnation, body.id, deleted.partition))
                if deleted.error is ErrorCode.NONE and offset is not None:
                    self._deleted(world, source, deleted.partition, offset)
        elif type(body) is OffsetsFound:
            for found in body.offsets:
                time = self._searches.get((source, envelope.to_incarnation, body.id, found.partition), -1)
                if found.error is ErrorCode.NONE and time >= 0 and self.copies.seen(found.partition):
                    self._found(world.hosts[source], found.partition, time, found.offset)

    def _found(self, host: Host, partition: Partition, time: int, offset: int) -> None:
        replica, contents = replicas_of(host).get(partition), self.of(partition)
        if replica is None or contents.seen < len(self.copies.history(partition).order):
            return
        self.premise("TIME")
        records = (contents.records[each] for each in range(replica.log.start, replica.hw))
        first = next((record.offset for record in records if record.timestamp >= time), -1)
        if offset != first:
            self.violated("TIME", f"{host.name} finds {offset} of {partition.index} for {time}, the first is {first}")

    def _served(self, source: str, partition: Partition, contents: Contents, data: bytes) -> None:
        if not self.copies.seen(partition):
            return
        for _, records in self._batches.whole(data):
            for record in records:
                self.premise("P21")
                if contents.records.get(record.offset, record) != record:
                    what = f"{source} served {record} of {partition.index}"
                    self.violated("P21", f"{what}, {contents.records[record.offset]} was committed")

    def _skipped(self, host: Host, partition: Partition, asked: int, served: BatchHeader) -> None:
        replica = replicas_of(host).get(partition)
        if served.base_offset <= asked or replica is None or self.oracle.lossy.covers(host.name, replica.log.directory):
            return
        first = next((each for each in replica.log.batches_from(max(asked, replica.log.start)) if each.count), served)
        if asked < first.next_offset <= served.base_offset:
            what = f"{host.name} served {served.base_offset} of {partition.index} for {asked}"
            self.violated("P21", f"{what}, but has a batch at {first.base_offset}")

    def _deleted(self, world: World, source: str, partition: Partition, offset: int) -> None:
        replica = replicas_of(world.hosts[source]).get(partition)
        leading = None if replica is None else leading_of(replica)
        if replica is None or leading is None:
            return
        self.premise("DELETED")
        directory = cast("Log", replica.log).directory
        # The role may still count a fenced broker, for some inputs after the leader's metadata has dropped it.
        state = dict(images_of(world.hosts[source]))["broker"].partitions.get(partition)
        for number in leading.isr if state is None else state.isr:
            broker = self.run.metadata.brokers.get(number)
            if broker is None or self.oracle.lossy.covers(broker.endpoint, directory):
                continue
            disk = world.hosts[broker.endpoint].disk
            assert isinstance(disk, MemoryDisk)
            start = read_start(DurableReader(disk), directory)
            if start is not None and start < offset:
                what = f"{source} says that {directory} is deleted up to {offset}"
                self.violated("DELETED", f"{what}, but on the disk of {broker.endpoint} it begins at {start}")

    # --- Retention ---

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        if not isinstance(event, LogStartMoved):
            return
        image = next(image for name, image in images_of(host) if name == "broker")
        assert isinstance(image, MetadataImage)
        topic, _, index = event.partition.rpartition("-")
        if topic not in WATCHED:
            return
        partition = Partition(image.topic_ids[topic], int(index))
        replica = replicas_of(host).get(partition)
        if replica is None:
            return
        self.premise("EXPIRY")
        self._moved[partition] = world.now
        log, what = cast("Log", replica.log), f"{host.name} lets {event.partition} begin at {event.start}"
        if event.cause.startswith("a client"):
            if event.start > self.asked.get(partition, 0):
                self.violated("EXPIRY", f"{what}, nobody asked for more than {self.asked.get(partition, 0)}")
            return
        configs, contents = image.configs(partition.topic), self.of(partition)
        if not configs.deletes:
            self.violated("EXPIRY", f"{what}, although its topic is only compacted")
        wall = EPOCH_WALL_MS + world.now // 1000 + host.clock.wall_offset_ms
        left = sum(segment.size for segment in log.segments)
        for segment in log.segments:
            left -= segment.size
            if segment.end > event.start or 0 <= configs.retention_bytes <= left:
                continue
            for offset in range(max(segment.base, event.before), segment.end):
                record = contents.records.get(offset)
                age = -1 if record is None else wall - record.timestamp
                if age >= 0:  # a timestamp that was in the future counts from the write
                    age = max(age, (world.now - contents.since[offset]) // 1000)
                if "wall_jump" in self.run.swarm.weights and configs.retention_ms >= 0:
                    continue  # the clock may have shown another time when the leader deleted the record
                if age >= 0 and (configs.retention_ms < 0 or age <= configs.retention_ms):
                    self.violated("EXPIRY", f"{what}, and loses {record}, {age} ms old; {left} bytes follow")

    def at_rest(self, world: World) -> None:
        for partition, contents in sorted(self.contents.items()):
            state = self.run.metadata.partitions.get(partition)
            if state is None:
                continue
            starts = {}
            for number in state.replicas:
                copy = self.copies.member(number, partition)
                gone = copy is None or world.hosts[copy.host].node is None  # a server that was stopped permanently
                if copy is None or gone or copy.log is None:
                    continue
                log = cast("Log", copy.log)
                known = max(contents.records, default=-1) + 1
                # A damaged disk may have bits that nobody has read yet. But a log that can be read must be right.
                lossy = self.copies.lossy(copy)
                with suppress(*(CorruptLog, StorageError) if lossy else ()):
                    self._ends(world.hosts[copy.host], log, contents, self._read(log).records, min(log.end, known))
                if not lossy:
                    starts[copy.host] = log.start
            if world.now - self._moved.get(partition, -FOLLOWED_US) < FOLLOWED_US:
                continue  # records still expire, and followers need time to delete them too
            self.premise("START")
            leader = self.run.metadata.brokers[state.leader].endpoint
            if any(start < starts.get(leader, 0) for start in starts.values()):
                self.violated("START", f"partition {partition.index} begins at {starts}, {leader} leads")


def _at(host: Host, log: Log) -> str:
    return f"{host.name} ({log.directory})"
