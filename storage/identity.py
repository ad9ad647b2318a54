"""Says whose data directory this is, and whether its last process stopped cleanly: two properties files with checksums.

The identity has no safe choice. With a wrong guess a node could vote twice, or serve the data of another cluster. So
`read_identity` and `check_identity` raise an error with a sentence for the operator.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from .disk.interface import Disk, DiskReader, Generation

IDENTITY = "meta.properties"
CLEAN_SHUTDOWN = ".kafka_cleanshutdown"
FORMAT_OF_LEVEL = {1: 2, 2: 3}  # by cluster level: the stored format of a data directory, `level` in its identity
FORMAT = max(FORMAT_OF_LEVEL.values())  # the newest format that this release reads
LEVEL = 1  # the format version of the clean-shutdown marker


class DirectoryIdentity(msgspec.Struct, frozen=True):
    """The content of `meta.properties`: the cluster and the node that this data directory belongs to."""

    cluster_id: str
    node_id: int
    directory_id: str
    voters: tuple[int, ...] = ()  # the controllers of the first start; empty for a controller that joined later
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
        raise ForeignDirectory(f"{IDENTITY} is damaged: put back a copy of this one file")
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


def check_identity(found: DirectoryIdentity, *, cluster_id: str, node_id: int) -> None:
    """Raise ForeignDirectory if the directory belongs to another cluster or node."""
    if found.cluster_id != cluster_id:
        raise ForeignDirectory(f"the directory belongs to cluster {found.cluster_id}, this is cluster {cluster_id}")
    if found.node_id != node_id:
        raise ForeignDirectory(f"the directory belongs to node {found.node_id}, this is node {node_id}")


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


def _content(reader: DiskReader, name: str) -> bytes | None:
    size = reader.size(name)
    return None if size is None else reader.read(name, 0, size)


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
