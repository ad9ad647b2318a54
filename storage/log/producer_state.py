"""The states of the idempotent producers of one partition, computed from its log alone.

A producer numbers its records. The leader accepts each sequence number once and in order, and answers a repeated batch
with the offsets of the first attempt (invariant P22 of the simulator). Every replica computes the states from the batch
headers, so each new leader decides in the same way. A snapshot makes the replay shorter: the snapshot at offset s and a
replay from s give the same states as a replay of the whole log (P24). Only `apply` changes the states, after the disk
has taken the batch (KAFKA-6683).

An unknown producer must begin at sequence 0, unless its earlier batches may be gone: the log start has moved, or old
states have expired. Then it may begin at any sequence, as in Kafka. Kafka clients may always begin at any sequence,
because they continue to count when their topic is deleted and created again. A transaction marker ends the detection of
duplicates: the sequence continues, but no batch before the marker counts as a duplicate.

A producer's first batch in a transaction opens it, and its next marker ends it. The *last stable offset* is the first
offset of the oldest transaction without a committed marker. A state with an open transaction never expires.

The state of a producer expires when it has written nothing for `producer.id.expiration.ms`. As in Kafka, each replica
uses its own clock for that. The timestamps of the records come from clients, and a copy of old records has old
timestamps.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterable
from enum import Enum
from itertools import takewhile
from typing import NamedTuple

import msgspec
from crc32c import crc32c
from msgspec.structs import replace

from ..records.batch import MAX_SEQUENCE, BatchHeader
from ..records.markers import TRANSACTIONAL_IDS, Marker, in_transaction
from .abort_index import Abort

# The versions of the snapshot format. A log without transactions has the first, which every release can read.
PLAIN_LEVEL, TRANSACTIONAL_LEVEL = 1, 2
REMEMBERED = 5  # batches per producer: as many as a client may have in flight
# After a start, states are kept for at least this time: a client may be about to send a batch again.
REPEATS_MS = 600_000


class SequenceCheck(Enum):
    NEW = "new"
    DUPLICATE = "duplicate"
    OUT_OF_ORDER = "out of order"
    FENCED = "fenced"


class SequenceVerdict(NamedTuple):
    check: SequenceCheck
    base_offset: int = -1  # of the original batch, for a duplicate
    last_offset: int = -1
    timestamp: int = -1
    sentence: str = ""  # the reason of a refusal


class Remembered(msgspec.Struct, frozen=True, array_like=True):
    """A batch that its producer may send again."""

    base_sequence: int
    last_sequence: int
    base_offset: int
    last_offset: int
    timestamp: int


class ProducerState(msgspec.Struct, frozen=True, array_like=True):
    epoch: int
    last_sequence: int  # -1: the next sequence is 0
    last_timestamp: int
    batches: tuple[Remembered, ...]
    first_offset: int = -1  # of its open transaction; -1: none is open
    number: int = -1  # the highest transaction number of its markers
    coordinator_epoch: int = -1  # of its last marker
    marker_offset: int = -1  # of its last marker

    @property
    def last_offset(self) -> int:
        """The last offset that the producer is known to have written."""
        return self.batches[-1].last_offset if self.batches else self.marker_offset


class _Snapshot(msgspec.Struct, frozen=True, array_like=True):
    level: int
    offset: int
    forgotten: bool  # whether any state has expired
    states: dict[int, ProducerState]
    last_abort: int = -1


_CRC = struct.Struct(">I")
_NEW = SequenceVerdict(SequenceCheck.NEW)
_UNKNOWN = ProducerState(-1, -1, -1, ())
_decoder = msgspec.msgpack.Decoder(_Snapshot)
_level_decoder = msgspec.msgpack.Decoder(list[object])


class ProducerStates:
    """The states of all producers of one partition."""

    def __init__(self) -> None:
        self.states: dict[int, ProducerState] = {}
        self.forgotten = False  # whether any state has expired
        self.transactional = False  # whether the log has ever had a transaction
        self.open: dict[int, int] = {}  # producer id -> first offset, of transactions without a marker; oldest first
        self.last_abort = -1  # the offset of the last marker that has aborted records
        # For the markers from `_markers_from` on: (offset, first offset of the oldest transaction that was open there).
        self._markers: deque[tuple[int, int]] = deque()
        self._markers_from = 0
        self._recent_writers: dict[int, None] = {}  # producers that have written since the last call of `expire`
        # When each producer wrote last, the oldest first; None before the first call of `expire`.
        self._seen: dict[int, int] | None = None

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ProducerStates) and (self.states, self.forgotten) == (other.states, other.forgotten)

    __hash__ = None  # type: ignore[assignment]

    def check(self, header: BatchHeader, log_start: int = 0, *, anywhere: bool = False) -> SequenceVerdict:
        """Return whether this batch may be appended now. Changes nothing. With `anywhere`, a new producer may begin at
        any sequence.
        """
        pid, epoch, sequence = header.producer_id, header.producer_epoch, header.base_sequence
        if pid < 0 or header.is_control:
            return _NEW
        if epoch < 0 or sequence < 0:
            return SequenceVerdict(
                SequenceCheck.OUT_OF_ORDER, sentence=f"producer {pid} sent epoch {epoch} and sequence {sequence}"
            )
        state = self.states.get(pid)
        if state is None:
            if sequence == 0 or anywhere or self.forgotten or log_start > 0:
                return _NEW
            return SequenceVerdict(
                SequenceCheck.OUT_OF_ORDER, sentence=f"producer {pid} is not known and began at sequence {sequence}"
            )
        if epoch < state.epoch:
            return SequenceVerdict(
                SequenceCheck.FENCED, sentence=f"producer {pid} sent epoch {epoch}, its newest is {state.epoch}"
            )
        if epoch > state.epoch:
            if sequence == 0:
                return _NEW
            return SequenceVerdict(
                SequenceCheck.OUT_OF_ORDER, sentence=f"producer {pid} began epoch {epoch} at sequence {sequence}"
            )
        expected = (state.last_sequence + 1) & MAX_SEQUENCE
        if sequence == expected:
            return _NEW
        for batch in state.batches:
            if batch.base_sequence == sequence and batch.last_sequence == header.last_sequence:
                return SequenceVerdict(SequenceCheck.DUPLICATE, batch.base_offset, batch.last_offset, batch.timestamp)
        return SequenceVerdict(
            SequenceCheck.OUT_OF_ORDER, sentence=f"producer {pid} sent sequence {sequence}, expected {expected}"
        )

    def apply(self, header: BatchHeader) -> None:
        """Update the state of the producer after its batch was appended at its final offset. Markers go to `end`."""
        pid, epoch = header.producer_id, header.producer_epoch
        if pid < 0:
            return
        self._recent_writers[pid] = None
        state = self.states.get(pid, _UNKNOWN)
        base = header.base_offset
        batch = Remembered(
            header.base_sequence, header.last_sequence, base, base + header.last_offset_delta, header.max_timestamp
        )
        batches = (*state.batches[1 - REMEMBERED :], batch) if state.epoch == epoch else (batch,)
        if pid < TRANSACTIONAL_IDS.start:
            self.states[pid] = ProducerState(epoch, batch.last_sequence, batch.timestamp, batches)
            return
        first = state.first_offset
        if first < 0 and in_transaction(header):
            self.open[pid] = first = base
            self.transactional = True
        ended = (state.number, state.coordinator_epoch, state.marker_offset)
        self.states[pid] = ProducerState(epoch, batch.last_sequence, batch.timestamp, batches, first, *ended)

    def end(self, header: BatchHeader, marker: Marker) -> Abort | None:
        """Apply a marker that was appended at its final offset. Return the transaction if it has aborted records.

        A marker always ends the open transaction, and never lowers the epoch or the number.
        """
        pid, offset = marker.producer_id, header.base_offset
        self._recent_writers[pid] = None
        self.transactional = True
        state = self.states.get(pid, _UNKNOWN)
        epoch, number = max(state.epoch, marker.producer_epoch), max(state.number, marker.number)
        sequence = state.last_sequence if epoch == state.epoch else -1
        self.states[pid] = ProducerState(
            epoch, sequence, header.max_timestamp, (), -1, number, marker.coordinator_epoch, offset
        )
        if state.first_offset < 0:
            return None
        self._markers.append((offset, self._oldest(offset)))
        del self.open[pid]
        if marker.commit:
            return None
        self.last_abort = offset
        return Abort(pid, state.first_offset, offset, self._oldest(offset + 1))

    def replay(self, batches: Iterable[tuple[BatchHeader, Marker | None]]) -> list[Abort]:
        """Apply batches, each with its content if it is a marker. Return the aborts among them."""
        aborts = []
        for header, marker in batches:
            if marker is None:
                self.apply(header)
            elif abort := self.end(header, marker):
                aborts.append(abort)
        return aborts

    def _oldest(self, otherwise: int) -> int:
        return next(iter(self.open.values()), otherwise)

    def last_stable(self, hw: int) -> int:
        """Return the last stable offset for this high watermark, and forget the markers below it.

        The result is 0 if `hw` is below a snapshot from which the states were loaded, or below an earlier `hw`. It is
        not known then which transactions were open.
        """
        if hw < self._markers_from:
            return 0
        markers = self._markers
        while markers and markers[0][0] < hw:
            self._markers_from = markers.popleft()[0] + 1
        return min(hw, markers[0][1] if markers else self._oldest(hw))

    def expire(self, now_ms: int, wall_ms: int, expiration_ms: int) -> int:
        """Remove the states of producers that have written nothing for `expiration_ms`, and return their number. Call
        this regularly.

        `now_ms` is from a monotonic clock. The work is proportional to the number of producers that wrote since the
        last call or expire now. For states that were read from the log after a start or a truncation, the age is
        computed from their timestamps. They are still kept for at least REPEATS_MS.
        """
        seen = self._seen
        if seen is None:
            oldest = expiration_ms - min(REPEATS_MS, expiration_ms)
            ages = {pid: min(max(0, wall_ms - one.last_timestamp), oldest) for pid, one in self.states.items()}
            seen = {pid: now_ms - ages[pid] for pid in sorted(ages, key=ages.__getitem__, reverse=True)}
        else:
            for pid in self._recent_writers:
                seen.pop(pid, None)
                seen[pid] = now_ms
        self._recent_writers = {}
        old = [pid for pid, _ in takewhile(lambda last: now_ms - last[1] >= expiration_ms, seen.items())]
        for pid in old:
            del seen[pid]
        seen.update((pid, now_ms) for pid in old if pid in self.open)
        old = [pid for pid in old if pid not in self.open]
        for pid in old:
            del self.states[pid]
        if len(old) > len(self.states):  # a dictionary that shrinks keeps its memory
            seen, self.states = dict(seen), dict(self.states)
        self._seen = seen
        self.forgotten = self.forgotten or bool(old)
        return len(old)

    def age(self, ms: int) -> None:
        """Let the producers count as silent for `ms` longer than at the last call of `expire`."""
        if self._seen is not None:
            self._seen = {pid: at - ms for pid, at in self._seen.items()}

    def before(self, offset: int, most: int) -> ProducerStates:
        """Return the states that come from batches below `offset`, for the `most` producers that wrote last.

        A follower that begins with these states and copies the log from `offset` on gets the same states as a replica
        with the whole log.
        """
        earlier = ((pid, _before(state, offset)) for pid, state in self.states.items())
        states = {pid: state for pid, state in earlier if state is not None}
        forgotten = self.forgotten or len(states) > most
        if len(states) > most:
            newest = sorted(states, key=lambda pid: (states[pid].first_offset >= 0, states[pid].last_offset))
            states = {pid: states[pid] for pid in newest[-most:]}
        level = TRANSACTIONAL_LEVEL if self.transactional else PLAIN_LEVEL
        return self._of(_Snapshot(level, offset, forgotten, states))

    @classmethod
    def _of(cls, snapshot: _Snapshot) -> ProducerStates:
        known = cls()
        known.states, known.forgotten = snapshot.states, snapshot.forgotten
        if snapshot.level == TRANSACTIONAL_LEVEL:
            known.transactional, known.last_abort, known._markers_from = True, snapshot.last_abort, snapshot.offset
            firsts = sorted((state.first_offset, pid) for pid, state in known.states.items() if state.first_offset >= 0)
            known.open = {pid: first for first, pid in firsts}
        return known

    def encode(self, offset: int) -> bytes:
        """Encode a snapshot: the states after all batches below `offset`."""
        states = dict(sorted(self.states.items()))
        if self.transactional:
            body = msgspec.msgpack.encode(
                _Snapshot(TRANSACTIONAL_LEVEL, offset, self.forgotten, states, self.last_abort)
            )
        else:
            plain = {
                pid: (one.epoch, one.last_sequence, one.last_timestamp, one.batches) for pid, one in states.items()
            }
            body = msgspec.msgpack.encode((PLAIN_LEVEL, offset, self.forgotten, plain))
        return _CRC.pack(crc32c(body)) + body

    @classmethod
    def decode(cls, data: bytes) -> tuple[int, ProducerStates]:
        """Return (offset, states) of a snapshot. Raises ValueError with a sentence if it cannot be used."""
        if len(data) < _CRC.size or crc32c(data[_CRC.size :]) != _CRC.unpack_from(data)[0]:
            raise ValueError("the CRC of the producer snapshot is wrong")
        try:
            level = _level_decoder.decode(data[_CRC.size :])[0]
            if level not in (PLAIN_LEVEL, TRANSACTIONAL_LEVEL):
                raise ValueError(
                    f"the producer snapshot has level {level}, expected {PLAIN_LEVEL} or {TRANSACTIONAL_LEVEL}"
                )
            snapshot = _decoder.decode(data[_CRC.size :])
        except (msgspec.MsgspecError, IndexError) as error:
            raise ValueError(f"the producer snapshot is malformed: {error}") from None
        return snapshot.offset, cls._of(snapshot)


def _before(state: ProducerState, offset: int) -> ProducerState | None:
    """Return the part of a state that a log from `offset` on cannot give; None if there is none."""
    batches = tuple(batch for batch in state.batches if batch.last_offset < offset)
    first = state.first_offset if state.first_offset < offset else -1
    if batches:
        return replace(
            state,
            last_sequence=batches[-1].last_sequence,
            last_timestamp=batches[-1].timestamp,
            batches=batches,
            first_offset=first,
        )
    if offset == 0 or (first < 0 and state.marker_offset < 0):
        return None
    # A marker keeps the sequence of the batches before it, and the next batch keeps the number of the marker.
    sequence = state.batches[0].base_sequence - 1 if state.batches else state.last_sequence
    state = replace(state, last_sequence=sequence, batches=(), first_offset=first)
    if state.marker_offset < offset:
        return state
    # The marker may never be committed. Its coordinator then sends it again, and it must not count as a repetition.
    return replace(state, number=max(-1, state.number - 1), coordinator_epoch=-1, marker_offset=-1)
