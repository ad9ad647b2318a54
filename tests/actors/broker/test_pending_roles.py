"""Work on thousands of partitions is done in slices: changes of roles, and rounds over all replicas.

A partition that still waits for its turn behaves as if the metadata had arrived later.
"""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from barnabas.actors.broker.pending_roles import PendingRoles
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Incarnation, Message, Millis, Payload
from barnabas.actors.messages.consume import LATEST, Consume, Consumed, ConsumePartition, FindOffsets, OffsetQuery
from barnabas.actors.messages.coordinator_logs import AppendRecords, RecordsAppended
from barnabas.actors.messages.delete_records import DeletePartition, DeleteRecords
from barnabas.actors.messages.envelope import VERSION, Envelope, Partition, TopicId
from barnabas.actors.messages.epoch_ends import EpochQuery, FindEpochEnds
from barnabas.actors.messages.produce import Produce, ProduceBatch
from barnabas.actors.metadata.internal_topics import GROUP_OFFSETS
from barnabas.actors.metadata.records import PartitionChanged, PartitionCreated, TopicCreated, TopicDeleted
from barnabas.actors.replication.round_robin import RoundRobin
from support.logs import ORDERS, WALL_MS, batch, values
from support.worlds.script_world import TOPIC, Letter, ScriptWorld


def partitions(*indexes: int) -> list[Partition]:
    return [Partition(ORDERS, index) for index in indexes]


GROUPS = TopicId(7)


def image(**led_by: int) -> Any:
    """Return partitions `p0`, `p1`, ... (`g0` for groups) with their leaders. The replicas are 1 and 2, or 2 and 3 if 3
    leads.
    """
    states = {
        Partition(GROUPS if name[0] == "g" else ORDERS, int(name[1:])): SimpleNamespace(
            replicas=(2, 3) if leader == 3 else (1, 2), leader=leader
        )
        for name, leader in led_by.items()
    }
    topics = {ORDERS: SimpleNamespace(name="orders"), GROUPS: SimpleNamespace(name=GROUP_OFFSETS)}
    return SimpleNamespace(partitions=states, topics=topics)


WAITS = Partition(TOPIC, 1)


class Deposed:
    """b1 led two partitions and knows that b2 leads them now. It has taken only the first of its new roles so far.

    In the second partition b1 still has a record that b2 is about to replicate, and a reader waits for this record.
    """

    def __init__(self) -> None:
        self.world = ScriptWorld(2, roles_at_once=1)
        for name in self.world.machines:
            self.world.start(name)
        self.world.create([1, 2], [1, 2], 1, 2, {"durability": "os", "min.insync.replicas": "1"})
        for name in self.world.machines:
            self.world.tick(name, 5)
            self.world.sync(name)
        while self.world.queue:
            self.world.arrive(self.world.queue.pop(0))
        self.ask(Consume(1, 10_000, 1, 1 << 20, [ConsumePartition(WAITS, 0, 0, 1 << 20)]))
        self.ask(Produce(2, 0, 1_000, [ProduceBatch(WAITS, 0, Payload(bytes(batch("a"))))]))
        while self.world.queue[0].target == "b2":
            self.world.arrive(self.world.queue.pop(0))
        [self.proof] = self.world.queue
        self.world.controller.decide(
            *(PartitionChanged(Partition(TOPIC, index), 2, 1, 1, [1, 2], []) for index in range(2))
        )
        self.world.metadata("b1")
        assert [self.replica(index).leader_epoch for index in range(2)] == [1, 0]
        self.world.told.clear()

    def replica(self, index: int = 1) -> Any:
        return self.world.machines["b1"].broker.replicas[Partition(TOPIC, index)]

    def ask(self, message: Message) -> None:
        self.world.ask("b1", message)

    def append(self, message: AppendRecords) -> Message:
        """Append as a coordinator in the same node does. These messages have no wire format."""
        node = self.world.machines["b1"].node
        assert node is not None
        header = (VERSION, Address("client/groups"), Incarnation(999), "broker", node.incarnation)
        node.deliver(Envelope(*header, message), "@client#1", Millis(2_000), Millis(WALL_MS))
        return next(envelope.body for _, envelope in node.flush().outgoing if envelope.to == "groups")

    def answers(self) -> list[Any]:
        told = [letter for letter in self.world.told if isinstance(letter, Letter) and letter.target == "client"]
        return [letter.envelope.body for letter in told]


