"""A fetch that omits a partition does not keep its client from asking for that partition again."""

from __future__ import annotations

import pytest

from barnabas.actors.messages.consume import ConsumePartition
from barnabas.actors.messages.envelope import Partition
from barnabas.transport.kafka.messages import fetch
from barnabas.transport.kafka.omitted_partitions import OmittedPartitions
from support.kafka_client import batch, values
from support.worlds.kafka_world import ONE_NODE, KafkaCluster

BUSY, EMPTY = (ConsumePartition(Partition("t", index), -1, 0, 1000) for index in range(2))


def test_the_waits_double_until_they_are_as_long_as_the_client_wants():
    omitted, waits = OmittedPartitions(), []
    omitted.returned_records(BUSY.partition, 0.0)
    for _ in range(10):
        waits.append(omitted.wait_ms([EMPTY], 500, sum(waits) / 1000))
    assert waits == [5, 5, 10, 20, 40, 80, 160, 320, 500, 500]


def test_a_fetch_for_all_partitions_waits_as_usual():
    omitted = OmittedPartitions()
    omitted.returned_records(BUSY.partition, 0.0)
    assert omitted.wait_ms([EMPTY], 2, 0.0) == 2
    assert omitted.wait_ms([BUSY, EMPTY], 500, 0.001) == 500
    assert omitted.wait_ms([EMPTY], 500, 0.002) == 500


@pytest.mark.parametrize(("min_bytes", "max_wait_ms", "early"), [(1, 10_000, True), (2, 300, False)])
def test_a_client_gets_an_early_response_unless_it_wants_large_ones(min_bytes, max_wait_ms, early):
    cluster = KafkaCluster(shape=ONE_NODE).started()
    with cluster.connect("b1") as client:
        busy, empty = client.create("busy"), client.create("empty")
        client.produce("busy", batch(b"one", timestamp=1))
        assert values(client.fetch(busy).records) == [b"one"]
        wanted = fetch.FetchTopic(topic_id=empty.topic_id, partitions=[fetch.FetchPartition(0)])
        began = cluster.world.now
        answer = client.ask(fetch.FetchRequest(max_wait_ms=max_wait_ms, min_bytes=min_bytes, topics=[wanted]))
        waited_ms = (cluster.world.now - began) / 1000
        assert waited_ms < 20 if early else waited_ms >= max_wait_ms - 1  # timers count whole milliseconds
        assert answer.responses[0].partitions[0].error_code == 0
