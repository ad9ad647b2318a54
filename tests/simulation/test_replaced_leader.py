"""A replaced leader serves until its lease ends, and lacks the offsets that a group has committed since."""

from unittest.mock import Mock

from barnabas.actors.clients.commands import (
    Assign,
    Assignment,
    Close,
    CommitPositions,
    ReadMembership,
    Start,
    Subscribe,
    Why,
)
from barnabas.actors.clients.consumer import DOUBT_MS
from barnabas.actors.clients.consumer_callbacks import ConsumerSettings
from barnabas.actors.clients.consumer_coordinator import GroupConsumerSettings
from barnabas.actors.clients.group_consumer import GroupConsumerActor
from barnabas.actors.clients.group_member import MemberSettings
from barnabas.actors.clients.read_epochs import MAX_EPOCHS, ReadEpochs
from barnabas.actors.messages.consume import EARLIEST
from barnabas.simulation.network import NEVER, HostileNetwork, NetworkRates, both_ways
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import NODES, Cluster, Reader

PLACE = ("orders", 0)


def joined(cluster, name):
    callbacks, group = Mock(), GroupConsumerSettings(MemberSettings("g"), Start(EARLIEST))
    consumer = GroupConsumerActor(NODES, callbacks, ConsumerSettings(), group)
    cluster.client(name, "consumer", consumer)
    cluster.world.start(name)
    cluster.world.tell(name, "consumer", Subscribe(["orders"]))
    cluster.until(lambda: callbacks.assigned.called, 20_000)
    return callbacks


def epochs_of(cluster, name, callbacks):
    cluster.world.tell(name, "consumer", ReadMembership(callbacks.membership))
    cluster.until(lambda: callbacks.membership.called)
    return [callbacks.membership.call_args.args[0].epochs[PLACE].at(position) for position in range(6)]


def resume(cluster, reader, offset, epoch):
    epochs = ReadEpochs(offset, epoch)
    cluster.world.tell(reader.name, "consumer", Assign([Assignment(*PLACE, Start(offset), 1, epochs)]))


def test_the_next_member_gets_the_leader_epoch_of_a_commit():
    cluster = Cluster().begin()
    cluster.produced(2)
    cluster.lead_from(cluster.followers()[0])
    cluster.produced(2)
    new = cluster.replica(cluster.leader()).leader_epoch
    assert new > 0

    first = joined(cluster, "first")
    cluster.until(lambda: first.fetched.called and first.fetched.call_args.args[0].next == 4)
    assert epochs_of(cluster, "first", first) == [-1, 0, 0, new, new, -1]  # a transaction commits these
    cluster.world.tell("first", "consumer", CommitPositions("token", {PLACE: (4, "")}, 5_000))
    cluster.until(lambda: first.committed.called)
    cluster.world.tell("first", "consumer", Close(5_000))

    assert epochs_of(cluster, "second", joined(cluster, "second")) == [-1, -1, -1, -1, new, -1]


def test_a_consumer_does_not_believe_that_an_offset_of_a_later_epoch_is_out_of_range():
    cluster = Cluster(shape=Shape(combined=False)).begin()
    cluster.produced(5)
    cluster.run(4_000)
    reader = Reader(cluster, "reader")
    cluster.until(lambda: reader.done)

    old, controllers = cluster.leader(), sorted(cluster.machines.controllers.values())
    network = cluster.world.network = HostileNetwork(NetworkRates(), cluster.world)
    network.cut(both_ways([old, "reader"], controllers), NEVER)
    for controller in controllers:
        cluster.world.hint_gone(controller, old)
    cluster.until(lambda: cluster.leader() != old)
    cluster.produced(3)
    assert cluster.replica(old).leading is not None

    reader.read.clear()
    resume(cluster, reader, 7, cluster.replica(cluster.leader()).leader_epoch)
    cluster.until(lambda: bool(reader.read))
    assert reader.read == {"v7": 7}


def test_an_epoch_of_another_cluster_only_delays_the_error():
    cluster = Cluster().begin()
    reader = Reader(cluster, "reader")
    reader.failed = Mock()
    resume(cluster, reader, 1_000, 7)
    assert cluster.until(lambda: reader.failed.called, 2 * DOUBT_MS) >= DOUBT_MS
    assert reader.failed.call_args.args[-1].why is Why.OUT_OF_RANGE


def test_a_committed_epoch_counts_only_for_its_offset():
    epochs = ReadEpochs(1, 3)
    epochs.add(0, 2, 7)
    epochs.add(3, 15, 20)
    assert [epochs.at(position) for position in (1, 2, 10, 15)] == [3, 0, -1, 3]


def test_a_member_forgets_its_oldest_epochs():
    epochs = ReadEpochs()
    for epoch in range(MAX_EPOCHS + 1):
        epochs.add(epoch, epoch, epoch)
    assert [epochs.at(position) for position in (0, 1, MAX_EPOCHS)] == [-1, 1, MAX_EPOCHS]
