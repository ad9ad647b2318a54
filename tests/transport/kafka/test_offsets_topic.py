"""Kafka clients read `__consumer_offsets` in Kafka's encoding.

The bytes in EXAMPLES were checked with `kafka-dump-log --offsets-decoder` of Apache Kafka 4.4.
"""

import struct
from typing import get_args

import pytest
from msgspec.structs import replace

from barnabas import Admin, Cluster
from barnabas.actors.groups import records as stored
from barnabas.actors.groups.records import Entry, OffsetKey, OffsetValue, encode_entries
from barnabas.actors.messages.classic_groups import JoinProtocol
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.metadata.internal_topics import GROUP_OFFSETS, partition_of
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.storage.records.batch import (
    DELETE_HORIZON,
    HEADER_SIZE,
    decode_batch,
    iter_headers,
    parse_header,
    rebuild,
)
from barnabas.storage.uuids import format_uuid
from barnabas.transport.kafka.apis.fetch import TRANSLATED_AT_ONCE
from barnabas.transport.kafka.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from barnabas.transport.kafka.offsets_topic import translate_batches
from support.kafka_client import KafkaClient, batch, values

TOPIC = format_uuid(b"\x11" * 16)
COMMIT = Entry(OffsetKey("g", TOPIC, 2), OffsetValue(7, 5, "é", 256))
CLASSIC_MEMBER = stored.ClassicMember("m", "", "c", "h", 8, 9, [JoinProtocol("r", b"\xaa")], b"\xbb")
KEPT, REVOKED = frozenset([Partition(TOPIC, 1)]), frozenset([Partition(TOPIC, 2)])
MEMBER = stored.Member(1, 4, 3, stored.MemberState.UNREVOKED, KEPT, REVOKED, KEPT, ("t",), *[""] * 6, 8, None, b"")
OF_TRANSACTIONS = {
    stored.TransactionalKey("g", 1, TOPIC, 2): stored.TransactionalValue(COMMIT.value, 3, 4),
    stored.EndedKey("g", 1): stored.EndedValue(3),
}
EXAMPLES = {
    OffsetKey: (COMMIT, "0001 000167 000174 00000002", "0003 0000000000000007 00000005 0002c3a9 0000000000000100"),
    stored.ClassicKey: (
        Entry(stored.ClassicKey("g"), stored.ClassicValue(6, "p", "r", "m", [CLASSIC_MEMBER], 0)),
        "0002 000167",
        "0003 000170 00000006 000172 00016d ffffffffffffffff "
        "00000001 00016d ffff 000163 000168 00000008 00000009 00000001aa 00000001bb",
    ),
    stored.GroupKey: (
        Entry(stored.GroupKey("g"), stored.GroupValue(6, 5, "", "", 1, 0)),
        "0003 000167",
        "0000 00000006 00",
    ),
    stored.MemberKey: (
        Entry(stored.MemberKey("g", "m"), MEMBER),
        "0008 000167 00016d",
        f"0000 00000004 00000003 01 02{'11' * 16}020000000100 02{'11' * 16}020000000200 00",
    ),
}


def translated(data, max_bytes=1 << 20, *, min_one=True):
    return translate_batches(data, {TOPIC: "t"}.get, max_bytes, min_one=min_one)


@pytest.mark.parametrize("kind", [kind for kind in get_args(stored.Key) if kind not in map(type, OF_TRANSACTIONS)])
def test_each_kind_of_record_and_its_tombstone_has_kafkas_bytes(kind):
    entry, *expected = EXAMPLES[kind]
    key, value = map(bytes.fromhex, expected)
    found = decode_batch(translated(encode_entries([entry, Entry(entry.key, None)], 99)))
    assert found == [(key, value, (), 99, 0), (key, None, (), 99, 1)]


def test_the_offset_of_a_transaction_appears_only_when_it_is_committed():
    entries = [*OF_TRANSACTIONS.items(), COMMIT, *((key, None) for key in OF_TRANSACTIONS)]
    assert [record.offset for record in decode_batch(translated(encode_entries(entries, 0)))] == [2]


