"""Measures the round trip of a Produce request with one record of 100 B and acks=all, while nothing else happens.

The request is encoded beforehand and sent on a plain socket, so the time is that of the cluster. After a pause the
processor's caches are cold, and the same work takes longer.
"""

import statistics
import time

from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..storage.records.batch import Record, encode_batch
from ..transport.kafka.api_keys import APIS
from ..transport.kafka.codec import Header, read_response, write_request
from ..transport.kafka.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from .kafka_connection import KafkaConnection

PAUSE_S = 0.01
_HEADER = Header(APIS[0], APIS[0].newest, 1, "bench")


def single_requests(cluster: Cluster, seconds: float) -> dict[str, float]:
    """Return the median milliseconds for each durability, with and without pauses. Each is measured for `seconds`."""
    medians = {}
    for durability in ("os", "fsync"):
        topic = f"single-{durability}"
        cluster.create_topic(topic, partitions=1, configs={"durability": durability})
        with cluster.producer() as producer:
            producer.send(topic, "the replicas are ready").result()
        batch = encode_batch([Record(None, bytes(100))], timestamp=time.time_ns() // 1_000_000)
        data = TopicProduceData(topic, [PartitionProduceData(0, batch)])
        request = b"".join(write_request(_HEADER, ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[data])))
        with KafkaConnection(cluster.kafka.split(",")[cluster.leader(topic, 0) - 1]) as connection:
            medians[durability] = _median_ms(connection, request, seconds, 0)
            medians[f"{durability} after a pause"] = _median_ms(connection, request, seconds, PAUSE_S)
    return medians


def _median_ms(connection: KafkaConnection, request: bytes, seconds: float, pause_s: float) -> float:
    times: list[float] = []
    end = time.perf_counter() + seconds
    while (began := time.perf_counter()) < end or not times:
        connection.send(request)
        frame = connection.frame()
        times.append(time.perf_counter() - began)
        if error := read_response(_HEADER, memoryview(frame)).responses[0].partition_responses[0].error_code:
            raise BarnabasError(f"the leader refused a record with the error code {error}")
        if pause_s:
            time.sleep(pause_s)
    return round(statistics.median(times) * 1000, 2)
