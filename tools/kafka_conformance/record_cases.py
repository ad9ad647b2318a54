"""Requests that write, read and delete records. Each function has the name of its API."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from scene import EMPTY, TIMEOUT_MS, VALID, WRONG, Cases, Fields, Scene
from transaction_cases import topic_with_transactions, transactional_init_producer_id, transactional_produce

from barnabas.storage.records.batch import Record, encode_batch
from barnabas.storage.records.compression import ZSTD

DAY_MS = 86_400_000


def produce(scene: Scene, version: int) -> Cases:
    topic, batch = scene.new_topic({"max.message.bytes": "1000"}), scene.batch()

    def request(records: bytes = batch, name: str = topic, index: int = 0, acks: int = -1) -> Fields:
        data = dict(name=name, partition_data=[dict(index=index, records=records)])
        return dict(acks=acks, timeout_ms=TIMEOUT_MS, topic_data=[data])

    def numbered(epoch: int, sequence: int) -> Fields:
        return request(scene.batch(producer_id=producer, producer_epoch=epoch, base_sequence=sequence))

    yield from ((case, request(name=name)) for case, name in scene.names(topic))
    yield WRONG, request(acks=2)
    if version < 3:
        return
    yield "unknown partition", request(index=7)
    yield "negative partition", request(index=-1)
    yield "internal topic", request(name="__consumer_offsets")
    yield "no records", request(b"")
    yield "two batches", request(batch * 2)
    yield "wrong checksum", request(batch[:-2] + b"x\0")
    yield "too large", request(encode_batch([Record(None, bytes(1000))], timestamp=scene.now_ms))
    if version == 11:
        yield "larger than a segment", request(name=scene.new_topic({"internal.segment.bytes": "70"}))
    yield "no key for compaction", request(name=scene.compacted)
    producer = scene.new_producer()
    yield "first sequence", numbered(1, 0)
    yield "repeated sequence", numbered(1, 0)
    yield "gap in the sequence", numbered(1, 9)
    yield "old producer epoch", numbered(0, 3)
    yield "control batch", request(scene.batch(control=True))
    yield "zstd", request(scene.batch(compression=ZSTD))
    yield "timestamp of tomorrow", request(scene.batch(timestamp=scene.now_ms + DAY_MS))
    if version in (3, 10, 11, 12):  # errors or rules change with these
        yield from transactional_produce(scene)


def fetch(scene: Scene, version: int) -> Cases:
    def request(name: str = scene.topic, **partition: int) -> Fields:
        partitions = [{"partition_max_bytes": 1 << 20, **partition}]
        return dict(topics=[dict(topic=name, topic_id=scene.topic_id(name), partitions=partitions)])

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(fetch_offset=99)
    yield "negative offset", request(fetch_offset=-5)
    yield "at the end", request(fetch_offset=3)
    yield "unknown partition", request(partition=7)
    yield "future leader epoch", request(current_leader_epoch=9)
    yield "duplicate", dict(topics=request()["topics"] * 2)
    yield "no bytes", request() | dict(max_bytes=0)
    yield "one byte", request(partition_max_bytes=1)
    yield "read committed", request() | dict(isolation_level=1)
    yield "new session", request() | dict(session_epoch=0)
    yield "unknown session", request() | dict(session_id=77, session_epoch=1)
    yield "close unknown session", request() | dict(session_id=77)
    topic = topic_with_transactions(scene)
    yield "transactions", request(topic)
    for offset in (0, 4, 9):
        yield f"committed transactions from {offset}", request(topic, fetch_offset=offset) | dict(isolation_level=1)


def list_offsets(scene: Scene, version: int) -> Cases:
    def request(name: str = scene.topic, times: int = 1, **partition: int) -> Fields:
        return dict(replica_id=-1, topics=[dict(name=name, partitions=[{"timestamp": -1, **partition}] * times)])

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(timestamp=-99)
    yield from ((f"timestamp {timestamp}", request(timestamp=timestamp)) for timestamp in (0, -2, -3, -4, -5))
    yield "after the last record", request(timestamp=scene.now_ms + 1)
    yield from ((f"{timestamp} of no records", request(scene.compacted, timestamp=timestamp)) for timestamp in (-2, -3))
    yield "unknown partition", request(partition_index=7)
    yield "future leader epoch", request(current_leader_epoch=9)
    yield "duplicate", request(times=2)
    topic = topic_with_transactions(scene)
    for level in (0, 1):
        yield f"transactions at level {level}", request(topic) | dict(isolation_level=level)


def offset_for_leader_epoch(scene: Scene, version: int) -> Cases:
    def request(name: str = scene.topic, **partition: int) -> Fields:
        return dict(replica_id=-1, topics=[dict(topic=name, partitions=[partition])])

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(current_leader_epoch=9)
    yield "unknown epoch", request(leader_epoch=9)
    yield "no epoch", request(leader_epoch=-1)
    yield "unknown partition", request(partition=7)


def delete_records(scene: Scene, version: int) -> Cases:
    def request(name: str = scene.topic, offset: int = 1, index: int = 0) -> Fields:
        partitions = [dict(partition_index=index, offset=offset)]
        return dict(topics=[dict(name=name, partitions=partitions)], timeout_ms=TIMEOUT_MS)

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(offset=99)
    yield "negative offset", request(offset=-5)
    yield "before the start", request(offset=0)
    yield "unknown partition", request(index=7)
    yield "compacted topic", request(scene.compacted, 0)
    yield "internal topic", request("__consumer_offsets", 0)
    yield "no time", request(offset=2) | dict(timeout_ms=0)


def init_producer_id(scene: Scene, version: int) -> Cases:
    producer = scene.new_producer()
    yield VALID, dict(transactional_id=None)
    yield EMPTY, dict(transactional_id="")
    yield WRONG, dict(transactional_id=None, producer_id=producer)
    yield "again", dict(transactional_id=None, producer_id=producer, producer_epoch=0)
    yield from transactional_init_producer_id(scene, version)


def describe_producers(scene: Scene, version: int) -> Cases:
    def request(name: str, index: int = 0) -> Fields:
        return dict(topics=[dict(name=name, partition_indexes=[index])])

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(scene.topic, 7)
    yield "no producers", request(scene.compacted)
    yield "transactions", request(topic_with_transactions(scene))
