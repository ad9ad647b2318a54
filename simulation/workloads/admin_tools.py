"""A workload with the requests of admin tools: questions, changes that no other workload depends on, and mistakes.

    REFUSED  No mistake is accepted, whatever else happens at that time.

The other checkers see that these requests harm nothing, and that all nodes get the same metadata from them.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import ClassVar

from msgspec.structs import replace

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import (
    AlterCluster,
    AskAllCoordinators,
    AskCoordinator,
    DescribeCluster,
    Failure,
    QueryBroker,
    Why,
)
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.kernel import Incarnation, Message
from ...actors.messages import admin, security
from ...actors.messages.acls import Acl, AclFilter, Operation, Pattern, Permission, ResourceType
from ...actors.messages.admin import AdminQuery, AdminRequest, ConfigChange, ConfigResource, PartitionTarget
from ...actors.messages.classic_groups import JoinGroup, JoinProtocol, SyncGroup
from ...actors.messages.envelope import TopicId
from ...actors.messages.group_admin import DescribeGroup
from ...actors.messages.groups import JOINING, LEAVING_FOR_A_WHILE, GroupHeartbeat, GroupRequest
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.messages.offsets import CommitOffsets
from ...actors.messages.transactions import AbortTransaction, DescribeTransaction, InitTransactions, TransactionRequest
from ...actors.messages.voters import DescribeQuorum
from ...actors.metadata.internal_topics import GROUP_OFFSETS
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload

HOST = "tool"
TIMEOUT_MS = 3_000

_ID = (0, Incarnation(0))  # the client puts its own numbers in
_KEYS = security.ScramCredential(security.Scram.SHA_256, 4096, b"salt", bytes(32), bytes(32))
_ACL = Acl(ResourceType.GROUP, "other", Pattern.LITERAL, "User:ann", "10.0.0.9", Operation.READ, Permission.DENY)
_ANN = security.QuotaEntity("ann", "app")


def _alter(kind: admin.ConfigKind, name: str, *changes: ConfigChange) -> AdminRequest:
    return admin.AlterConfigs(*_ID, kind, name, list(changes))


def _questions() -> Iterator[Message]:
    yield DescribeCluster(None, None, TIMEOUT_MS)
    yield DescribeQuorum(*_ID)
    yield admin.DescribeConfigs(0, [ConfigResource("topic", "t0"), ConfigResource("topic", "none")])
    yield admin.DescribeConfigs(0, [ConfigResource("broker", "1"), ConfigResource("broker", "", ["log.retention.ms"])])
    yield admin.ListReassignments(0)
    yield from (admin.DescribeLogs(0), admin.DescribeLogs(0, probe=True), admin.DescribeLogs(0, controllers_ms=500))
    yield from (security.ListUsers(0), security.ListQuotas(0), security.ListAcls(0))
    yield security.ListAcls(0, AclFilter(name="t12", pattern=Pattern.MATCH))
    yield security.ExplainAccess(0, "User:ann", "10.0.0.9", Operation.READ, ResourceType.GROUP, "other")
    yield from (AskAllCoordinators(None, [], [], TIMEOUT_MS, transactions) for transactions in (False, True))
    yield from (DescribeGroup(0, group, -1) for group in ("g", "c", "none"))
    yield from (DescribeTransaction(0, name) for name in ("w1", "none"))


def _changes() -> Iterator[Message]:
    yield admin.CreateTopic(*_ID, "tried", assignments=[[1]], validate_only=True)
    yield admin.CreatePartitions(*_ID, "t0", 20, validate_only=True)
    yield _alter("topic", "t0", ConfigChange("cleanup.policy", "append", "delete"))
    yield _alter("topic", "t0", ConfigChange("cleanup.policy", "delete"), ConfigChange("flush.messages", "set", "2"))
    yield _alter("broker", "1", ConfigChange("log.cleaner.threads", "set", "2"))
    yield _alter("broker", "", ConfigChange("log.retention.ms", "set", "-1"))
    yield from (security.AlterUser(*_ID, "ann", [_KEYS]), security.AlterUser(*_ID, "ann", key="a" * 40, drop_keys=True))
    yield from (security.AlterUser(*_ID, "ann", deleted=[_KEYS.scram]), security.DeleteUser(*_ID, "ann"))
    yield from (security.AlterQuota(*_ID, _ANN, {security.PRODUCER_BYTE_RATE: rate}) for rate in (1e6, None))
    yield from (security.CreateAcls(*_ID, [_ACL]), security.DeleteAcls(*_ID, [AclFilter(principal="User:ann")]))


def _mistakes() -> Iterator[Message]:
    for name in ("", ".", "a b", "x" * 250, GROUP_OFFSETS):
        yield admin.CreateTopic(*_ID, name)
    for partitions, replication in ((0, 1), (1, 0), (1, 99)):
        yield admin.CreateTopic(*_ID, "wrong", partitions, replication)
    for replicas in ((99,), (1, 1), ()):
        yield admin.CreateTopic(*_ID, "wrong", assignments=[[*replicas]])
    yield admin.CreateTopic(*_ID, "wrong", 1, assignments=[[1]])
    for config, value in (("retention.ms", "soon"), ("cleanup.policy", "keep"), ("segment.bytes", "-1"), ("no", "1")):
        yield admin.CreateTopic(*_ID, "wrong", configs={config: value})
        yield _alter("topic", "t0", ConfigChange(config, "set", value))
    for name, total in (("t0", 1), ("t0", 1_000_000), ("none", 2), (GROUP_OFFSETS, 999)):
        yield admin.CreatePartitions(*_ID, name, total)
    yield from (admin.DeleteTopic(*_ID, "none"), admin.DeleteTopic(*_ID, GROUP_OFFSETS))
    yield admin.DeleteTopics(*_ID, [TopicId("A" * 22)])
    yield _alter("topic", GROUP_OFFSETS, ConfigChange("cleanup.policy", "set", "delete"))
    yield _alter("topic", "t0", *[ConfigChange("retention.ms", "set", "1")] * 2)
    yield _alter("broker", "99", ConfigChange("log.cleaner.threads", "set", "2"))
    yield _alter("broker", "1", ConfigChange("log.retention.ms", "set", "1"))
    yield _alter("broker", "", ConfigChange("broker.id", "set", "7"))
    yield from (admin.RemoveBroker(*_ID, 99), admin.DrainBroker(*_ID, 99), admin.RaiseLevel(*_ID, 99))
    yield admin.Reassign(*_ID, [PartitionTarget("none", 0, [1]), PartitionTarget("t0", 0, [1, 1])])
    yield admin.ElectLeaders(*_ID, [("none", 0), ("t0", 99)], unclean=True)
    yield from (security.AlterUser(*_ID, name, [_KEYS]) for name in ("", "*"))
    yield from (
        security.AlterUser(*_ID, "bob", [replace(_KEYS, **wrong)]) for wrong in ({"salt": b""}, {"iterations": 1})
    )
    yield from (security.AlterUser(*_ID, "bob", key="short"), security.DeleteUser(*_ID, "bob"))
    yield from (security.AlterQuota(*_ID, _ANN, {name: -1.0}) for name in ("no", security.PRODUCER_BYTE_RATE))
    yield from (security.CreateAcls(*_ID, [replace(_ACL, **wrong)]) for wrong in ({"host": "?"}, {"principal": "ann"}))
    yield from (InitTransactions(0, "wrong", 0), InitTransactions(0, "wrong", 1000, 5), AbortTransaction(0, "none"))
    yield from _mistakes_of_members()


def _mistakes_of_members() -> Iterator[Message]:
    beat = GroupHeartbeat(0, "wrong", -1, "m", JOINING, topics=["t0"], owned=[], rebalance_timeout_ms=1_000)
    for pattern in ("(t", "t)", "*", "[z-a]", "[[:no:]]", "t{2,1}", "(?x)t", r"\1", "t" * 10_000):
        yield replace(beat, pattern=pattern)
    yield from (replace(beat, member_epoch=epoch) for epoch in (-3, LEAVING_FOR_A_WHILE, 7))
    yield from (replace(beat, group=""), replace(beat, topics=None), replace(beat, assignor="no"))
    join = JoinGroup(0, "wrong", -1, "", 10_000, 1_000, "consumer", [JoinProtocol("range", b"")])
    yield from (replace(join, session_timeout_ms=1), replace(join, protocols=[]), replace(join, member="none"))
    yield from (SyncGroup(0, "wrong", -1, "none", 1), CommitOffsets(0, "wrong", -1, "none", 1, []))


REQUESTS = {"question": [*_questions()], "change": [*_changes()], "mistake": [*_mistakes()]}
"""A schedule names a request by its kind and its position, so add new ones at the end."""


class UseTool(Command, frozen=True):
    """Send one of the `REQUESTS`."""

    of: ClassVar[str] = "tools"
    kind: str
    position: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, AdminToolsWorkload)
        workload.pending += 1
        workload.world.tell(HOST, "admin", _command(self, REQUESTS[self.kind][self.position]))


def _command(token: UseTool, request: Message) -> Message:
    match request:
        case AdminRequest():
            return AlterCluster(token, token.kind, lambda n, me: replace(request, id=n, client=me), TIMEOUT_MS)
        case AdminQuery():
            return QueryBroker(token, lambda n: replace(request, id=n), TIMEOUT_MS)
        case GroupRequest() | TransactionRequest():
            return AskCoordinator(token, request, TIMEOUT_MS)
        case _:
            return replace(request, token=token)


class AdminToolsWorkload(Workload):
    """Sends requests at random. The module's docstring explains the check."""

    name = "tools"

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        return None if random.random() < 0.65 else {"every_us": random.choice((150_000, 500_000))}

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.pending = 0  # requests without an outcome
        self.host(HOST, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.clients = [HOST]

    def begin(self) -> None:
        super().begin()
        self.every(lambda: self.chance.randint(1, 2 * int(self.settings["every_us"])), self._draw_request)

    def _draw_request(self) -> None:
        kind = self.chance.choice(sorted(REQUESTS))
        position = self.chance.randrange(len(REQUESTS[kind]))
        request = REQUESTS[kind][position]
        if self._fits(request):
            self.ask(UseTool(kind, position))

    def _fits(self, request: Message) -> bool:
        """A coordinator that the run does not use would create its topic outside the fault budget. A broker of an
        earlier release drops a query that it does not know.
        """
        if isinstance(request, GroupRequest | TransactionRequest):
            return ("transactions" if isinstance(request, TransactionRequest) else "groups") in self.run.workloads
        unknown = request.since_level > 1 or isinstance(request, AskAllCoordinators)
        return isinstance(request, AdminRequest) or not (unknown and "levels" in self.run.workloads)

    def settled(self) -> bool:
        return not self.pending

    def give_up(self) -> None:
        self.pending = 0

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        assert isinstance(token, UseTool)
        self.pending -= 1
        refused = isinstance(answer, admin.PartitionsDone) and all(outcome.error for outcome in answer.outcomes)
        if token.kind == "mistake" and not refused:
            self.complaints.append(f"REFUSED: {REQUESTS[token.kind][token.position]} gets {answer}")

    def failed(self, token: object, failure: Failure) -> None:
        assert isinstance(token, UseTool)
        self.pending -= 1
        if token.kind == "mistake" and failure.why in (Why.REFUSED, Why.UNKNOWN_TOPIC):
            self.run.oracle.premises["REFUSED"] += 1

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
