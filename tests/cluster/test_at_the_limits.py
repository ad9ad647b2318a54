"""Batches at the limits pass through real brokers, whose memory is capped."""

from __future__ import annotations

import resource
import time
from itertools import islice

import pytest

import barnabas
from barnabas.client.errors import RecordTooLarge
from barnabas.storage.limits import MAX_BATCH, MAX_DECOMPRESSED
from barnabas.storage.records.batch import Record, encode_batch
from support.limits import at_limit

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("at the limits")]

MEMORY = 1536 << 20
CONFIGS = {
    "max.message.bytes": 2**31 - 1,
    "cleanup.policy": "compact",
    "segment.ms": 1_000_000,
    "min.cleanable.dirty.ratio": 0,
    "min.insync.replicas": 2,
}


@pytest.fixture(scope="module")
def cluster():
    if not hasattr(resource, "prlimit"):
        pytest.skip("only Linux can cap the memory of another process")
    with barnabas.Cluster(brokers=2) as cluster:
        for node in cluster.nodes:
            resource.prlimit(cluster.process(node).pid, resource.RLIMIT_DATA, (MEMORY, MEMORY))
        yield cluster
        assert cluster.alive() == [1, 2]


def compacted(cluster, topic: str, count: int) -> list[tuple[bytes, int]]:
    """Replace the key `old`, wait for the cleaner, and return the keys and sizes of the first records."""
    with cluster.producer() as producer:
        producer.send(topic, b"new", key=b"old").result()
        producer.send(topic, b"", key=b"next segment", timestamp=time.time() * 1000 + 2_000_000).result()
    with cluster.consumer(topic, start="latest", request_timeout_ms=120_000) as consumer:
        while not is_compacted(cluster, topic):
            time.sleep(0.2)  # no call waits for an event
        consumer.seek(topic, 0, 0)
        return [(record.key, len(record.value)) for record in islice(consumer, count)]


def is_compacted(cluster, topic: str) -> bool:
    events = cluster.directory / f"node-{cluster.leader(topic, 0)}" / "events.jsonl"
    return any("LogCompacted" in line and f"{topic}-0" in line for line in events.read_text().splitlines())


@at_limit("limits.MAX_BATCH", memory_mib=1536)
def test_the_largest_batch_is_replicated_compacted_and_read(cluster):
    cluster.create_topic("large", configs=CONFIGS)
    size = MAX_BATCH - (len(encode_batch([Record(b"big", bytes(2 << 20))])) - (2 << 20))
    with barnabas.Producer(cluster.bootstrap, max_record_bytes=MAX_BATCH, request_timeout_ms=120_000) as producer:
        producer.send("large", b"", key=b"old")
        producer.send("large", bytes(size), key=b"big").result()
        with pytest.raises(RecordTooLarge, match=str(MAX_BATCH)):
            producer.send("large", bytes(size + 1), key=b"big").result()
    assert compacted(cluster, "large", 2) == [(b"big", size), (b"old", 3)]


@at_limit("limits.MAX_DECOMPRESSED", memory_mib=1536)
def test_the_batch_that_expands_most_is_compacted_and_read(cluster):
    cluster.create_topic("dense", replication=1, configs=CONFIGS | {"min.insync.replicas": 1})
    confluent_kafka = pytest.importorskip("confluent_kafka")
    options = {"compression.type": "zstd", "batch.size": 10**9, "message.max.bytes": 10**9, "linger.ms": 100_000}
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka, "enable.idempotence": True, **options})
    producer.produce("dense", b"", b"old")
    producer.flush()  # it knows the leader now, so the next records make one batch
    keys, value, errors = [b"old", *(b"%d" % number for number in range(15))], bytes(MAX_DECOMPRESSED // 16 - 20), []
    for key in keys:
        producer.produce("dense", value, key, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    assert errors == [None] * 16
    assert compacted(cluster, "dense", 15) == [(key, len(value)) for key in keys[1:]]


def test_a_record_above_the_limit_of_its_topic_fails_alone(cluster):
    cluster.create_topic("usual")
    with barnabas.Producer(cluster.bootstrap, max_record_bytes=MAX_BATCH) as producer:
        before, large, after = [producer.send("usual", bytes(size)) for size in (1, 2 << 20, 1)]
        with pytest.raises(RecordTooLarge, match=r"max\.message\.bytes"):
            large.result()
        assert (before.result().offset, after.result().offset) == (0, 1)
