"""Kafka clients see the broker configs and `like="kafka"` at work, on three nodes."""

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.client.errors import Refused
from barnabas.testing import temporary_topic
from barnabas.transport.kafka.apis.configs import MAX_DESCRIBED_BROKERS
from barnabas.transport.kafka.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from barnabas.transport.kafka.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from barnabas.transport.kafka.messages.describe_topic_partitions import DescribeTopicPartitionsRequest
from support.kafka_client import KafkaClient
from support.limits import at_limit
from support.real_clusters import eventually

confluent = pytest.importorskip("confluent_kafka")
confluent_admin = pytest.importorskip("confluent_kafka.admin")

CONFIGS = {
    "log.retention.hours": -1,
    "log.cleanup.policy": "compact",
    "log.message.timestamp.type": "LogAppendTime",
    "delete.topic.enable": False,
    "group.coordinator.rebalance.protocols": "classic",
    "max.request.partition.size.limit": 1,
    "offsets.topic.num.partitions": 2,
    "num.io.threads": 3,
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, isolation="thread", like="kafka", broker_configs=CONFIGS, topics={"orders": 2}) as started:
        yield started


@pytest.fixture(scope="module")
def admin(cluster):
    return confluent_admin.AdminClient({"bootstrap.servers": cluster.kafka})


def described(admin, kind, name):
    [future] = admin.describe_configs([confluent_admin.ConfigResource(kind, name)]).values()
    return future.result(30)


def code_of(futures):
    [future] = futures.values()
    error = future.exception(30)
    return 0 if error is None else error.args[0].code()


def test_topics_have_the_defaults(cluster, admin):
    configs = described(admin, "topic", "orders")
    assert (configs["retention.ms"].value, configs["cleanup.policy"].value) == ("-1", "compact")
    assert "durability" not in configs and len(cluster.isr("orders", 0)) == 1
    producer, reports = confluent.Producer({"bootstrap.servers": cluster.kafka}), []
    for key in (b"k", None):
        producer.produce("orders", b"v", key, timestamp=1, on_delivery=lambda *report: reports.append(report))
        assert producer.flush(30) == 0
    assert reports[0][1].timestamp()[0] == confluent.TIMESTAMP_LOG_APPEND_TIME
    assert reports[1][0].code() == ErrorCode.INVALID_RECORD


def test_no_client_can_delete_a_topic(cluster, admin):
    assert code_of(admin.delete_topics(["orders"])) == confluent.KafkaError.TOPIC_DELETION_DISABLED
    with temporary_topic(cluster) as kept, pytest.raises(Refused, match=r"delete\.topic\.enable is false"):
        cluster.delete_topic("orders")
    assert {"orders", kept} <= set(admin.list_topics(timeout=30).topics)


def test_a_harmless_config_is_shown_and_altered(admin):
    assert described(admin, "broker", "2")["num.io.threads"].value == "3"
    entry = confluent_admin.ConfigEntry(
        "num.io.threads", "5", incremental_operation=confluent_admin.AlterConfigOpType.SET
    )
    resource = confluent_admin.ConfigResource("broker", "2", incremental_configs=[entry])
    assert code_of(admin.incremental_alter_configs([resource])) == 0
    assert [described(admin, "broker", name)["num.io.threads"].value for name in "123"] == ["3", "5", "3"]


def test_a_short_session_is_refused_and_the_offsets_topic_has_its_size(cluster):
    consumer = confluent.Consumer({"bootstrap.servers": cluster.kafka, "group.id": "g", "session.timeout.ms": 3000})
    consumer.subscribe(["orders"])
    try:
        assert "Invalid session timeout" in consumer.poll(60).error().str()
    finally:
        consumer.close()
    with cluster.admin() as admin:
        [topic] = admin.describe_topics(["__consumer_offsets"])
    assert [len(partition.replicas) for partition in topic.partitions] == [3, 3]


def test_the_listener_obeys_its_configs(cluster):
    with KafkaClient(cluster.kafka.split(",")[1]) as client:
        joining = ConsumerGroupHeartbeatRequest("g", "m", rebalance_timeout_ms=1, subscribed_topic_names=[])
        assert client.ask(joining).error_code == ErrorCode.UNSUPPORTED_VERSION
        assert sum(len(topic.partitions) for topic in client.ask(DescribeTopicPartitionsRequest()).topics) == 1
        assert client.metadata("new").error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        assert eventually(lambda: not client.metadata("new", create=False).error_code)


@at_limit("configs.MAX_DESCRIBED_BROKERS")
def test_a_request_describes_only_so_many_brokers(cluster):
    resources = [DescribeConfigsResource(4, "1", ["node.id"])] * (MAX_DESCRIBED_BROKERS + 1)
    with KafkaClient(cluster.kafka.split(",")[0]) as client:
        results = client.ask(DescribeConfigsRequest([*resources, DescribeConfigsResource(2, "orders")])).results
    assert [result.error_code for result in results[-3:]] == [0, ErrorCode.INVALID_REQUEST, 0]
