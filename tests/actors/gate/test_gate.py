"""The gate for native messages, in front of the real actors of three simulated nodes.

The cluster has the topic `orders` with records, the group `billing` with an offset, and the user ann without ACLs.
"""

from itertools import count

import crc32c
import pytest
from msgspec.structs import astuple, replace

from barnabas.actors.access_refusals import AccessRefusals
from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.errors import NOT_AUTHORIZED, ErrorCode
from barnabas.actors.gate.gate import Caller, NativeGate
from barnabas.actors.gate.rules import RULES
from barnabas.actors.kernel import Incarnation, Payload, Sender
from barnabas.actors.messages import admin, classic_groups, group_admin, offsets, security
from barnabas.actors.messages.acls import AclFilter, Operation, ResourceType
from barnabas.actors.messages.catalogue import wire_messages
from barnabas.actors.messages.consume import Consume, ConsumePartition, FindOffsets, OffsetQuery
from barnabas.actors.messages.coordinators import CoordinatorKind, FindCoordinator
from barnabas.actors.messages.delete_records import DeletePartition, DeleteRecords
from barnabas.actors.messages.describe_cluster import Describe
from barnabas.actors.messages.envelope import VERSION, Envelope, Partition, Reborn
from barnabas.actors.messages.epoch_ends import EpochQuery, FindEpochEnds
from barnabas.actors.messages.event_feed import FetchEvents
from barnabas.actors.messages.groups import GroupHeartbeat, GroupRequest
from barnabas.actors.messages.leadership import FetchLeadership
from barnabas.actors.messages.metrics import Measure
from barnabas.actors.messages.produce import GiveProducerId, Produce, ProduceBatch
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS
from barnabas.actors.quota_meter import QuotaMeter
from barnabas.client import acls_for
from barnabas.storage.records.batch import Record, encode_batch
from support.worlds.cluster_world import NODES, Cluster

ANN, ROOT = Caller("a" * 40, "10.0.0.1"), Caller("r" * 40, "10.0.0.2")
ME = Incarnation(5)
IDS = count(1)


class Guarded(Cluster):
    def __init__(self):
        super().__init__()
        self.answers, self.refusals = [], []
        self.machines.first_level = 2
        self.machines.static_configs |= {AUTHORIZER: STANDARD_AUTHORIZER, SUPER_USERS: "User:root"}
        self.begin().produced(2)
        for name in NODES:
            node = self.world.hosts[name].node
            refusals = AccessRefusals(self.refusals.append, lambda: next(IDS) * 60.0)
            node.gate = NativeGate(node.actors, refusals, QuotaMeter(lambda: self.world.now / 1e6))
        self.orders = Partition(self.image.topic("orders").id, 0)
        self.change(security.AlterUser(0, ME, "ann", key=ANN.key), security.AlterUser(0, ME, "root", key=ROOT.key))
        self.send(FindCoordinator(0, CoordinatorKind.GROUP, ["billing"]), ROOT, 1_000)
        self.send(offsets.CommitOffsets(0, "billing", -1, "", -1, [offsets.NewOffset(self.orders, 1)]), ROOT)
        assert "billing" in repr(self.send(group_admin.ListGroups(0), ROOT))

    @property
    def image(self):
        return self.broker("b1").metadata.image

    def change(self, *requests):
        for request in requests:
            command = AlterCluster("t", "security", lambda n, me, one=request: replace(one, id=n, client=me), 5_000)
            self.world.tell("admin", "admin", command)
            self.run(50)

    def allow(self, operation, **resource):
        self.change(security.CreateAcls(0, ME, acls_for("ann", operation, **resource)))

    def remove_acls(self):
        self.change(security.DeleteAcls(0, ME, [AclFilter()]))

    def send(self, message, caller=ANN, wait_ms=50, actors=None):
        """Send a message to its usual actor on every node. Return the answers."""
        self.answers = []
        message = message if message == Reborn() else replace(message, id=next(IDS))
        usual = "groups" if isinstance(message, GroupRequest | group_admin.ListGroups) else "broker"
        for name in NODES:
            for actor in actors or ["controller" if isinstance(message, admin.AdminRequest) else usual]:
                host, envelope = self.world.hosts[name], Envelope(VERSION, "c/c", ME, actor, Incarnation(0), message)
                arguments = (envelope, f"@{caller.key}#0", *self.world.times(host), caller)
                self.world.input(host, lambda host=host, arguments=arguments: host.node.deliver(*arguments))
        self.run(wait_ms)
        return self.answers

    def sent(self, world, source, to, envelope):
        if to.endswith("#0"):
            self.answers.append(envelope.body)

    def state(self):
        logs = [replica.log for name in NODES for replica in self.broker(name).replicas.values()]
        return self.image.state_hash(), [(log.start, log.end) for log in logs]