def test_who_moves_a_high_watermark_as_leader_leads_until_the_end_of_that_input() -> None:
    deposed = Deposed()
    deposed.world.arrive(deposed.proof)
    [told] = deposed.answers()
    assert isinstance(told, Consumed)
    assert (told.partitions[0].error, told.partitions[0].leader_epoch) == (ErrorCode.NONE, 0)
    assert told.partitions[0].records is not None
    assert values(told.partitions[0].records.data) == "a"
    assert deposed.replica().leading is not None
    assert deposed.replica().hw == 1
    deposed.world.tick("b1", 1)
    assert (deposed.replica().leader, deposed.replica().leader_epoch, deposed.replica().hw) == (2, 1, 1)


def test_a_reader_that_waits_is_told_who_leads_when_the_turn_of_the_role_comes() -> None:
    deposed = Deposed()
    deposed.world.tick("b1", 1)
    [told] = deposed.answers()
    assert (told.partitions[0].error, told.partitions[0].leader) == (ErrorCode.FENCED_LEADER_EPOCH, 2)


def test_a_coordinator_writes_in_the_term_that_it_was_told_of() -> None:
    deposed = Deposed()
    told = deposed.append(AppendRecords(3, WAITS, 0, Payload(bytes(batch("b")))))
    assert isinstance(told, RecordsAppended)
    assert (told.error, told.end) == (ErrorCode.NONE, 2)
    assert deposed.replica().leading is not None


@pytest.mark.parametrize(
    "request_",
    [
        Produce(3, -1, 1_000, [ProduceBatch(WAITS, 0, Payload(bytes(batch("b"))))]),
        Consume(3, 0, 1, 1, [ConsumePartition(WAITS, 0, 0, 1)]),
        FindOffsets(3, [OffsetQuery(WAITS, 0, LATEST)]),
        FindEpochEnds(3, [EpochQuery(WAITS, 0, 0)]),
        DeleteRecords(3, 1_000, [DeletePartition(WAITS, 0, 1)]),
    ],
    ids=lambda request: type(request).__name__,
)
def test_a_request_that_comes_is_answered_in_the_new_role_at_once(request_: Message) -> None:
    deposed = Deposed()
    deposed.ask(request_)
    [told] = [answer for answer in deposed.answers() if answer.id == 3]
    [part] = next(
        parts for parts in (getattr(told, name) for name in told.__struct_fields__) if isinstance(parts, list)
    )
    assert part.error is ErrorCode.FENCED_LEADER_EPOCH
    assert deposed.replica().leader_epoch == 1


NEXT = TopicId("B" * 21 + "Q")


def recreated(count: int) -> ScriptWorld:
    """Return a broker that has just heard that its topic was deleted and created again. Each old log has a record."""
    world = ScriptWorld(1, roles_at_once=1)
    world.start("b1")
    world.create([1], [1], 1, count, {})
    for index in range(count):
        world.ask(
            "b1", Produce(index, 1, 1_000, [ProduceBatch(Partition(TOPIC, index), 0, Payload(bytes(batch("a"))))])
        )
    world.sync("b1")
    world.tick("b1", 1_000)  # for the checkpoints
    world.sync("b1")
    created = (PartitionCreated(Partition(NEXT, index), [1], [1], 1) for index in range(count))
    world.controller.decide(TopicDeleted(TOPIC), TopicCreated(NEXT, "orders"), *created)
    world.broadcast()
    return world


