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
)
from barnabas.actors.clients.consumer_callbacks import ConsumerSettings
from barnabas.actors.clients.consumer_coordinator import GroupConsumerSettings
from barnabas.actors.clients.group_consumer import GroupConsumerActor
from barnabas.actors.clients.group_member import MemberSettings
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
    return consumer, callbacks


def test_the_next_member_gets_the_leader_epoch_of_a_commit():
    cluster = Cluster().begin()
    cluster.lead_from(cluster.followers()[0])
    cluster.produced(3)
    epoch = cluster.replica(cluster.leader()).leader_epoch
    assert epoch > 0

    _, first = joined(cluster, "first")
    cluster.until(lambda: first.fetched.called)
    cluster.world.tell("first", "consumer", ReadMembership(first.membership))
    cluster.world.tell("first", "consumer", CommitPositions("token", {PLACE: (3, "")}, 5_000))
    cluster.until(lambda: first.committed.called)
    assert first.membership.call_args.args[0].leader_epochs == {PLACE: epoch}  # a transaction commits these
    cluster.world.tell("first", "consumer", Close(5_000))

    second, _ = joined(cluster, "second")
    assert (second._readers[PLACE].start, second._readers[PLACE].leader_epoch) == (Start(3), epoch)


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
    epoch = cluster.replica(cluster.leader()).leader_epoch
    cluster.world.tell("reader", "consumer", Assign([Assignment(*PLACE, Start(7), 1, epoch)]))
    cluster.until(lambda: bool(reader.read))
    assert reader.read == {"v7": 7}