def requests(orders):
    """Return requests of each kind, each with the least ACLs that allow it."""
    batch = ProduceBatch(orders, -1, Payload(encode_batch([Record(None, b"v")])))
    topic, group, cluster = {"topic": "orders"}, {"group": "billing"}, {"cluster": True}
    of_group, rate = (0, "billing", -1), {"producer_byte_rate": 1.0}
    return [
        (Produce(0, 1, 1_000, [batch]), [("write", topic)]),
        (GiveProducerId(0), [("write", topic)]),
        (Consume(0, 0, 1, 1 << 20, [ConsumePartition(orders, -1, 0, 1 << 20)]), [("read", topic)]),
        (FindOffsets(0, [OffsetQuery(orders, -1, -1)]), [("describe", topic)]),
        (FindEpochEnds(0, [EpochQuery(orders, -1, 0)]), [("describe", topic)]),
        (DeleteRecords(0, 10, [DeletePartition(orders, -1, 1)]), [("delete", topic)]),
        (FetchLeadership(0, ["orders"]), [("describe", topic)]),
        (FetchLeadership(0, None), []),
        (Describe(0, ["orders"]), [("describe", topic)]),
        (Describe(0), []),
        (Reborn(), []),
        (FetchEvents(0), [("describe", cluster)]),
        (Measure(0), [("describe", cluster)]),
        (admin.CreateTopic(0, ME, "new"), [("create", {"topic": "new"})]),
        (admin.CreatePartitions(0, ME, "orders", 2), [("alter", topic)]),
        (admin.AlterConfigs(0, ME, "topic", "orders", [], True), [("alter_configs", topic)]),
        (admin.AlterConfigs(0, ME, "broker", "", [], True), [("alter_configs", cluster)]),
        (admin.DescribeConfigs(0, [admin.ConfigResource("topic", "orders")]), [("describe_configs", topic)]),
        (admin.DescribeConfigs(0, [admin.ConfigResource("broker", "1")]), [("describe_configs", cluster)]),
        (admin.DescribeLogs(0), [("describe", cluster)]),
        (admin.ListReassignments(0), [("describe", cluster)]),
        (admin.Reassign(0, ME, [admin.PartitionTarget("new", 0, [1])]), [("alter", cluster)]),
        (admin.ElectLeaders(0, ME), [("alter", cluster)]),
        (admin.DrainBroker(0, ME, 9), [("alter", cluster)]),
        (admin.RemoveBroker(0, ME, 9), [("alter", cluster)]),
        (admin.RaiseLevel(0, ME, 2), [("alter", cluster)]),
        (security.AlterUser(0, ME, "eve", key="e" * 40), [("alter", cluster)]),
        (security.DeleteUser(0, ME, "eve"), [("alter", cluster)]),
        (security.ListUsers(0), [("describe", cluster)]),
        (security.CreateAcls(0, ME, acls_for("ann", "all", topic="*")), [("alter", cluster)]),
        (security.DeleteAcls(0, ME, [AclFilter(name="other")]), [("alter", cluster)]),
        (security.ListAcls(0), [("describe", cluster)]),
        (security.ExplainAccess(0, "User:a", "", Operation.READ, ResourceType.TOPIC, "t"), [("describe", cluster)]),
        (security.AlterQuota(0, ME, security.QuotaEntity("eve"), rate), [("alter_configs", cluster)]),
        (security.ListQuotas(0), [("describe_configs", cluster)]),
        (FindCoordinator(0, CoordinatorKind.GROUP, ["billing"]), [("describe", group)]),
        (offsets.CommitOffsets(*of_group, "", -1, [offsets.NewOffset(orders, 2)]), [("read", group), ("read", topic)]),
        (offsets.FetchOffsets(*of_group, [orders]), [("describe", group), ("describe", topic)]),
        (offsets.DeleteOffsets(*of_group, [orders]), [("delete", group), ("read", topic)]),
        (group_admin.DescribeGroup(*of_group), [("describe", group)]),
        (group_admin.ListGroups(0), []),
        (group_admin.DeleteGroup(*of_group), [("delete", group)]),
        (GroupHeartbeat(*of_group, "m", 0, topics=["orders"], owned=[]), [("read", group), ("describe", topic)]),
        (classic_groups.JoinGroup(*of_group, "", 10_000, 10_000, "consumer", []), [("read", group)]),
        (classic_groups.SyncGroup(*of_group, "m", 1), [("read", group)]),
        (classic_groups.ClassicHeartbeat(*of_group, "m", 1), [("read", group)]),
        (classic_groups.LeaveGroup(*of_group, []), [("read", group)]),
        (admin.DeleteTopic(0, ME, "new"), [("delete", {"topic": "new"})]),
        (admin.DeleteTopic(0, ME, "", orders.topic), None),
        (admin.DeleteTopics(0, ME, [orders.topic]), [("delete", topic)]),
    ]


