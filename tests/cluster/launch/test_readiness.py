"""Calls that return only when each broker knows of their change."""

from contextlib import ExitStack

import pytest
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.cluster.config.loading import local, parse
from barnabas.cluster.config.overrides import for_chaos, with_topics
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.cluster.launch.start_topics import create_all
from barnabas.testing.access_changes import undoing_access_changes
from barnabas.testing.topics import create_on_all_replicas
from support.kafka_client import KafkaClient

KNOWN, UNKNOWN = [ErrorCode.NONE] * 3, [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 3
APART = '[[node]]\nid = 1\nactors = ["controller"]\n[[node]]\nid = 2\nactors = ["broker"]\n'


@pytest.fixture
def cluster():
    with Cluster(config=for_chaos(local(3)), isolation="thread") as cluster:
        yield cluster


def errors(cluster, topic):
    """Return the answer of each broker to a request for the metadata of the topic."""
    with ExitStack() as stack:
        clients = [stack.enter_context(KafkaClient(place)) for place in cluster.kafka.split(",")]
        return [client.metadata(topic, create=False).error_code for client in clients]


def a_follower(cluster):
    return max(set(cluster.nodes) - {cluster.controller()})


@pytest.mark.long
def test_a_broker_that_gets_its_metadata_late_knows_of_a_topic_when_the_call_returns(cluster, monkeypatch):
    monkeypatch.setattr("barnabas.cluster.cluster.METADATA_PATIENCE", 60)
    cluster.slow(cluster.controller(), a_follower(cluster), delay_ms=250)
    cluster.create_topic("orders", 1, 1)
    assert errors(cluster, "orders") == KNOWN
    cluster.delete_topic("orders")
    assert errors(cluster, "orders") == UNKNOWN
    with cluster.admin() as admin:
        create_on_all_replicas(admin, "of-a-test", 1, 1)
        assert errors(cluster, "of-a-test") == KNOWN
        create_all(admin, replace(cluster.formatted, config=with_topics(cluster.formatted.config, ["listed:1:1"])))
        assert errors(cluster, "listed") == KNOWN


@pytest.mark.long
@pytest.mark.parametrize(("fault", "patience"), [("kill", 3600), ("pause", 3600), ("isolate", 0.1)])
def test_a_broker_that_cannot_learn_of_a_topic_does_not_block_the_call(cluster, monkeypatch, fault, patience):
    monkeypatch.setattr("barnabas.cluster.cluster.METADATA_PATIENCE", patience)
    getattr(cluster, fault)(a_follower(cluster))
    cluster.create_topic("orders", 1, 1)
    assert len(cluster.leaders("orders")) == 1


@pytest.mark.long
def test_a_fixture_removes_the_users_of_its_test_although_the_broker_is_behind():
    with (
        Cluster(config=for_chaos(parse(APART)), isolation="thread") as cluster,
        cluster.admin() as other,
        cluster.admin() as admin,
    ):
        cluster.slow(1, 2, delay_ms=250)
        other.create_user("lasting", "password")
        with undoing_access_changes(admin):
            other.create_user("of-the-test", "password")
        await_metadata(other)
        assert [user.name for user in admin.list_users()] == ["lasting"]


@pytest.mark.long
def test_client_config_waits_for_a_user_that_another_client_has_just_created():
    with (
        Cluster(
            config=for_chaos(parse(APART)), isolation="thread", listeners=[{"protocol": "SASL_PLAINTEXT"}]
        ) as cluster,
        cluster.admin() as other,
    ):
        cluster.slow(1, 2, delay_ms=250)
        other.create_user("billing", "password")
        cluster.client_config("confluent-kafka", "billing", password="password")
        with cluster.admin() as fresh:
            assert [user.name for user in fresh.list_users()] == ["billing"]
