"""Stores the events of a node in `DATA/node-ID/events.jsonl`, one line of JSON for each event.

    events = EventFile(directory, node=1)      # the node writes
    tails = Tails({1: directory, 2: ...})      # `barnabas events` reads the events of all nodes, sorted by time
    tails.poll()                               # the first call returns all events, the next one the new events

A node writes each line at once and completely, and never changes it, so other programs can follow the file while the
node runs. When the file has `LIMIT_BYTES`, the node renames it to `events.1.jsonl`, which replaces the older file of
this name, and begins a new file. So a node keeps at most two files, and at least the last `LIMIT_BYTES` of events.

The node does not flush this file, so a power failure may lose the last lines. If the disk is full, the event is lost,
because writing events must never stop a node.
"""

import errno
import os
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from ...actors.kernel import Address, Event, actor_of
from ...transport.clock import wall_ns
from .layout import EVENTS_FILE, OLD_EVENTS_FILE

LIMIT_BYTES = 8 << 20  # per file, so that events do not fill a small disk
NEWEST_BYTES = 512 << 10


class RecordedEvent(msgspec.Struct, frozen=True):
    """One line of the file. `docs/reference/events.md` lists the events and their fields."""

    time: str  # the node's wall clock, UTC: 2026-03-01T12:00:00.123Z
    ms: int  # the same in milliseconds since 1970
    node: int
    actor: str  # "controller", "broker" or "groups"
    event: str  # the name of the event class, as in `docs/reference/events.md`
    fields: dict[str, object]
    sentence: str
    cause: str


def happened(node: int, actor: Address, event: Event, ms: int) -> RecordedEvent:
    """Return an event in the form in which the file stores it."""
    fields = msgspec.structs.asdict(event)
    cause = str(fields.pop("cause"))
    name = type(event).__name__
    return RecordedEvent(iso(ms), ms, node, actor_of(actor), name, fields, event.sentence(), cause)


def iso(ms: int) -> str:
    """Format a time as in ISO 8601, in UTC and with milliseconds."""
    moment = datetime.fromtimestamp(ms // 1000, UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{ms % 1000:03d}Z"


class EventFile:
    """Writes the events of one node. Each start of a node creates its own."""

    def __init__(self, directory: Path, node: int, limit: int = LIMIT_BYTES) -> None:
        self._path = directory / EVENTS_FILE
        self._old = directory / OLD_EVENTS_FILE
        self._node = node
        self._limit = limit
        self._size = 0
        self._torn = False  # the file ends with an incomplete line
        self._descriptor = self._opened()

    def write(self, actor: Address, event: Event) -> bytes:
        """Write an event as one line, and return the line without its newline."""
        whole = msgspec.json.encode(happened(self._node, actor, event, wall_ns() // 1_000_000))
        line = whole + b"\n"
        if self._size and self._size + len(line) > self._limit:
            self._rotate()
        if self._torn:
            line = b"\n" + line
        try:
            written = os.write(self._descriptor, line)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            return whole
        self._torn = written < len(line)
        self._size += written
        return whole

    def newest(self, count: int) -> list[bytes]:
        """Return the last complete lines, the oldest first: at most `count`, and only from the last `NEWEST_BYTES` of
        the current file.
        """
        begin = max(0, self._size - NEWEST_BYTES)
        data = os.pread(self._descriptor, NEWEST_BYTES, begin)
        lines = data.split(b"\n")[1 if begin else 0 : -1]
        return [line for line in lines if line and decoded(line) is not None][-count:]

    def close(self) -> None:
        os.close(self._descriptor)

    def _opened(self) -> int:
        descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = os.fstat(descriptor).st_size
        # A killed node may have left an incomplete last line. The next event must begin on a new line.
        self._torn = self._size > 0 and os.pread(descriptor, 1, self._size - 1) != b"\n"
        return descriptor

    def _rotate(self) -> None:
        os.close(self._descriptor)
        self._path.replace(self._old)
        self._descriptor = self._opened()


class Tails:
    """Reads the events of several nodes from the beginning, each event once."""

    def __init__(self, directories: Mapping[int, Path]) -> None:
        self._tails = [_Tail(directory) for _, directory in sorted(directories.items())]

    def poll(self) -> list[RecordedEvent]:
        """Return the new events since the last call, sorted by time, and by node within the same millisecond."""
        found = [event for tail in self._tails for event in tail.poll()]
        return sorted(found, key=lambda event: event.ms)


class _Tail:
    """Reads the event files of one node, and remembers the position across rotations."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / EVENTS_FILE
        self._old = directory / OLD_EVENTS_FILE
        self._inode = 0  # the file to which `_offset` belongs; 0: none yet
        self._offset = 0

    def poll(self) -> list[RecordedEvent]:
        found: list[RecordedEvent] = []
        for path in (self._old, self._path):
            try:
                with path.open("rb") as file:
                    inode = os.fstat(file.fileno()).st_ino
                    if path == self._old and self._inode not in (0, inode):
                        continue  # read completely when it was the current file
                    if inode != self._inode:
                        self._inode, self._offset = inode, 0
                    file.seek(self._offset)
                    whole, newline, _ = file.read().rpartition(b"\n")
            except FileNotFoundError:
                continue
            self._offset += len(whole) + len(newline)
            found += [event for line in whole.split(b"\n") if (event := decoded(line)) is not None]
        return found


def decoded(line: bytes) -> RecordedEvent | None:
    """Decode a line. Returns None if the line is incomplete, or if another version wrote it in another format."""
    try:
        return msgspec.json.decode(line, type=RecordedEvent)
    except msgspec.MsgspecError:
        return None
