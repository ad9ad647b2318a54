"""The part of a consumer in a group that never waits: it handles rebalances and sends commits.

Whenever the application asks for records, the blocking or asyncio consumer first calls `_note_poll`. Then it handles
each rebalance from `_next_rebalance`: it calls or awaits the callback, and then calls `_rebalanced`, even if the
callback raised.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import NamedTuple, cast

from ...actors.clients.commands import (
    ChunksConsumed,
    CommitPositions,
    LookUpCommitted,
    Membership,
    Polled,
    ReadMembership,
    Release,
)
from ...actors.errors import ErrorCode
from ..errors import NotAMember
from ..fetch_buffer import ConsumerRecord, FetchBuffer, PartitionBuffer, TopicPartition
from .core import ClientCore, PendingRequest
from .group_fetch_buffer import GroupFetchBuffer, GroupOptions, Rebalance, RebalanceCallback, RebalanceKind

CLOSE_TIMEOUT = 5.0
"""Seconds that closing a consumer in a group may take for the last commit and for leaving, if the coordinator does not
answer.
"""


class ReadPositions(NamedTuple):
    """Positions for a transaction. A partition gets a new buffer with each assignment."""

    offsets: dict[TopicPartition, int]
    buffers: dict[TopicPartition, PartitionBuffer]


class RebalanceHandling(ClientCore):
    """The group methods of a consumer. Without a group they do nothing."""

    _fetch_buffer: FetchBuffer
    _group: GroupOptions | None  # None: the consumer has no group
    _ready: deque[ConsumerRecord]

    def _next_offset(self, place: TopicPartition) -> int:
        raise NotImplementedError

    # --- Polls ---

    def _note_poll(self) -> None:
        """Note that the application asks for records, so it has processed the records of earlier polls. Commit if it is
        time.
        """
        group = self._group
        if group is None or group.handling:
            return
        if group.polled():
            self._runtime.tell(Polled())
        if group.commit_is_due():
            self._commit_silently()

    def _commit_silently(self) -> None:
        group = self._group
        assert group is not None, "a consumer that commits has a group"
        positions = {at: offset for at, offset in self._positions().items() if group.committed.get(at) != offset}
        if positions:
            group.committed.update(positions)
            self._runtime.tell(CommitPositions(None, _offsets_to_commit(positions), int(CLOSE_TIMEOUT * 1000)))

    def _positions(self) -> dict[TopicPartition, int]:
        """Return the positions of all partitions that this consumer reads, if they are known."""
        with self._fetch_buffer.changed:
            positions = {at: self._next_offset(at) for at in sorted(self._fetch_buffer.partitions)}
        return {at: offset for at, offset in positions.items() if offset >= 0}

    # --- Rebalances ---

    def _rebalancing(self) -> bool:
        """Return whether a rebalance must be handled before the application gets more records."""
        fetch_buffer = self._fetch_buffer
        return isinstance(fetch_buffer, GroupFetchBuffer) and bool(fetch_buffer.rebalances)

    def _suspended(self) -> bool:
        """Return whether the application must not get records until the coordinator has answered."""
        fetch_buffer = self._fetch_buffer
        return isinstance(fetch_buffer, GroupFetchBuffer) and fetch_buffer.suspended

    def _next_rebalance(self) -> tuple[Rebalance, RebalanceCallback | None] | None:
        """Return the next rebalance and its callback. The caller must call `_rebalanced` afterwards.

        Returns None if there is no rebalance, or if one is being handled.
        """
        group, fetch_buffer = self._group, self._fetch_buffer
        if (
            group is None
            or group.handling
            or not isinstance(fetch_buffer, GroupFetchBuffer)
            or not fetch_buffer.rebalances
        ):
            return None
        rebalance = fetch_buffer.rebalances[0]
        if rebalance.change is RebalanceKind.ASSIGNED:
            with fetch_buffer.changed:
                fetch_buffer.install(rebalance)
        elif rebalance.change is RebalanceKind.LOST:
            self._drop(rebalance)
        group.handling = True
        return rebalance, group.callbacks[rebalance.change]

    def _rebalanced(self, rebalance: Rebalance) -> None:
        """Finish a rebalance after its callback. For revoked partitions, commit the positions and release the
        partitions.
        """
        group, fetch_buffer = self._group, self._fetch_buffer
        assert group is not None, "a consumer that rebalances has a group"
        assert isinstance(fetch_buffer, GroupFetchBuffer), "a consumer with a group has a GroupFetchBuffer"
        group.handling = False
        if rebalance.change is RebalanceKind.REVOKED:
            positions = self._positions() if group.auto_commit else {}
            offsets: dict[tuple[str, int], int] = {at: positions[at] for at in rebalance.places if at in positions}
            self._drop(rebalance)
            self._runtime.tell(Release(list(rebalance.places), offsets))
        with fetch_buffer.changed:
            fetch_buffer.rebalances.popleft()
            fetch_buffer.notify()

    def _drop(self, rebalance: Rebalance) -> None:
        """Stop reading these partitions, and drop their buffered records."""
        fetch_buffer, group = self._fetch_buffer, self._group
        assert group is not None, "a consumer that rebalances has a group"
        places = set(rebalance.places)
        with fetch_buffer.changed:
            group.interrupted = group.interrupted or any(map(self._has_uncommitted, places))
            if fetch_buffer.current in places:
                self._ready.clear()
                fetch_buffer.current = None
            old = [chunk for chunk in fetch_buffer.chunks if (chunk.topic, chunk.partition) in places]
            for chunk in old:
                fetch_buffer.chunks.remove(chunk)
            for at in rebalance.places:
                fetch_buffer.partitions.pop(at, None)
                group.committed.pop(at, None)
        freed = sum(chunk.size for chunk in old)
        if freed:
            self._runtime.tell(ChunksConsumed(freed))

    # --- Commits ---

    def _commit(self, offsets: Mapping[tuple[str, int], int] | None, timeout: float) -> PendingRequest[None]:
        group = self._in_group()
        wanted = self._positions() if offsets is None else {TopicPartition(*at): o for at, o in offsets.items()}
        group.committed.update(wanted)
        to_commit = _offsets_to_commit(wanted)
        return self._ask(lambda reply: CommitPositions(reply, to_commit, int(timeout * 1000)), timeout, _nothing)

    def _committed(
        self, partitions: Sequence[tuple[str, int]], timeout: float
    ) -> PendingRequest[dict[TopicPartition, int | None]]:
        self._in_group()
        return self._ask(lambda reply: LookUpCommitted(reply, list(partitions), int(timeout * 1000)), timeout, _offsets)

    # --- Commits in a transaction ---

    def _has_uncommitted(self, at: TopicPartition) -> bool:
        """Whether the application has got records of a partition after its last commit. The caller holds the lock."""
        assert self._group is not None, "a consumer that commits has a group"
        place = self._fetch_buffer.partitions.get(at)
        if place is None:
            return False
        taken = self._next_offset(at) if self._fetch_buffer.current == at else place.taken
        return taken > self._group.committed.get(at, place.first)

    def _read_positions(self) -> ReadPositions:
        if self._in_group().auto_commit:
            raise ValueError("a consumer whose offsets a transaction commits needs auto_commit=False")
        offsets = self._positions()
        return ReadPositions(offsets, {at: self._fetch_buffer.partitions[at] for at in offsets})

    def _membership(self, timeout: float) -> PendingRequest[Membership]:
        return self._ask(lambda reply: ReadMembership(reply.set), timeout, lambda answer: cast(Membership, answer))

    def _need_unchanged(self, positions: ReadPositions, member: Membership) -> None:
        """Raise NotAMember unless these positions cover all records that the application has got, and are of partitions
        that the member has owned all the time. Otherwise another member may process the same records.
        """
        fetch_buffer = self._fetch_buffer
        assert isinstance(fetch_buffer, GroupFetchBuffer), "a consumer with a group has a GroupFetchBuffer"
        with fetch_buffer.changed:
            lost = any(rebalance.change is RebalanceKind.LOST for rebalance in fetch_buffer.rebalances)
            kept = all(fetch_buffer.partitions.get(at) is place for at, place in positions.buffers.items())
        if lost or not kept or self._in_group().interrupted or not member.partitions.keys() >= positions.offsets.keys():
            sentence = "the group has taken partitions from the consumer while it processed their records"
            raise NotAMember(sentence, ErrorCode.STALE_MEMBER_EPOCH)

    def _positions_committed(self, positions: ReadPositions) -> None:
        if self._group is not None:
            self._group.committed.update(positions.offsets)

    def _in_group(self) -> GroupOptions:
        self._guard.check()
        if self._group is None:
            raise ValueError("this consumer is in no group: give it one (group=...) to commit offsets")
        return self._group


def _offsets_to_commit(positions: Mapping[TopicPartition, int]) -> dict[tuple[str, int], tuple[int, str]]:
    return {at: (offset, "") for at, offset in positions.items()}


def _nothing(answer: object) -> None:
    """A commit has no result."""


def _offsets(answer: object) -> dict[TopicPartition, int | None]:
    assert isinstance(answer, dict), "a lookup of offsets is answered with offsets"
    return {TopicPartition(*at): offset if offset >= 0 else None for at, (offset, _) in answer.items()}
