"""Translates the records of `__consumer_offsets` to Kafka's encoding, for Kafka clients that read this topic.

The log has the records of `actors.groups.records`. Each becomes one record of Kafka, with the same offset and
timestamp. Kafka's key begins with the type of the record, and its value with a version.

A record that Kafka's encoding cannot express is left out. The reader sees a gap, as after compaction. This concerns
offsets of a deleted topic whose name the broker has forgotten, and names of more than 32,767 bytes. The records of open
transactions are left out too: their offsets appear as plain commits when the transaction commits.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import assert_never

from ...actors.coordinator.runtime import UnreadableRecord
from ...actors.groups.records import (
    ClassicKey,
    ClassicValue,
    EndedKey,
    EndedValue,
    GroupKey,
    GroupValue,
    Key,
    Member,
    MemberKey,
    OffsetKey,
    OffsetValue,
    TransactionalKey,
    TransactionalValue,
    Value,
    decode_entry,
    grouped,
)
from ...actors.messages.envelope import TopicId
from ...actors.messages.groups import TopicPartitions
from ...storage.disk.interface import Buffer
from ...storage.records.batch import BatchHeader, Record, decode_batch, iter_headers, rebuild, varint
from .metadata_view import uuid_of
from .wire import CompactWriter, Writer

# Kafka's types of records.
OFFSET_COMMIT = 1
GROUP_METADATA = 2
CONSUMER_GROUP_METADATA = 3
CONSUMER_GROUP_CURRENT_MEMBER_ASSIGNMENT = 8

PLAIN_VERSION = 3
"""The last version of OffsetCommitValue and GroupMetadataValue without tagged fields. Old readers know it too."""

TopicNames = Callable[[TopicId], str | None]
"""Returns the name of a topic, or None if it is not known."""


def translate_batches(data: Buffer, names: TopicNames, max_bytes: int, *, min_one: bool) -> bytes:
    """Translate as many whole batches as fit into `max_bytes` afterwards. With `min_one`, the first always fits."""
    view = memoryview(data)
    translated = bytearray()
    for position, header in iter_headers(view):
        stored = decode_batch(view[position : position + header.size])
        records = [record for one in stored if (record := _record(one, header, names)) is not None]
        batch = rebuild(header, b"".join(records), len(records))
        if len(translated) + len(batch) > max_bytes and (translated or not min_one):
            break
        translated += batch
    return bytes(translated)


def _record(stored: Record, header: BatchHeader, names: TopicNames) -> bytes | None:
    """Return the record as a part of a batch with this header, or None if it is left out."""
    try:
        entry = decode_entry(stored)
        key = _key(entry.key, names)
        if key is None:
            return None
        value = None if entry.value is None else _value(entry.value)
    except (UnreadableRecord, struct.error):
        return None
    deltas = varint(stored.timestamp - header.base_timestamp) + varint(stored.offset - header.base_offset)
    content = varint(-1) if value is None else varint(len(value)) + value
    record = b"".join((b"\0", deltas, varint(len(key)), key, content, b"\0"))  # no attributes, no headers
    return varint(len(record)) + record


def _key(key: Key, names: TopicNames) -> bytes | None:
    w = Writer()
    match key:
        case OffsetKey():
            topic = names(key.topic)
            if topic is None:
                return None
            w.int16(OFFSET_COMMIT)
            w.string(key.group)
            w.string(topic)
            w.int32(key.index)
        case ClassicKey():
            w.int16(GROUP_METADATA)
            w.string(key.group)
        case GroupKey():
            w.int16(CONSUMER_GROUP_METADATA)
            w.string(key.group)
        case MemberKey():
            w.int16(CONSUMER_GROUP_CURRENT_MEMBER_ASSIGNMENT)
            w.string(key.group)
            w.string(key.member)
        case TransactionalKey() | EndedKey():
            return None
        case _:
            assert_never(key)
    return b"".join(w.buffers())


def _value(value: Value) -> bytes:
    assert not isinstance(value, TransactionalValue | EndedValue), "records of transactions are left out"
    plain = isinstance(value, OffsetValue | ClassicValue)
    w = Writer() if plain else CompactWriter()
    w.int16(PLAIN_VERSION if plain else 0)
    match value:
        case OffsetValue():
            w.int64(value.offset)
            w.int32(value.leader_epoch)
            w.string(value.metadata)
            w.int64(value.stamp)
        case ClassicValue():
            _write_classic_group(w, value)
        case GroupValue():
            w.int32(value.epoch)
        case Member():
            w.int32(value.epoch)
            w.int32(value.previous)
            w.int8(value.state)
            w.values(grouped(value.assigned), _write_partitions)
            w.values(grouped(value.revoking), _write_partitions)
        case _:
            assert_never(value)
    w.tags()
    return b"".join(w.buffers())


def _write_classic_group(w: Writer, group: ClassicValue) -> None:
    w.string(group.protocol_type)
    w.int32(group.generation)
    w.nullable_string(group.protocol or None)
    w.nullable_string(group.leader or None)
    w.int64(group.stamp or -1)
    w.int32(len(group.members))
    for member in group.members:
        w.string(member.member)
        w.nullable_string(member.instance or None)
        w.string(member.client_id)
        w.string(member.host)
        w.int32(member.rebalance_timeout_ms)
        w.int32(member.session_timeout_ms)
        w.binary(next((one.metadata for one in member.protocols if one.name == group.protocol), b""))
        w.binary(member.assignment)


def _write_partitions(w: Writer, share: TopicPartitions) -> None:
    w.uuid(uuid_of(share.topic))
    w.values(share.partitions, Writer.int32)
    w.tags()
