"""The records of `__consumer_offsets`: all decisions of coordinators about groups.

Key and value of a record are array-like structs in msgpack. A record without a value deletes its key. Only the newest
record of a key counts, so the topic may be compacted. All records of a decision are in one batch, so the log has either
all of them or none. In memory (`Entry`) partitions are sets; on disk they are sorted lists per topic.

New fields must be added last, with defaults. A key or value that cannot be decoded was written by a newer release; this
raises `UnreadableRecord`. Kafka clients get the records in Kafka's encoding (`transport.kafka.offsets_topic`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import ClassVar, NamedTuple, assert_never

import msgspec

from ...storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from ..coordinator.runtime import UnreadableRecord
from ..messages.classic_groups import JoinProtocol
from ..messages.envelope import Partition, TopicId
from ..messages.groups import TopicPartitions

# --- Keys ---


class OffsetKey(msgspec.Struct, frozen=True, array_like=True, tag="offset"):
    """The key of a committed offset."""

    group: str
    topic: TopicId
    index: int


class GroupKey(msgspec.Struct, frozen=True, array_like=True, tag="group"):
    """The key of a group of the heartbeat protocol (KIP-848)."""

    group: str


class MemberKey(msgspec.Struct, frozen=True, array_like=True, tag="member"):
    """The key of a member in a group of the heartbeat protocol (KIP-848)."""

    group: str
    member: str


class ClassicKey(msgspec.Struct, frozen=True, array_like=True, tag="classic"):
    """The key of a classic group. The value is a generation with its members."""

    group: str


class TransactionalKey(msgspec.Struct, frozen=True, array_like=True, tag="in-txn"):
    """The key of an offset in a producer's open transaction."""

    since_level: ClassVar[int] = 2

    group: str
    producer_id: int
    topic: TopicId
    index: int


class EndedKey(msgspec.Struct, frozen=True, array_like=True, tag="ended"):
    """The key of a producer's last transaction that has ended in a group."""

    since_level: ClassVar[int] = 2

    group: str
    producer_id: int


Key = OffsetKey | GroupKey | MemberKey | ClassicKey | TransactionalKey | EndedKey


# --- Values ---


class OffsetValue(msgspec.Struct, frozen=True, array_like=True):
    """A committed offset. `stamp` is the time of the commit by the coordinator's wall clock."""

    offset: int
    leader_epoch: int
    metadata: str
    stamp: int


class TransactionalValue(msgspec.Struct, frozen=True, array_like=True):
    """An offset in the transaction with this number. `position` is the place of its batch in the coordinator's log."""

    offset: OffsetValue
    number: int
    position: int


class EndedValue(msgspec.Struct, frozen=True, array_like=True):
    """The highest number of a transaction that has ended."""

    number: int


class GroupValue(msgspec.Struct, frozen=True, array_like=True):
    """A group of the heartbeat protocol (KIP-848).

    `epoch` rises when subscriptions, members or topics change; `assignment_epoch` is the epoch of the newest
    assignment. `joined` counts all members that have ever joined. `stamp` is the time at which the last member left; 0
    while there are members.
    """

    epoch: int
    assignment_epoch: int
    assignor: str
    leader: str  # the member that runs a client-side assignor; "": none
    joined: int
    stamp: int


class MemberState(IntEnum):
    """The condition for a member to reach its target assignment (KIP-848)."""

    STABLE = 0  # nothing: it owns its whole target
    UNREVOKED = 1  # the member must give up partitions, and report this
    UNRELEASED = 2  # other members must give up partitions of its target


class ClassicMembership(msgspec.Struct, frozen=True, array_like=True):
    """The part of its JoinGroup that a classic member in a group of the heartbeat protocol needs later."""

    session_timeout_ms: int
    protocols: list[JoinProtocol]


class Member(msgspec.Struct, frozen=True):
    """A member of a group of the heartbeat protocol (KIP-848).

    `epoch` is its member epoch: the assignment epoch that it has reached. `previous` is the epoch in its last heartbeat
    before that. It owns the partitions in `assigned`, and those in `revoking` until it reports that it has given them
    up. `target` is its part of the newest assignment.
    """

    joined: int  # its number in the order in which members joined the group
    epoch: int
    previous: int
    state: MemberState
    assigned: frozenset[Partition]
    revoking: frozenset[Partition]
    target: frozenset[Partition]
    topics: tuple[str, ...]
    pattern: str
    assignor: str
    instance: str
    rack: str
    client_id: str
    host: str
    rebalance_timeout_ms: int
    grace_ms: int | None  # how soon after its connection has closed it is removed; None: only by its session
    metadata: bytes
    classic: ClassicMembership | None = None  # None: the member uses the heartbeat protocol itself
    identity: tuple[str, str] | None = None  # see `GroupHeartbeat`; None also for a member without a pattern
    kept_since: dict[Partition, int] | None = None  # the assignment epochs of partitions from earlier member epochs

    def has_owned(self, partition: Partition, epoch: int) -> bool:
        """Whether the member has owned the partition without a break since it was in this epoch (KIP-1251)."""
        owns = partition in self.assigned or partition in self.revoking
        return owns and self.assigned_at(partition) <= epoch <= self.epoch

    def assigned_at(self, partition: Partition) -> int:
        """Return the member epoch in which the member got one of its partitions."""
        return (self.kept_since or {}).get(partition, self.epoch)

    @property
    def classic_protocols(self) -> list[str]:
        """The names of the classic protocols that the member supports, each once, in the order of its preference."""
        return [] if self.classic is None else list(dict.fromkeys(each.name for each in self.classic.protocols))