def test_a_request_for_a_new_topic_does_not_take_a_directory_before_the_deleted_topic_has_left_it() -> None:
    """The old log was set aside as damaged, and its deletion then removed the files of the new log."""
    world, last = recreated(3), Partition(NEXT, 2)
    machine = world.machines["b1"]
    for number in range(10, 13):
        world.ask("b1", Produce(number, 1, 1_000, [ProduceBatch(last, 0, Payload(bytes(batch("b"))))]))
        world.tick("b1", 10)
        world.sync("b1")
    assert [name for name in machine.disk.list("") if name.startswith("orders")] == [f"orders-{n}/" for n in range(3)]
    assert machine.broker.replicas[last].hw > 0


def test_new_logs_that_wait_for_a_flush_get_their_roles_without_a_request() -> None:
    world = recreated(2)
    replicas = world.machines["b1"].broker.replicas
    world.tick("b1", 10)
    assert not replicas
    world.sync("b1")
    world.tick("b1", 10)
    assert [partition for partition, replica in replicas.items() if replica.leading] == [
        Partition(NEXT, 0),
        Partition(NEXT, 1),
    ]


def test_the_files_of_many_replicas_are_deleted_in_slices_after_one_flush(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("barnabas.actors.broker.replicas.REMOVED_PER_TURN", 2)
    world = recreated(5)
    world.tick("b1", 10)
    world.sync("b1")
    counts = []
    for _ in range(3):
        counts.append(sum(name.endswith("-delete/") for name in world.machines["b1"].disk.list("")))
        world.tick("b1", 1)
    assert counts == [3, 1, 0]


def test_what_goes_comes_first_then_what_is_led_then_the_rest_in_slices() -> None:
    pending = PendingRoles(1, 2)
    pending.add(partitions(0, 1, 2, 3, 4), image(p0=2, p1=1, p2=3, p4=1))
    assert [pending.drain() for _ in range(3)] == [partitions(2, 3), partitions(1, 4), partitions(0)]
    assert not pending
    assert pending.drain() == []


def test_the_clusters_own_topics_come_before_all_others_led_here_or_not() -> None:
    """Groups wait for their coordinators. Coordinators wait for the followers, because nothing is committed without
    them.
    """
    pending = PendingRoles(1, 2)
    own = [Partition(GROUPS, 0), Partition(GROUPS, 1)]
    pending.add([*partitions(0, 1, 2), *own], image(p0=1, p1=1, p2=3, g0=1, g1=2))
    assert [pending.drain() for _ in range(3)] == [
        [Partition(ORDERS, 2), Partition(GROUPS, 0)],
        [Partition(GROUPS, 1), Partition(ORDERS, 0)],
        [Partition(ORDERS, 1)],
    ]
    assert not pending


def test_a_role_that_changes_again_waits_once_and_in_the_new_place() -> None:
    pending = PendingRoles(1, 10)
    pending.add(partitions(0, 1), image(p0=2, p1=2))
    pending.add(partitions(1), image(p0=2, p1=1))
    assert pending.drain() == partitions(1, 0)


def test_a_role_that_is_asked_for_waits_no_longer() -> None:
    pending = PendingRoles(1, 10)
    pending.add(partitions(0, 1), image(p0=1, p1=1))
    assert pending.settle(partitions(0)[0])
    assert not pending.settle(partitions(0)[0])
    assert pending.drain() == partitions(1)


def test_a_round_takes_everybody_once_and_says_when_it_is_over() -> None:
    replicas = cast(Any, {partition: partition.index for partition in partitions(4, 0, 2, 1, 3)})
    turns = RoundRobin(replicas, 2)
    assert [turns.next() for _ in range(4)] == [([0, 1], False), ([2, 3], False), ([4], True), ([0, 1], False)]
    del replicas[partitions(2)[0]]
    replicas[partitions(9)[0]] = 9
    # a deleted partition loses its turn, and a new one comes later
    assert [turns.next() for _ in range(2)] == [([3], False), ([4], True)]
    assert [turns.next() for _ in range(3)] == [([0, 1], False), ([3, 4], False), ([9], True)]
    assert RoundRobin({}, 2).next() == ([], True)
