"""The gate for native messages and the one for Kafka's requests give the same verdicts."""

import json
import re
from random import Random

import pytest
from msgspec.structs import replace

from barnabas.actors.access_refusals import AccessRefusals
from barnabas.actors.errors import NOT_AUTHORIZED
from barnabas.actors.gate.filters import filtered
from barnabas.actors.gate.rights import NotAllowed, Rights
from barnabas.actors.gate.rules import RULES
from barnabas.actors.messages.acls import CLUSTER, Acl, Operation, Pattern, Permission, ResourceType
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.event_feed import EventsFetched
from barnabas.actors.metadata.authorizer import Identity
from barnabas.client import acls_for
from support.seeds import seeds
from support.worlds.acl_world import AclCluster
from support.worlds.gate_world import ME, requests

APIS = {
    "Produce": "Produce", "GiveProducerId": "InitProducerId", "Consume": "Fetch", "FindOffsets": "ListOffsets",
    "DeleteRecords": "DeleteRecords", "CreatePartitions": "CreatePartitions", "AlterConfigs": "IncrementalAlterConfigs",
    "DescribeConfigs": "DescribeConfigs", "FindCoordinator": "FindCoordinator", "CommitOffsets": "OffsetCommit",
    "DescribeGroup": "DescribeGroups", "DeleteGroup": "DeleteGroups", "ClassicHeartbeat": "Heartbeat",
    "SyncGroup": "SyncGroup", "LeaveGroup": "LeaveGroup", "EndTransaction": "EndTxn", "ListAcls": "DescribeAcls",
    "CommitOffsetsInTransaction": "TxnOffsetCommit", "DescribeTransaction": "DescribeTransactions",
    "ListQuotas": "DescribeClientQuotas", "AlterQuota": "AlterClientQuotas", "DescribeLogs": "DescribeLogDirs",
    "ListUsers": "DescribeUserScramCredentials", "ListReassignments": "ListPartitionReassignments",
    "CreateTopic": "CreateTopics", "JoinGroup": "JoinGroup", "DeleteTopics": "DeleteTopics",
}  # fmt: skip
NAMES = {
    ResourceType.TOPIC: "orders",
    ResourceType.GROUP: "billing",
    ResourceType.TRANSACTIONAL_ID: "payments",
    ResourceType.CLUSTER: CLUSTER,
}
OPERATIONS = "ALL READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE"


def rights_in(cluster):
    rights = Rights(cluster.view.image, "", "", AccessRefusals(lambda event: None, lambda: 0.0))
    rights.identity = Identity("User:ann", "10.0.0.7")
    return rights


def some_acls(chance):
    for kind, name in NAMES.items():
        for operation in OPERATIONS.split():
            if chance.random() < 0.4:
                forms = [(name, Pattern.LITERAL), ("*", Pattern.LITERAL), (name[:3], Pattern.PREFIXED)]
                form = forms[0] if name == CLUSTER else chance.choice(forms)
                who = chance.choice(["User:ann", "User:*"]), chance.choice(["*", "*", "10.0.0.7", "10.0.0.8"])
                permission = Permission.DENY if chance.random() < 0.3 else Permission.ALLOW
                yield Acl(kind, *form, *who, Operation[operation], permission)


def verdicts(cluster, client, acls):
    """Return whether the native gate and Kafka's allow each operation."""
    cluster.root.ask(cluster.request("CreateTopics", "orders"))
    cluster.until(lambda: cluster.view.topic("orders") is not None)
    cluster.grant(acls)
    examples = {type(one).__name__: one for one, _ in reversed(requests(Partition(cluster.view.topic("orders").id, 0)))}
    examples["CreateTopic"] = replace(examples["CreateTopic"], name="orders")
    native, kafka = {}, {}
    for name, api in APIS.items():
        try:
            native[api] = RULES[type(examples[name])](examples[name], rights_in(cluster)).deliver is not None
        except NotAllowed:
            native[api] = False
        codes = re.findall(r"error_code=(\d+)", repr(client.ask(cluster.request(api, "orders", "billing"))))
        kafka[api] = not {*map(int, codes)} & {*NOT_AUTHORIZED}
    cluster.revoke(acls)
    return native, kafka


@pytest.mark.parametrize("seed", seeds(1, 10))
def test_both_gates_give_the_same_verdicts(seed):
    cluster, chance, seen = AclCluster(), Random(seed), set()
    client = cluster.connect_as("ann")
    blind = [*acls_for("ann", "delete", topic="orders"), *acls_for("ann", "describe", topic="orders", deny=True)]
    for acls in [blind, *([*some_acls(chance)] for _ in range(20))]:
        native, kafka = verdicts(cluster, client, acls)
        assert native == kafka, acls
        seen |= native.items()
    assert len(seen) > 1.8 * len(APIS)


@pytest.mark.parametrize(
    ("event", "fields", "operation", "resource"),
    [
        ("ConfigsAltered", {"of": "topic 'secret'"}, "describe_configs", {"topic": "secret"}),
        ("ConfigsAltered", {"of": "b1", "changes": {"secret": "1"}}, "describe_configs", {"cluster": True}),
        ("QuotaAltered", {"of": "user 'secret'"}, "describe_configs", {"cluster": True}),
        ("TransactionAborted", {"transactional_id": "secret"}, "describe", {"transactional_id": "secret"}),
        ("MemberJoined", {"group": "secret"}, "describe", {"group": "secret"}),
    ],
)
def test_an_event_needs_the_rights_of_the_request_that_tells_the_same(event, fields, operation, resource):
    cluster = AclCluster()
    cluster.grant(acls_for("ann", "describe", cluster=True))
    line = json.dumps({"ms": 5, "event": event, "fields": fields, "sentence": "secret", "cause": "secret"}).encode()
    public = b'{"event":"BrokerFencedEvent","fields":{"broker":1}}'
    answer = EventsFetched(1, ME, 0, [line, public, line[:-2]])
    hidden, shown, torn = filtered(answer, rights_in(cluster)).lines
    assert b"secret" not in hidden + torn and json.loads(hidden)["ms"] == 5 and shown == public
    cluster.grant(acls_for("ann", operation, **resource))
    assert filtered(answer, rights_in(cluster)).lines[0] == line


@pytest.mark.parametrize(
    ("event", "fields", "operation", "resource"),
    [
        ("TopicRefused", {"name": "t"}, "describe_configs", {"topic": "t"}),
        ("AccessRefused", {"kind": "operation", "principal": "User:bob"}, "alter", {"cluster": True}),
    ],
)
def test_the_cause_of_a_refusal_needs_more_rights_than_the_event(event, fields, operation, resource):
    cluster = AclCluster()
    cluster.grant(acls_for("ann", "describe", cluster=True))
    line = json.dumps({"event": event, "fields": fields, "cause": "secret"}).encode()
    own = b'{"event":"AccessRefused","fields":{"kind":"operation","principal":"User:ann"},"cause":"hers"}'
    answer = EventsFetched(1, ME, 0, [line, own])
    hidden, shown = filtered(answer, rights_in(cluster)).lines
    assert b"secret" not in hidden and json.loads(hidden)["fields"] == fields and shown == own
    cluster.grant(acls_for("ann", operation, **resource))
    assert filtered(answer, rights_in(cluster)).lines[0] == line