class _StoredMember(msgspec.Struct, frozen=True, array_like=True):
    joined: int  # its number in the order in which members joined the group
    epoch: int
    previous: int  # its previous member epoch
    state: MemberState
    assigned: list[TopicPartitions]
    revoking: list[TopicPartitions]
    target: list[TopicPartitions]
    topics: tuple[str, ...]
    pattern: str
    assignor: str
    instance: str
    rack: str
    client_id: str
    host: str
    rebalance_timeout_ms: int
    grace_ms: int | None  # how soon after its connection has closed it is removed; None: only by its session
    metadata: bytes
    classic: ClassicMembership | None = None
    identity: tuple[str, str] | None = None
    kept_since: list[tuple[int, list[TopicPartitions]]] | None = None


class ClassicMember(msgspec.Struct, frozen=True, array_like=True):
    """A member of a classic group. `protocols` are the ones that it supports; the log has only the protocol in use."""

    member: str
    instance: str
    client_id: str
    host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocols: list[JoinProtocol]
    assignment: bytes
    grace_ms: int | None = None  # how soon after its connection has closed it is removed; None: only by its session


class ClassicValue(msgspec.Struct, frozen=True, array_like=True):
    """A generation of a classic group with its assignment, or an empty group. `stamp`: see `GroupValue`."""

    generation: int
    protocol_type: str
    protocol: str
    leader: str
    members: list[ClassicMember]
    stamp: int


Value = OffsetValue | GroupValue | Member | ClassicValue | TransactionalValue | EndedValue


class Entry(NamedTuple):
    """The new value of a key; None deletes the key."""

    key: Key
    value: Value | None


# --- Encoding ---

_ENCODER = msgspec.msgpack.Encoder()
_KEYS = msgspec.msgpack.Decoder(Key)
_OFFSETS = msgspec.msgpack.Decoder(OffsetValue)
_GROUPS = msgspec.msgpack.Decoder(GroupValue)
_MEMBERS = msgspec.msgpack.Decoder(_StoredMember)
_CLASSICS = msgspec.msgpack.Decoder(ClassicValue)
_TRANSACTIONAL = msgspec.msgpack.Decoder(TransactionalValue)
_ENDED = msgspec.msgpack.Decoder(EndedValue)


def encode_entries(entries: Sequence[Entry], wall: int) -> bytes:
    """Encode at least one entry as one batch."""
    records = [Record(_ENCODER.encode(key), _encode(value)) for key, value in entries]
    return encode_batch(records, timestamp=wall)


def decode_entries(data: bytes | memoryview) -> list[Entry]:
    """Return the entries of whole batches, in order. Raises `UnreadableRecord`, or `InvalidBatch` if they are
    damaged.
    """
    view = memoryview(data)
    entries: list[Entry] = []
    for position, header in iter_headers(view):
        if header.is_control:
            continue
        entries += map(decode_entry, decode_batch(view[position : position + header.size]))
    return entries


def decode_entry(record: Record) -> Entry:
    """Return the entry of one record. Raises `UnreadableRecord`."""
    try:
        return _decode(record)
    except msgspec.DecodeError as error:
        raise UnreadableRecord(f"the record at offset {record.offset} is of another kind: {error}") from None


def partitions_of(grouped: Iterable[TopicPartitions]) -> frozenset[Partition]:
    """Convert sorted lists per topic to a set of partitions."""
    return frozenset(Partition(share.topic, index) for share in grouped for index in share.partitions)


def grouped(partitions: Iterable[Partition]) -> list[TopicPartitions]:
    """Convert partitions to sorted lists per topic."""
    shares: dict[TopicId, list[int]] = {}
    for topic, index in sorted(partitions):
        shares.setdefault(topic, []).append(index)
    return [TopicPartitions(topic, indexes) for topic, indexes in shares.items()]


_SETS = ("assigned", "revoking", "target")
_FIELDS = Member.__struct_fields__
assert _StoredMember.__struct_fields__ == _FIELDS, "the stored member has the fields of a member"


def _encode(value: Value | None) -> bytes | None:
    if value is None:
        return None
    if isinstance(value, Member):
        fields = {name: getattr(value, name) for name in _FIELDS}
        if value.kept_since:
            by_epoch: dict[int, list[Partition]] = {}
            for partition, epoch in value.kept_since.items():
                by_epoch.setdefault(epoch, []).append(partition)
            fields["kept_since"] = [(epoch, grouped(by_epoch[epoch])) for epoch in sorted(by_epoch)]
        for optional in ("kept_since", "identity", "classic"):  # the last fields
            if fields[optional] is not None:
                break
            del fields[optional]
        return _ENCODER.encode([grouped(field) if name in _SETS else field for name, field in fields.items()])
    return _ENCODER.encode(value)


def _decode(record: Record) -> Entry:
    key: Key = _KEYS.decode(record.key or b"")
    data = record.value
    if data is None:
        return Entry(key, None)
    match key:
        case OffsetKey():
            return Entry(key, _OFFSETS.decode(data))
        case GroupKey():
            return Entry(key, _GROUPS.decode(data))
        case ClassicKey():
            return Entry(key, _CLASSICS.decode(data))
        case TransactionalKey():
            return Entry(key, _TRANSACTIONAL.decode(data))
        case EndedKey():
            return Entry(key, _ENDED.decode(data))
        case MemberKey():
            stored = _MEMBERS.decode(data)
            fields = {name: getattr(stored, name) for name in _FIELDS}
            if stored.kept_since:
                fields["kept_since"] = {at: epoch for epoch, kept in stored.kept_since for at in partitions_of(kept)}
            return Entry(key, Member(**{**fields, **{name: partitions_of(fields[name]) for name in _SETS}}))
        case _:
            assert_never(key)
