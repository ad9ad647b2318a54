"""A running group changes between the classic protocol and the heartbeat protocol, and has members of both meanwhile.

Consumers do one thing in each `step`: they send a request or act on an answer. A random order of steps therefore
lets conversions and failovers happen in every phase of a rebalance. `reads` has the partitions that a consumer reads.
"""

from __future__ import annotations

from random import Random

import msgspec
import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.groups import GroupConverted, MemberGone
from barnabas.actors.groups.consumer_protocol import assigned_partitions, encode_assignment, owned_partitions
from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.messages.classic_groups import (
    ClassicHeartbeat,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    JoinProtocol,
    LeaveGroup,
    LeavingMember,
    SyncAssignment,
    SyncGroup,
)
from barnabas.actors.messages.group_admin import DescribeGroup, GroupDescribed
from barnabas.actors.messages.groups import GroupReply
from barnabas.storage.records.batch import decode_batch
from support.scenes.classic_scene import Classic, subscription
from support.scenes.group_scene import ORDERS, Member, Scene
from support.seeds import seeds

ALL = list(range(ORDERS.partitions))
RETRIED = {ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS}


class Old(Classic):
    """A consumer of the classic protocol. A cooperative one keeps reading during a rebalance (KIP-429)."""

    def __init__(self, scene: Scene, name: str, cooperative: bool = False, instance: str = "") -> None:
        super().__init__(scene, name, instance=instance, protocols=[JoinProtocol("range", subscription("orders"))])
        self.cooperative = cooperative
        self.reads: set[int] = set()
        self.next = JoinGroup
        self.waiting = False
        self.shares: list[SyncAssignment] = []

    def step(self) -> None:
        if not self.waiting:
            self.seen, self.waiting = len(self.scene.answers), True
            self.scene.hear(self._request(), self.sender)
        elif (answer := self._newest(GroupReply)) is not None:
            self.waiting = False
            self._act(answer)

    def _request(self):
        head = (1, "g", -1, self.member)
        if self.next is SyncGroup:
            return SyncGroup(*head, self.generation, self.instance, "consumer", "range", self.shares)
        if self.next is ClassicHeartbeat:
            return ClassicHeartbeat(*head, self.generation, self.instance)
        self.reads = self.reads if self.cooperative else set()
        protocols = [JoinProtocol("range", subscription("orders", self.reads))]
        return JoinGroup(*head, 20_000, 30_000, "consumer", protocols, self.instance, self.name, needs_id=True)

    def _act(self, answer: GroupReply) -> None:
        if answer.error is ErrorCode.MEMBER_ID_REQUIRED:
            self.member = answer.member
        elif answer.error is ErrorCode.UNKNOWN_MEMBER_ID:
            assert not self.reads, "no test removes a member that goes on reading"
            self.member, self.next = "", JoinGroup
        elif answer.error in RETRIED:
            self.next = JoinGroup if self.next is SyncGroup else self.next
        elif answer.error:
            assert answer.error in (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION), answer
            assert self.next is not JoinGroup, "some clients raise these errors of a JoinGroup"
            self.next = JoinGroup
        elif isinstance(answer, GroupJoined):
            self.member, self.generation, self.next = answer.member, answer.generation, SyncGroup
            self.shares = deal(answer)
        elif isinstance(answer, GroupSynced):
            given = set((assigned_partitions(answer.assignment) or {}).get("orders", ()))
            self.next = JoinGroup if self.reads - given else ClassicHeartbeat
            self.reads = given


def deal(joined: GroupJoined) -> list[SyncAssignment]:
    """Assign as the leader. A partition that another member still owns is left for the next generation."""
    owners = {index: each.member for each in joined.members for index in owned_partitions(each.metadata)["orders"]}
    shares = []
    for place, each in enumerate(joined.members):
        free = [index for index in ALL[place :: len(joined.members)] if owners.get(index, each.member) == each.member]
        shares.append(SyncAssignment(each.member, encode_assignment({"orders": free})))
    return shares


