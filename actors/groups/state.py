"""The state of all groups of a coordinator. It depends only on the applied records.

A group has offsets, and may use one of two protocols: the heartbeat protocol (`consumer`) or the classic one
(`classic`). `migration` converts one into the other. Sessions, waiting requests and running rebalances are
not part of this state: each coordinator has its own, and starts without them in each leader epoch.
"""

from __future__ import annotations

from collections.abc import Callable, MutableMapping
from typing import TypeVar

from ..messages.envelope import Partition, TopicId
from .overlay import Overlay
from .records import (
    ClassicKey,
    ClassicValue,
    EndedKey,
    EndedValue,
    Entry,
    GroupKey,
    GroupValue,
    Member,
    MemberKey,
    MemberState,
    OffsetKey,
    OffsetValue,
    TransactionalKey,
    TransactionalValue,
    decode_entries,
)

K = TypeVar("K")


class ConsumerGroup:
    """The members of a group of the heartbeat protocol (KIP-848), and the owner of each partition.

    All counts over members are updated with each change. So the cost of changing a member depends only on this member's
    partitions, not on the size of the group.
    """

    def __init__(self, value: GroupValue) -> None:
        self.value = value
        self.members: MutableMapping[str, Member] = {}  # the oldest first, unless `sorted` is False
        # The member that was assigned a partition and has not given it up.
        self.owners: MutableMapping[Partition, str] = {}
        self.targets: MutableMapping[Partition, str] = {}  # the member whose target contains a partition
        self.static: MutableMapping[str, str] = {}  # static name -> member id
        self.assignors: MutableMapping[str, int] = {}  # how many members prefer each assignor
        self.classic_members = 0  # how many members use the classic protocol
        self.protocols: MutableMapping[str, int] = {}  # how many of them support each classic protocol
        self.sorted = True  # whether `members` is in the order of joining
        self._stable_at: MutableMapping[int, int] = {}  # how many members are stable in each member epoch
        self._youngest = 0  # the highest `joined` of any member

    @property
    def stable(self) -> bool:
        """Whether every member owns all partitions that the newest assignment gives it."""
        epoch = self.value.epoch
        return epoch == self.value.assignment_epoch and self._stable_at.get(epoch, 0) == len(self.members)

    def oldest_first(self) -> list[str]:
        """Return the names of all members, the oldest first."""
        if self.sorted:
            return list(self.members)
        return [name for name, _ in sorted(self.members.items(), key=_age)]

    def planners(self) -> list[str]:
        """Return the members that can be asked to compute an assignment, the oldest first."""
        if self.classic_members == len(self.members):
            return []
        return [name for name in self.oldest_first() if self.members[name].classic is None]

    def put(self, name: str, member: Member) -> frozenset[Partition]:
        """Store a member. Return the partitions that it owned before and does not own any more."""
        before = self.members.get(name)
        self.members[name] = member
        if before is None:
            self._place(member)
            had: frozenset[Partition] = frozenset()
            aimed = had
        else:
            had, aimed = before.assigned | before.revoking, before.target
            self._count(before, -1)
        self._count(member, 1)
        has = member.assigned | member.revoking
        self._give(self.owners, name, had, has)
        if member.target is not aimed:
            self._give(self.targets, name, aimed, member.target)
        if member.instance:
            self.static[member.instance] = name
        return had - has

    def remove(self, name: str) -> frozenset[Partition]:
        """Remove a member. Return the partitions that it owned."""
        member = self.members.get(name)
        nothing: frozenset[Partition] = frozenset()
        if member is None:
            return nothing
        del self.members[name]
        self._count(member, -1)
        had = member.assigned | member.revoking
        self._give(self.owners, name, had, nothing)
        self._give(self.targets, name, member.target, nothing)
        if self.static.get(member.instance) == name:
            del self.static[member.instance]
        return had

    def draft(self) -> ConsumerGroup:
        """Return a copy for tentative changes. This group stays as it is."""
        other = ConsumerGroup(self.value)
        other.members, other.owners, other.targets = Overlay(self.members), Overlay(self.owners), Overlay(self.targets)
        other.static, other.assignors = Overlay(self.static), Overlay(self.assignors)
        other.sorted, other._stable_at, other._youngest = self.sorted, Overlay(self._stable_at), self._youngest
        other.classic_members, other.protocols = self.classic_members, Overlay(self.protocols)
        return other

    def _place(self, member: Member) -> None:
        """Keep the members ordered by age. A new member is usually the youngest, unless it replaces another one or
        comes from a compacted log.
        """
        if member.joined >= self._youngest:
            self._youngest = member.joined
        elif isinstance(self.members, dict):
            self.members = dict(sorted(self.members.items(), key=_age))
        else:
            self.sorted = False

    def _count(self, member: Member, one: int) -> None:
        if member.state is MemberState.STABLE:
            _add(self._stable_at, member.epoch, one)
        if member.assignor:
            _add(self.assignors, member.assignor, one)
        if member.classic is not None:
            self.classic_members += one
            for protocol in member.classic_protocols:
                _add(self.protocols, protocol, one)

    @staticmethod
    def _give(
        places: MutableMapping[Partition, str], name: str, before: frozenset[Partition], now: frozenset[Partition]
    ) -> None:
        if before == now:
            return
        for partition in before - now:
            if places.get(partition) == name:
                del places[partition]
        for partition in now:
            places[partition] = name