def is_refused(answers):
    return any(error.name in repr(answers) for error in NOT_AUTHORIZED)


@pytest.fixture
def cluster():
    return Guarded()


def test_each_message_of_clients_has_a_rule_and_an_example_and_no_other_has_a_rule():
    of_clients = {kind for kind in wire_messages() if Sender.CLIENT in kind.sent_by}
    assert set(RULES) == of_clients == {type(request) for request, _ in requests(Partition("t", 0))}


@pytest.mark.parametrize("caller", [ANN, Caller("x" * 40, "10.0.0.3")], ids=["without ACLs", "without a user"])
def test_a_stranger_changes_nothing_and_learns_no_name(cluster, caller):
    before = cluster.state()
    for request, needs in requests(cluster.orders):
        answers = cluster.send(request, caller, 5, ("broker", "controller", "groups", "gateway"))
        for name in ("orders", "billing", cluster.orders.topic):
            assert name in repr(request) or name not in repr(answers), (request, answers)
        assert needs == [] or isinstance(request, FetchEvents) or is_refused(answers), request
    cluster.run(500)
    assert cluster.state() == before


def test_the_least_acls_suffice_and_each_of_them_is_needed(cluster):
    for request, needs in requests(cluster.orders):
        if not needs or isinstance(request, FetchEvents):  # simulated nodes keep no events
            continue
        for left_out in [*needs, None]:
            cluster.remove_acls()
            for operation, resource in (need for need in needs if need != left_out):
                cluster.allow(operation, **resource)
            answers = cluster.send(request)
            assert answers and is_refused(answers) == (left_out is not None), (request, left_out, answers)


def test_a_refusal_does_not_tell_whether_a_topic_or_group_exists(cluster):
    for request, _ in requests(cluster.orders):
        for field, value in zip(request.__struct_fields__, astuple(request), strict=True):
            if value in ("orders", "billing", ["orders"], ["billing"]):
                name, absent = (value, "absent") if isinstance(value, str) else (value[0], ["absent"])
                real, invented = (
                    cluster.send(one, wait_ms=5) for one in (request, replace(request, **{field: absent}))
                )
                assert [repr(replace(one, id=0)).replace(name, "absent") for one in real] == [
                    repr(replace(one, id=0)) for one in invented
                ]


