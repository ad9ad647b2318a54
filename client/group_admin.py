"""The part of the admin clients for consumer groups that never waits.

Committed offsets identify topics by their ids. The functions here add topic names, end offsets and members, for people
who read the result.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ..actors.clients.admin import OffsetsLookedUp
from ..actors.clients.commands import AskAllCoordinators, AskCoordinator, LookUp
from ..actors.errors import ErrorCode
from ..actors.messages.classic_groups import LeaveGroup, LeavingMember
from ..actors.messages.describe_cluster import Described
from ..actors.messages.envelope import Partition, TopicId
from ..actors.messages.group_admin import (
    DeleteGroup,
    DescribeGroup,
    GroupDescribed,
    GroupDescription,
    GroupListing,
    GroupsListed,
    MemberDescription,
)
from ..actors.messages.offsets import (
    CommitOffsets,
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetOutcome,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from .errors import Refused, UnknownGroup, UnknownTopic
from .fetch_buffer import TopicPartition
from .internals.admin_core import AdminCore
from .internals.core import PendingRequest, Steps
from .internals.positions import Where, start_at

ANY_TERM = -1


class GroupLag(NamedTuple):
    """The lag of a group in one partition. `end` is the offset after the last committed record.

    `committed` is None if the group has not committed an offset there, and `end` is None if the partition has no
    leader; then `lag` is None too. `member` is "" if no member reads the partition. `held_at` is the last stable
    offset if an open transaction stops readers of committed records before `end`, otherwise None.
    """

    topic: str
    partition: int
    committed: int | None
    end: int | None
    lag: int | None
    member: str
    client_id: str
    host: str
    metadata: str = ""
    held_at: int | None = None


class GroupAdmin(AdminCore):
    """The requests of the admin clients about consumer groups."""

    # --- Calls of several steps

    def _group_lags(self, group: str, timeout: float) -> Steps[list[GroupLag]]:
        description = yield from self._describe_group(group, timeout)
        committed = yield from self._committed_offsets(group, timeout)
        cluster = yield from self._describe_cluster(timeout)
        places = of_interest(description, committed, cluster)
        latest = queries_at(with_leader(places, cluster), "latest")
        ends = yield from self._log_offsets(latest, timeout)
        # Asked second, so that records which arrive in between do not look like an open transaction.
        stable = yield from self._log_offsets(latest, timeout, read_committed=True)
        held = {at: offset for at, offset in stable.items() if offset < ends[at]}
        rows = lags(description, places, committed, ends)
        return [row._replace(held_at=held.get(TopicPartition(row.topic, row.partition))) for row in rows]

    def _group_offsets(self, group: str, timeout: float) -> Steps[dict[TopicPartition, int]]:
        committed = yield from self._committed_offsets(group, timeout)
        places = of_interest(None, committed, (yield from self._describe_cluster(timeout)))
        return {at: committed[partition][0] for at, partition in places.items()}

    def _set_group_offsets(
        self, group: str, offsets: Mapping[tuple[str, int], int] | Mapping[TopicPartition, int], timeout: float
    ) -> Steps[None]:
        description = yield from self._describe_cluster(timeout)
        ids = ids_of(description, list(offsets))
        wanted = {ids[at]: offset for at, offset in offsets.items()}
        yield from self._commit_offsets(group, wanted, names_of(description), timeout)

    def _plan_reset(
        self, group: str, to: Where, partitions: Sequence[tuple[str, int]] | None, timeout: float
    ) -> Steps[dict[TopicPartition, int]]:
        if partitions is None:
            partitions = list((yield from self._group_offsets(group, timeout)))
            if not partitions:
                raise UnknownGroup(f"group {group} has committed nothing: name the topics whose offsets to set")
        places = [TopicPartition(*at) for at in partitions]
        if isinstance(to, int):
            return dict.fromkeys(places, to)
        found = yield from self._log_offsets(queries_at(places, to), timeout)
        late = [at for at in places if found[at] < 0]  # no record is so recent: continue after the last one
        ends = yield from self._log_offsets(queries_at(late, "latest"), timeout)
        return {**found, **ends}

    def _reset_group(
        self, group: str, to: Where, topics: Sequence[str] | None, timeout: float
    ) -> Steps[dict[TopicPartition, int]]:
        places = None
        if topics is not None:
            places = partitions_of((yield from self._describe_cluster(timeout)), topics)
        offsets = yield from self._plan_reset(group, to, places, timeout)
        yield from self._set_group_offsets(group, offsets, timeout)
        return offsets

    def _delete_group_offsets(self, group: str, partitions: Sequence[tuple[str, int]], timeout: float) -> Steps[None]:
        description = yield from self._describe_cluster(timeout)
        ids = ids_of(description, partitions)
        yield from self._delete_offsets(group, list(ids.values()), names_of(description), timeout)

    def _remove_group_members(self, group: str, timeout: float) -> Steps[None]:
        members = (yield from self._describe_group(group, timeout)).members
        leaving = [LeavingMember(each.member, each.instance, "an admin client removed it") for each in members]
        if leaving:
            request, ms = LeaveGroup(0, group, ANY_TERM, leaving), int(timeout * 1000)
            yield from self._ask(lambda reply: AskCoordinator(reply, request, ms), timeout, lambda answer: None)

    # --- Single requests

    def _list_groups(
        self, states: Sequence[str], kinds: Sequence[str], timeout: float
    ) -> PendingRequest[list[GroupListing]]:
        def read(answer: object) -> list[GroupListing]:
            assert isinstance(answer, GroupsListed), "ListGroups is answered with GroupsListed"
            return answer.groups

        return self._ask(
            lambda reply: AskAllCoordinators(reply, list(states), list(kinds), int(timeout * 1000)), timeout, read
        )

    def _describe_group(self, group: str, timeout: float) -> PendingRequest[GroupDescription]:
        def read(answer: object) -> GroupDescription:
            assert isinstance(answer, GroupDescribed), "DescribeGroup is answered with GroupDescribed"
            assert answer.description is not None, "an answer without an error has a description"
            return answer.description

        request = DescribeGroup(0, group, ANY_TERM)
        return self._ask(lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, read)

    def _committed_offsets(self, group: str, timeout: float) -> PendingRequest[dict[Partition, tuple[int, str]]]:
        def read(answer: object) -> dict[Partition, tuple[int, str]]:
            assert isinstance(answer, OffsetsFetched), "FetchOffsets is answered with OffsetsFetched"
            real = [kept for kept in answer.offsets if kept.offset >= 0]  # Kafka clients may commit negative numbers
            return {Partition(*kept.partition): (kept.offset, kept.metadata) for kept in real}

        request = FetchOffsets(0, group, ANY_TERM)
        return self._ask(lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, read)

    def _commit_offsets(
        self, group: str, offsets: Mapping[Partition, int], names: Mapping[TopicId, str], timeout: float
    ) -> PendingRequest[None]:
        def read(answer: object) -> None:
            assert isinstance(answer, OffsetsCommitted), "CommitOffsets is answered with OffsetsCommitted"
            _check(answer.partitions, names)

        wanted = [NewOffset(partition, offset) for partition, offset in sorted(offsets.items())]
        request = CommitOffsets(0, group, ANY_TERM, "", -1, wanted)
        return self._ask(lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, read)

    def _delete_offsets(
        self, group: str, partitions: Sequence[Partition], names: Mapping[TopicId, str], timeout: float
    ) -> PendingRequest[None]:
        def read(answer: object) -> None:
            assert isinstance(answer, OffsetsDeleted), "DeleteOffsets is answered with OffsetsDeleted"
            _check(answer.partitions, names)

        request = DeleteOffsets(0, group, ANY_TERM, list(partitions))
        return self._ask(lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, read)

    def _delete_group(self, group: str, timeout: float) -> PendingRequest[None]:
        request = DeleteGroup(0, group, ANY_TERM)
        return self._ask(
            lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, lambda answer: None
        )

    def _log_offsets(
        self, queries: Mapping[tuple[str, int], int], timeout: float, *, read_committed: bool = False
    ) -> PendingRequest[dict[TopicPartition, int]]:
        def read(answer: object) -> dict[TopicPartition, int]:
            assert isinstance(answer, OffsetsLookedUp), "a lookup of offsets is answered with offsets"
            return {TopicPartition(*at): offset for at, (offset, _) in answer.found.items()}

        asked = [(topic, index, when) for (topic, index), when in queries.items()]
        return self._ask(lambda reply: LookUp(reply, asked, int(timeout * 1000), read_committed), timeout, read)


def names_of(description: Described) -> dict[TopicId, str]:
    """Return the names of all topics by id."""
    return {topic.id: topic.name for topic in description.topics}


def ids_of(description: Described, places: Sequence[tuple[str, int]]) -> dict[tuple[str, int], Partition]:
    """Find the topic ids of these partitions. Raises UnknownTopic."""
    topics = {topic.name: topic for topic in description.topics}
    found: dict[tuple[str, int], Partition] = {}
    for name, index in places:
        topic = topics.get(name)
        if topic is None:
            raise UnknownTopic(f"there is no topic {name}: create it first, or check its name")
        if not 0 <= index < len(topic.partitions):
            raise UnknownTopic(f"{name} has {len(topic.partitions)} partitions, there is no partition {index}")
        found[name, index] = Partition(topic.id, index)
    return found


def of_interest(
    group: GroupDescription | None, committed: Mapping[Partition, object], description: Described
) -> dict[TopicPartition, Partition]:
    """Return the partitions that a group reads or has committed offsets for, without those of deleted topics."""
    names = names_of(description)
    partitions = [*committed]
    for member in group.members if group is not None else ():
        partitions += [Partition(of.topic, index) for of in member.assigned for index in of.partitions]
    return {TopicPartition(names[at.topic], at.index): at for at in sorted(set(partitions)) if at.topic in names}


def with_leader(places: Iterable[TopicPartition], description: Described) -> list[TopicPartition]:
    """Return those of the partitions that have a leader. No broker can tell the end of the others."""
    led = {(topic.name, part.index) for topic in description.topics for part in topic.partitions if part.leader >= 0}
    return [at for at in places if at in led]


def lags(
    group: GroupDescription | None,
    places: Mapping[TopicPartition, Partition],
    committed: Mapping[Partition, tuple[int, str]],
    ends: Mapping[TopicPartition, int],
) -> list[GroupLag]:
    """Compute the lag of the group in each of these partitions."""
    readers: dict[Partition, MemberDescription] = {}
    for member in group.members if group is not None else ():
        readers.update((Partition(of.topic, index), member) for of in member.assigned for index in of.partitions)
    rows = []
    for at in sorted(places):
        partition = places[at]
        offset, metadata = committed.get(partition, (-1, ""))
        end, reader = ends.get(at), readers.get(partition)
        known = offset if offset >= 0 else None
        lag = max(0, end - offset) if end is not None and known is not None else None
        who = ("", "", "") if reader is None else (reader.member, reader.client_id, reader.host)
        rows.append(GroupLag(*at, known, end, lag, *who, metadata))
    return rows


def total_lag(rows: Iterable[GroupLag]) -> int | None:
    """Return the sum of the known lags of a group, or None if no lag is known."""
    known = [row.lag for row in rows if row.lag is not None]
    return sum(known) if known else None


def queries_at(places: Iterable[tuple[str, int]], at: Where) -> dict[tuple[str, int], int]:
    """Return the timestamps for a ListOffsets request: for "earliest", "latest", or a time. Raises ValueError for an
    offset.
    """
    start = start_at(at)
    if start.offset >= 0:
        raise ValueError(f"{start.offset} is already an offset: there is nothing to look up")
    return dict.fromkeys(places, start.timestamp if start.timestamp >= 0 else start.offset)


def partitions_of(description: Described, topics: Iterable[str]) -> list[TopicPartition]:
    """Return all partitions of these topics. Raises UnknownTopic."""
    known = {topic.name: len(topic.partitions) for topic in description.topics}
    for name in topics:
        if name not in known:
            raise UnknownTopic(f"there is no topic {name}: create it first, or check its name")
    return [TopicPartition(name, index) for name in topics for index in range(known[name])]


def _check(outcomes: Sequence[OffsetOutcome], names: Mapping[TopicId, str]) -> None:
    """Raise Refused for the first partition that has an error."""
    for outcome in outcomes:
        if outcome.error is not ErrorCode.NONE:
            topic, index = outcome.partition
            sentence = outcome.reason or f"{names.get(topic, topic)}-{index}: {outcome.error.name}"
            raise Refused(sentence, outcome.error)
