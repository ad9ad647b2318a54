"""Metadata records in record batches, and damaged batches that are refused."""

from __future__ import annotations

import pytest

from barnabas.actors.kernel import Incarnation
from barnabas.actors.levels import HIGHEST_LEVEL
from barnabas.actors.messages.acls import Acl, Operation, Pattern, Permission, ResourceType
from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.messages.security import QuotaEntity, Scram, ScramCredential
from barnabas.actors.metadata.codec import RECORDS, UnreadableMetadata, decode_batches, encode_records
from barnabas.actors.metadata.records import (
    AclsChanged,
    BrokerDraining,
    BrokerFenced,
    BrokerRegistered,
    BrokerRemoved,
    BrokersConfigured,
    BrokerStopping,
    BrokerUnfenced,
    ClusterDefaults,
    LeaderChanged,
    LevelRaised,
    MetadataRecord,
    PartitionChanged,
    PartitionCreated,
    ProducerIdsTaken,
    QuotaChanged,
    RequestDone,
    TopicConfigured,
    TopicCreated,
    TopicDeleted,
    UserChanged,
    UserDeleted,
    VotersChanged,
)
from barnabas.actors.metadata.state import Voter
from barnabas.storage.records.batch import InvalidBatch, Record, encode_batch

T = TopicId("T" * 22)
ALL: list[MetadataRecord] = [
    LeaderChanged(1, 1, [1, 2, 3]),
    ClusterDefaults(6, 3, {"segment.ms": "1"}),
    BrokerRegistered(1, Incarnation(7), "d", "tcp://h:1", "r"),
    BrokerFenced(1, 2, "silence"),
    BrokerUnfenced(1, 2),
    BrokerStopping(1, 2),
    TopicCreated(T, "orders", {"durability": "os"}),
    TopicDeleted(T),
    PartitionCreated(Partition(T, 0), [1, 2], [1], 1),
    PartitionChanged(Partition(T, 0), -1, 1, 1, [], [1], [2]),
    ProducerIdsTaken(1, 1000),
    RequestDone(Incarnation(9), 1, 0, "", T, 5),
    TopicConfigured(T, {"retention.ms": "5"}),
    BrokersConfigured(-1, {"log.retention.ms": "6"}),
    BrokerDraining(1, True),
    BrokerRemoved(1, 2),
    UserChanged("alice", 7, [ScramCredential(Scram.SHA_256, 4096, b"salt", b"stored", b"server")], ["k" * 40]),
    UserDeleted("alice"),
    AclsChanged([Acl(ResourceType.TOPIC, "o", Pattern.PREFIXED, "User:alice", "*", Operation.READ, Permission.ALLOW)]),
    QuotaChanged(QuotaEntity("alice", ""), {"producer_byte_rate": 1024.0}),
    VotersChanged({1: Voter("tcp://a:1", "d1", "tcp://a:2")}),
    LevelRaised(2),
]


def test_every_record_comes_back_as_it_was() -> None:
    assert {type(record) for record in ALL} == set(RECORDS)
    assert decode_batches(encode_records(ALL, base_offset=10, leader_epoch=3)) == [(10, 3, ALL)]


def test_batches_that_follow_each_other_come_back_one_by_one() -> None:
    data = encode_records(ALL[:2], base_offset=0, leader_epoch=1) + encode_records(
        ALL[2:], base_offset=2, leader_epoch=2
    )
    assert decode_batches(data) == [(0, 1, ALL[:2]), (2, 2, ALL[2:])]


def test_a_damaged_batch_is_noticed() -> None:
    data = bytearray(encode_records(ALL))
    data[-1] ^= 1
    with pytest.raises(InvalidBatch):
        decode_batches(data)


def test_a_record_of_an_unknown_kind_is_not_guessed() -> None:
    with pytest.raises(UnreadableMetadata, match="at 5 cannot be read"):
        decode_batches(encode_batch([Record(None, b"\x91\xa5Other")], base_offset=5, leader_epoch=0))


def test_a_higher_level_is_refused() -> None:
    with pytest.raises(UnreadableMetadata, match="upgrade"):
        decode_batches(encode_records([LevelRaised(HIGHEST_LEVEL + 1)]))
