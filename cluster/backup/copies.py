"""The copy of one partition. A topic's batches become chunks, and those of coordinators only change a state."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ...actors.groups import records as group_records
from ...actors.groups.records import EndedKey, EndedValue, OffsetKey, OffsetValue
from ...actors.messages.consume import ConsumedPartition
from ...actors.messages.transactions import TransactionState
from ...actors.transactions import records as transaction_records
from ...storage.records.batch import BatchHeader, iter_headers
from ...storage.records.markers import decode_marker, in_transaction
from .manifest import Chunk, SavedLog

TransactionId = tuple[int, int]
"""A producer id, and the number of its transaction."""

NO_CUT = 1 << 63

Batches = list[tuple[int, BatchHeader]]
SaveChunk = Callable[[memoryview, int, int], Chunk]  # it gets the batches, and the `end` and `timestamp` of the chunk


class Copy:
    """`log` says how far the copy is. A subclass keeps the content."""

    def __init__(self, log: SavedLog) -> None:
        self.log = log
        self.confirmed = -1  # the last leader epoch in which this backup has compared the copy with the log
        self.stable = NO_CUT  # the last stable offset before the cut: no transaction below it commits after the cut
        self.hw = NO_CUT  # the high watermark before the cut
        self.spoiled = False  # whether the log has lost something since the cut that the copy needs

    def begin_again(self, start: int) -> None:
        """Forget everything."""
        self.log, self.spoiled = SavedLog(start, start, leader_epoch=self.log.leader_epoch), True
        self._forget()

    def forget_cut(self) -> None:
        """All that the copy has, or gets before `cut_at`, lies before the next cut."""
        self.stable = self.hw = NO_CUT

    def cut_at(self, before: ConsumedPartition) -> None:
        """Take the bounds of the log at the first step of a cut."""
        if not before.log_start < self.log.end <= before.hw:
            self.begin_again(before.log_start)
        self.stable = before.hw if before.last_stable < 0 else before.last_stable
        self.hw, self.spoiled = before.hw, False

    def take(self, answer: ConsumedPartition, end: int) -> None:
        """Take the answer to a read at the end of the copy, up to the offset `end`."""
        log, cleaning = self.log, answer.cleaning
        if cleaning is None:  # the records were deleted
            self.begin_again(answer.log_start)
            return
        purges = (answer.leader_epoch, cleaning.purges)
        # Without the tombstone or marker that it has missed, the copy would keep a deleted or aborted record.
        if log.start < log.end < cleaning.purged and purges != (log.leader_epoch, log.purges):
            self.begin_again(answer.log_start)
            return
        (log.leader_epoch, log.purges), log.compacted = purges, log.compacted or cleaning.purged >= 0
        self.spoiled = self.spoiled or cleaning.limit > self.stable
        data = memoryview(b"" if answer.records is None else answer.records.data)
        batches = [(at, header) for at, header in iter_headers(data) if header.base_offset < end]
        if batches:
            at, last = batches[-1]
            self._keep(data[: at + last.size], batches)
            log.end, log.last_epoch, log.last_crc = last.next_offset, last.leader_epoch, last.crc
        elif data:  # the cleaner has removed all up to `end`
            log.end = end

    def _keep(self, data: memoryview, batches: Batches) -> None:
        raise NotImplementedError

    def _forget(self) -> None:
        raise NotImplementedError


class TopicCopy(Copy):
    def __init__(self, log: SavedLog, save: SaveChunk) -> None:
        super().__init__(log)
        self._save = save
        self.commits: list[tuple[TransactionId, int]] = []  # those from `stable` on, with their first offsets

    def _keep(self, data: memoryview, batches: Batches) -> None:
        opened = self.log.open
        for at, header in batches:
            if not in_transaction(header):
                continue
            if not header.is_control:
                opened.setdefault(header.producer_id, header.base_offset)
            elif (first := opened.pop(header.producer_id, -1)) >= self.stable:
                marker = decode_marker(data[at : at + header.size])
                self.commits.append(((marker.producer_id, marker.number), first))
        self.log.chunks.append(self._save(data, batches[-1][1].next_offset, batches[0][1].max_timestamp))

    def _forget(self) -> None:
        self.commits = []


class TransactionsCopy(Copy):
    """A partition of `__transaction_state`. It keeps the decisions to commit, each with its offset."""

    def __init__(self) -> None:
        super().__init__(SavedLog())
        self.ending: dict[str, int] = {}  # by transactional id: those whose markers may be missing
        self.decisions: list[tuple[int, TransactionId]] = []  # those from `hw` on

    def _keep(self, data: memoryview, batches: Batches) -> None:
        for at, header in batches:
            for name, slot, value in transaction_records.decode_entries(data[at : at + header.size]):
                if (
                    isinstance(value, transaction_records.Transaction)
                    and value.state is TransactionState.PREPARE_COMMIT
                ):
                    self.ending[name] = header.base_offset
                    if header.base_offset >= self.hw:
                        self.decisions.append((header.base_offset, (value.in_markers.id, value.number)))
                elif slot == transaction_records.STATE:
                    self.ending.pop(name, None)

    def _forget(self) -> None:
        self.ending, self.decisions = {}, []


class OffsetChange(NamedTuple):
    """One batch of `__consumer_offsets`."""

    transaction: TransactionId | None  # None: a plain commit, or a deletion
    offsets: dict[OffsetKey, OffsetValue | None]


class GroupsCopy(Copy):
    """A partition of `__consumer_offsets`. It keeps the committed offsets, and no members."""

    def __init__(self) -> None:
        super().__init__(SavedLog())
        self.offsets: dict[OffsetKey, OffsetValue | None] = {}  # below `hw`
        self.later: list[OffsetChange] = []

    def _keep(self, data: memoryview, batches: Batches) -> None:
        for at, header in batches:
            offsets, transaction = {}, None
            for key, value in group_records.decode_entries(data[at : at + header.size]):
                if isinstance(key, OffsetKey):
                    offsets[key] = value if isinstance(value, OffsetValue) else None
                elif isinstance(key, EndedKey) and isinstance(value, EndedValue):
                    transaction = (key.producer_id, value.number)
            if header.base_offset < self.hw:
                self.offsets |= offsets
            elif offsets:
                self.later.append(OffsetChange(transaction, offsets))

    def _forget(self) -> None:
        self.offsets, self.later = {}, []

    def forget_cut(self) -> None:
        super().forget_cut()
        for change in self.later:
            self.offsets |= change.offsets
        self.later = []
