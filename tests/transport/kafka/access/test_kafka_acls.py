"""ACLs decide what a Kafka client may do and see. `test_kafka_conformance` compares the refusals with Kafka's."""

import re
import runpy
from pathlib import Path

import pytest
from msgspec.structs import replace

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.acls import Operation
from barnabas.bench.kafka_connection import BY_NAME, Closed
from barnabas.client.acls import acls_for
from barnabas.transport.kafka import dispatcher
from barnabas.transport.kafka.access.rules import RULES
from barnabas.transport.kafka.messages.fetch import ReplicaState
from barnabas.transport.kafka.messages.init_producer_id import InitProducerIdRequest
from barnabas.transport.kafka.metadata_view import topic_id_of
from barnabas.transport.kafka.supported_apis import SERVED
from support.kafka_client import batch, error_codes, values
from support.worlds.acl_world import VALUES, AclCluster

PRINCIPALS = runpy.run_path(str(Path(__file__).resolve().parents[4] / "tools/kafka_conformance/principals.py"))
NEEDED = PRINCIPALS["NEEDED"]
LOGIN = {"SaslHandshake", "SaslAuthenticate"}
NO_TOPIC, NO_GROUP, NO_CLUSTER, NO_TRANSACTIONAL_ID = DENIED = (29, 30, 31, 53)
LISTS = {"topics": None, "topic_partitions": None}  # with these fields, a request asks for everything
RECORDS = VALUES["records"]


def succeeds(cluster, client, request, version=-1):
    """Repeat a request while the coordinator loads, and return its response."""
    for _ in range(100):
        if not any(error_codes(answer := client.ask(request, version))):
            return answer
        cluster.run(100)
    raise AssertionError(answer)


@pytest.fixture
def cluster():
    """`sales` and `wages` have a record, and offsets of the group `audit`. The group `payroll` reads `wages`.
    There is the transactional id `payments`.
    """
    cluster = AclCluster()
    succeeds(cluster, cluster.root, cluster.request("FindCoordinator", "", "audit"))
    for topic in ("sales", "wages"):
        for api in ("CreateTopics", "Produce", "OffsetCommit"):
            succeeds(cluster, cluster.root, cluster.request(api, topic, "audit"))
    succeeds(cluster, cluster.root, cluster.request("ConsumerGroupHeartbeat", "wages", "payroll"))
    succeeds(cluster, cluster.root, cluster.request("FindCoordinator", "", "payments", key_type=1))
    succeeds(cluster, cluster.root, InitProducerIdRequest("payments", 60_000))
    cluster.grant(acls_for("eve", "read", topic="wages"))
    succeeds(cluster, cluster.root, cluster.request("AlterUserScramCredentials", "eve"))
    succeeds(cluster, cluster.root, cluster.request("AlterClientQuotas", ""))
    cluster.run(500)
    return cluster


def state_of(cluster):
    """Groups and offsets are in the logs too."""
    logs = {
        partition: (replica.log.start, replica.log.end) for partition, replica in cluster.broker("b1").replicas.items()
    }
    shards = cluster.world.hosts["b1"].node.actors["groups"].shards.values()
    return cluster.view.image.end, logs, sorted(name for shard in shards for name in shard.groups)


def versions(api):
    return range(BY_NAME[api].least, BY_NAME[api].newest + 1)


# --- Every API


def test_each_served_api_has_a_rule_and_its_least_rights_in_the_tests():
    assert set(RULES) == set(SERVED) == set(NEEDED) | LOGIN


def test_a_client_without_acls_changes_nothing_and_learns_no_name(cluster):
    before, client = state_of(cluster), cluster.connect_as("mallory")
    secrets = ("sales", "wages", "audit", "payroll", "eve", "payments", "__consumer_offsets")
    for api, version in [(name, each) for name in NEEDED for each in versions(name)]:

        def answer(topic, group, api=api, version=version, **values):
            request = cluster.request(api, topic, group, **values)
            text = re.sub(r"<memory at \w+>", "<memory>", repr(client.ask(request, version)))
            assert not [name for name in secrets if repr(name) in text and repr(name) not in repr(request)], text
            return text.replace(topic, "TOPIC").replace(group, "GROUP")

        by_name = api != "Fetch" or version < 13
        assert answer("wages", "payroll") == answer("absent", "missing") or not by_name, (api, version)
        assert answer("sales", "audit") == answer("absent", "missing") or not by_name, (api, version)
        if (api, version) in {("Fetch", 13), ("Fetch", 16), ("Metadata", 12), ("Metadata", 13), ("DeleteTopics", 6)}:
            text = answer("wages", "payroll", by_id=True, topic_names=[])
            assert "TOPIC" not in text and f"error_code={NO_TOPIC}" in text
        if api in ("Metadata", "DescribeTopicPartitions"):
            answer("absent", "missing", topics=None if api == "Metadata" and version else [])
        elif api in ("OffsetFetch", "DescribeLogDirs", "ElectLeaders", "ListPartitionReassignments"):
            answer("absent", "audit", **({} if (api, version) == ("OffsetFetch", 1) else LISTS))
    cluster.run(1_000)
    assert state_of(cluster) == before


