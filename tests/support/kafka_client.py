"""A Kafka client for tests that sends valid and invalid requests, with a blocking socket and our own codec.

`KafkaClient` sends requests and reads responses. `batch` makes a batch as a producer would.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from barnabas.bench.kafka_connection import Closed, KafkaConnection
from barnabas.storage.disk.interface import Buffer
from barnabas.storage.records.batch import Record, encode_batch
from barnabas.transport.kafka.messages import fetch, metadata, produce
from barnabas.transport.kafka.wire import Schema

__all__ = ["Closed", "KafkaClient", "batch", "error_codes", "produce_request", "values"]


class KafkaClient(KafkaConnection):
    """A connection, with the requests that tests send often."""

    def is_closed(self) -> bool:
        """Return whether the broker closes the connection without further data."""
        try:
            return self.socket.recv(1) == b""
        except ConnectionError:
            return True

    def create(self, topic: str) -> metadata.MetadataResponseTopic:
        """Create a topic through automatic creation. Return its description when it has leaders."""
        while True:
            answer = self.metadata(topic)
            if answer.error_code == 0 and all(partition.leader_id >= 0 for partition in answer.partitions):
                return answer

    def metadata(self, topic: str, *, create: bool = True) -> metadata.MetadataResponseTopic:
        wanted = metadata.MetadataRequestTopic(name=topic)
        answer = self.ask(metadata.MetadataRequest(topics=[wanted], allow_auto_topic_creation=create))
        found: metadata.MetadataResponseTopic = answer.topics[0]
        return found

    def produce(self, topic: str, records: Buffer, index: int = 0, acks: int = -1) -> produce.PartitionProduceResponse:
        answer = self.ask(produce_request(topic, records, index, acks))
        found: produce.PartitionProduceResponse = answer.responses[0].partition_responses[0]
        return found

    def fetch(
        self, topic: metadata.MetadataResponseTopic, offset: int = 0, index: int = 0, wait_ms: int = 500
    ) -> fetch.PartitionData:
        partition = fetch.FetchPartition(index, fetch_offset=offset, partition_max_bytes=1 << 20)
        wanted = fetch.FetchTopic(topic_id=topic.topic_id, partitions=[partition])
        answer = self.ask(fetch.FetchRequest(max_wait_ms=wait_ms, min_bytes=1, topics=[wanted]))
        found: fetch.PartitionData = answer.responses[0].partitions[0]
        return found


def batch(*values: bytes, timestamp: int = -1, **other: int) -> bytes:
    """Return a record batch with these values. The timestamp (milliseconds) is now by default, because old records
    expire.
    """
    own = int(time.time() * 1000) if timestamp < 0 else timestamp
    return encode_batch([Record(None, value) for value in values], timestamp=own, **other)  # type: ignore[arg-type]


def produce_request(topic: str, records: Buffer, index: int = 0, acks: int = -1) -> produce.ProduceRequest:
    data = produce.TopicProduceData(topic, [produce.PartitionProduceData(index, records)])
    return produce.ProduceRequest(acks=acks, timeout_ms=5000, topic_data=[data])


def values(data: Sequence[int] | Buffer | None) -> list[bytes | None]:
    """Return the values in fetched batches."""
    from barnabas.storage.records.batch import decode_batch, iter_headers

    assert data is not None, "records, if only zero bytes of them"
    whole = bytes(data)
    found: list[bytes | None] = []
    for position, header in iter_headers(whole):
        found += [record.value for record in decode_batch(whole[position : position + header.size])]
    return found


def error_codes(value: object) -> list[int]:
    """Return all error codes in a response."""
    if isinstance(value, list):
        return [code for element in value for code in error_codes(element)]
    if not isinstance(value, Schema):
        return []
    fields = value.__struct_fields__
    inner = [code for name in fields for code in error_codes(getattr(value, name))]
    return [getattr(value, name) for name in fields if name in ("error_code", "partition_error_code")] + inner
