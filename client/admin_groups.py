"""The methods of the blocking admin client for consumer groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..actors.messages.describe_cluster import Described
from ..actors.messages.group_admin import GroupDescription, GroupListing
from .errors import UnknownGroup
from .fetch_buffer import TopicPartition
from .group_admin import (
    GroupAdmin,
    GroupLag,
    ids_of,
    lags,
    names_of,
    of_interest,
    partitions_of,
    queries_at,
    with_leader,
)
from .internals.core import PendingRequest
from .internals.positions import Where


class AdminGroups(GroupAdmin):
    """The methods of the admin client for groups. `timeout` is in seconds, and applies to each request to the cluster.

    Besides the exceptions that a method names, it may raise NoBrokers, OperationTimeout, Closed and ForkedClient.
    """

    def list_groups(
        self, states: Sequence[str] = (), kinds: Sequence[str] = (), timeout: float = 30.0
    ) -> list[GroupListing]:
        """List all groups by name, or only those in these states ("Stable", "Empty", ...) and of these kinds:
        "consumer" (KIP-848) or "classic".
        """
        return self._groups(states, kinds, timeout).wait()

    def describe_group(self, group: str, timeout: float = 30.0) -> GroupDescription:
        """Describe a group and its members. Raises UnknownGroup."""
        return self._group(group, timeout).wait()

    def group_lags(self, group: str, timeout: float = 30.0) -> list[GroupLag]:
        """Return the lag of a group in each partition that it reads or has committed an offset for. Raises
        UnknownGroup.
        """
        description = self._group(group, timeout).wait()
        committed = self._committed_offsets(group, timeout).wait()
        cluster = self._look(timeout).wait()
        places = of_interest(description, committed, cluster)
        ends = self._log_offsets(queries_at(with_leader(places, cluster), "latest"), timeout).wait()
        return lags(description, places, committed, ends)

    def group_offsets(self, group: str, timeout: float = 30.0) -> dict[TopicPartition, int]:
        """Return the committed offsets of a group: for each partition, the offset of the next record to read."""
        committed = self._committed_offsets(group, timeout).wait()
        places = of_interest(None, committed, self._look(timeout).wait())
        return {at: committed[partition][0] for at, partition in places.items()}

    def set_group_offsets(
        self,
        group: str,
        offsets: Mapping[tuple[str, int], int] | Mapping[TopicPartition, int],
        timeout: float = 30.0,
    ) -> None:
        """Set the committed offsets of a group without members. Creates the group if it does not exist.

        Raises GroupNotEmpty or NotAMember while the group has members, UnknownTopic, and ValueError for a negative
        offset.
        """
        description = self._look(timeout).wait()
        ids = ids_of(description, list(offsets))
        wanted = {ids[at]: offset for at, offset in offsets.items()}
        self._set_offsets(group, wanted, names_of(description), timeout).wait()

    def plan_reset(
        self,
        group: str,
        to: Where,
        partitions: Sequence[tuple[str, int]] | None = None,
        timeout: float = 30.0,
    ) -> dict[TopicPartition, int]:
        """Compute the offsets for a reset of a group to "earliest", "latest", an offset, or a time. Changes nothing.

        `partitions` None means all partitions with a committed offset; UnknownGroup is raised if there are none. Raises
        UnknownTopic.
        """
        if partitions is None:
            partitions = list(self.group_offsets(group, timeout))
            if not partitions:
                raise UnknownGroup(f"group {group} has committed nothing: name the topics whose offsets to set")
        places = [TopicPartition(*at) for at in partitions]
        if isinstance(to, int):
            return dict.fromkeys(places, to)
        found = self._log_offsets(queries_at(places, to), timeout).wait()
        late = [at for at in places if found[at] < 0]  # no record is so recent: continue after the last one
        ends = self._log_offsets(queries_at(late, "latest"), timeout).wait()
        return {**found, **ends}

    def reset_group(
        self, group: str, to: Where, topics: Sequence[str] | None = None, timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Reset a group without members to "earliest", "latest", an offset, or a time. Returns the new committed
        offsets.

        `topics` None means all partitions with a committed offset. Raises the exceptions of `plan_reset` and
        `set_group_offsets`.
        """
        places = None
        if topics is not None:
            places = partitions_of(self._look(timeout).wait(), topics)
        offsets = self.plan_reset(group, to, places, timeout)
        self.set_group_offsets(group, offsets, timeout)
        return offsets

    def delete_group_offsets(self, group: str, partitions: Sequence[tuple[str, int]], timeout: float = 30.0) -> None:
        """Delete the committed offsets of a group for these partitions. Raises UnknownGroup, and GroupNotEmpty while a
        member is subscribed to their topic.
        """
        description = self._look(timeout).wait()
        ids = ids_of(description, partitions)
        self._drop_offsets(group, list(ids.values()), names_of(description), timeout).wait()

    def delete_group(self, group: str, timeout: float = 30.0) -> None:
        """Delete a group without members, and its offsets. Raises GroupNotEmpty or UnknownGroup."""
        self._drop_group(group, timeout).wait()

    def list_offsets(
        self, partitions: Sequence[tuple[str, int]], at: Where = "latest", timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return one offset for each partition: "earliest", "latest" (after the last committed record), or the offset
        of the first record at or after a time (-1 if there is no such record). Raises UnknownTopic.
        """
        return self._log_offsets(queries_at(partitions, at), timeout).wait()

    def _look(self, timeout: float) -> PendingRequest[Described]:
        raise NotImplementedError
