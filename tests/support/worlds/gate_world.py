"""Three simulated nodes with the gate for native messages, and an example of each request of clients.

The cluster has the topic `orders` with records, the group `billing` with an offset, the transactional id `payments`,
and the user ann without ACLs.
"""

from itertools import count

from msgspec.structs import replace

from barnabas.actors.access_refusals import AccessRefusals
from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.gate.gate import Caller, NativeGate
from barnabas.actors.kernel import Incarnation, Payload
from barnabas.actors.messages import admin, classic_groups, group_admin, offsets, security, transactions, voters
from barnabas.actors.messages.acls import AclFilter, Operation, ResourceType
from barnabas.actors.messages.consume import Consume, ConsumePartition, FindOffsets, OffsetQuery
from barnabas.actors.messages.coordinators import CoordinatorKind, FindCoordinator
from barnabas.actors.messages.delete_records import DeletePartition, DeleteRecords
from barnabas.actors.messages.describe_cluster import Describe
from barnabas.actors.messages.envelope import VERSION, Envelope, Partition, Reborn
from barnabas.actors.messages.epoch_ends import EpochQuery, FindEpochEnds
from barnabas.actors.messages.event_feed import FetchEvents
from barnabas.actors.messages.groups import GroupHeartbeat, GroupRequest
from barnabas.actors.messages.leadership import FetchLeadership
from barnabas.actors.messages.metadata import FetchMetadata
from barnabas.actors.messages.metrics import Measure
from barnabas.actors.messages.produce import GiveProducerId, Produce, ProduceBatch
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS
from barnabas.actors.quota_meter import QuotaMeter
from barnabas.client import acls_for
from barnabas.storage.records.batch import Record, encode_batch
from barnabas.storage.records.markers import TRANSACTIONAL_IDS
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
        self.send(FindCoordinator(0, CoordinatorKind.TRANSACTION, ["payments"]), ROOT, 500)
        self.send(transactions.InitTransactions(0, "payments", 60_000), ROOT)
        assert "payments" in repr(self.send(transactions.ListTransactions(0), ROOT))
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
        """Send a message with a new id. Return the answers."""
        self.answers = []
        self.deliver(message if message == Reborn() else replace(message, id=next(IDS)), caller, actors)
        self.run(wait_ms)
        return self.answers

    def deliver(self, message, caller, actors=None, sender="c/c"):
        """Give a message to its usual actor on every node. None as caller: it has the cluster's key."""
        usual = "groups" if isinstance(message, GroupRequest | group_admin.ListGroups) else "broker"
        if isinstance(message, transactions.TransactionRequest | transactions.ListTransactions):
            usual = "transactions"
        for name in NODES:
            for actor in actors or ["controller" if isinstance(message, admin.AdminRequest) else usual]:
                host, envelope = self.world.hosts[name], Envelope(VERSION, sender, ME, actor, Incarnation(0), message)
                arguments = (envelope, f"@{caller and caller.key}#0", *self.world.times(host), caller)
                self.world.input(host, lambda host=host, arguments=arguments: host.node.deliver(*arguments))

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
    of_id, writes = (0, "payments", TRANSACTIONAL_IDS[0], 0), ("write", {"transactional_id": "payments"})
    in_transaction = transactions.CommitOffsetsInTransaction(
        *of_group, *of_id[1:], "", -1, [offsets.NewOffset(orders, 2)]
    )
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
        (FetchMetadata(0, "", 0), []),  # no ACL allows it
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
        (voters.DescribeQuorum(0, ME), [("describe", cluster)]),
        (voters.AddVoter(0, ME, 1), [("alter", cluster)]),
        (voters.RemoveVoter(0, ME, 9), [("alter", cluster)]),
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
        (Produce(0, 1, 1_000, [batch], transactional_id="payments"), [writes, ("write", topic)]),
        (transactions.InitTransactions(0, "payments", 60_000), [writes]),
        (transactions.AddToTransaction(*of_id, [orders], ["billing"]), [writes, ("write", topic), ("read", group)]),
        (in_transaction, [writes, ("read", group), ("read", topic)]),
        (transactions.EndTransaction(*of_id, True), [writes]),
        (transactions.AbortTransaction(0, "payments"), [writes]),
        (transactions.DescribeTransaction(0, "payments"), [("describe", writes[1])]),
        (transactions.ListTransactions(0), []),
        (transactions.AbortInPartitions(0, 1, 0, 0, [orders]), [("alter", cluster)]),
        (admin.DeleteTopic(0, ME, "new"), [("delete", {"topic": "new"})]),
        (admin.DeleteTopic(0, ME, "", orders.topic), None),
        (admin.DeleteTopics(0, ME, [orders.topic]), [("delete", topic)]),
    ]
