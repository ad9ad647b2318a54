"""Kafka clients get the right answers about topic configs, refused records, and topics that are created again."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from barnabas.actors.broker import writes
from barnabas.actors.clients.commands import SendRecords
from barnabas.actors.errors import ErrorCode
from barnabas.storage.records.batch import HEADER_SIZE, Record, decode_batch, encode_batch, parse_header, rebuild
from barnabas.storage.records.compression import COMPRESSIONS, GZIP
from barnabas.transport.kafka.messages import alter_configs, delete_topics, describe_configs, incremental_alter_configs
from support.kafka_client import KafkaClient, values
from support.worlds.kafka_world import ONE_NODE, KafkaCluster, batch

YEAR_3000 = 32_503_680_000_000


@pytest.fixture(scope="module")
def cluster() -> KafkaCluster:
    return KafkaCluster(shape=ONE_NODE).started()


@pytest.fixture
def client(cluster: KafkaCluster) -> Iterator[KafkaClient]:
    with cluster.connect("b1") as made:
        yield made


def delete(client: KafkaClient, *names: str) -> list[int]:
    topics = [delete_topics.DeleteTopicState(name) for name in names]
    answer = client.ask(delete_topics.DeleteTopicsRequest(topics=topics, timeout_ms=60_000))
    return [result.error_code for result in answer.responses]


@pytest.mark.parametrize(
    ("name", "value", "bad", "error"),
    [
        ("flush.ms", "1", Record(b"k", b"v", (), YEAR_3000), ErrorCode.INVALID_TIMESTAMP),
        ("message.timestamp.before.max.ms", "86400000", Record(b"k", b"v", (), 5), ErrorCode.INVALID_TIMESTAMP),
        ("cleanup.policy", "compact", Record(None, b"v"), ErrorCode.INVALID_RECORD),
        ("max.decompressed.message.bytes", "20", Record(b"k", bytes(14)), ErrorCode.INVALID_RECORD),
    ],
)
def test_a_refusal_names_its_records(
    cluster: KafkaCluster, client: KafkaClient, name: str, value: str, bad: Record, error: ErrorCode
) -> None:
    cluster.add_topic(name, configs={name: value})
    good = Record(b"k", bytes(13))
    answer = client.produce(name, encode_batch([good, bad, good, bad], compression=GZIP))
    assert (answer.error_code, [each.batch_index for each in answer.record_errors]) == (error, [1, 3])
    assert client.produce(name, encode_batch([good] * 3, compression=GZIP)).base_offset == 0


@pytest.mark.parametrize("codec", COMPRESSIONS)
def test_records_that_cannot_be_parsed_are_refused_despite_a_right_crc(client: KafkaClient, codec: str) -> None:
    client.create(codec)
    two, three = (batch(*[b"x"] * count, compression=COMPRESSIONS[codec]) for count in (2, 3))
    for body in (b"", b"\xff" * 40, three[HEADER_SIZE:]):
        assert client.produce(codec, rebuild(parse_header(two), body, 2)).error_code == ErrorCode.INVALID_RECORD
    assert client.produce(codec, two).base_offset == 0


def test_the_leader_corrects_a_max_timestamp_that_the_producer_left_unset(client: KafkaClient) -> None:
    topic, data = client.create("unset"), batch(b"x", timestamp=77)
    client.produce("unset", rebuild(replace(parse_header(data), max_timestamp=-1), data[HEADER_SIZE:], 1))
    assert bytes(client.fetch(topic).records)[16:] == data[16:]


def test_producers_learn_the_append_time_that_consumers_read(cluster: KafkaCluster, client: KafkaClient) -> None:
    cluster.add_topic("appended", configs={"message.timestamp.type": "LogAppendTime"})
    topic, began = client.create("appended"), cluster.world.times(cluster.world.hosts["b1"])[1]
    told = client.produce("appended", batch(b"x", b"y", timestamp=YEAR_3000, compression=GZIP)).log_append_time_ms
    assert began <= told <= began + 1
    assert [record.timestamp for record in decode_batch(client.fetch(topic).records)] == [told, told]
    cluster.world.start("p")
    cluster.world.tell("p", "producer", SendRecords("appended", [Record(None, b"z", (), 5)], ["z"], 0))
    cluster.until(lambda: "z" in cluster.acked)
    assert told <= cluster.append_times["z"] == decode_batch(client.fetch(topic, 2).records)[0].timestamp


def test_a_broker_with_too_many_waiting_batches_lets_clients_repeat(
    client: KafkaClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.create("busy")
    monkeypatch.setattr(writes, "MAX_PARKED_ACKS", 0)
    assert client.produce("busy", batch(b"x")).error_code == ErrorCode.NOT_ENOUGH_REPLICAS


@pytest.mark.parametrize("first_open", [7, 8], ids=["repeated", "written elsewhere"])
def test_five_batches_in_flight_keep_their_order_when_the_topic_appears(client: KafkaClient, first_open: int) -> None:
    name = f"appears-{first_open}"

    def errors(start: int, stop: int) -> set[int]:
        batches = (batch(b"%d" % n, producer_id=1, producer_epoch=0, base_sequence=n) for n in range(start, stop))
        return {client.produce(name, data).error_code for data in batches}

    assert errors(7, 8) == {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    topic = client.create(name)
    assert errors(8, 12) == {ErrorCode.NOT_LEADER_OR_FOLLOWER}
    assert errors(first_open, 12) == {ErrorCode.NONE}
    assert values(client.fetch(topic).records) == [b"%d" % n for n in range(first_open, 12)]


def test_a_refused_topic_is_not_created_automatically(cluster: KafkaCluster, client: KafkaClient) -> None:
    with pytest.raises(AssertionError, match="no tiered storage"):
        cluster.add_topic("tiered", configs={"remote.storage.enable": "true"})
    assert client.metadata("tiered").error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


@pytest.mark.parametrize("incremental", [False, True])
def test_a_validation_or_a_resource_that_is_named_twice_changes_nothing(client: KafkaClient, incremental: bool) -> None:
    api = incremental_alter_configs if incremental else alter_configs
    request = api.IncrementalAlterConfigsRequest if incremental else api.AlterConfigsRequest
    name = client.create(f"altered-{incremental}").name

    def alter(*given: str, validate_only: bool = False) -> tuple[list[int], str]:
        resources = [api.AlterConfigsResource(2, name, [api.AlterableConfig("preallocate", value=v)]) for v in given]
        errors = [each.error_code for each in client.ask(request(resources, validate_only)).responses]
        wanted = describe_configs.DescribeConfigsResource(2, name, ["preallocate"])
        return errors, client.ask(describe_configs.DescribeConfigsRequest([wanted])).results[0].configs[0].value

    assert alter("true", "true") == ([ErrorCode.INVALID_REQUEST] * 2, "false")
    assert alter("maybe", validate_only=True) == ([ErrorCode.INVALID_CONFIG], "false")
    assert alter("true", validate_only=True) == ([ErrorCode.NONE], "false")
    assert alter("True") == ([ErrorCode.NONE], "true")


def test_many_topics_are_deleted_in_one_decision(cluster: KafkaCluster, client: KafkaClient) -> None:
    names = [client.create(f"many-{number}").name for number in range(8)]
    view = cluster.listener("b1").core.state.view
    before = view.image.end
    assert delete(client, "missing", *names) == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] + [ErrorCode.NONE] * 8
    assert len(names) <= view.image.end - before < 2 * len(names), "each decision writes its answer too"
    assert all(client.metadata(name, create=False).error_code for name in names)


def test_topics_are_deleted_at_a_broker_without_a_controller() -> None:
    with KafkaCluster(shape=replace(ONE_NODE, combined=False)).started().connect("b1") as client:
        topics = [delete_topics.DeleteTopicState(client.create(name).name) for name in ("first", "second")]
        answer = client.ask(delete_topics.DeleteTopicsRequest(topics=topics, timeout_ms=5_000))
        assert [result.error_code for result in answer.responses] == [ErrorCode.NONE] * 2
        assert all(client.metadata(topic.name, create=False).error_code for topic in topics)