def test_lists_show_only_what_the_user_may_describe(cluster):
    cluster.allow("describe", group="billing")
    assert "billing" in repr(cluster.send(group_admin.ListGroups(0)))
    assert not any(answer.offsets for answer in cluster.send(offsets.FetchOffsets(0, "billing", -1)))
    cluster.allow("describe", topic="orders")
    assert any(answer.offsets for answer in cluster.send(offsets.FetchOffsets(0, "billing", -1)))
    assert [(topic.name, topic.configs) for topic in cluster.send(Describe(0))[0].topics] == [("orders", {})]
    assert cluster.send(FetchLeadership(0, None))[0].broadcasts == []


@pytest.mark.parametrize("change", [security.DeleteAcls(0, ME, [AclFilter()]), security.DeleteUser(0, ME, "ann")])
def test_a_waiting_read_gets_no_records_after_its_right_has_ended(cluster, change):
    cluster.allow("read", topic="orders")
    answers = cluster.send(Consume(0, 5_000, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 2, 1 << 20)]))
    answers.clear()
    cluster.change(change)
    cluster.produced()
    cluster.run(50)
    assert [answer.partitions[0].error for answer in answers] == [ErrorCode.TOPIC_AUTHORIZATION_FAILED]
    assert answers[0].partitions[0].records is None


def test_a_refused_batch_does_not_stop_the_others_and_the_refusal_is_an_event(cluster):
    cluster.allow("write", topic="orders")
    data, other = (
        Payload(encode_batch([Record(None, b"v")])),
        Partition(cluster.image.topic("__consumer_offsets").id, 0),
    )
    answers = cluster.send(Produce(0, 1, 100, [ProduceBatch(other, -1, data), ProduceBatch(cluster.orders, -1, data)]))
    errors = {(batch.partition, batch.error) for answer in answers for batch in answer.batches}
    assert {(other, ErrorCode.TOPIC_AUTHORIZATION_FAILED), (cluster.orders, ErrorCode.NONE)} <= errors
    assert (
        cluster.refusals[-1].cause == "User:ann at 10.0.0.1 may not WRITE topic '__consumer_offsets': no ACL allows it"
    )


def test_the_records_of_a_user_are_scanned(cluster):
    batch = bytearray(encode_batch([Record(None, b"value")]))
    batch[61] += 2  # the length of the first record
    batch[17:21] = crc32c.crc32c(batch[21:]).to_bytes(4)
    before = cluster.state()
    answers = cluster.send(Produce(0, 1, 100, [ProduceBatch(cluster.orders, -1, Payload(bytes(batch)))]), ROOT)
    assert ErrorCode.INVALID_RECORD in {answer.batches[0].error for answer in answers}
    assert cluster.state() == before


def test_a_user_over_its_quota_is_asked_to_try_again(cluster):
    cluster.allow(["read", "write"], topic="orders")
    rates = {"producer_byte_rate": 10_000.0, "consumer_byte_rate": 10_000.0}
    cluster.change(security.AlterQuota(0, ME, security.QuotaEntity("ann"), rates))
    write = Produce(0, 1, 100, [ProduceBatch(cluster.orders, -1, Payload(encode_batch([Record(None, bytes(4_900))])))])
    read = Consume(0, 0, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 2, 1 << 20)])
    written = sum(not one.batches[0].error for _ in range(100) for one in cluster.send(write))
    assert written in range(12, 15), "5 s at the rate, a full bucket, and one batch of debt"
    served = sum(len(one.partitions[0].records or ()) for _ in range(100) for one in cluster.send(read))
    assert 55_000 < served < 75_000
    for _ in range(5):
        cluster.send(replace(write, acks=0), wait_ms=1)
    assert cluster.replica(cluster.leader()).log.end == 2 + written + 5, "a write without an answer is never refused"
