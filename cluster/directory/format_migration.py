"""Brings the data directory of a node from stored format 1 to format 2, before the node starts.

In format 1, snapshots had Kafka's file names and another content, so Kafka's tools took them for damaged. Format 2 has
the same files under names of our own.

`meta.properties` gets the new number last, when all other changes are durable. So the next start finishes an
interrupted migration. Earlier versions refuse the new number.

Later formats come with a cluster level, while the node runs (`actors.levels`).
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from ...actors.metadata import snapshot
from ...actors.quorum.log import DIRECTORY as METADATA_LOG
from ...storage.disk.interface import Disk, DiskFull, Flushable, OutOfDescriptors, StorageError, flush_now
from ...storage.identity import FORMAT_OF_LEVEL, read_identity, write_identity
from ...storage.log.segment import FORMAT_1_SNAPSHOT_SUFFIX, SNAPSHOT_SUFFIX


def migrate(disk: Flushable) -> None:
    """Migrate a locked data directory, if it needs that. Raises StorageError, ForeignDirectory."""
    identity = read_identity(disk)
    if identity is None or identity.level >= FORMAT_OF_LEVEL[1]:
        return
    _rename_snapshots(disk, snapshot.DIRECTORY, ".checkpoint", snapshot.SUFFIX)
    for directory in (METADATA_LOG, *disk.list("")):
        try:
            _rename_snapshots(disk, directory.removesuffix("/"), FORMAT_1_SNAPSHOT_SUFFIX, SNAPSHOT_SUFFIX)
        except (DiskFull, OutOfDescriptors):
            raise
        except StorageError:
            # One partition must not stop the node. Without snapshots, a log reads the producer states from its batches.
            continue
    flush_now(disk)
    write_identity(disk, replace(identity, level=FORMAT_OF_LEVEL[1]))
    flush_now(disk)


def _rename_snapshots(disk: Disk, directory: str, old: str, new: str) -> None:
    for name in disk.list(directory):
        found = re.fullmatch(r"(\d{20}(?:-\d{10})?)(\.\w+)", name)
        if found is None:
            continue
        path, target = f"{directory}/{name}", f"{directory}/{found[1]}{new}"
        if found[2] == new:  # an interrupted migration has renamed it, perhaps without a flush
            disk.replace(path, disk.read(path, 0, disk.size(path) or 0))
        elif found[2] == old:
            disk.delete(target)  # an earlier version may have run again after the interruption
            disk.rename(path, target)
