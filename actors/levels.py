"""The cluster level, which lets nodes of two releases work together, and lets the older release return.

A cluster has one level. It is 1 until the metadata log has a `LevelRaised` record, and it never falls. Each release
knows the levels up to its `HIGHEST_LEVEL`, and names that number in every envelope. The active controller raises the
level only if all nodes know it (`controller.level_changes`).

A node sends or stores an item that an earlier release cannot read only from the level of that item:

    a metadata record   `MetadataRecord.since_level`: the controller does not write it below this level
    a message           `Message.since_level`: send it only if the cluster has this level, or the peer knows it. Native
                        clients may be older than the cluster, so for them only `Levels.of` counts
    an error code       `errors.LATER_ERRORS`: a peer that does not know the code gets an older one
    a file, or a record of a group
                        write it only if `Levels.stored` has reached its level
    a Kafka API         `supported_apis.SINCE_LEVEL`: below this level it is neither advertised nor served

A new field at the end of a struct needs no level, if an earlier release may ignore it.
"""

from __future__ import annotations

from msgspec.structs import replace

from ..storage.disk.interface import Disk, DiskFull, Generation, OutOfDescriptors
from ..storage.identity import FORMAT_OF_LEVEL, read_identity, write_identity

FIRST_RELEASE = {1: "0.2.0", 2: "0.3.0"}
"""For each level, the first release that knows it."""

HIGHEST_LEVEL = max(FIRST_RELEASE)


class Levels:
    """The levels that one node knows: its own highest one, those of its peers, and that of its data directory."""

    def __init__(self, endpoint: str, highest: int = HIGHEST_LEVEL) -> None:
        self.highest = highest
        self.peers: dict[str, int] = {}  # by endpoint and by route: the level in the last envelope
        self._endpoint = endpoint
        self._written = 1  # the level whose format was written to `meta.properties`
        self._durable = 1  # the same, but certain to survive a power failure
        self._generation = Generation(0)  # the flush that makes `_written` durable

    def of(self, node: str) -> int:
        """Return the highest level that a node or route knows; 1 if no message has come from there."""
        return self.highest if node == self._endpoint else self.peers.get(node, 1)

    def store(self, level: int, disk: Disk) -> None:
        """The node has applied this cluster level: mark its data directory, so that earlier releases refuse it."""
        if level <= self._written:
            return
        try:
            identity = read_identity(disk)
            if identity is not None and identity.level < FORMAT_OF_LEVEL[level]:
                self._generation = write_identity(disk, replace(identity, level=FORMAT_OF_LEVEL[level]))
        except (DiskFull, OutOfDescriptors):
            return  # the next call tries again, and the files of this level wait meanwhile
        self._written = level

    def stored(self, disk: Disk) -> int:
        """Return the highest level whose files may be written: the data directory is durably marked with it."""
        if disk.synced >= self._generation:
            self._durable = self._written
        return self._durable
