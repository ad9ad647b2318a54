"""Protocol faults and the request log, with real brokers. Each test has a new topic with two partitions at node 1."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.cli.main import main
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, read_response, write_response
from barnabas.transport.kafka.entries import layouts, refusals
from barnabas.transport.kafka.faults.request_log import RequestLog, RequestTail, read_requests
from barnabas.transport.kafka.messages import alter_configs
from barnabas.transport.kafka.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialUpsertion,
)
from barnabas.transport.kafka.messages.list_groups import ListGroupsRequest
from barnabas.transport.kafka.messages.metadata import MetadataRequest, MetadataRequestTopic
from barnabas.transport.kafka.messages.produce import PartitionProduceData
from barnabas.transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest
from support.kafka_client import Closed, KafkaClient, batch, produce_request, values
from support.real_clusters import eventually


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, isolation="thread", faults="allowed") as running:
        yield running


@pytest.fixture
def client(cluster):
    with KafkaClient(cluster.kafka) as connected:
        yield connected


@pytest.fixture
def topic(cluster, client):
    name = uuid.uuid4().hex
    cluster.faults.clear()
    cluster.create_topic(name, 2)
    client.create(name)
    cluster.requests.clear()
    return name


def stored(cluster, topic, index=0):
    with KafkaClient(cluster.kafka) as reader:
        return values(reader.fetch(reader.metadata(topic), index=index).records)


def test_a_fault_lets_the_skipped_requests_pass(cluster, client, topic):
    fault = cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", topic=topic, skip=2)
    seen = [(client.produce(topic, batch(b"a")).error_code, fault.hits) for _ in range(4)]
    assert seen == [(0, 0), (0, 0), (19, 1), (0, 1)]


@pytest.mark.parametrize(("when", "kept"), [("received", [b"c"]), ("handled", [b"a", b"b", b"c"])])
def test_an_error_hits_only_its_partition_and_only_so_often(cluster, client, topic, when, kept):
    fault = cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", topic=topic, partition=0, count=2, when=when)
    assert client.produce(topic, batch(b"other"), 1).error_code == 0
    errors = []
    for value in (b"a", b"b", b"c"):
        request = produce_request(topic, batch(value))
        request.topic_data[0].partition_data.append(PartitionProduceData(1, batch(value)))
        [answer] = client.ask(request).responses
        errors.append(sorted((part.index, part.error_code) for part in answer.partition_responses))
    assert errors == [[(0, 19), (1, 0)], [(0, 19), (1, 0)], [(0, 0), (1, 0)]]
    assert (stored(cluster, topic), stored(cluster, topic, 1)) == (kept, [b"other", b"a", b"b", b"c"])
    assert fault.hits == 2
    logged = cluster.requests("Produce", topic=topic, partition=0)
    assert [request.fault for request in logged] == ["NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", None]
    assert logged[0].body["topic_data"][0]["partition_data"][0]["records"]["count"] == 1
    assert [request.errors for request in logged] == [["NOT_ENOUGH_REPLICAS"], ["NOT_ENOUGH_REPLICAS"], []]
    assert sorted((each.partition, each.error, each.offsets) for each in logged[1].results) == [
        (0, "NOT_ENOUGH_REPLICAS", None),
        (1, None, (2, 3)),
    ]
    assert [result.offsets for fetch in cluster.requests("Fetch") for result in fetch.results] == [
        (0, len(kept)),
        (0, 4),
    ]


def test_a_fetch_by_topic_id_is_chosen_by_name_and_client(cluster, client, topic):
    other = cluster.faults.error("Fetch", "CORRUPT_MESSAGE", client_id="another")
    cluster.faults.error("Fetch", ErrorCode.OFFSET_OUT_OF_RANGE, topic=topic, client_id="test")
    assert client.fetch(client.metadata(topic)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert [request.partitions for request in cluster.requests(api="Fetch")] == [[(topic, 0)]]
    assert cluster.requests(client_id="another") == []
    with pytest.raises(TimeoutError, match="only 0 requests"):
        other.wait(0)


def test_refused_metadata_still_names_the_brokers(cluster, client, topic):
    cluster.faults.error("Metadata", "TOPIC_AUTHORIZATION_FAILED")
    assert topic in [found.name for found in client.ask(MetadataRequest(topics=None)).topics]
    answer = client.ask(MetadataRequest(topics=[MetadataRequestTopic(name=topic)]))
    assert (len(answer.brokers), [found.error_code for found in answer.topics]) == (1, [29])


@pytest.mark.parametrize("when", ["received", "handled", "answered"])
def test_a_connection_closes_at_the_chosen_moment(cluster, client, topic, when):
    client.produce(topic, batch(b"a"))
    cluster.faults.disconnect("Produce", when=when)
    header = client.tell(produce_request(topic, batch(b"b")))
    if when == "answered":
        assert client.hear(header).responses[0].partition_responses[0].base_offset == 1
    with pytest.raises(Closed):
        client.frame()
    assert (cluster.requests("Produce")[-1].answered is not None) == (when == "answered")
    assert stored(cluster, topic) == ([b"a"] if when == "received" else [b"a", b"b"])


def test_a_delayed_request_is_overtaken_only_from_other_connections(cluster, client, topic):
    with cluster.faults.delay("Produce", 3600, when="received") as fault, KafkaClient(cluster.kafka) as other:
        headers = [client.tell(produce_request(topic, batch(value))) for value in (b"a", b"b")]
        fault.wait()
        other.produce(topic, batch(b"first"))
    for header in headers:
        client.hear(header)
    assert (stored(cluster, topic), fault.hits) == ([b"first", b"a", b"b"], 1)


def test_a_delayed_response_arrives_after_its_time(cluster, client, topic):
    cluster.faults.delay("Metadata", 0.1)
    assert client.metadata(topic) == client.metadata(topic)
    first, second = cluster.requests("Metadata")
    assert second.time - first.time > 0.09  # a busy machine only makes it longer


def test_an_idempotent_producer_keeps_its_order_through_faults(cluster, topic):
    confluent = pytest.importorskip("confluent_kafka")
    faults = [cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS"), cluster.faults.disconnect("Produce")]
    producer = confluent.Producer(
        {"bootstrap.servers": cluster.kafka, "enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    )
    sent = [b"%d" % number for number in range(10)]
    for value in sent:
        producer.produce(topic, value, partition=0)
    assert producer.flush(60) == 0
    assert (stored(cluster, topic), [fault.hits for fault in faults]) == (sent, [1, 1])


def test_brokers_share_the_count_and_their_requests_outlive_them():
    with Cluster(brokers=2, faults="allowed") as cluster:
        cluster.faults.error("ListGroups", "CLUSTER_AUTHORIZATION_FAILED", count=3)
        first, second = cluster.kafka.split(",")
        with KafkaClient(first) as one, KafkaClient(second) as two:
            errors = [client.ask(ListGroupsRequest()).error_code for client in (one, two, one, two)]
        assert [error == 31 for error in errors] == [True, True, True, False]
        cluster.kill(2)
        assert [request.node for request in cluster.requests()] == [1, 2, 1, 2]


def filled(kind, levels):
    entry = kind()
    if levels:
        hint = refusals._entry_class(kind, levels[0].asked)
        setattr(entry, levels[0].asked, [filled(getattr(hint, "__args__", [hint])[0], levels[1:])])
    return entry


@pytest.mark.parametrize("name", [*layouts.LEVELS, "JoinGroup", "SyncGroup", "Heartbeat", "InitProducerId"])
def test_the_error_reaches_the_wire_in_every_version(name):
    [api] = (api for api in APIS.values() if api.name == name)
    for version in range(api.least, api.newest + 1):
        header, levels = Header(api, version, 1, ""), layouts.levels_of(api, version)
        request = filled(layouts.schema_of(api, "Request"), levels)
        for depth in (0, len(levels)):  # the whole request, and its innermost entry

            def choose(path, depth=depth):
                return refusals.Refusal(77, "") if len(path) > depth else None

            splitter = refusals.Splitter(SimpleNamespace(header=header), choose, partitions=True)
            with pytest.raises(StopIteration) as finished:
                splitter.split(request).send(None)
            rest, errors = finished.value.value
            frame = memoryview(b"".join(write_response(header, errors)))[4:]
            assert rest is None
            assert "error_code=77" in repr(read_response(header, frame)), version


def test_the_request_log_has_no_passwords(cluster, client):
    secret = b"very secret"
    client.ask(AlterUserScramCredentialsRequest(upsertions=[ScramCredentialUpsertion("ada", 1, 1, secret, secret)]))
    config = alter_configs.AlterableConfig("listener.name.ssl.ssl.key.password", secret.decode())
    client.ask(alter_configs.AlterConfigsRequest([alter_configs.AlterConfigsResource(4, "1", [config])], True))
    client.ask(SaslAuthenticateRequest(b"\0ada\0" + secret))
    [user], [resource], [login] = (
        cluster.requests(api) for api in ("AlterUserScramCredentials", "AlterConfigs", "SaslAuthenticate")
    )
    assert user.body["upsertions"] == [
        {"name": "ada", "mechanism": 1, "iterations": 1, "salt": "", "salted_password": ""}
    ]
    assert resource.body["resources"][0]["configs"] == [{"name": config.name, "value": ""}]
    assert login.body == {"auth_bytes": ""}


def test_the_request_log_keeps_only_the_newest_requests(cluster, client, topic, tmp_path):
    client.metadata(topic)
    [request] = cluster.requests("Metadata", client_id="test")
    log = RequestLog(tmp_path, 1, limit=2000)
    for _ in range(100):
        log.write(request)
    assert 2 < len(read_requests(tmp_path)) < 20


def test_a_tail_reads_each_request_once_while_files_fill_up(cluster, client, topic, tmp_path):
    client.metadata(topic)
    [request] = cluster.requests("Metadata", client_id="test")
    log = RequestLog(tmp_path, 1, limit=2000)
    with closing(RequestTail(tmp_path)) as tail:
        for _ in range(20):
            log.write(request)
            log.write(request)
            assert tail.poll() == [request, request]


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        ({"api": "produce"}, "did you mean 'Produce'"),
        ({"error": "NOT_ENOUGH_REPLICA"}, "did you mean 'NOT_ENOUGH_REPLICAS'"),
        ({"error": 0}, "means success"),
        ({"error": 2**15}, "at most"),
        ({"count": 0}, "1 or more"),
        ({"when": "answered"}, "when is"),
        ({"partition": 0}, "needs its topic"),
        ({"group": "g"}, "cannot be chosen by group"),
        ({"topic": 5}, "topic is a str"),
        ({"client": "c"}, "not a filter"),
        ({"node": 7}, "no node 7"),
    ],
)
def test_a_fault_that_cannot_happen_is_refused(cluster, arguments, sentence):
    with pytest.raises((TypeError, ValueError, ClusterRefused), match=sentence):
        cluster.faults.error(**{"api": "Produce", "error": 19, **arguments})


def test_a_cluster_without_faults_refuses_them_and_logs_nothing():
    with Cluster(brokers=1, isolation="thread") as cluster, KafkaClient(cluster.kafka) as client:
        client.ask(ListGroupsRequest())
        with pytest.raises(ClusterRefused, match='faults = "allowed"'):
            cluster.faults.disconnect("Fetch")
        assert not list(cluster.directory.rglob("requests"))


def test_commands_inject_list_and_heal(capsys):
    with Cluster(brokers=1, faults="allowed") as cluster, KafkaClient(cluster.kafka) as client:

        def chaos(words, code=0):
            assert main(["chaos", *words.split(), "--data", str(cluster.directory)]) == code
            return capsys.readouterr().out

        assert "every ListGroups request will fail with NOT_CONTROLLER" in chaos("error ListGroups 41 --always")
        assert "of group 'g' will wait 3000 ms" in chaos("delay JoinGroup 3 --group g")
        assert "the next 2 Fetch requests will close" in chaos("disconnect Fetch --count 2")
        chaos("disconnect Nothing", 2)
        assert client.ask(ListGroupsRequest()).error_code == 41
        assert chaos("heal") == "all protocol faults were removed\n"
        assert client.ask(ListGroupsRequest()).error_code != 41
        assert [request["fault"] for request in json.loads(chaos("requests --json"))] == ["NOT_CONTROLLER", None]
        assert chaos("requests ListGroups").splitlines()[1].split()[-3:] == ["test", "-", "NOT_CONTROLLER"]


@pytest.mark.parametrize("action", ["error", "disconnect"])
def test_a_fault_reaches_a_fetch_that_waits_already(cluster, client, topic, action):
    with KafkaClient(cluster.kafka) as consumer, ThreadPoolExecutor(1) as thread:
        fetched = thread.submit(consumer.fetch, client.metadata(topic), wait_ms=60_000)
        assert eventually(lambda: cluster.requests("Fetch"))
        fault = getattr(cluster.faults, action)("Fetch", *["CORRUPT_MESSAGE"] * (action == "error"), topic=topic)
        client.produce(topic, batch(b"a"))
        if action == "error":
            assert (fetched.result().error_code, values(fetched.result().records)) == (ErrorCode.CORRUPT_MESSAGE, [])
        else:
            assert isinstance(fetched.exception(), Closed)
    assert fault.hits == 1
    assert [request.fault is None for request in cluster.requests("Fetch")] == [True, False]