def _add(counts: MutableMapping[K, int], key: K, one: int) -> None:
    count = counts.get(key, 0) + one
    if count:
        counts[key] = count
    else:
        del counts[key]


class Group:
    """One group: its offsets, and its members in one of the two protocols."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.offsets: dict[Partition, OffsetValue] = {}
        self.transactional: dict[int, dict[Partition, TransactionalValue]] = {}  # in open transactions, by producer id
        self.consumer: ConsumerGroup | None = None  # None: it does not use the heartbeat protocol
        self.classic: ClassicValue | None = None  # None: it does not use the classic protocol

    @property
    def known(self) -> bool:
        """Whether the group has any records."""
        return bool(self.offsets or self.transactional) or self.consumer is not None or self.classic is not None

    @property
    def size(self) -> int:
        """The number of its members."""
        if self.consumer is not None:
            return len(self.consumer.members)
        return 0 if self.classic is None else len(self.classic.members)

    def entries_to_forget(self) -> list[Entry]:
        """Return the records that delete the group with its offsets."""
        entries = [Entry(OffsetKey(self.name, *partition), None) for partition in sorted(self.offsets)]
        return entries + self.transactional_to_forget(lambda partition: True) + self.kind_to_forget()

    def offset_topics(self) -> set[TopicId]:
        """Return the topics of its offsets, also of those in open transactions."""
        return {partition.topic for partition in (*self.offsets, *self.transactional_partitions())}

    def transactional_partitions(self) -> set[Partition]:
        """Return the partitions whose offset an open transaction may change."""
        return {partition for offsets in self.transactional.values() for partition in offsets}

    def transactional_to_forget(self, chosen: Callable[[Partition], bool]) -> list[Entry]:
        """Return the records that delete the offsets of the chosen partitions from all open transactions."""
        return [
            Entry(TransactionalKey(self.name, producer_id, *partition), None)
            for producer_id, offsets in self.transactional.items()
            for partition in offsets
            if chosen(partition)
        ]

    def kind_to_forget(self) -> list[Entry]:
        """Return the records that delete all of the group except its offsets."""
        entries: list[Entry] = []
        if self.consumer is not None:
            entries += [Entry(MemberKey(self.name, member), None) for member in self.consumer.members]
            entries.append(Entry(GroupKey(self.name), None))
        if self.classic is not None:
            entries.append(Entry(ClassicKey(self.name), None))
        return entries


class GroupStates:
    """All groups of one partition. Only `apply` changes them."""

    def __init__(self) -> None:
        self.groups: dict[str, Group] = {}
        # By group and producer id: the highest number of a transaction that has ended. It outlives its group.
        self.ended: dict[tuple[str, int], int] = {}

    def load(self, data: memoryview) -> None:
        """Apply whole batches from the log. Raises `UnreadableRecord`."""
        for entry in decode_entries(data):
            self.apply(entry)

    def apply(self, entry: Entry) -> None:
        """Apply one entry. Deleting a key that does not exist is allowed."""
        key, value = entry
        if type(key) is EndedKey:
            if isinstance(value, EndedValue):
                self.ended[key.group, key.producer_id] = value.number
            else:
                self.ended.pop((key.group, key.producer_id), None)
            return
        group = self.groups.get(key.group)
        if group is None:
            if value is None:
                return
            group = self.groups[key.group] = Group(key.group)
        match key:
            case OffsetKey(topic=topic, index=index):
                partition = Partition(topic, index)
                if isinstance(value, OffsetValue):
                    group.offsets[partition] = value
                else:
                    group.offsets.pop(partition, None)
            case GroupKey():
                if not isinstance(value, GroupValue):
                    group.consumer = None
                elif group.consumer is None:
                    group.consumer = ConsumerGroup(value)
                else:
                    group.consumer.value = value
            case MemberKey(member=member):
                if isinstance(value, Member):
                    if group.consumer is None:
                        # The group's own record is missing after compaction.
                        group.consumer = ConsumerGroup(GroupValue(0, 0, "", "", 0, 0))
                    group.consumer.put(member, value)
                elif group.consumer is not None:
                    group.consumer.remove(member)
            case ClassicKey():
                group.classic = value if isinstance(value, ClassicValue) else None
            case TransactionalKey(producer_id=producer_id, topic=topic, index=index):
                offsets = group.transactional.setdefault(producer_id, {})
                if isinstance(value, TransactionalValue):
                    offsets[Partition(topic, index)] = value
                else:
                    offsets.pop(Partition(topic, index), None)
                if not offsets:
                    del group.transactional[producer_id]
        if not group.known:
            del self.groups[key.group]


def _age(item: tuple[str, Member]) -> tuple[int, str]:
    return item[1].joined, item[0]
