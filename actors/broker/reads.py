"""Handles requests of consumers: `Consume`, `FindOffsets` and `FindEpochEnds`.

A leader with a valid lease returns only committed records, which are below the high watermark. After an election, the
leader does not know at first which records are committed. Until its high watermark reaches the start of its own epoch,
it answers OFFSET_NOT_AVAILABLE; otherwise the reported high watermark could go back later (KIP-207).

With `read_committed` the log ends at the last stable offset, and an answer lists the aborted transactions among its
records. The client skips their records.

Compaction keeps some batches without records, for replicas and producers. Several Kafka clients stop or loop when an
answer begins or ends with such a batch. So consumers get one only if it is the last committed batch, and nothing else
would take them to the high watermark.

A read without new records is delayed until records are committed, or its time is over. When one message commits records
in many partitions, a consumer gets them in one answer (`flush_replies`).

A listener in the same process can ask for an answer in which only a part of the records is read at once
(`ConsumePartly`). So even many clients that do not read their answers cost little memory.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterable

import msgspec

from ...storage.log.log import Log, OffsetNotInLog
from ...storage.log.stored_records import StoredRecords
from ...storage.records.batch import HEADER_SIZE, iter_headers
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Payload, Timer, node_of
from ..messages.consume import (
    EARLIEST,
    LATEST,
    NEWEST,
    AbortedTransaction,
    Cleaning,
    Consume,
    Consumed,
    ConsumedPartition,
    ConsumePartition,
    FindOffsets,
    FoundOffset,
    OffsetQuery,
    OffsetsFound,
)
from ..messages.envelope import Partition
from ..messages.epoch_ends import EpochEndsFound, EpochQuery, FindEpochEnds, FoundEpochEnd
from ..messages.partial_reads import CheckRecords, ConsumePartly, PartlyConsumed
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ..replication.replica import Replica
from ..topic_traffic import TopicTraffic
from .served_partitions import ServedPartitions

MAX_READ_BYTES = 8 << 20
"""The most bytes of records in one answer, even if the consumer asks for more. A higher `fetch.min.bytes` counts as
this size.
"""

PIECE_BYTES = 256 << 10
"""How many bytes to read at a time when a log is checked for damage."""

SMALL_BYTES = 16 << 10
"""It is cheaper to read so few bytes at once than to look up their position and read them later."""

DELAYED_READ_BYTES = 1 << 20
"""The most bytes that a delayed `ConsumePartly` reads at once, because one commit may complete many such reads."""

QUERIES_PER_TURN = 1_000
TIME_SEARCHES_PER_TURN = 2  # each reads a batch, and walks over its records

MAX_WAIT_MS = 30_000  # a delayed read of a client that has vanished is forgotten after this time
MAX_PARKED = 10_000
"""How many reads may be delayed at one broker, and how many searches. Further ones are answered at once."""


class ReadTimer(Timer, frozen=True):
    """A delayed read has waited long enough."""

    number: int


class SearchTimer(Timer, frozen=True):
    """Time for the next slice of a `FindOffsets` request."""


class _Search(msgspec.Struct, frozen=True):
    sender: Address
    request: FindOffsets
    found: list[FoundOffset]  # the answers to its first queries


class _DelayedRead(msgspec.Struct, frozen=True):
    sender: Address
    request: Consume
    deadline: Millis


class Reads:
    """Handles the requests of all consumers of one broker."""

    def __init__(self, served: ServedPartitions, failed: PartitionFailed) -> None:
        self._served_partitions = served
        self._on_failure = failed
        self._delayed: OrderedDict[int, _DelayedRead] = OrderedDict()
        self._delayed_by_partition: dict[Partition, dict[int, None]] = {}
        self.ready: dict[int, None] = {}  # delayed reads for which records were committed
        self._last_id = 0
        self._searches: deque[_Search] = deque()  # unfinished `FindOffsets` requests, which take turns
        self.traffic: TopicTraffic | None = None  # None: the node serves no metrics

    @property
    def waiting(self) -> int:
        """The number of delayed reads."""
        return len(self._delayed)

    def consume(self, sender: Address, request: Consume, ctx: Context) -> None:
        """Answer a read at once, or delay it."""
        if not self._answer(sender, request, ctx, anyway=len(self._delayed) >= MAX_PARKED or request.max_wait_ms <= 0):
            if isinstance(request, ConsumePartly) and request.read_bytes > DELAYED_READ_BYTES:
                request = msgspec.structs.replace(request, read_bytes=DELAYED_READ_BYTES)
            self._last_id += 1
            wait = min(request.max_wait_ms, MAX_WAIT_MS)
            self._delayed[self._last_id] = _DelayedRead(sender, request, Millis(ctx.now + wait))
            for part in request.partitions:
                self._delayed_by_partition.setdefault(part.partition, {})[self._last_id] = None
            ctx.set_timer(ReadTimer(self._last_id), wait)

    def committed(self, partition: Partition) -> None:
        """Records of a partition were committed, or its role has changed. `flush_replies` then answers the waiting
        reads.
        """
        if partition in self._delayed_by_partition:
            self.ready.update(self._delayed_by_partition[partition])

    def flush_replies(self, ctx: Context) -> None:
        """Answer the delayed reads that have enough records now."""
        news, self.ready = self.ready, {}
        for number in news:
            delayed = self._delayed.get(number)
            if delayed is not None and self._answer(delayed.sender, delayed.request, ctx):
                self._forget(number, ctx)

    def on_timer(self, number: int, ctx: Context) -> None:
        """Answer a delayed read with the records that are available."""
        delayed = self._delayed.get(number)
        if delayed is not None:
            self._answer(delayed.sender, delayed.request, ctx, anyway=True)
            self._forget(number, ctx)

    def _forget(self, number: int, ctx: Context) -> None:
        delayed = self._delayed.pop(number)
        ctx.cancel_timer(ReadTimer(number))
        for part in delayed.request.partitions:
            waiting = self._delayed_by_partition.get(part.partition)
            if waiting is not None:
                waiting.pop(number, None)
                if not waiting:
                    del self._delayed_by_partition[part.partition]

    def _answer(self, sender: Address, request: Consume, ctx: Context, *, anyway: bool = False) -> bool:
        parts = []
        left = min(request.max_bytes, MAX_READ_BYTES)
        missing = min(request.min_bytes, left)
        whole = request.read_bytes if isinstance(request, ConsumePartly) else None
        unread = (whole or 0) * 5 // 4  # the bytes that this answer may still read at once
        size = 0
        failed = False
        for wanted in request.partitions:
            at_once = None if whole is None else _share(unread, whole)
            part = self._read(request, wanted, left, at_once, ctx, first=size == 0)
            parts.append(part)
            failed = failed or part.error is not ErrorCode.NONE
            given = read = 0 if part.records is None else len(part.records)
            if isinstance(part, PartlyConsumed) and part.stored is not None:
                given, read = len(part.stored), part.stored.in_memory
            if size + given > 0 and missing > given and self._has_more(request, wanted, given, ctx):
                # Whole batches seldom fill their room exactly, and waiting would not add any.
                missing -= max(given, min(wanted.max_bytes, left))
            else:
                missing -= given
            unread -= read
            size += given
            left = max(0, left - given)
        if not (anyway or failed or (size > 0 and missing <= 0)):
            return False
        if self.traffic is not None and node_of(sender) != node_of(ctx.me):  # a coordinator is no consumer
            self.traffic.consumed(parts)
        ctx.send(sender, Consumed(request.id, parts))
        return True

    def _has_more(self, request: Consume, wanted: ConsumePartition, given: int, ctx: Context) -> bool:
        """Whether a partition has records for this reader beyond the `given` bytes that were just read."""
        replica = self._served_partitions.find(wanted.partition, wanted.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            return False
        end = replica.last_stable if request.read_committed else replica.hw
        return (replica.log.read_to if given else wanted.offset) < end

    def _read(
        self, request: Consume, wanted: ConsumePartition, left: int, at_once: int | None, ctx: Context, *, first: bool
    ) -> ConsumedPartition:
        """Read one partition. `at_once` limits the bytes that are read now; the client reads the others later. None:
        read all now.
        """
        replica = self._served_partitions.find(wanted.partition, wanted.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            leader, epoch = self._served_partitions.where(wanted.partition)
            return ConsumedPartition(wanted.partition, replica, leader=leader, leader_epoch=epoch)
        hw = replica.readable_hw
        limit = replica.hw
        stable = -1
        aborted: tuple[AbortedTransaction, ...] = ()
        if replica.log.producers.transactional:
            stable = replica.last_stable
            limit = stable if request.read_committed else limit
        size = min(wanted.max_bytes, left)
        records: Payload | StoredRecords | None = None
        try:
            if wanted.offset < replica.log.start or wanted.offset > replica.log.end:
                raise OffsetNotInLog
            if wanted.offset < limit and (size > 0 or first):
                if replica.log.compacted and not request.verbatim:
                    records = _read_compacted(replica.log, wanted.offset, size, at_once, limit, first=first)
                elif at_once is None:
                    records = Payload(replica.log.read(wanted.offset, max(size, 1), limit=limit, min_one=first))
                else:
                    records = _read_partly(replica.log, wanted.offset, size, min(size, at_once), limit, first=first)
                if len(records):
                    replica.bytes_out += len(records)
                    replica.records_out += max(0, replica.log.read_to - wanted.offset)
                    if stable >= 0 and request.read_committed:
                        aborts = replica.log.aborts.overlapping(wanted.offset, replica.log.read_to)
                        aborted = tuple(AbortedTransaction(abort.producer_id, abort.first_offset) for abort in aborts)
                else:
                    records = None
        except OffsetNotInLog:
            return self._part(replica, ErrorCode.OFFSET_OUT_OF_RANGE, hw, stable)
        except PARTITION_ERRORS as error:
            self._on_failure(wanted.partition, error, ctx)
            return self._part(replica, ErrorCode.KAFKA_STORAGE_ERROR, hw, stable)
        part = self._part(replica, ErrorCode.NONE, hw, stable, records, aborted)
        return msgspec.structs.replace(part, cleaning=_cleaning(replica)) if request.verbatim else part

    def _part(
        self,
        replica: Replica,
        error: ErrorCode,
        hw: int,
        stable: int,
        records: Payload | StoredRecords | None = None,
        aborted: tuple[AbortedTransaction, ...] = (),
    ) -> ConsumedPartition:
        where, start = (replica.leader, replica.leader_epoch, replica.hw, stable, aborted), replica.log.start
        if isinstance(records, StoredRecords):
            return PartlyConsumed(replica.partition, error, hw, start, None, *where, stored=records)
        return ConsumedPartition(replica.partition, error, hw, start, records, *where)

    def check_records(self, message: CheckRecords, replicas: Iterable[Replica], ctx: Context) -> None:
        """A listener could not read a batch of this log. Read it again, and stop using the log if it is damaged."""
        for replica in [*replicas]:  # a copy, because a damaged replica may be closed
            log = replica.log
            if log.name == message.log and log.start <= message.offset < log.end and not replica.damaged:
                try:
                    stored = log.locate(message.offset, 1, limit=log.end)
                    while stored is not None and len(stored):
                        stored.read(PIECE_BYTES)
                except PARTITION_ERRORS as error:
                    self._on_failure(replica.partition, error, ctx)

    # --- Offsets ---

    def find_offsets(self, sender: Address, request: FindOffsets, ctx: Context) -> None:
        """Answer queries for the first offset, the high watermark, or offsets by timestamp. A large request takes
        several turns.
        """
        self._search(_Search(sender, request, []), ctx)

    def on_search_timer(self, ctx: Context) -> None:
        """Continue the request whose turn it is."""
        self._search(self._searches.popleft(), ctx)

    def _search(self, search: _Search, ctx: Context) -> None:
        queries, found, work = search.request.queries, search.found, 0
        while len(found) < len(queries) and work < QUERIES_PER_TURN:
            query = queries[len(found)]
            found.append(self._offset(query, ctx, read_committed=search.request.read_committed))
            work += 1 if query.timestamp in (EARLIEST, LATEST) else QUERIES_PER_TURN // TIME_SEARCHES_PER_TURN
        if len(found) == len(queries):
            ctx.send(search.sender, OffsetsFound(search.request.id, found))
        elif len(self._searches) >= MAX_PARKED:
            found += (FoundOffset(query.partition, ErrorCode.OFFSET_NOT_AVAILABLE) for query in queries[len(found) :])
            ctx.send(search.sender, OffsetsFound(search.request.id, found))
        else:
            self._searches.append(search)
        if self._searches:
            ctx.set_timer(SearchTimer(), 0)

    def _offset(self, query: OffsetQuery, ctx: Context, *, read_committed: bool) -> FoundOffset:
        replica = self._served_partitions.find(query.partition, query.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            leader, epoch = self._served_partitions.where(query.partition)
            return FoundOffset(query.partition, replica, leader=leader, leader_epoch=epoch)
        log = replica.log
        where = (replica.leader, replica.leader_epoch)
        if query.timestamp == EARLIEST:
            return FoundOffset(query.partition, ErrorCode.NONE, log.start, -1, *where, log.epochs.epoch_at(log.start))
        hw = replica.readable_hw
        if hw < 0:
            return FoundOffset(query.partition, ErrorCode.OFFSET_NOT_AVAILABLE, -1, -1, *where)
        end = replica.last_stable if read_committed else hw
        if query.timestamp == LATEST:
            return FoundOffset(query.partition, ErrorCode.NONE, end, -1, *where, log.epochs.epoch_at(end))
        try:
            newest = query.timestamp == NEWEST
            found = log.newest(limit=end) if newest else log.offset_for_time(query.timestamp, limit=end)
        except PARTITION_ERRORS as error:
            self._on_failure(query.partition, error, ctx)
            return FoundOffset(query.partition, ErrorCode.KAFKA_STORAGE_ERROR)
        offset, timestamp = (-1, -1) if found is None else found
        epoch = log.epochs.epoch_at(offset) if offset >= 0 else -1
        return FoundOffset(query.partition, ErrorCode.NONE, offset, timestamp, *where, epoch)

    def find_epoch_ends(self, sender: Address, request: FindEpochEnds, ctx: Context) -> None:
        """Answer queries for the end offsets of leader epochs in this leader's log."""
        ctx.send(sender, EpochEndsFound(request.id, [self._epoch_end(query, ctx) for query in request.queries]))

    def _epoch_end(self, query: EpochQuery, ctx: Context) -> FoundEpochEnd:
        replica = self._served_partitions.find(query.partition, query.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            return FoundEpochEnd(query.partition, replica)
        epoch, end = replica.log.epochs.end_offset_for(query.epoch, replica.log.end)
        return FoundEpochEnd(query.partition, ErrorCode.NONE, epoch, end)


def _cleaning(replica: Replica) -> Cleaning:
    log = replica.log
    limit = min(replica.last_stable, log.segments[-1].base) if log.compacted and log.segments else 0
    return Cleaning(log.purged, log.purges, limit)


def _share(left: int, whole: int) -> int:
    """Return how many bytes of one partition may be read at once. The last part of the limit is reserved for partitions
    with few records.
    """
    return max(left - whole // 4, min(left, whole, SMALL_BYTES))


def _read_partly(log: Log, offset: int, size: int, at_once: int, limit: int, *, first: bool) -> Payload | StoredRecords:
    """Return up to `size` bytes of records, of which at most `at_once` are read now. With `first`, return at least one
    batch.
    """
    data = log.read(offset, at_once, limit=limit, min_one=False) if at_once else b""
    reached = log.read_to if data else offset
    if reached < limit and (at_once < size or (first and not data)):
        stored = log.locate(reached, size - len(data), limit=limit, min_one=first and not data, before=data)
        if stored is not None:
            return stored
    return Payload(data)


def _read_compacted(
    log: Log, offset: int, size: int, at_once: int | None, limit: int, *, first: bool
) -> Payload | StoredRecords:
    """Like `_read_partly`, but leave out the batches without records. They can only be left out of bytes in memory, so
    the answer ends after `at_once` bytes, unless its first batch is larger.
    """
    room = size if at_once is None else min(size, at_once)
    while True:
        data = memoryview(log.read(offset, max(room, HEADER_SIZE), limit=limit, min_one=first and at_once is None))
        if not data:
            return (log.locate(offset, 1, limit=limit) if first else None) or Payload(b"")
        batches = [data[at : at + header.size] for at, header in iter_headers(data) if header.count]
        if batches:
            return Payload(data if sum(map(len, batches)) == len(data) else b"".join(batches))
        if log.read_to >= limit:
            return Payload(data[-HEADER_SIZE:])
        offset = log.read_to