class New(Member):
    """A consumer of the heartbeat protocol."""

    def __init__(self, scene: Scene, name: str, **said: object) -> None:
        super().__init__(scene, name, ["orders"], said)
        self.member = name
        self.seen = len(scene.answers)

    @property
    def reads(self) -> set[int]:
        return set(self.owns())

    def step(self) -> None:
        self.hear(self.seen)
        self.seen = len(self.scene.answers)
        self.beat()


def read(consumers) -> list[int]:
    """Return the partitions that are being read, and check that none has two readers."""
    indexes = sorted(index for consumer in consumers for index in consumer.reads)
    assert len(indexes) == len(set(indexes)), {consumer.name: consumer.reads for consumer in consumers}
    return indexes


def run(*consumers, rounds: int = 30, ms: int = 0) -> list[int]:
    """Let all consumers take turns. Return how many partitions each has then."""
    for _ in range(rounds):
        for consumer in consumers:
            consumer.step()
            read(consumers)
        consumers[0].scene.sleep(ms)
    return [len(consumer.reads) for consumer in consumers]


def picture(scene: Scene):
    return scene.ask(DescribeGroup(1, "g", -1), GroupDescribed).description


def events(scene: Scene, kind: type) -> list:
    return [event for event in scene.ctx.events if isinstance(event, kind)]


def fail_over(scene: Scene) -> None:
    scene.lose()
    scene.crash()
    scene.held = False
    scene.begin()
    scene.sleep(1)


@pytest.fixture
def scene() -> Scene:
    return Scene()


@pytest.mark.parametrize("cooperative", [False, True])
def test_a_group_changes_its_protocol_and_back_while_its_members_stay(scene: Scene, cooperative: bool) -> None:
    p, q, a = Old(scene, "p", cooperative), Old(scene, "q", cooperative), New(scene, "a")
    assert run(p, q) == [3, 3]
    a.step()
    assert p.commit(4).error is ErrorCode.NONE, "its generation is still valid"
    assert run(p, q, a) == [2, 2, 2]
    fail_over(scene)
    assert [member.classic for member in picture(scene).members] == [True, True, False]
    assert p.commit(9, epoch=p.generation - 1).error is ErrorCode.ILLEGAL_GENERATION
    a.beat(member_epoch=-1)
    assert run(p, q) == [3, 3]
    assert (picture(scene).kind, picture(scene).state, scene.offset()) == ("classic", "Stable", 4)
    assert [event.protocol for event in events(scene, GroupConverted)] == ["consumer", "classic"]
    assert [event.member for event in events(scene, MemberGone)] == ["a"]


@pytest.mark.parametrize("steps", range(20))
def test_a_conversion_in_any_phase_of_a_cooperative_rebalance_takes_no_partition_early(
    scene: Scene, steps: int
) -> None:
    p, q, a = Old(scene, "p", True), Old(scene, "q", True), New(scene, "a")
    run(p)
    for step in range(steps):
        (q, p)[step % 2].step()
    assert run(a, p, q) == [2, 2, 2]


@pytest.mark.parametrize("seed", seeds(8, 25))
def test_no_partition_has_two_readers_while_members_and_coordinators_come_and_go(seed: int) -> None:
    random = Random(seed)
    scene = Scene(GroupCoordinatorSettings(small_group=random.choice((1, 20))))
    consumers = [Old(scene, "first", True)]
    for number in range(600):
        chance = random.random()
        if chance < 0.04 and len(consumers) < 4:
            name = f"m{number}"
            old = Old(scene, name, random.random() < 0.6, random.choice(("", "", name)))
            consumers.append(old if random.random() < 0.6 else New(scene, name))
        elif chance < 0.06 and len(consumers) > 1:
            gone = consumers.pop(random.randrange(len(consumers)))
            scene.hear(LeaveGroup(1, "g", -1, [LeavingMember(gone.member)]), "@admin/client")
        elif chance < 0.07:
            fail_over(scene)
        elif chance < 0.14:
            scene.commit()
            scene.held = random.random() < 0.3
            scene.refuses = ErrorCode.NOT_ENOUGH_REPLICAS if random.random() < 0.1 else ErrorCode.NONE
            scene.sleep(2)
        else:
            random.choice(consumers).step()
        read(consumers)
    scene.held, scene.refuses = False, ErrorCode.NONE
    scene.commit()
    counts = run(*consumers, rounds=80, ms=1_000)  # members whose LeaveGroup was lost must expire
    assert read(consumers) == ALL and max(counts) - min(counts) <= 1
    kind = "consumer" if any(isinstance(consumer, New) for consumer in consumers) else "classic"
    assert (picture(scene).kind, picture(scene).state, len(picture(scene).members)) == (kind, "Stable", len(consumers))


