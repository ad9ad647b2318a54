"""Real clients name a missing ACL, and manage ACLs, users and quotas. Without a login they are User:ANONYMOUS."""

import asyncio
import subprocess
import sys

import pytest

from barnabas import Cluster
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER
from barnabas.client.acls import acls_for
from barnabas.transport.kafka.messages import alter_client_quotas as quotas
from barnabas.transport.kafka.messages.describe_client_quotas import DescribeClientQuotasRequest
from support.kafka_client import KafkaClient, batch, produce_request
from support.real_clusters import eventually

confluent = pytest.importorskip("confluent_kafka")
admin = pytest.importorskip("confluent_kafka.admin")
aiokafka = pytest.importorskip("aiokafka")
kafka = pytest.importorskip("kafka")

TIMEOUT_S = 60


@pytest.fixture(scope="module")
def cluster():
    """Clients may describe the topic `wages`, and administer the security of the cluster."""
    with Cluster(
        1,
        isolation="thread",
        faults="allowed",
        topics=["wages", "other"],
        broker_configs={AUTHORIZER: STANDARD_AUTHORIZER},
    ) as cluster:
        own = acls_for("ANONYMOUS", ["alter", "alter_configs"], cluster=True)
        with cluster.admin() as admin:
            admin.create_acls(own + acls_for("ANONYMOUS", "describe", topic="wages"))
            admin.create_acls(acls_for("ANONYMOUS", "write", topic="other"))
        with KafkaClient(cluster.kafka) as client:
            assert eventually(lambda: client.metadata("other", create=False).error_code != 29)
        yield cluster


def test_librdkafka_names_a_missing_acl_and_the_events_have_the_reason(cluster):
    errors, producer = [], confluent.Producer({"bootstrap.servers": cluster.kafka})
    producer.produce("wages", b"1", on_delivery=lambda error, _: errors.append(error.name()))
    producer.flush(TIMEOUT_S)
    assert errors == ["TOPIC_AUTHORIZATION_FAILED"]
    consumer = confluent.Consumer({"bootstrap.servers": cluster.kafka, "group.id": "payroll"})
    try:
        consumer.subscribe(["wages"])
        assert consumer.poll(TIMEOUT_S).error().name() == "GROUP_AUTHORIZATION_FAILED"
    finally:
        consumer.close()
    command = [sys.executable, "-m", "barnabas", "events", "--data", cluster.directory]
    printed = " ".join(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())
    assert "User:ANONYMOUS at 127.0.0.1 may not WRITE topic 'wages': no ACL allows it" in printed
    assert "may not DESCRIBE group 'payroll'" in printed


def test_aiokafka_names_a_missing_acl(cluster):
    async def run():
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=cluster.kafka) as producer:
            with pytest.raises(aiokafka.errors.TopicAuthorizationFailedError):
                await producer.send_and_wait("wages", b"1")
        async with aiokafka.AIOKafkaConsumer("wages", bootstrap_servers=cluster.kafka) as consumer:
            with pytest.raises(aiokafka.errors.TopicAuthorizationFailedError, match="wages"):
                await consumer.getone()

    asyncio.run(asyncio.wait_for(run(), TIMEOUT_S))


def test_kafka_python_names_a_missing_acl(cluster):
    producer = kafka.KafkaProducer(bootstrap_servers=cluster.kafka)
    try:
        with pytest.raises(kafka.errors.TopicAuthorizationFailedError):
            producer.send("wages", b"1").get(TIMEOUT_S)
    finally:
        producer.close(timeout=TIMEOUT_S)


def test_a_protocol_fault_and_a_missing_acl_each_refuse_their_topic(cluster):
    request = produce_request("wages", batch(b"1"))
    request.topic_data += produce_request("other", batch(b"1")).topic_data
    cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", topic="other", count=1)
    with KafkaClient(cluster.kafka) as client:
        for error in (19, 0):
            answers = {topic.name: topic.partition_responses[0].error_code for topic in client.ask(request).responses}
            assert answers == {"wages": 29, "other": error}


def test_librdkafka_manages_acls_and_users(cluster):
    client = admin.AdminClient({"bootstrap.servers": cluster.kafka})
    acl = admin.AclBinding("topic", "sales-", "prefixed", "User:ada", "*", "read", "allow")
    client.create_acls([acl])[acl].result(TIMEOUT_S)
    wanted = admin.AclBindingFilter("topic", "sales-2030", "match", None, None, "any", "any")
    assert client.describe_acls(wanted).result(TIMEOUT_S) == [acl]
    assert client.delete_acls([wanted])[wanted].result(TIMEOUT_S) == [acl]
    assert client.describe_acls(wanted).result(TIMEOUT_S) == []

    mechanism = admin.ScramMechanism.SCRAM_SHA_512
    password = admin.UserScramCredentialUpsertion("ada", admin.ScramCredentialInfo(mechanism, 5000), b"word")
    client.alter_user_scram_credentials([password])["ada"].result(TIMEOUT_S)
    [known] = client.describe_user_scram_credentials(["ada"])["ada"].result(TIMEOUT_S).scram_credential_infos
    assert (known.mechanism, known.iterations) == (mechanism, 5000)
    client.alter_user_scram_credentials([admin.UserScramCredentialDeletion("ada", mechanism)])["ada"].result(TIMEOUT_S)
    assert "ada" not in client.describe_user_scram_credentials().result(TIMEOUT_S)


def test_kafka_python_manages_acls_and_users(cluster):
    client, of = kafka.KafkaAdminClient(bootstrap_servers=cluster.kafka), kafka.admin
    try:
        parts = ("User:bob", "*", of.ACLOperation.READ, of.ACLPermissionType.DENY)
        resource = of.ResourcePattern(of.ResourceType.GROUP, "audit")
        assert not client.create_acls([of.ACL(*parts, resource)])["failed"]
        assert client.describe_acls(of.ACLFilter(*parts, resource))[0] == [of.ACL(*parts, resource)]
        client.delete_acls([of.ACLFilter(*parts, resource)])
        assert client.describe_acls(of.ACLFilter(*parts, resource))[0] == []
        client.alter_user_scram_credentials(
            [of.UserScramCredentialUpsertion("bob", of.ScramMechanism.SCRAM_SHA_256, "w")]
        )
        assert "bob" in client.describe_user_scram_credentials()
        with cluster.admin() as admin:
            assert "bob" in [user.name for user in admin.list_users()]
    finally:
        client.close()


def test_a_quota_is_described_right_after_its_change(cluster):
    """None of the Python clients has these requests."""
    entity = [quotas.EntityData("user", "ada"), quotas.EntityData("client-id", None)]
    with KafkaClient(cluster.kafka) as client:

        def limits_after(*, remove=False, validate_only=False):
            entry = quotas.EntryData(entity, [quotas.OpData("consumer_byte_rate", 1000.0, remove)])
            assert not client.ask(quotas.AlterClientQuotasRequest([entry], validate_only)).entries[0].error_code
            return [limit.value for each in client.ask(DescribeClientQuotasRequest()).entries for limit in each.values]

        assert limits_after(validate_only=True) == []
        assert limits_after() == [1000.0]
        assert limits_after(remove=True) == []
