"""The methods of the blocking admin client for consumer groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..actors.messages.group_admin import GroupDescription, GroupListing
from .fetch_buffer import TopicPartition
from .group_admin import (
    GroupAdmin,
    GroupLag,
    queries_at,
)
from .internals.core import wait_for_steps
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
        return self._list_groups(states, kinds, timeout).wait()

    def describe_group(self, group: str, timeout: float = 30.0) -> GroupDescription:
        """Describe a group and its members. Raises UnknownGroup."""
        return self._describe_group(group, timeout).wait()

    def group_lags(self, group: str, timeout: float = 30.0) -> list[GroupLag]:
        """Return the lag of a group in each partition that it reads or has committed an offset for. Raises
        UnknownGroup.
        """
        return wait_for_steps(self._group_lags(group, timeout))

    def group_offsets(self, group: str, timeout: float = 30.0) -> dict[TopicPartition, int]:
        """Return the committed offsets of a group: for each partition, the offset of the next record to read."""
        return wait_for_steps(self._group_offsets(group, timeout))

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
        wait_for_steps(self._set_group_offsets(group, offsets, timeout))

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
        return wait_for_steps(self._plan_reset(group, to, partitions, timeout))

    def reset_group(
        self, group: str, to: Where, topics: Sequence[str] | None = None, timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Reset a group without members to "earliest", "latest", an offset, or a time. Returns the new committed
        offsets.

        `topics` None means all partitions with a committed offset. Raises the exceptions of `plan_reset` and
        `set_group_offsets`.
        """
        return wait_for_steps(self._reset_group(group, to, topics, timeout))

    def delete_group_offsets(self, group: str, partitions: Sequence[tuple[str, int]], timeout: float = 30.0) -> None:
        """Delete the committed offsets of a group for these partitions. Raises UnknownGroup, and GroupNotEmpty while a
        member is subscribed to their topic.
        """
        wait_for_steps(self._delete_group_offsets(group, partitions, timeout))

    def remove_group_members(self, group: str, timeout: float = 30.0) -> None:
        """Remove all members of a group, as if they had left. Those that still run join again. Raises UnknownGroup."""
        wait_for_steps(self._remove_group_members(group, timeout))

    def delete_group(self, group: str, timeout: float = 30.0) -> None:
        """Delete a group without members, and its offsets. Raises GroupNotEmpty or UnknownGroup."""
        self._delete_group(group, timeout).wait()

    def list_offsets(
        self, partitions: Sequence[tuple[str, int]], at: Where = "latest", timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return one offset for each partition: "earliest", "latest" (after the last committed record), or the offset
        of the first record at or after a time (-1 if there is no such record). Raises UnknownTopic.
        """
        return self._log_offsets(queries_at(partitions, at), timeout).wait()
