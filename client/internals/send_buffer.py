"""The buffer of a producer: it keeps records until the I/O thread takes them, and limits the memory of records without
an outcome.

The application's threads put records in, and the I/O thread takes them out. A plain lock guards the records, and each
thread holds it only briefly. Waking the I/O thread costs as much as sending a hundred records: a write into a pipe, a
thread switch, and a turn of the event loop. While records arrive, the I/O thread looks into the buffer every
millisecond or two without being woken (`drain(again=True)`). So the application wakes it only for the first record
after a pause, and when many records arrive at once.

Two numbers that only grow count the used memory. The application's threads increase `_used`, and the I/O thread
increases `freed`. So the I/O thread needs no lock to free memory.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from enum import Enum
from functools import partial

from ...actors.clients.commands import SendRows
from ...actors.clients.record_columns import Odd, RecordColumns
from ..errors import BarnabasError, Closed

RUN = 4_096  # records that the I/O thread takes in one turn; the last run may exceed this a little

_CLOSED = partial(Closed, "this producer is closed")


class PutResult(Enum):
    """The result of putting records into the buffer."""

    NO_ROOM = "no room"
    TAKEN = "taken"
    WAKE = "taken, and the I/O thread must be woken"


NO_ROOM, TAKEN, WAKE = (
    PutResult.NO_ROOM,
    PutResult.TAKEN,
    PutResult.WAKE,
)  # module variables, because looking up a member of an enumeration takes a tenth of the time of a `send`


class _Run:
    """Consecutive records for the same topic and partition, in the order of the calls."""

    __slots__ = ("index", "keys", "odd", "sizes", "tokens", "topic", "values")

    def __init__(self, topic: str, index: int) -> None:
        self.topic = topic
        self.index = index
        self.keys: list[bytes | None] = []
        self.values: list[bytes | None] = []
        self.tokens: list[object] = []  # for each record, the object with which its outcome is reported
        self.sizes: list[int] = []
        # By position in the run: headers and timestamp of the records that have their own.
        self.odd: dict[int, Odd] = {}

    @property
    def rows(self) -> RecordColumns:
        return RecordColumns(self.keys, self.values, self.tokens, self.sizes, self.odd)


class SendBuffer:
    """The module's docstring explains the design. `limit` is the most bytes that may be without an outcome. A single
    larger record is accepted if the buffer is empty.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.freed = 0  # bytes of records that have an outcome; only the I/O thread changes this
        self._used = 0  # bytes of all records that were ever accepted
        self._lock = threading.Lock()
        self._runs: list[_Run] = []
        self._count = 0  # records since the last `drain`
        self._watched = False  # the I/O thread will look into the buffer without being woken, or has been woken
        self._hurried = False  # the I/O thread was woken a second time, because many records are waiting
        self._refusal: Callable[[], BarnabasError] | None = None  # makes the exception; None: records are taken

    @property
    def pending(self) -> int:
        """Return the bytes of records without an outcome."""
        return self._used - self.freed

    def reserve(self, size: int) -> bool:
        """Reserve room for records that are put later. Return False if there is not enough."""
        with self._lock:
            return self._take_room(size)

    def give_back(self, size: int) -> None:
        """Free room that was reserved and not used."""
        with self._lock:
            self._used -= size

    def put(
        self,
        topic: str,
        index: int,
        key: bytes | None,
        value: bytes | None,
        token: object,
        size: int,
        odd: Odd | None = None,
    ) -> PutResult:
        """Put one record into the buffer, if there is room. Raises Closed."""
        with self._lock:
            if self._refusal is not None:
                raise self._refusal()
            pending = self._used - self.freed
            if pending and pending + size > self.limit:
                return NO_ROOM
            self._used += size
            run = self._run(topic, index)
            if odd is not None:
                run.odd[len(run.sizes)] = odd
            run.keys.append(key)
            run.values.append(value)
            run.tokens.append(token)
            run.sizes.append(size)
            self._count += 1
            if self._watched and self._count < RUN:
                return TAKEN
            return self._needs_wake_up()

    def put_all(self, topic: str, index: int, rows: RecordColumns, *, reserved: bool = False) -> PutResult:
        """Put many records into the buffer: all, or none if there is not enough room. `reserved` means that `reserve`
        was called for them. Raises Closed.
        """
        with self._lock:
            if self._refusal is not None:
                raise self._refusal()
            if not reserved and not self._take_room(sum(rows.sizes)):
                return NO_ROOM
            run = self._run(topic, index)
            before = len(run.sizes)
            for place, odd in rows.odd.items():
                run.odd[before + place] = odd
            run.keys += rows.keys
            run.values += rows.values
            run.tokens += rows.tokens
            run.sizes += rows.sizes
            self._count += len(rows.sizes)
            return self._needs_wake_up()

    def drain(self, *, again: bool) -> list[SendRows]:
        """Take the next records, about as many as the I/O thread should handle in one turn. `again` means that the
        caller will drain the buffer again if it gets any records.
        """
        with self._lock:
            runs, self._runs, taken = self._runs, [], 0
            for number, run in enumerate(runs, 1):
                taken += len(run.sizes)
                if taken >= RUN:
                    self._runs = runs[number:]
                    del runs[number:]
                    break
            self._count = sum(len(run.sizes) for run in self._runs)
            self._watched = again and bool(runs)
            self._hurried = False
        return [SendRows(run.topic, run.rows, run.index) for run in runs]

    def close(self) -> None:
        """Refuse all records from now on."""
        self.refuse(_CLOSED)

    def refuse(self, refusal: Callable[[], BarnabasError] | None) -> None:
        """Refuse records with this exception, or take them again (None), unless the buffer is closed."""
        with self._lock:
            if self._refusal is not _CLOSED:
                self._refusal = refusal

    # --- The caller holds the lock ---

    def _take_room(self, size: int) -> bool:
        pending = self._used - self.freed
        if pending and pending + size > self.limit:
            return False
        self._used += size
        return True

    def _run(self, topic: str, index: int) -> _Run:
        runs = self._runs
        if runs:
            run = runs[-1]
            if run.topic == topic and run.index == index and len(run.sizes) < RUN:
                return run
        run = _Run(topic, index)
        runs.append(run)
        return run

    def _needs_wake_up(self) -> PutResult:
        """Return whether the caller must wake the I/O thread for the records that it has put."""
        if not self._watched:
            self._watched = True
            return WAKE
        if self._count >= RUN and not self._hurried:
            self._hurried = True
            return WAKE
        return TAKEN