def test_a_static_member_restarts_with_the_other_protocol_and_keeps_its_partitions(scene: Scene) -> None:
    p, q = Old(scene, "p", instance="i"), Old(scene, "q")
    run(p, q)
    a = New(scene, "a", instance="i")
    assert run(a, q) == [3, 3] and a.reads == p.reads
    assert p.beat() is ErrorCode.FENCED_INSTANCE_ID
    a.beat(member_epoch=-2)
    again = Old(scene, "r", instance="i")
    run(again, rounds=4)
    assert again.reads == p.reads
    assert run(again, q) == [3, 3] and picture(scene).kind == "classic"


def test_a_conversion_waits_for_a_topic_that_a_member_reads_before_the_coordinator_knows_it(scene: Scene) -> None:
    p, a = Old(scene, "p"), New(scene, "a")
    scene.move(deleted=[ORDERS])
    assert run(p) == [6]
    assert a.beat().error is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    scene.move(ORDERS)
    assert run(a, p) == [3, 3]


def test_an_admin_removes_members_of_both_protocols(scene: Scene) -> None:
    p, a, b, c = Old(scene, "p"), New(scene, "a"), New(scene, "b", instance="i"), New(scene, "c")
    run(a, b, c, p)
    named = [("x", "i"), ("x", ""), (p.member, ""), ("a", ""), ("", "i")]
    left = scene.ask(LeaveGroup(1, "g", -1, [LeavingMember(*each) for each in named]), GroupLeft, "@admin/client")
    assert [each.error.name for each in left.members] == ["FENCED_INSTANCE_ID", "UNKNOWN_MEMBER_ID", *["NONE"] * 3]
    assert p.beat() is a.hear().error is ErrorCode.UNKNOWN_MEMBER_ID
    assert run(c) == [6]


def test_a_dead_classic_member_keeps_its_own_session_through_a_conversion(scene: Scene) -> None:
    run(Old(scene, "p"))
    scene.sleep(5_000)
    a = New(scene, "a")
    assert run(a, rounds=15, ms=999) == [0]
    assert run(a, rounds=2, ms=100) == [6]


def test_a_classic_member_that_sends_heartbeats_but_does_not_rejoin_is_removed(scene: Scene) -> None:
    p, a = Old(scene, "p"), New(scene, "a")
    run(p)
    for _ in range(6):
        a.step()
        assert p.beat() is ErrorCode.REBALANCE_IN_PROGRESS
        scene.sleep(5_000)
    assert p.beat() is ErrorCode.UNKNOWN_MEMBER_ID and run(a) == [6]


def test_only_a_member_of_the_heartbeat_protocol_is_asked_for_a_plan(scene: Scene) -> None:
    p = Old(scene, "p")
    run(p)
    task = New(scene, "a", assignor="leader").beat().task
    assert [each.member for each in task.members] == [p.member, "a"]


@pytest.mark.parametrize(
    ("said", "refuses", "error"),
    [
        ({"member_epoch": 7}, ErrorCode.NONE, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"member_epoch": -1}, ErrorCode.NONE, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"assignor": "other"}, ErrorCode.NONE, ErrorCode.UNSUPPORTED_ASSIGNOR),
        ({}, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ],
)
def test_a_refused_heartbeat_leaves_a_classic_group_alone(scene: Scene, said, refuses, error) -> None:
    p = Old(scene, "p")
    run(p)
    scene.refuses = refuses
    assert New(scene, "a").beat(**said).error is error
    assert p.beat() is ErrorCode.NONE and picture(scene).kind == "classic"


