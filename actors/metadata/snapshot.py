"""Encodes snapshots of the metadata image, and stores them in files.

A snapshot replaces all metadata below its `end`. The header contains the format level, end and epoch, the number of
entries, and the length. The footer repeats level, end, epoch and number, and ends with a CRC of everything before it. A
truncated file, or one with parts of two snapshots, fails one of these checks and is skipped. An older snapshot with
more of the log then gives the same state.
"""

from __future__ import annotations

import struct

import crc32c
import msgspec

from ...storage.disk.interface import Disk, DiskReader, Generation, StorageError
from ..levels import HIGHEST_LEVEL
from .records import BrokersConfigured, ClusterDefaults, RequestDone, SecurityRecord
from .state import BrokerState, PartitionState, TopicState, Voter

DIRECTORY = "snapshots"
SUFFIX = ".image"  # not Kafka's name, because the content is not Kafka's
KEPT = 2
MAGIC = b"BARNABAS"
FORMAT_LEVEL = 1

_HEADER = struct.Struct(">8sIqiIQ")  # magic, level, end, epoch, count, length of the body
_FOOTER = struct.Struct(">8sIqiII")  # magic, level, end, epoch, count, CRC


class BadSnapshot(Exception):
    """The bytes are not an intact snapshot that this release can read. The message says why."""


class Snapshot(msgspec.Struct, frozen=True, array_like=True):
    """The whole state in a fixed order, so that equal states give equal bytes."""

    end: int
    controller: int
    controller_epoch: int
    voters: tuple[int, ...]
    metadata_level: int
    defaults: ClusterDefaults | None
    next_producer_id: int
    brokers: list[BrokerState]
    topics: list[TopicState]
    partitions: list[PartitionState]
    requests: list[RequestDone]
    broker_configs: list[BrokersConfigured] = []
    removed: list[BrokerState] = []
    security: list[SecurityRecord] = []
    voter_set: list[tuple[int, Voter]] = []
    recovered_at: int = -1

    @property
    def count(self) -> int:
        """The number of entries in all lists."""
        lists = (self.brokers, self.topics, self.partitions, self.requests, self.broker_configs, self.removed)
        return sum(len(things) for things in lists) + len(self.security)


_encoder = msgspec.msgpack.Encoder(order="deterministic")
_decoder = msgspec.msgpack.Decoder(Snapshot)


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Encode a snapshot with its header and footer."""
    body = _encoder.encode(snapshot)
    identity = (MAGIC, FORMAT_LEVEL, snapshot.end, snapshot.controller_epoch, snapshot.count)
    data = _HEADER.pack(*identity, len(body)) + body + _FOOTER.pack(*identity, 0)[:-4]
    return data + struct.pack(">I", crc32c.crc32c(data))


def decode_snapshot(data: bytes) -> Snapshot:
    """Decode a snapshot. Raises `BadSnapshot`."""
    if len(data) < _HEADER.size + _FOOTER.size:
        raise BadSnapshot(f"a snapshot has at least {_HEADER.size + _FOOTER.size} bytes, this one {len(data)}")
    *identity, length = _HEADER.unpack_from(data)
    *repeated, crc = _FOOTER.unpack_from(data, len(data) - _FOOTER.size)
    if identity[0] != MAGIC:
        raise BadSnapshot("this is not a metadata snapshot: it begins with other bytes")
    if identity[1] > FORMAT_LEVEL:
        raise BadSnapshot(f"the snapshot has level {identity[1]}, this program knows {FORMAT_LEVEL}: upgrade it")
    if len(data) != _HEADER.size + length + _FOOTER.size or identity != repeated:
        raise BadSnapshot("the snapshot's header and footer do not belong together")
    if crc32c.crc32c(data[:-4]) != crc:
        raise BadSnapshot("the snapshot fails its CRC")
    try:
        snapshot = _decoder.decode(data[_HEADER.size : _HEADER.size + length])
    except msgspec.DecodeError as error:
        raise BadSnapshot(f"the snapshot cannot be read: {error}") from error
    if (snapshot.end, snapshot.controller_epoch, snapshot.count) != tuple(identity[2:]):
        raise BadSnapshot("the snapshot's header does not describe its content")
    if snapshot.metadata_level > HIGHEST_LEVEL:
        raise BadSnapshot(
            f"the metadata has level {snapshot.metadata_level}, this program knows {HIGHEST_LEVEL}: upgrade it"
        )
    return snapshot


def path_of(end: int, epoch: int) -> str:
    """Return the path for a snapshot with this end. Paths sort by offset, as in Kafka."""
    return f"{DIRECTORY}/{end:020d}-{epoch:010d}{SUFFIX}"


def snapshot_files(reader: DiskReader) -> list[str]:
    """Return the paths of all snapshots, the newest first."""
    return [f"{DIRECTORY}/{name}" for name in sorted(reader.list(DIRECTORY), reverse=True) if name.endswith(SUFFIX)]


def bases(reader: DiskReader) -> dict[int, int]:
    """Return the end offsets of all snapshots with the epochs of their last records, as given by the file names."""
    found = {}
    for path in snapshot_files(reader):
        end, _, epoch = path.removeprefix(f"{DIRECTORY}/").removesuffix(SUFFIX).partition("-")
        if end.isdecimal() and epoch.isdecimal():
            found[int(end)] = int(epoch)
    return found


def write_snapshot(disk: Disk, data: bytes, end: int, epoch: int, needed: int = 1 << 62) -> Generation:
    """Write a snapshot, and delete old ones. The newest `KEPT` earlier snapshots stay, since they are already durable.

    Snapshots that end at `needed` or later stay too: the log may start at one of them.
    """
    earlier = snapshot_files(disk)
    generation = disk.replace(path_of(end, epoch), data)
    for path in earlier[KEPT:]:
        if path < path_of(needed, 0):
            disk.delete(path)
    return generation


def read_snapshots(reader: DiskReader) -> list[tuple[str, bytes | str]]:
    """Return the path and the bytes of each snapshot, the newest first. If a file cannot be read, an error message
    replaces the bytes.
    """
    found: list[tuple[str, bytes | str]] = []
    for path in snapshot_files(reader):
        try:
            found.append((path, reader.read(path, 0, reader.size(path) or 0)))
        except StorageError as error:
            found.append((path, str(error)))
    return found