@pytest.mark.long
@pytest.mark.parametrize("api", [api for api in NEEDED if NEEDED[api]])
def test_the_least_acls_suffice_and_each_is_needed_on_an_open_connection(cluster, api):
    topic = "fresh" if api == "CreateTopics" else "wages"
    group = "payroll" if api.startswith("ConsumerGroup") else "audit"
    names = {PRINCIPALS["TOPIC"]: topic, PRINCIPALS["GROUP"]: group, PRINCIPALS["TRANSACTIONAL_ID"]: "payments"}
    acls = [
        replace(acl, name=names.get(acl.resource_type, acl.name)) for acl in PRINCIPALS["acls_of"]("ada", NEEDED[api])
    ]
    client, request = cluster.connect_as("ada"), cluster.request(api, topic, group)
    cluster.grant(acls)
    for acl in acls:
        cluster.revoke([acl])
        cluster.refusals.clear()
        answer = client.ask(request)
        if api in ("ListGroups", "ListTransactions"):
            assert not (answer.groups if api == "ListGroups" else answer.transaction_states) and not cluster.refusals
        else:
            assert set(error_codes(answer)) & set(DENIED), answer
            assert cluster.refusals and all(
                cause.startswith("User:ada at 10.0.0.7 may not") for cause in cluster.refusals
            )
        cluster.grant([acl])
    cluster.refusals.clear()
    answer = client.ask(request)
    assert not set(error_codes(answer)) & set(DENIED) and not cluster.refusals, answer
    assert api != "ListGroups" or [listed.group_id for listed in answer.groups] == ["audit"]
    assert api != "ListTransactions" or [one.transactional_id for one in answer.transaction_states] == ["payments"]


@pytest.mark.parametrize(
    ("api", "field"),
    [
        *(("Produce", "topic_data"), ("Fetch", "topics"), ("ListOffsets", "topics"), ("Metadata", "topics")),
        *(("OffsetCommit", "topics"), ("OffsetDelete", "topics"), ("DeleteRecords", "topics")),
        *(("DescribeConfigs", "resources"), ("DescribeTopicPartitions", "topics"), ("CreatePartitions", "topics")),
    ],
)
def test_a_refusal_concerns_only_its_topic(cluster, api, field):
    cluster.grant(acls_for("ada", "all", topic="sales", group="audit"))
    client = cluster.connect_as("ada")
    for version in versions(api):
        request, other = (cluster.request(api, topic, "audit", count=2 + version) for topic in ("wages", "sales"))
        getattr(request, field).extend(getattr(other, field))
        answer = client.ask(request, version)
        assert sorted(code for code in error_codes(answer) if code) == [NO_TOPIC], (version, answer)
        entries = next(getattr(answer, name) for name in ("topics", "responses", "results") if hasattr(answer, name))
        assert [NO_TOPIC in error_codes(entry) for entry in entries] == [False, True]


def test_a_group_that_is_named_twice_gets_its_refusals_in_each_answer(cluster):
    cluster.grant(acls_for("ada", "describe", group="audit"))
    request = cluster.request("OffsetFetch", "wages", "audit")
    request.groups *= 2
    assert [error_codes(group) for group in cluster.connect_as("ada").ask(request).groups] == [[0, NO_TOPIC]] * 2


def test_changes_below_their_cluster_level_are_refused_with_the_command_that_raises_it():
    cluster = AclCluster(level=1)
    for api in ("CreateAcls", "DeleteAcls", "AlterUserScramCredentials", "AlterClientQuotas"):
        answer = cluster.root.ask(cluster.request(api, "eve"))
        assert error_codes(answer) == [ErrorCode.UNSUPPORTED_VERSION] and "barnabas cluster upgrade" in repr(answer)


# --- Lists and masks


