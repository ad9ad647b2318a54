"""Checks stored logs without a running broker. Each finding is one sentence.

Most of a log can be checked on its own. The CRC covers each batch from byte 21 on. The fields before that are checked
in other ways: the base offset against the batch before, the name of the file and the batch after; the length through
the CRC; the leader epoch against the epoch checkpoint; and the magic byte has a single valid value. One log cannot
prove that its records are the committed ones. `compare_replicas` checks that: below the high watermark all replicas
must be equal byte for byte.

A compacted log may have gaps, and each replica compacts its log independently, so compacted replicas need not be equal.
But a consumer that reads from the beginning must get the same last record of each key from every replica. A key may be
missing on a replica that has already removed its tombstone. Records in a transaction count only if it has committed. An
unfinished replacement of segments is not a finding, because the next start finishes it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import msgspec
from crc32c import crc32c

from .checkpoint import HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS, read_offsets
from .disk.interface import DiskReader
from .identity import ForeignDirectory, read_identity
from .log.abort_index import ABORTS, AbortIndex
from .log.leader_epochs import LeaderEpochCache
from .log.producer_state import ProducerStates
from .log.recovery import COMPACTION, EPOCH_CHECKPOINT, METADATA, NAMED, read_purged, read_start
from .log.segment import (
    FORMAT_1_SNAPSHOT_SUFFIX,
    SNAPSHOT_SUFFIX,
    BadBatch,
    index_path,
    read_marker,
    segments_in,
    timeindex_path,
    walk,
)
from .records.batch import BatchHeader, InvalidBatch, parse_header
from .records.keys import body_of, spans
from .records.markers import decode_marker, in_transaction

_DIRECTORY = re.compile(r"(?P<topic>[A-Za-z0-9._-]+)-(?P<partition>\d+)/")


class Finding(msgspec.Struct, frozen=True):
    """One problem in a stored log."""

    directory: str
    file: str
    position: int | None
    sentence: str


def verify_log(reader: DiskReader, directory: str) -> list[Finding]:
    """Read and check the whole directory of one partition."""
    return _Verify(reader, directory).run()


def compare_replicas(replicas: Mapping[str, DiskReader], directory: str, committed: int) -> list[Finding]:
    """Compare the records of all replicas below `committed`, the smallest high watermark.

    Replicas are compared batch by batch. If one of them is compacted, the last record of each key is compared, which
    needs memory for all keys.
    """
    starts = {name: list(_segments(reader, directory)) for name, reader in replicas.items()}
    findings = [
        Finding(directory, name, None, f"{name} has nothing of {directory}, others have {committed} offsets")
        for name, bases in starts.items()
        if not bases and committed > (read_start(replicas[name], directory) or 0)
    ]
    names = sorted(name for name, bases in starts.items() if bases)
    if len(names) < 2:
        return findings
    begin = max(starts[name][0] for name in names)
    if any(read_purged(replicas[name], directory) != -1 for name in names):
        return findings + _compare_keys({name: replicas[name] for name in names}, directory, begin, committed)
    streams = {name: _batches(replicas[name], directory, begin, committed) for name in names}
    reference = names[0]
    while len(streams) > 1:
        expected = next(streams[reference], None)
        for name in [name for name in names[1:] if name in streams]:
            found = next(streams[name], None)
            if found == expected:
                continue
            offset = min(batch[0] for batch in (expected, found) if batch is not None)
            sentence = f"at offset {offset} {name} differs from {reference}: {_differ(expected, found)}"
            findings.append(Finding(directory, name, None, sentence))
            del streams[name]
        if expected is None:
            break
    return findings


def _differ(expected: tuple[int, bytes] | None, found: tuple[int, bytes] | None) -> str:
    if expected is None or found is None:
        return "one of them has no more good batches"
    if expected[0] != found[0]:
        return f"their batches begin at {found[0]} and {expected[0]}"
    first = next((at for at, (a, b) in enumerate(zip(expected[1], found[1], strict=False)) if a != b), None)
    return "their batches have different sizes" if first is None else f"byte {first} of the batch is not the same"


class _Last(NamedTuple):
    """The last record of a key."""

    offset: int
    # A checksum of the record without its timestamp, because the cleaner may change the encoding of the timestamp.
    content: int
    tombstone: bool


def _compare_keys(replicas: Mapping[str, DiskReader], directory: str, begin: int, end: int) -> list[Finding]:
    last: dict[str, dict[bytes, _Last]] = {}
    undecided: set[bytes] = set()  # a replica that knows the outcome may have compacted these keys already
    for name, reader in replicas.items():
        last[name], keys = _last_records(reader, directory, begin, end)
        undecided |= keys
    purged = {name: read_purged(reader, directory) or 0 for name, reader in replicas.items()}
    reference, *others = sorted(last)
    findings = []
    for name in others:
        for key in sorted(last[reference].keys() | last[name].keys()):
            if key in undecided:
                continue
            one, other = last[reference].get(key), last[name].get(key)
            if one == other:
                continue
            if one is None and other is not None and other.tombstone and other.offset < purged[reference]:
                continue
            if other is None and one is not None and one.tombstone and one.offset < purged[name]:
                continue
            offset = max(found.offset for found in (one, other) if found is not None)
            sentence = f"{name} ends with another record of key {key[:40]!r} than {reference}: look at offset {offset}"
            findings.append(Finding(directory, name, None, sentence))
            break
    return findings


def _last_records(reader: DiskReader, directory: str, begin: int, end: int) -> tuple[dict[bytes, _Last], set[bytes]]:
    """Return the last committed record of each key, and the keys in transactions that are open at `end`."""
    last: dict[bytes, _Last] = {}
    pending: dict[int, dict[bytes, _Last]] = {}  # by producer id
    for base, data in _batches(reader, directory, begin, end):
        header = parse_header(data)
        try:
            if header.is_control:
                ended = pending.pop(header.producer_id, {})
                if decode_marker(data).commit:
                    last.update((key, max(one, last.get(key, one))) for key, one in ended.items())
                continue
            body = body_of(data, header)
            found = spans(body, header.count)
        except InvalidBatch:
            continue  # clients may have written a batch that cannot be decoded
        records = pending.setdefault(header.producer_id, {}) if in_transaction(header) else last
        for span in found:
            if span.key is not None:
                content = crc32c(body[span.rest : span.end])
                records[span.key] = _Last(base + span.delta, content, span.tombstone)
    return last, {key for records in pending.values() for key in records}


def _segments(reader: DiskReader, directory: str) -> dict[int, str]:
    """Return the paths of the segments that a start would use, by base offset."""
    return segments_in(directory, reader.list(directory))[0]


def _batches(reader: DiskReader, directory: str, begin: int, end: int) -> Iterator[tuple[int, bytes]]:
    """Yield (base offset, bytes) of each valid batch within [begin, end)."""
    for base, path in _segments(reader, directory).items():
        try:
            for position, header in walk(
                reader, path, position=0, expected=base, stop=reader.size(path) or 0, compacted=True, crc_from=begin
            ):
                if header.base_offset >= begin and header.next_offset <= end:
                    yield header.base_offset, reader.read(path, position, header.size)
        except BadBatch:
            return


def verify_data_dir(reader: DiskReader) -> list[Finding]:
    """Check every partition, the checkpoint files and the identity of one data directory."""
    findings: list[Finding] = []
    try:
        read_identity(reader)
    except ForeignDirectory as error:
        findings.append(Finding("", "meta.properties", None, str(error)))
    ends: dict[tuple[str, int], int] = {}
    for name in reader.list(""):
        match = _DIRECTORY.fullmatch(name)
        if match is None:
            continue
        verify = _Verify(reader, name[:-1])
        findings += verify.run()
        ends[match["topic"], int(match["partition"])] = verify.end
    for file in (RECOVERY_POINTS, HIGH_WATERMARKS, LOG_STARTS):
        if reader.size(file) is None:
            continue
        offsets, reason = read_offsets(reader, file)
        if offsets is None:
            findings.append(Finding("", file, None, reason or ""))
            continue
        for (topic, partition), offset in sorted(offsets.items()):
            end = ends.get((topic, partition))
            if end is not None and offset > end:
                sentence = f"{file} has {offset} for {topic}-{partition}, but its log ends at {end}"
                findings.append(Finding(f"{topic}-{partition}", file, None, sentence))
    return findings


class _Verify:
    def __init__(self, reader: DiskReader, directory: str) -> None:
        self.reader, self.directory = reader, directory
        self.compacted = read_purged(reader, directory) != -1
        self.findings: list[Finding] = []
        self.epochs: LeaderEpochCache | None = None
        self.epoch_starts: dict[int, int] = {}  # epoch -> base offset of its first batch
        self.end = 0  # the offset after the last batch that was checked
        self.open: dict[int, int] = {}  # producer id -> first offset of its open transaction
        # The offset of each abort marker -> its producer id, and its first offset or None if no batch is left.
        self.aborts: dict[int, tuple[int, int | None]] = {}

    def run(self) -> list[Finding]:
        names = set(self.reader.list(self.directory))
        self._metadata(names)
        self._read_epochs(names)
        if read_purged(self.reader, self.directory) is None:
            sentence = "it is damaged, so nobody knows what is missing on purpose"
            self._found(f"{self.directory}/{COMPACTION}", None, sentence)
        segments = _segments(self.reader, self.directory)
        bases = list(segments)
        start = read_start(self.reader, self.directory) or 0
        self.end = bases[0] if bases else start  # without segments, all records may have been deleted
        intact = whole = True
        for base, path in segments.items():
            if intact and base != self.end:
                sentence = f"this segment begins at {base}, the one before ends at {self.end}"
                self._found(path, 0, sentence)
            intact = self._segment(base, path)
            whole = whole and intact
        if whole:
            self._check_epochs(bases[0] if bases else start)
        snapshot = self._snapshots(names)
        if whole:
            self._check_aborts(start, min(snapshot, self.end))
        return self.findings

    def _found(self, path: str, position: int | None, sentence: str) -> None:
        file = path.rpartition("/")[2]
        where = path if position is None else f"{path}, byte {position}"
        self.findings.append(Finding(self.directory, file, position, f"{where}: {sentence}"))

    def _content(self, path: str) -> bytes:
        return self.reader.read(path, 0, self.reader.size(path) or 0)

    def _metadata(self, names: set[str]) -> None:
        path = f"{self.directory}/{METADATA}"
        if METADATA not in names:
            self._found(path, None, "there is no topic id")
        elif not NAMED.fullmatch(self._content(path)):
            self._found(path, None, "this is not a topic id as Kafka writes it")

    def _read_epochs(self, names: set[str]) -> None:
        path = f"{self.directory}/{EPOCH_CHECKPOINT}"
        if EPOCH_CHECKPOINT not in names:
            if any(self.reader.size(path) for path in _segments(self.reader, self.directory).values()):
                self._found(path, None, "there is no epoch checkpoint")
            return
        try:
            self.epochs = LeaderEpochCache.decode(self._content(path))
        except ValueError as error:
            self._found(path, None, str(error))

    def _segment(self, base: int, path: str) -> bool:
        """Check every batch and index entry of one segment. Returns whether all of its batches are valid."""
        ends: dict[int, int] = {}  # position -> last offset of the batch at this position
        newest: dict[int, int] = {}  # last offset of a batch -> largest timestamp up to there
        timestamp = -1
        intact = True
        self.end = base
        try:
            for position, header in walk(
                self.reader, path, position=0, expected=base, stop=self.reader.size(path) or 0, crc_from=0,
                compacted=self.compacted,
            ):  # fmt: skip
                self._epoch(path, position, header)
                self._transaction(path, position, header)
                timestamp = max(timestamp, header.max_timestamp)
                ends[position], newest[header.last_offset] = header.last_offset, timestamp
                self.end = header.next_offset
        except BadBatch as bad:
            self._found(path, bad.position, bad.sentence)
            intact = False
        if path.endswith(".log"):  # beside a swap file, the index files may belong to the segments that it replaces
            self._indexes(base, ends, newest, intact)
        return intact

    def _epoch(self, path: str, position: int, header: BatchHeader) -> None:
        epoch = header.leader_epoch
        self.epoch_starts.setdefault(epoch, header.base_offset)
        if self.epochs is None or not self.epochs.entries:
            if self.epochs is not None:
                self._found(path, position, f"leader epoch {epoch} is not in the epoch checkpoint")
            return
        first = self.epochs.entries[0].start
        if header.last_offset < first:
            return  # below the log start
        expected = self.epochs.epoch_at(max(header.base_offset, first))
        if epoch != expected:
            self._found(path, position, f"leader epoch {epoch}, the epoch checkpoint has {expected}")

    def _transaction(self, path: str, position: int, header: BatchHeader) -> None:
        marker = read_marker(self.reader, path, position, header)
        if marker is not None:
            first = self.open.pop(marker.producer_id, None)
            if not marker.commit:
                self.aborts[header.base_offset] = (marker.producer_id, first)
        elif in_transaction(header):
            self.open.setdefault(header.producer_id, header.base_offset)

    def _check_aborts(self, start: int, end: int) -> None:
        """Compare the index of aborts with the log, up to the last producer snapshot. A start ignores the rest."""
        path, index = f"{self.directory}/{ABORTS}", AbortIndex.read(self.reader, self.directory, start)
        if index.fault:
            self._found(path, None, index.fault)
            return
        listed = {abort.marker_offset: abort for abort in index}
        for offset in sorted(offset for offset in listed.keys() | self.aborts.keys() if start <= offset < end):
            abort, (producer_id, first) = listed.get(offset), self.aborts.get(offset, (-1, None))
            if abort is not None and abort.producer_id != producer_id:
                self._found(path, None, f"the log has no abort of producer {abort.producer_id} at offset {offset}")
            elif first is not None and (abort is None or abort.first_offset > max(first, start)):
                self._found(path, None, f"it lacks the aborted transaction from offset {first} to {offset}")

    def _check_epochs(self, start: int) -> None:
        """Check that each epoch begins at its first batch. The last epoch may have no batch.

        The first epoch begins at the log start. This may be inside of a batch or, in a compacted log, in a gap.
        """
        if self.epochs is None:
            return
        path = f"{self.directory}/{EPOCH_CHECKPOINT}"
        for number, (epoch, begin) in enumerate(self.epochs.entries):
            found = self.epoch_starts.get(epoch)
            if found is None and begin == self.end and number == len(self.epochs.entries) - 1:
                continue
            if found is None and number == 0 and self.compacted and begin > 0:
                continue  # its first batch was deleted, and compaction has removed the others
            if found is None:
                self._found(path, None, f"epoch {epoch} began at {begin}, but the log has no batch of it")
            elif found != begin and not (number == 0 and (begin >= max(found, start) or self.compacted)):
                self._found(path, None, f"epoch {epoch} began at {begin}, but its first batch is at {found}")

    def _indexes(self, base: int, ends: dict[int, int], newest: dict[int, int], intact: bool) -> None:
        """Check the index entries. Entries after an invalid batch cannot be checked."""
        path = index_path(self.directory, base)
        size = self.reader.size(path)
        if size:
            data = self._content(path)
            if size % 8:
                self._found(path, None, f"{size} bytes are not whole entries of 8")
            for at in range(0, size - size % 8, 8):
                offset, position = int.from_bytes(data[at : at + 4]), int.from_bytes(data[at + 4 : at + 8])
                if ends.get(position) != base + offset and (intact or base + offset < self.end):
                    self._found(path, at, f"no batch that ends with offset {base + offset} is at {position}")
        path = timeindex_path(self.directory, base)
        size = self.reader.size(path)
        if size:
            data = self._content(path)
            if size % 12:
                self._found(path, None, f"{size} bytes are not whole entries of 12")
            for at in range(0, size - size % 12, 12):
                timestamp = int.from_bytes(data[at : at + 8], signed=True)
                offset = int.from_bytes(data[at + 8 : at + 12])
                if newest.get(base + offset) != timestamp and (intact or base + offset < self.end):
                    self._found(path, at, f"the newest timestamp up to offset {base + offset} is not {timestamp}")

    def _snapshots(self, names: set[str]) -> int:
        """Check the producer snapshots. Returns the offset of the last one that can be read, or 0."""
        offset = 0
        suffixes = (SNAPSHOT_SUFFIX, FORMAT_1_SNAPSHOT_SUFFIX)
        for name in sorted(name for name in names if name[:20].isdecimal() and name[20:] in suffixes):
            path = f"{self.directory}/{name}"
            try:
                offset, _ = ProducerStates.decode(self._content(path))
                if offset != int(name[:20]):
                    self._found(path, None, f"this is the snapshot of offset {offset}")
            except ValueError as error:
                self._found(path, None, str(error))
        return offset
