"""A permanent refusal reaches the user of a real client: the client gives up, and names the reason."""

import asyncio
from collections.abc import Iterator

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.cluster.config import local
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header
from barnabas.transport.kafka.messages.find_coordinator import FindCoordinatorRequest
from barnabas.transport.kafka.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from barnabas.transport.kafka.refusal_log import LINES, RefusalLog
from support.kafka_client import KafkaClient, batch, error_codes, produce_request
from support.real_clusters import eventually

confluent = pytest.importorskip("confluent_kafka")
admin = pytest.importorskip("confluent_kafka.admin")
aiokafka = pytest.importorskip("aiokafka")

TIMEOUT_S = 60
REFUSED_RECORDS = {"small": 10, "compacted": 87, "__consumer_offsets": 17}  # topic -> Kafka's error code


@pytest.fixture(scope="module")
def servers() -> Iterator[str]:
    """The cluster has level 1, and so no transactions."""
    with Cluster(config=local(1).with_level(1), isolation="thread") as cluster:
        cluster.create_topic("small", configs={"max.message.bytes": "500"})
        cluster.create_topic("compacted", configs={"cleanup.policy": "compact"})
        client = admin.AdminClient({"bootstrap.servers": cluster.kafka})
        client.describe_consumer_groups(["g"])["g"].result(TIMEOUT_S)  # creates __consumer_offsets
        del client
        yield cluster.kafka


def test_librdkafka_gives_up_a_transactional_id_and_says_why(servers: str) -> None:
    producer = confluent.Producer({"bootstrap.servers": servers, "transactional.id": "payments"})
    with pytest.raises(confluent.KafkaException, match="Transactions need cluster level 2") as raised:
        producer.init_transactions(TIMEOUT_S)
    assert raised.value.args[0].fatal()


def test_aiokafka_gives_up_a_transactional_id_and_names_it(servers: str) -> None:
    async def start() -> None:
        producer = aiokafka.AIOKafkaProducer(bootstrap_servers=servers, transactional_id="payments")
        try:
            await asyncio.wait_for(producer.start(), TIMEOUT_S)
        finally:
            await producer.stop()

    with pytest.raises(aiokafka.errors.TransactionalIdAuthorizationFailed, match="payments"):
        asyncio.run(start())


def test_kafka_python_gives_up_a_transactional_id_and_names_it(servers: str) -> None:
    kafka = pytest.importorskip("kafka")
    producer = kafka.KafkaProducer(bootstrap_servers=servers, transactional_id="payments")
    try:
        with pytest.raises(kafka.errors.TransactionalIdAuthorizationFailedError):
            producer.init_transactions()
    finally:
        producer.close(timeout=TIMEOUT_S)


def test_the_log_of_the_node_has_the_sentences_that_clients_drop() -> None:
    with Cluster(config=local(1).with_level(1)) as cluster, KafkaClient(cluster.kafka) as client:
        cluster.create_topic("compacted", configs={"cleanup.policy": "compact"})
        keyless = produce_request("compacted", batch(b"x"))
        assert eventually(lambda: error_codes(client.ask(keyless, 11)) == [ErrorCode.INVALID_RECORD])
        client.ask(FindCoordinatorRequest(key="payments", key_type=1), 1)
        client.ask(FindCoordinatorRequest(key="g"), 1)
        join = JoinGroupRequest("g", 3_000_000, protocol_type="consumer", protocols=[JoinGroupRequestProtocol("range")])
        assert eventually(lambda: client.ask(join).error_code == ErrorCode.INVALID_SESSION_TIMEOUT, TIMEOUT_S)
        log = cluster.directory / "node-1" / "node.log"
        assert eventually(lambda: all(words in log.read_text() for words in ("needs keys", "level 2", "1800000")))


def test_clients_can_neither_flood_the_log_nor_add_lines_to_it() -> None:
    lines: list[str] = []
    refusals, text = RefusalLog(lines.append), "x\n" * 10_000
    for _ in range(2):
        for number in range(100):
            refusals.note(Header(APIS[0], 9, 1, text), f"{number // 2}{text}", ErrorCode.INVALID_RECORD, text)
        refusals.reset()
    assert (len(lines), len(set(lines))) == (2 * LINES, LINES)
    assert all(line.isprintable() and len(line) < 2_000 for line in lines)


def test_librdkafka_gives_up_refused_records(servers: str) -> None:
    producer = confluent.Producer({"bootstrap.servers": servers})
    errors = {}
    for topic in REFUSED_RECORDS:
        producer.produce(topic, bytes(600), on_delivery=lambda error, sent: errors.update({sent.topic(): error.code()}))
    producer.flush(TIMEOUT_S)
    assert errors == REFUSED_RECORDS


@pytest.mark.parametrize("topic", REFUSED_RECORDS)
def test_aiokafka_gives_up_refused_records(servers: str, topic: str) -> None:
    async def send() -> None:
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=servers) as producer:
            await producer.send_and_wait(topic, bytes(600))

    with pytest.raises(aiokafka.errors.for_code(REFUSED_RECORDS[topic])):
        asyncio.run(send())


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        ({"session.timeout.ms": 3_000_000, "max.poll.interval.ms": 3_000_000}, "Invalid session timeout"),
        ({"group.protocol": "consumer", "group.remote.assignor": "unknown"}, "assignor"),
    ],
)
def test_librdkafka_says_why_a_consumer_cannot_join(servers: str, config: dict[str, object], reason: str) -> None:
    consumer = confluent.Consumer({"bootstrap.servers": servers, "group.id": reason, **config})
    try:
        consumer.subscribe(["small"])
        assert reason in consumer.poll(TIMEOUT_S).error().str()
    finally:
        consumer.close()


def test_librdkafka_says_that_there_are_no_acls_and_no_users(servers: str) -> None:
    client = admin.AdminClient({"bootstrap.servers": servers})
    acl = admin.AclBinding("topic", "small", "literal", "User:ada", "*", "read", "allow")
    with pytest.raises(confluent.KafkaException, match=r"SECURITY_DISABLED.*no authorizer"):
        client.create_acls([acl])[acl].result(TIMEOUT_S)
    assert client.describe_user_scram_credentials().result(TIMEOUT_S) == {}
