"""Reads and writes the small files at the top of a data directory: offset checkpoints, the directory's identity, and
the marker of a clean shutdown.

Offset checkpoints have Kafka's text format: a version, a count, and one line `topic partition offset` for each
partition. They only save work, so a damaged file is not an error. The reader gets None with a reason, and then makes
the safe choice. Without a recovery point the broker scans the whole log and does not count on any of it as flushed.
Without a high watermark it begins at the start of the log. Without a cleaner offset it cleans the whole log again.

The identity has no safe choice. With a wrong guess a node could vote twice, or serve the data of another cluster. So
`read_identity` and `check_identity` raise an error with a sentence for the operator.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from .disk.interface import Disk, DiskReader, Generation

RECOVERY_POINTS = "recovery-point-offset-checkpoint"
HIGH_WATERMARKS = "replication-offset-checkpoint"
LOG_STARTS = "log-start-offset-checkpoint"
CLEANED = "cleaner-offset-checkpoint"
IDENTITY = "meta.properties"
CLEAN_SHUTDOWN = ".kafka_cleanshutdown"
FORMAT_OF_LEVEL = {1: 2, 2: 3}  # by cluster level: the stored format of a data directory, `level` in its identity
FORMAT = max(FORMAT_OF_LEVEL.values())  # the newest format that this release reads
LEVEL = 1  # the format version of the clean-shutdown marker

PartitionKey = tuple[str, int]  # (topic, partition)


class Offsets(NamedTuple):
    """The content of a checkpoint file. If the file is missing or damaged, `offsets` is None and `reason`
    explains it.
    """

    offsets: dict[PartitionKey, int] | None
    reason: str | None


def read_offsets(reader: DiskReader, name: str) -> Offsets:
    """Return all offsets of a checkpoint file, or the reason why the file cannot be used."""
    data = _content(reader, name)
    if data is None:
        return Offsets(None, f"there is no {name}")
    try:
        return Offsets(decode_offsets(data), None)
    except ValueError as error:
        return Offsets(None, f"{name} cannot be used: {error}")


def write_offsets(disk: Disk, name: str, offsets: Mapping[PartitionKey, int]) -> Generation:
    """Replace a checkpoint file. The new content is durable when the returned generation is flushed."""
    return disk.replace(name, encode_offsets(offsets))


def encode_offsets(offsets: Mapping[PartitionKey, int]) -> bytes:
    lines = ["0", str(len(offsets))]
    lines += [f"{topic} {partition} {offset}" for (topic, partition), offset in sorted(offsets.items())]
    return ("\n".join(lines) + "\n").encode()


def decode_offsets(data: bytes) -> dict[PartitionKey, int]:
    """Parse a checkpoint file. Raises ValueError with a sentence for anything that `encode_offsets` does not write."""
    if not data.isascii() or not data.endswith(b"\n"):
        raise ValueError("it is cut off or not text")
    lines = data.decode("ascii")[:-1].split("\n")
    if lines[0] != "0":
        raise ValueError(f"it has version {lines[0][:20]!r}, expected 0")
    if len(lines) < 2 or lines[1] != str(len(lines) - 2):
        raise ValueError("it does not have as many lines as it says")
    offsets: dict[PartitionKey, int] = {}
    for line in lines[2:]:
        words = line.split(" ")
        if len(words) != 3 or not words[0] or not all(_is_number(word) for word in words[1:]):
            raise ValueError(f"it has the line {line[:60]!r}")
        key = (words[0], int(words[1]))
        if key in offsets:
            raise ValueError(f"it names {words[0]}-{words[1]} twice")
        offsets[key] = int(words[2])
    return offsets


def _is_number(word: str) -> bool:
    return word.isdecimal() and len(word) <= 19 and (word == "0" or not word.startswith("0"))


def _content(reader: DiskReader, name: str) -> bytes | None:
    size = reader.size(name)
    return None if size is None else reader.read(name, 0, size)


class DirectoryIdentity(msgspec.Struct, frozen=True):
    """The content of `meta.properties`: the cluster and the node that this data directory belongs to."""

    cluster_id: str
    node_id: int
    directory_id: str
    voters: tuple[int, ...] = ()
    level: int = FORMAT_OF_LEVEL[1]  # the stored format; it rises when the node applies a higher cluster level


class ForeignDirectory(Exception):
    """The data directory belongs to another cluster or node, or its identity cannot be read. An operator must look at
    it.
    """


def read_identity(reader: DiskReader) -> DirectoryIdentity | None:
    """Return the identity of this directory, or None if the directory is new. Raises ForeignDirectory if the file is
    damaged.
    """
    data = _content(reader, IDENTITY)
    if data is None:
        return None
    found = _properties(data)
    if found is None:
        raise ForeignDirectory(f"{IDENTITY} is damaged: put back a copy of this one file, which never changes")
    try:
        level = int(found["level"])
        if not 1 <= level <= FORMAT:
            raise ForeignDirectory(f"{IDENTITY} has level {level}, this version knows {FORMAT}: use a newer version")
        voters = tuple(int(word) for word in found["voters"].split(",") if word)
        return DirectoryIdentity(found["cluster.id"], int(found["node.id"]), found["directory.id"], voters, level)
    except (KeyError, ValueError) as error:
        raise ForeignDirectory(f"{IDENTITY} is not ours: it lacks a proper {error}") from None


def write_identity(disk: Disk, identity: DirectoryIdentity) -> Generation:
    """Write the identity. Call this only for a directory that has none, or to raise its format."""
    return disk.replace(
        IDENTITY,
        _encode_properties(
            {
                "version": "1",
                "level": str(identity.level),
                "cluster.id": identity.cluster_id,
                "node.id": str(identity.node_id),
                "directory.id": identity.directory_id,
                "voters": ",".join(map(str, identity.voters)),
            }
        ),
    )


def check_identity(found: DirectoryIdentity, *, cluster_id: str, node_id: int, voters: tuple[int, ...]) -> None:
    """Raise ForeignDirectory if the directory belongs to another cluster or node, or if the list of voters has
    changed.
    """
    if found.cluster_id != cluster_id:
        raise ForeignDirectory(f"the directory belongs to cluster {found.cluster_id}, this is cluster {cluster_id}")
    if found.node_id != node_id:
        raise ForeignDirectory(f"the directory belongs to node {found.node_id}, this is node {node_id}")
    if sorted(found.voters) != sorted(voters):
        raise ForeignDirectory(
            f"the directory was made for the controllers {sorted(found.voters)}, the config has {sorted(voters)}: "
            "the controllers of a cluster cannot be changed"
        )


class CleanShutdown(msgspec.Struct, frozen=True):
    """The marker of a clean shutdown. A node writes it as it stops, and removes it at the next start."""

    broker_epoch: int


def read_clean_shutdown(reader: DiskReader) -> CleanShutdown | None:
    """Return the marker, or None if the node did not stop cleanly or the marker cannot be read."""
    found = _properties(_content(reader, CLEAN_SHUTDOWN) or b"")
    if found is None or found.get("level") != str(LEVEL):
        return None
    epoch = found.get("broker.epoch", "")
    return CleanShutdown(int(epoch)) if epoch.removeprefix("-").isdecimal() else None


def write_clean_shutdown(disk: Disk, marker: CleanShutdown) -> Generation:
    """Write the marker. This is the last write of a node: wait for its generation before the process ends."""
    properties = {"level": str(LEVEL), "broker.epoch": str(marker.broker_epoch)}
    return disk.replace(CLEAN_SHUTDOWN, _encode_properties(properties))


def remove_clean_shutdown(disk: Disk) -> Generation:
    """Remove the marker. Wait for the generation before any other write: otherwise a later crash looks like a clean
    stop.
    """
    return disk.delete(CLEAN_SHUTDOWN)


def _encode_properties(properties: Mapping[str, str]) -> bytes:
    assert not any("\n" in value or "=" in key for key, value in properties.items())
    body = "".join(f"{key}={value}\n" for key, value in properties.items()).encode()
    return body + b"crc=" + _checksum(body)


def _properties(data: bytes) -> dict[str, str] | None:
    """Parse the lines of a properties file. Returns None if the checksum is wrong or missing."""
    body, separator, crc = data.rpartition(b"crc=")
    if not separator or crc != _checksum(body):
        return None
    try:
        lines = body.decode().splitlines()
    except UnicodeDecodeError:
        return None
    return {key: value for key, _, value in (line.partition("=") for line in lines)}


def _checksum(body: bytes) -> bytes:
    from crc32c import crc32c  # slow to import, and commands that only look for a cluster do not need it

    return b"%08x\n" % crc32c(body)