def test_lists_have_only_what_the_client_may_describe_and_are_no_refusals(cluster):
    cluster.grant(acls_for("ada", "describe", topic="wages", group="audit"))
    client = cluster.connect_as("ada")
    assert [topic.name for topic in client.ask(cluster.request("Metadata", "", topics=None)).topics] == ["wages"]
    page = client.ask(cluster.request("DescribeTopicPartitions", "", topics=[], response_partition_limit=1))
    assert [topic.name for topic in page.topics] == ["wages"] and page.next_cursor is None
    offsets = cluster.request("OffsetFetch", "", "audit", topics=None)
    assert [topic.name for topic in client.ask(offsets).groups[0].topics] == ["wages"]
    assert [topic.name for topic in client.ask(offsets, 5).topics] == ["wages"]
    assert not cluster.refusals
    cluster.grant(acls_for("ada", "describe", cluster=True))
    assert [group.group_id for group in client.ask(cluster.request("ListGroups", "")).groups] == ["audit", "payroll"]


def test_the_authorized_operations_are_those_of_the_acls(cluster):
    cluster.grant(acls_for("ada", "write", topic="sales") + acls_for("ada", "delete", group="audit"))
    client, describe = cluster.connect_as("ada"), 1 << Operation.DESCRIBE
    for api in ("Metadata", "DescribeTopicPartitions"):
        [topic] = client.ask(cluster.request(api, "sales")).topics
        assert topic.topic_authorized_operations == describe | 1 << Operation.WRITE
    [group] = client.ask(cluster.request("DescribeGroups", "", "audit")).groups
    assert group.authorized_operations == describe | 1 << Operation.DELETE
    whole = cluster.request("DescribeCluster", "", include_cluster_authorized_operations=True)
    assert client.ask(whole).cluster_authorized_operations == 0
    cluster.grant(acls_for("ada", "alter", cluster=True))
    assert client.ask(whole).cluster_authorized_operations == describe | 1 << Operation.ALTER


@pytest.mark.parametrize("creation", [{"topic": "fresh"}, {"cluster": True}])
@pytest.mark.parametrize("listed", [False, True])
def test_automatic_creation_needs_create(cluster, creation, listed):
    state = cluster.listener("b1").core.state
    state.limits = replace(state.limits, listed_topics={"fresh": (2, 1, {})} if listed else {})
    cluster.grant(acls_for("ada", "write", topic="fresh"))
    client = cluster.connect_as("ada")
    assert client.metadata("fresh", create=False).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert client.metadata("fresh").error_code == NO_TOPIC
    assert "may not CREATE topic 'fresh'" in cluster.refusals[-1]
    assert cluster.view.topic("fresh") is None
    cluster.grant(acls_for("ada", "create", **creation))
    assert len(client.create("fresh").partitions) == (2 if listed else 1)


def test_a_config_resource_and_a_coordinator_key_are_checked_by_their_type(cluster):
    cluster.grant(acls_for("ada", "all", topic="*", group="*"))
    client = cluster.connect_as("ada")
    configs = cluster.request("DescribeConfigs", "1")
    configs.resources.append(replace(configs.resources[0], resource_type=4))
    assert [(each.resource_type, each.error_code) for each in client.ask(configs).results] == [(2, 3), (4, NO_CLUSTER)]
    for version in (3, 4):
        assert 53 in error_codes(client.ask(cluster.request("FindCoordinator", "", "audit", key_type=1), version))
    assert "may not DESCRIBE transactional id 'audit'" in cluster.refusals[-1]


# --- Transactions


def test_a_transaction_gets_and_shows_only_the_topics_of_its_client(cluster):
    given, client = cluster.root.ask(InitProducerIdRequest("payments", 60_000)), cluster.connect_as("ada")
    cluster.grant(acls_for("ada", "write", topic="sales", transactional_id="payments"))
    producer = {"v3_and_below_producer_id": given.producer_id, "v3_and_below_producer_epoch": given.producer_epoch}
    both = cluster.request("AddPartitionsToTxn", "sales", **producer)
    both.v3_and_below_topics += cluster.request("AddPartitionsToTxn", "wages").v3_and_below_topics

    def topics(asker):
        [found] = asker.ask(cluster.request("DescribeTransactions", "")).transaction_states
        return [each.topic for each in found.topics]

    assert error_codes(client.ask(both)) == [55, NO_TOPIC] and topics(cluster.root) == []  # OPERATION_NOT_ATTEMPTED
    assert error_codes(cluster.root.ask(both)) == [0, 0]
    assert (topics(cluster.root), topics(client)) == (["sales", "wages"], ["sales"])


@pytest.mark.parametrize("version", [8, 12], ids=["general path", "short path"])
def test_produce_needs_the_right_to_its_transactional_id(cluster, version):
    cluster.grant(acls_for("ada", "write", topic="sales", transactional_id="payments"))
    client = cluster.connect_as("ada")
    for name, error in (("payments", 0), ("other", NO_TRANSACTIONAL_ID)):
        assert error_codes(client.ask(cluster.request("Produce", "sales", transactional_id=name), version)) == [error]


# --- Records


