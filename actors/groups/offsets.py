"""Commits, fetches and deletes the offsets of a group.

Commits are fenced: a member must name its current member epoch or generation. So a member that has lost its partitions
without knowing it cannot change their offsets (KIP-345, KAFKA-14499). An earlier member epoch is good for the
partitions that the member has owned since then (KIP-1251). Other clients may change offsets only while the group has no
members; simple consumers and tools that reset offsets do this.

The commits of one sender count in the order in which they were sent. Otherwise a delayed copy in the network could set
an offset back. The coordinator knows this order only during its leader epoch, so it refuses requests that name another
epoch.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping

from ..errors import ErrorCode
from ..kernel import Address, Millis
from ..messages.envelope import Partition, TopicId
from ..messages.offsets import (
    CommitOffsets,
    CommittedOffset,
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetOutcome,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from .classic_checks import mixed_member
from .consumer_protocol import CONSUMER_PROTOCOL, subscribed_topics
from .coordinator_result import CoordinatorResult, GroupRequestRefused
from .records import ClassicValue, Entry, Member, OffsetKey, OffsetValue
from .state import Group
from .topics import Topics

MAX_OFFSETS = 50_000
"""The most partitions in one commit, which must fit into one batch of the offsets topic."""

MAX_GROUP_OFFSETS = 100_000
"""The most partitions for which one group may have offsets, since one answer lists them all."""

MAX_SENDERS = 10_000
"""The number of senders whose order one coordinator remembers. It forgets the least recently active ones first."""


class Order:
    """The highest sequence number of each sender. A request with a lower or equal number is a delayed copy."""

    def __init__(self, limit: int = MAX_SENDERS) -> None:
        self._limit = limit
        self._newest: OrderedDict[tuple[str, ...], int] = OrderedDict()

    def late(self, sender: tuple[str, ...], sequence: int) -> bool:
        """Whether this request is a delayed copy. -1: the sender does not number its requests."""
        if sequence < 0:
            return False
        if sequence <= self._newest.get(sender, -1):
            return True
        self._newest[sender] = sequence
        self._newest.move_to_end(sender)
        if len(self._newest) > self._limit:
            self._newest.popitem(last=False)
        return False


# --- Commit ---


def commit(
    group: Group, sender: Address, request: CommitOffsets, topics: Topics, wall: Millis, metadata_chars: int
) -> CoordinatorResult:
    """Store the committed offsets of a group. The caller has checked that the sender may commit (`check_committer`)."""
    offsets, outcomes = checked_offsets(group, request.offsets, topics, wall, metadata_chars)
    entries = [Entry(OffsetKey(group.name, *partition), value) for partition, value in offsets]
    if group.transactional:  # the later commit wins
        entries += group.transactional_to_forget(dict(offsets).__contains__)
    return CoordinatorResult(entries, [(sender, OffsetsCommitted(request.id, ErrorCode.NONE, "", outcomes))])


def checked_offsets(
    group: Group, offsets: list[NewOffset], topics: Topics, wall: Millis, metadata_chars: int
) -> tuple[list[tuple[Partition, OffsetValue]], list[OffsetOutcome]]:
    """Return the offsets that may be stored, and the outcome of each new offset. Raises `GroupRequestRefused`."""
    if len(offsets) > MAX_OFFSETS:
        reason = f"A commit has at most {MAX_OFFSETS} partitions, this one has {len(offsets)}."
        raise GroupRequestRefused(ErrorCode.INVALID_COMMIT_OFFSET_SIZE, reason)
    accepted: list[tuple[Partition, OffsetValue]] = []
    outcomes: list[OffsetOutcome] = []
    coming = group.transactional_partitions().difference(group.offsets) if group.transactional else ()
    room = MAX_GROUP_OFFSETS - len(group.offsets) - len(coming)
    for new in offsets:
        partition = Partition(*new.partition)
        outcome = _check_offset(new, partition, topics, metadata_chars)
        if outcome is None and partition not in group.offsets and partition not in coming:
            room -= 1
            if room < 0:
                reason = f"Group {group.name} has offsets of {MAX_GROUP_OFFSETS} partitions already: delete some."
                outcome = OffsetOutcome(partition, ErrorCode.INVALID_COMMIT_OFFSET_SIZE, reason)
        outcomes.append(outcome or OffsetOutcome(partition))
        if outcome is None:
            accepted.append((partition, OffsetValue(new.offset, new.leader_epoch, new.metadata, wall)))
    return accepted, outcomes


def _check_offset(new: NewOffset, partition: Partition, topics: Topics, metadata_chars: int) -> OffsetOutcome | None:
    if not topics.has(partition):
        known = topics.by_id.get(partition.topic)
        what = f"no topic with the id {partition.topic}" if known is None else f"no {known.name}-{partition.index}"
        return OffsetOutcome(partition, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is {what}.")
    name = f"{topics.name(partition.topic)}-{partition.index}"
    if new.offset < 0 and not new.may_be_negative:
        reason = f"{new.offset} cannot be the next offset of {name}: offsets begin at 0."
        return OffsetOutcome(partition, ErrorCode.OFFSET_OUT_OF_RANGE, reason)
    if len(new.metadata) > metadata_chars:
        reason = f"The metadata of an offset has at most {metadata_chars} characters, this has {len(new.metadata)}."
        return OffsetOutcome(partition, ErrorCode.OFFSET_METADATA_TOO_LARGE, reason)
    return None


def check_committer(group: Group, request: CommitOffsets) -> None:
    """Raise `GroupRequestRefused` if this sender may not change the group's offsets now. Members of classic groups are
    checked elsewhere.
    """
    if group.size == 0:
        if request.epoch >= 0 and request.member:
            reason = f"{request.member} is not a member of group {group.name}, which has no members."
            raise GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)
        if request.epoch >= 0:
            raise GroupRequestRefused(
                ErrorCode.ILLEGAL_GENERATION, f"Group {group.name} has no generation {request.epoch}."
            )
        return
    if not request.member and request.epoch < 0:
        members = "a member" if group.size == 1 else f"{group.size} members"
        reason = f"Group {group.name} has {members}: stop its consumers first, since only members may commit now."
        raise GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)
    _check_member(group, request)


def _check_member(group: Group, request: CommitOffsets | FetchOffsets) -> None:
    """Raise `GroupRequestRefused` if the sender is not a member with a valid member epoch."""
    member = None if group.consumer is None else group.consumer.members.get(request.member)
    if member is None:
        reason = f"{request.member} is not a member of group {group.name}: join the group."
        raise GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)
    if group.consumer is not None and member.classic is not None:
        if isinstance(request, CommitOffsets):
            mixed_member(group.consumer, request, request.epoch)
    elif isinstance(request, CommitOffsets) and request.classic_only:
        reason = f"{request.member} uses the consumer protocol, which needs version 9 of OffsetCommit."
        raise GroupRequestRefused(ErrorCode.UNSUPPORTED_VERSION, reason)
    elif member.epoch != request.epoch and not _commits_kept_partitions(member, request):
        reason = f"{request.member} is in member epoch {member.epoch} and not {request.epoch}."
        raise GroupRequestRefused(ErrorCode.STALE_MEMBER_EPOCH, reason)


def _commits_kept_partitions(member: Member, request: CommitOffsets | FetchOffsets) -> bool:
    if not isinstance(request, CommitOffsets) or not 0 < request.epoch < member.epoch:
        return False
    return all(member.has_owned(_partition(new.partition), request.epoch) for new in request.offsets)


# --- Fetch ---


def fetch(group: Group, stored: Mapping[Partition, OffsetValue], request: FetchOffsets) -> OffsetsFetched:
    """Answer with offsets from `stored`. An unknown group or partition has no offset, which is not an error.

    The member id and epoch are checked only for groups of the heartbeat protocol, as in Kafka: franz-go also sends them
    for members of classic groups.
    """
    if request.member and request.epoch >= 0 and group.classic is None:
        _check_member(group, request)
    wanted = sorted(stored) if request.partitions is None else request.partitions
    if len(wanted) > MAX_GROUP_OFFSETS:
        raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, f"A request has at most {MAX_GROUP_OFFSETS} partitions.")
    unstable = group.transactional_partitions() if group.transactional and request.require_stable else ()
    offsets = []
    for partition in map(_partition, wanted):
        value = stored.get(partition)
        if partition in unstable:
            offsets.append(CommittedOffset(partition, ErrorCode.UNSTABLE_OFFSET_COMMIT))
        elif value is None:
            offsets.append(CommittedOffset(partition))
        else:
            kept = CommittedOffset(partition, ErrorCode.NONE, value.offset, value.leader_epoch, value.metadata)
            offsets.append(kept)
    return OffsetsFetched(request.id, ErrorCode.NONE, "", offsets)


def _partition(partition: Partition) -> Partition:
    return Partition(*partition)


# --- Delete ---


def delete(group: Group, sender: Address, request: DeleteOffsets, topics: Topics) -> CoordinatorResult:
    """Delete offsets of partitions that no member reads."""
    if not group.known:
        raise GroupRequestRefused(ErrorCode.GROUP_ID_NOT_FOUND, f"There is no group {request.group}.")
    read = subscribed(group, topics)
    if read is None:
        raise GroupRequestRefused(ErrorCode.NON_EMPTY_GROUP, f"Group {group.name} has members: stop them first.")
    entries: list[Entry] = []
    outcomes: list[OffsetOutcome] = []
    for partition in map(_partition, request.partitions):
        name = topics.name(partition.topic)
        if name in read:
            reason = f"Members of group {group.name} read {name}: stop them first."
            outcomes.append(OffsetOutcome(partition, ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC, reason))
            continue
        outcomes.append(OffsetOutcome(partition))
        if partition in group.offsets:
            entries.append(Entry(OffsetKey(group.name, *partition), None))
    deleted = {outcome.partition for outcome in outcomes if outcome.error is ErrorCode.NONE}
    entries += group.transactional_to_forget(deleted.__contains__)
    return CoordinatorResult(entries, [(sender, OffsetsDeleted(request.id, ErrorCode.NONE, "", outcomes))])


def of_topics(group: Group, gone: set[TopicId]) -> list[Entry]:
    """Return the records that delete the offsets of these topics."""
    entries = [Entry(OffsetKey(group.name, *partition), None) for partition in group.offsets if partition.topic in gone]
    return entries + group.transactional_to_forget(lambda partition: partition.topic in gone)


# --- Subscriptions ---


def subscribed(group: Group, topics: Topics) -> set[str] | None:
    """Return the names of the topics that members read; None if this is not known."""
    if group.consumer is not None:
        members = group.consumer.members.values()
        patterns = dict.fromkeys((member.pattern, member.identity) for member in members if member.pattern)
        if not all(topics.patterns.search(pattern) for pattern, _ in patterns):
            return None
        return set().union(*(member.topics for member in members), *(topics.matching(*each) for each in patterns))
    if group.classic is None or not group.classic.members:
        return set()
    return _classic_subscription(group.classic)


def _classic_subscription(classic: ClassicValue) -> set[str] | None:
    """Return the subscribed topics of a classic group; None if they are not known. Members of the type "consumer" list
    their topics in their metadata, in the format of all Kafka clients.
    """
    if classic.protocol_type != CONSUMER_PROTOCOL:
        return None
    topics: set[str] = set()
    for member in classic.members:
        known = [protocol for protocol in member.protocols if protocol.name == classic.protocol]
        names = subscribed_topics(known[0].metadata) if known else None
        if names is None:
            return None
        topics.update(names)
    return topics
