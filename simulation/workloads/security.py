"""A workload with users: an operator changes ACLs, and an intruder sends what only nodes may send.

The intruder is a super user, so that only the rule "nodes only" stops it. It copies the messages that nodes send,
raises their numbers, and sends them to any server. A guest without ACLs copies the messages of clients.

The clients of the other workloads are users whom the operator creates. Native ones pass the gate and have a quota.
Kafka clients log in, and the intruder tries a wrong password.

    S1  No actor runs because of a copied message, unless each user may send it.
    S2  At the end, the metadata of every node has the operator's acknowledged changes.
    S3  A client with a wrong password gets no metadata.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import ClassVar

from msgspec.structs import asdict, astuple, replace

from ...actors.access_refusals import AccessRefusals
from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import AlterCluster, Failure, Why
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.gate.gate import Caller, NativeGate
from ...actors.kernel import Incarnation, Message, Sender
from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.acls import CLUSTER, Acl, AclFilter, Operation, Pattern, Permission, ResourceType
from ...actors.messages.admin import AdminRequest
from ...actors.messages.envelope import Envelope
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.messages.security import (
    CONSUMER_BYTE_RATE,
    PRODUCER_BYTE_RATE,
    AlterQuota,
    AlterUser,
    CreateAcls,
    DeleteAcls,
    QuotaEntity,
    Scram,
)
from ...actors.metadata.authorizer import ANONYMOUS, AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.scram_keys import ITERATIONS, credential_of_password
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...transport.kafka.login.account import Account
from ...transport.kafka.login.settings import LoginSettings
from ...transport.kafka.messages.metadata import MetadataRequest
from ..kafka_clients.client import SaslConnection, Setup, spawn
from ..kafka_clients.libraries import JAVA_V2
from ..state_views import images_of
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from ..world import Host, NullObserver, World

HOST = "warden"
TIMEOUT_MS = 5_000
LEAST_QUOTA = 30_000  # bytes a second; enough for the other workloads
INTRUDER, GUEST, NATIVE = Caller("k" * 40, "10.6.6.6"), Caller("g" * 40, "10.6.6.7"), Caller("n" * 40, "10.0.0.1")
FOR_EACH_USER = frozenset(("Describe", "FetchLeadership", "ListGroups", "ListTransactions"))
"""These requests need no ACL, because the gate filters their answers."""

MECHANISMS = ("PLAIN", *(scram.mechanism for scram in Scram))
_NOBODY = Incarnation(0)


def _acl(number: int) -> Acl:
    return Acl(ResourceType.TOPIC, f"t{number}", Pattern.PREFIXED, "User:u", "*", Operation.READ, Permission.ALLOW)


def _all_rights(user: str) -> Iterator[Acl]:
    for kind in (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID, ResourceType.CLUSTER):
        name = CLUSTER if kind is ResourceType.CLUSTER else "*"
        yield Acl(kind, name, Pattern.LITERAL, f"User:{user}", "*", Operation.ALL, Permission.ALLOW)


class ChangeAcl(Command, frozen=True):
    """Add or remove the ACL with this number."""

    of: ClassVar[str] = "security"
    number: int
    add: bool

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, SecurityWorkload)
        acl = _acl(self.number)
        workload.expected.pop(acl, None)  # until the answer comes
        request = CreateAcls(0, _NOBODY, [acl]) if self.add else DeleteAcls(0, _NOBODY, [AclFilter(*astuple(acl))])
        workload.request(request, self)


class Forge(Command, frozen=True):
    """Send a server the last message of one kind that was overheard, with each whole number raised by `skew`."""

    of: ClassVar[str] = "security"
    server: str
    kind: str
    skew: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, SecurityWorkload)
        world, host, seen = workload.world, workload.world.hosts[self.server], workload.overheard.last.get(self.kind)
        if seen is None or (node := host.node) is None:
            return
        numbers = {name: value + self.skew for name, value in asdict(seen.body).items() if type(value) is int}
        forged = replace(seen, to=seen.to or "broker", to_incarnation=_NOBODY, body=replace(seen.body, **numbers))
        world.when_ready(host, lambda: world.input(host, lambda: workload.intrude(host, node, forged)))


class GuessPassword(Command, frozen=True):
    """Log in at a broker with a wrong password, and ask for metadata."""

    of: ClassVar[str] = "security"
    broker: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, SecurityWorkload)
        if (account := workload.run.kafka.account) is not None:
            spawn(workload.guess(self.broker, account._replace(password="a guess")))


class _Overheard(NullObserver):
    """Remembers the last message of each kind."""

    def __init__(self) -> None:
        self.last: dict[str, Envelope] = {}

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        self.last[type(envelope.body).__name__] = envelope


class SecurityWorkload(Workload):
    """The operator and the intruder."""

    name = "security"
    least_level = HIGHEST_LEVEL

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if random.random() < 0.7:
            return None
        return {
            "every_us": random.randint(50_000, 250_000),
            "mechanism": random.choice(MECHANISMS),
            "reauth_ms": random.choice((0, 2_000, 5_000)),
        }

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.pending = 0  # requests without an outcome
        self.expected: dict[Acl, bool] = {}  # whether an ACL exists, by its last acknowledged change
        self.forged: set[str] = set()  # the kinds of message that the intruder has sent as a known user
        self.overheard = _Overheard()
        self._added = 0
        self._setup = list(self._first_requests())  # those that are not acknowledged yet
        self.world.observers.append(self.overheard)
        supers = "User:intruder"
        if run.kafka.account is not None:
            run.machines.login = LoginSettings(mechanisms=MECHANISMS, reauth_ms=int(settings["reauth_ms"]))
        else:
            supers += f";{ANONYMOUS}"
        run.machines.static_configs |= {AUTHORIZER: STANDARD_AUTHORIZER, SUPER_USERS: supers}
        self.host(HOST, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.clients = [HOST]

    def begin(self) -> None:
        super().begin()
        for name, host in self.world.hosts.items():
            if name in self.run.machines.names:
                host.guard = self._gate
                if host.node is not None:
                    host.node.gate = self._gate(host.node)
            elif name != HOST:
                host.caller = NATIVE
        self._set_up_next()
        every_us = int(self.settings["every_us"])
        self.every(lambda: self.chance.randint(every_us // 2, every_us * 3 // 2), self._draw_step)
        brokers = self.run.machines.brokers
        if self.run.kafka.account is not None and self.world.hosts[brokers[0]].listen is not None:
            self.every(lambda: 10 * every_us, lambda: self.ask(GuessPassword(self.chance.choice(brokers))))

    def _gate(self, node: Node) -> NativeGate:
        def clock() -> float:
            return self.world.now / 1e6

        return NativeGate(node.actors, AccessRefusals(lambda event: None, clock), QuotaMeter(clock))

    def _first_requests(self) -> Iterator[AdminRequest]:
        """Rights come before their users, so that no client is refused."""
        account, shape = self.run.kafka.account, self.run.swarm.shape
        yield CreateAcls(0, _NOBODY, [*_all_rights("native"), *(_all_rights(account.user) if account else ())])
        yield AlterUser(0, _NOBODY, "native", key=NATIVE.key)
        if account is not None:
            keys = [credential_of_password(each, account.password.encode(), b"salt", ITERATIONS[0]) for each in Scram]
            yield AlterUser(0, _NOBODY, account.user, keys)
        yield AlterUser(0, _NOBODY, "intruder", key=INTRUDER.key)
        yield AlterUser(0, _NOBODY, "guest", key=GUEST.key)
        written = (shape.producers + shape.unsafe_producers) * shape.batch_records * shape.value_bytes
        rate = LEAST_QUOTA + 2_000 * written // shape.produce_every_ms  # only the bursts after faults reach it
        limits: dict[str, float | None] = {PRODUCER_BYTE_RATE: rate, CONSUMER_BYTE_RATE: 5 * rate}
        yield AlterQuota(0, _NOBODY, QuotaEntity("native"), limits)

    def _set_up_next(self) -> None:
        if self._setup:
            self.request(self._setup[0], None)

    def _draw_step(self) -> None:
        """An ACL is removed only after its creation was acknowledged, and is never added again."""
        present = sorted(int(acl.name[1:]) for acl, exists in self.expected.items() if exists)
        if self.overheard.last and self.chance.random() < 0.8:
            kind, server = self.chance.choice(sorted(self.overheard.last)), self.chance.choice(self.run.machines.names)
            self.ask(Forge(server, kind, self.chance.choice((0, 1, 1000))))
        elif present and self.chance.random() < 0.4:
            self.ask(ChangeAcl(self.chance.choice(present), add=False))
        else:
            self._added += 1
            self.ask(ChangeAcl(self._added, add=True))

    def request(self, request: AdminRequest, token: ChangeAcl | None) -> None:
        """Send a request of the operator. Those that set the cluster up have no token."""
        self.pending += 1
        command = AlterCluster(token, "the ACLs", lambda n, me: replace(request, id=n, client=me), TIMEOUT_MS)
        self.world.tell(HOST, "admin", command)

    def intrude(self, host: Host, node: Node, forged: Envelope) -> None:
        """Deliver a copied message, and complain if it reaches an actor."""
        assert node.gate is not None
        caller = GUEST if Sender.CLIENT in forged.body.sent_by else INTRUDER
        kind, ran, node.ran = type(forged.body).__name__, node.ran, set()
        node.deliver(forged, "@intruder#0", *self.world.times(host), caller)
        if node.ran and kind not in FOR_EACH_USER:
            self.complaints.append(f"S1: {kind} of a user has reached the actor {forged.to} of {host.name}")
        node.ran |= ran
        if node.gate.user_of(caller.key) is not None:
            self.forged.add(kind)

    async def guess(self, broker: str, account: Account) -> None:
        """Complain if a broker answers a client with this account."""
        connection = SaslConnection(Setup(self.world, HOST, [broker], JAVA_V2, TIMEOUT_MS, account), broker, {})
        if await connection.ask(MetadataRequest([])) is not None:
            self.complaints.append(f"S3: {broker} has accepted a wrong password with {account.mechanism}")
        connection.close()

    def settled(self) -> bool:
        return not self.pending

    def give_up(self) -> None:
        self.pending = 0

    def converged(self) -> str | None:
        for name in self.run.machines.names:
            for actor, image in images_of(self.world.hosts[name]):
                assert isinstance(image, MetadataImage)
                for acl, exists in self.expected.items():
                    if (acl in image.security.acls) != exists:
                        return f'S2: the {actor} of {name} {"lacks" if exists else "still has"} the ACL "{acl}"'
        return None

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        self.pending -= 1
        if isinstance(token, ChangeAcl):
            self.expected[_acl(token.number)] = token.add
        else:
            del self._setup[0]
            self._set_up_next()

    def failed(self, token: object, failure: Failure) -> None:
        self.pending -= 1
        self.failures[failure.error.name] = self.failures.get(failure.error.name, 0) + 1
        if token is None and failure.why is Why.REFUSED and not failure.error.retriable:
            self.complaints.append(f"S2: {self._setup[0]} is refused: {failure.sentence}")
        elif token is None and not self.finished:
            self._set_up_next()

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