def test_the_short_path_of_produce_follows_the_acls(cluster, monkeypatch):
    taken, short_produce = [], dispatcher.short_produce
    client, acls = cluster.connect_as("ada"), acls_for("ada", "write", topic="sales")
    cluster.grant(acls)
    monkeypatch.setattr(dispatcher, "short_produce", lambda *given: taken.append(short_produce(*given)) or taken[-1])
    assert client.produce("sales", RECORDS).error_code == 0 and taken[-1] is not None
    cluster.revoke(acls)
    before = state_of(cluster)
    assert client.produce("sales", RECORDS).error_code == NO_TOPIC
    client.tell(cluster.request("Produce", "sales", acks=0))
    with pytest.raises(Closed):
        client.frame()
    assert state_of(cluster) == before


@pytest.mark.parametrize("version", [12, 16])
@pytest.mark.parametrize("revoked", [True, False])
def test_a_waiting_fetch_delivers_no_records_after_its_acl_was_removed(cluster, version, revoked):
    client, acls = cluster.connect_as("ada"), acls_for("ada", "read", topic="sales")
    cluster.grant(acls)
    header = client.tell(cluster.request("Fetch", "sales", fetch_offset=1, max_wait_ms=30_000, min_bytes=1), version)
    cluster.run(100)
    cluster.revoke(acls if revoked else acls_for("eve", "read", topic="wages"))
    assert not client.received
    cluster.root.produce("sales", batch(b"later", timestamp=1_700_000_000_000))
    [partition] = client.hear(header).responses[0].partitions
    assert (partition.error_code, values(partition.records or b"")) == ((NO_TOPIC, []) if revoked else (0, [b"later"]))


@pytest.mark.parametrize("version", [12, 16])
def test_a_client_that_claims_to_be_a_broker_needs_cluster_action(cluster, version):
    cluster.grant(acls_for("ada", "read", topic="sales"))
    client, request = (
        cluster.connect_as("ada"),
        cluster.request("Fetch", "sales", replica_id=2, replica_state=ReplicaState(2)),
    )
    assert NO_TOPIC in error_codes(client.ask(request, version))
    cluster.grant(acls_for("ada", "cluster_action", cluster=True))
    assert not any(error_codes(client.ask(request, version)))


# --- Patterns


class Member:
    """A member of the group `all` that subscribes to every topic by a pattern."""

    def __init__(self, cluster, user):
        self.cluster, self.user, self.client = cluster, user, cluster.connect_as(user)
        self.epoch, self.owned = 0, []

    def beat(self):
        """Send a heartbeat, and return the topics of the assignment."""
        fields = {"member_id": self.user, "member_epoch": self.epoch, "topic_partitions": self.owned}
        pattern = {"subscribed_topic_names": None, "subscribed_topic_regex": None if self.epoch else ".*"}
        request = self.cluster.request("ConsumerGroupHeartbeat", "", "all", **fields, **pattern)
        answer = succeeds(self.cluster, self.client, request)
        self.epoch = answer.member_epoch
        self.owned = self.owned if answer.assignment is None else answer.assignment.topic_partitions
        return sorted(self.cluster.view.image.topics[topic_id_of(each.topic_id)].name for each in self.owned)


def settled(*members):
    for _ in range(4):
        members[0].cluster.run(500)
        assigned = [member.beat() for member in members]
    return assigned


def test_a_pattern_matches_only_the_topics_that_its_member_may_describe(cluster):
    sales, wages = (acls_for("ada", "describe", topic=topic) for topic in ("sales", "wages"))
    cluster.grant(acls_for("*", "read", group="all") + sales)
    ada = Member(cluster, "ada")
    assert settled(ada) == [["sales"]]
    cluster.grant(wages)
    assert settled(ada) == [["sales", "wages"]]
    cluster.grant(acls_for("bob", "describe", topic="*"))
    bob = Member(cluster, "bob")
    assert [len(topics) for topics in settled(ada, bob)] == [1, 1]
    cluster.revoke(sales + wages)
    assert settled(ada, bob) == [[], ["sales", "wages"]]
    assert not cluster.refusals


def test_the_next_coordinator_knows_the_principal_of_a_member(cluster):
    cluster.grant(acls_for("ada", "read", group="all", topic="sales"))
    assert settled(Member(cluster, "ada")) == [["sales"]]
    cluster.world.crash("b1")
    cluster.world.start("b1")
    cluster.serve()
    succeeds(cluster, cluster.root, cluster.request("CreateTopics", "fresh"))
    cluster.run(2_000)
    [group] = succeeds(cluster, cluster.root, cluster.request("ConsumerGroupDescribe", "", "all")).groups
    assert [topic.topic_name for topic in group.members[0].target_assignment.topic_partitions] == ["sales"]