@pytest.mark.parametrize("key", [OffsetKey("g", "forgotten", 0), OffsetKey("é" * 20_000, TOPIC, 0), ["share", "g"]])
def test_a_record_that_kafka_cannot_express_leaves_a_gap(key):
    odd = Entry(key, COMMIT.value)
    assert [record.offset for record in decode_batch(translated(encode_entries([odd, COMMIT] * 2, 0)))] == [1, 3]
    empty = parse_header(translated(encode_entries([odd, odd], 0)))
    assert (empty.count, empty.next_offset) == (0, 2)


def test_a_compacted_batch_keeps_its_header():
    data = encode_entries([COMMIT], 99)
    header = replace(parse_header(data), base_offset=40, leader_epoch=3, last_offset_delta=5, attributes=DELETE_HORIZON)
    found = translated(rebuild(header, data[HEADER_SIZE:], 1))
    assert replace(parse_header(found), length=0, crc=0) == replace(header, length=0, crc=0)
    assert [record.offset for record in decode_batch(found)] == [40]


def test_only_a_first_batch_may_exceed_the_limit():
    data = encode_entries([COMMIT], 0)
    one = translated(data)
    assert translated(data * 3, 2 * len(one)) == one * 2
    assert translated(data * 3, 1) == one
    assert translated(data * 3, 1, min_one=False) == b""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, isolation="thread") as running:
        yield running


def commit_in(message):
    """Return the topic, the partition and the offset of a commit. The offset of a tombstone is None."""
    key, value = message.key(), message.value()
    kind, group_bytes = struct.unpack_from(">hh", key)
    assert kind == 1
    return key[6 + group_bytes : -4].decode(), int.from_bytes(key[-4:]), value and int.from_bytes(value[2:10])


def test_a_lag_monitor_reads_commits_of_any_size_and_the_end_of_a_deleted_topic(cluster):
    confluent = pytest.importorskip("confluent_kafka")
    group = "g" * (TRANSLATED_AT_ONCE // 3)
    cluster.create_topic("orders", partitions=4)
    with Admin(cluster.bootstrap) as admin:
        admin.set_group_offsets(group, {("orders", index): 10 + index for index in range(4)})
        admin.set_group_offsets(group, {("orders", 1): 20})
        admin.delete_topic("orders")
        await_metadata(admin)
    monitor = confluent.Consumer({"bootstrap.servers": cluster.kafka, "group.id": "m", "enable.auto.commit": False})
    try:
        monitor.assign([confluent.TopicPartition(GROUP_OFFSETS, partition_of(group, 12), 0)])
        assert [commit_in(message) for message in monitor.consume(9, 60)] == [
            *(("orders", index, 10 + index) for index in range(4)),
            ("orders", 1, 20),
            *(("orders", index, None) for index in range(4)),
        ]
    finally:
        monitor.close()


def test_a_response_keeps_the_clients_limits_and_the_records_of_other_topics(cluster):
    name = "long" * 60
    with KafkaClient(cluster.kafka) as client, Admin(cluster.bootstrap) as admin:
        topic = client.create(name)
        client.produce(name, batch(b"x" * 200))
        for offset in range(3):
            admin.set_group_offsets("a", {(name, 0): offset})
        commits = FetchPartition(partition_of("a", 12), partition_max_bytes=800)
        wanted = [
            FetchTopic(topic_id=client.metadata(GROUP_OFFSETS).topic_id, partitions=[commits]),
            FetchTopic(topic_id=topic.topic_id, partitions=[FetchPartition(0, partition_max_bytes=800)]),
        ]
        for max_bytes, others in ((2000, [b"x" * 200]), (800, [])):
            first, second = client.ask(FetchRequest(max_bytes=max_bytes, topics=wanted)).responses
            assert len(list(iter_headers(first.partitions[0].records))) == 2
            assert values(second.partitions[0].records) == others