@pytest.mark.parametrize(
    ("kind", "protocol", "words"), [("connect", "range", "not consumers"), ("consumer", "stream", "data of its own")]
)
def test_a_group_that_needs_its_own_leader_is_not_converted(scene: Scene, kind: str, protocol: str, words: str) -> None:
    p = Classic(scene, "p", protocols=[JoinProtocol(protocol, subscription("orders"))])
    p.join(protocol_type=kind)
    p.sync(**{p.member: encode_assignment({"orders": ALL})[:-1] + b"\1x"})
    refused = New(scene, "a").beat()
    assert refused.error is ErrorCode.INCONSISTENT_GROUP_PROTOCOL and words in refused.reason


def test_the_classic_members_of_a_consumer_group_need_a_common_protocol(scene: Scene) -> None:
    run(New(scene, "a"), Old(scene, "p"))
    other = [JoinProtocol("sticky", subscription("orders"))]
    assert Old(scene, "q").join(protocols=other).error is ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert Old(scene, "q").join(protocol_type="connect").error is ErrorCode.INCONSISTENT_GROUP_PROTOCOL


def test_only_the_record_of_a_classic_member_has_an_additional_field(scene: Scene) -> None:
    New(scene, "a").step()
    Old(scene, "p").join()
    records = decode_batch(scene.batches[-1][2])
    fields = [len(msgspec.msgpack.decode(record.value)) for record in records if b"member" in record.key]
    assert sorted(fields) == [17, 18]


@pytest.mark.parametrize("cooperative", [False, True])
@pytest.mark.parametrize("then", ["nothing", "failover", "repetition", "unwritten"])
def test_a_group_is_classic_as_soon_as_its_last_new_member_has_left(scene: Scene, cooperative: bool, then: str) -> None:
    p, q, a = Old(scene, "p", cooperative), Old(scene, "q", cooperative), New(scene, "a")
    assert run(p, q, a) == [2, 2, 2]
    if then == "unwritten":
        scene.refuses = ErrorCode.NOT_ENOUGH_REPLICAS
        assert a.beat(member_epoch=-1).error is ErrorCode.COORDINATOR_NOT_AVAILABLE
        scene.refuses = ErrorCode.NONE
    assert a.beat(member_epoch=-1).error is ErrorCode.NONE
    assert (picture(scene).kind, len(picture(scene).members)) == ("classic", 2)
    assert p.commit(4).error is ErrorCode.NONE
    if then == "failover":
        fail_over(scene)
    if then == "repetition":
        assert a.beat(member_epoch=-1).error is ErrorCode.UNKNOWN_MEMBER_ID
    assert run(p, q, ms=1_000 if then == "failover" else 0) == [3, 3]
    assert (picture(scene).kind, picture(scene).state) == ("classic", "Stable")


def test_assignments_keep_their_distance() -> None:
    scene = Scene(GroupCoordinatorSettings(assignment_interval_ms=1_000, heartbeat_ms=700))
    a, b = New(scene, "a"), New(scene, "b")
    assert run(a, b) == [6, 0]
    scene.sleep(1_000)
    assert run(a, b) == [3, 3] and a.beat(wait_ms=0).heartbeat_ms == 700


def test_each_protocol_has_its_own_group_size() -> None:
    scene = Scene(GroupCoordinatorSettings(classic_group_size=1, consumer_group_size=2))
    p, q, a, b = Old(scene, "p"), Classic(scene, "q"), New(scene, "a"), New(scene, "b")
    run(p)
    assert q.join().error is ErrorCode.GROUP_MAX_SIZE_REACHED
    assert run(p, a) == [3, 3]
    assert b.beat().error is ErrorCode.GROUP_MAX_SIZE_REACHED
