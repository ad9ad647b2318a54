"""The methods of the asyncio admin client for consumer groups."""

# The methods need their own `timeout`, because they also send it to the cluster. `asyncio.timeout` around a call would
# not do that.
# ruff: noqa: ASYNC109

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..actors.messages.group_admin import GroupDescription, GroupListing
from .fetch_buffer import TopicPartition
from .group_admin import (
    GroupAdmin,
    GroupLag,
    queries_at,
)
from .internals.asyncio_bridge import OnLoop
from .internals.positions import Where


class AsyncAdminGroups(GroupAdmin, OnLoop):
    """The methods of the admin client for groups. `timeout` is in seconds, and applies to each request to the cluster.

    Besides the exceptions that a method names, it may raise NoBrokers, OperationTimeout, Closed and ForkedClient.
    """

    async def list_groups(
        self, states: Sequence[str] = (), kinds: Sequence[str] = (), timeout: float = 30.0
    ) -> list[GroupListing]:
        """List all groups by name, or only those in these states ("Stable", "Empty", ...) and of these kinds:
        "consumer" (KIP-848) or "classic".
        """
        return await self._bridge.answer(self._list_groups(states, kinds, timeout))

    async def describe_group(self, group: str, timeout: float = 30.0) -> GroupDescription:
        """Describe a group and its members. Raises UnknownGroup."""
        return await self._bridge.answer(self._describe_group(group, timeout))

    async def group_lags(self, group: str, timeout: float = 30.0) -> list[GroupLag]:
        """Return the lag of a group in each partition that it reads or has committed an offset for. Raises
        UnknownGroup.
        """
        return await self._bridge.steps(self._group_lags(group, timeout))

    async def group_offsets(self, group: str, timeout: float = 30.0) -> dict[TopicPartition, int]:
        """Return the committed offsets of a group: for each partition, the offset of the next record to read."""
        return await self._bridge.steps(self._group_offsets(group, timeout))

    async def set_group_offsets(
        self, group: str, offsets: Mapping[tuple[str, int], int] | Mapping[TopicPartition, int], timeout: float = 30.0
    ) -> None:
        """Set the committed offsets of a group without members. Creates the group if it does not exist.

        Raises GroupNotEmpty or NotAMember while the group has members, UnknownTopic, and ValueError for a negative
        offset.
        """
        await self._bridge.steps(self._set_group_offsets(group, offsets, timeout))

    async def plan_reset(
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
        return await self._bridge.steps(self._plan_reset(group, to, partitions, timeout))

    async def reset_group(
        self, group: str, to: Where, topics: Sequence[str] | None = None, timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Reset a group without members to "earliest", "latest", an offset, or a time. Returns the new committed
        offsets.

        `topics` None means all partitions with a committed offset. Raises the exceptions of `plan_reset` and
        `set_group_offsets`.
        """
        return await self._bridge.steps(self._reset_group(group, to, topics, timeout))

    async def delete_group_offsets(
        self, group: str, partitions: Sequence[tuple[str, int]], timeout: float = 30.0
    ) -> None:
        """Delete the committed offsets of a group for these partitions. Raises UnknownGroup, and GroupNotEmpty while a
        member is subscribed to their topic.
        """
        await self._bridge.steps(self._delete_group_offsets(group, partitions, timeout))

    async def remove_group_members(self, group: str, timeout: float = 30.0) -> None:
        """Remove all members of a group, as if they had left. Those that still run join again. Raises UnknownGroup."""
        await self._bridge.steps(self._remove_group_members(group, timeout))

    async def delete_group(self, group: str, timeout: float = 30.0) -> None:
        """Delete a group without members, and its offsets. Raises GroupNotEmpty or UnknownGroup."""
        await self._bridge.answer(self._delete_group(group, timeout))

    async def list_offsets(
        self, partitions: Sequence[tuple[str, int]], at: Where = "latest", timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return one offset for each partition: "earliest", "latest" (after the last committed record), or the offset
        of the first record at or after a time (-1 if there is no such record). Raises UnknownTopic.
        """
        return await self._bridge.answer(self._log_offsets(queries_at(partitions, at), timeout))
