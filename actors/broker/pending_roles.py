"""Applies role changes from the metadata in small slices.

One decision may change thousands of partitions, for example when a broker fails or a large topic is created. A role
change takes up to a millisecond, because the broker creates a directory or writes an epoch. During this time the broker
sends no heartbeats and answers no requests. So it applies the changes in slices, and handles other messages in between.

A waiting partition is in the same state as if the metadata had arrived later, which every broker must handle anyway.
The changes have this order:

- replicas to remove, because another topic with the same name may need their directories
- internal topics, because whole groups wait for their coordinators, and these for their followers
- partitions that this broker will lead, because their producers wait
- all others

If a request arrives for a waiting partition, its role changes at once, before the request is handled
(`RoleChanges.apply_for`). Only a new log still waits for the removals.

So while one input is handled, a partition has either the old role or the new one. Requests that were already waiting,
such as a delayed read or the records of a coordinator in this node, are still served in the old role. They learn of the
new role when it is the partition's turn.
"""

from __future__ import annotations

from collections.abc import Iterable

from ..kernel import Timer
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import INTERNAL_TOPICS


class RolesTimer(Timer, frozen=True):
    """There are more role changes to apply."""


class PendingRoles:
    """The partitions whose role may have changed, ordered by urgency, each listed once."""

    def __init__(self, me: int, at_once: int) -> None:
        self._me = me
        self._roles_per_turn = at_once
        self._removed: dict[Partition, None] = {}
        self._internal: dict[Partition, None] = {}  # of internal topics
        self._to_lead: dict[Partition, None] = {}
        self._to_follow: dict[Partition, None] = {}
        self._queues_by_priority = (self._removed, self._internal, self._to_lead, self._to_follow)

    def __bool__(self) -> bool:
        return any(self._queues_by_priority)

    @property
    def removes(self) -> bool:
        """Whether a removal waits."""
        return bool(self._removed)

    def add(self, partitions: Iterable[Partition], image: MetadataImage) -> None:
        """Add partitions whose metadata has changed."""
        for partition in partitions:
            self.settle(partition)
            state = image.partitions.get(partition)
            if state is None or self._me not in state.replicas:
                self._removed[partition] = None
            elif image.topics[partition.topic].name in INTERNAL_TOPICS:
                self._internal[partition] = None
            elif state.leader == self._me:
                self._to_lead[partition] = None
            else:
                self._to_follow[partition] = None

    def settle(self, partition: Partition) -> bool:
        """Remove a partition. Return False if it was not waiting."""
        for waiting in self._queues_by_priority:
            if partition in waiting:
                del waiting[partition]
                return True
        return False

    def drain(self) -> list[Partition]:
        """Remove and return the next partitions whose roles are to be changed."""
        slice_: list[Partition] = []
        for waiting in self._queues_by_priority:
            chosen = [
                partition for partition, _ in zip(waiting, range(self._roles_per_turn - len(slice_)), strict=False)
            ]
            for partition in chosen:
                del waiting[partition]
            slice_ += chosen
        return slice_
