"""A follower may learn of a new leader first, and its fetch may arrive in the same turn as the leader's metadata."""

import pytest

from barnabas.actors.kernel import Payload
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.produce import Produce, ProduceBatch
from barnabas.actors.messages.replication import Fetch
from barnabas.actors.metadata.records import PartitionChanged
from barnabas.storage.records.batch import Record, encode_batch
from support.worlds.script_world import TOPIC, WALL_MS, ScriptWorld

ORDERS = Partition(TOPIC, 0)


def run(world, ms):
    for _ in range(ms // 5):
        while world.queue:
            world.arrive(world.queue.pop(0))
        for name in world.machines:
            world.tick(name, 5)
            world.sync(name)


@pytest.mark.parametrize(
    ("old_leader", "behind"),
    [(1, False), (2, False), (1, True)],
    ids=["it led an earlier epoch", "it did not lead", "it has a record for the follower"],
)
def test_the_follower_joins_the_isr_without_a_write(old_leader, behind):
    world = ScriptWorld(2)
    for name in world.machines:
        world.start(name)
    world.create([1, 2], [1, 2], old_leader, 1, {"min.insync.replicas": "1"})
    run(world, 50)
    if behind:  # the record reaches the follower too late, in the old epoch
        data = encode_batch([Record(None, b"new", (), WALL_MS)])
        world.ask("b1", Produce(1, 1, 30_000, [ProduceBatch(ORDERS, -1, Payload(data))]))
    world.controller.decide(PartitionChanged(ORDERS, 1, 1, 1, [1], []))
    world.metadata("b2")
    [early] = [letter for letter in world.queue if letter.target == "b1" and isinstance(letter.envelope.body, Fetch)]
    world.queue.remove(early)
    leader = world.machines["b1"]
    leader.node.deliver(early.envelope, early.origin, leader.now, leader.node.wall)  # the turn goes on
    world.metadata("b1")
    run(world, 100)
    assert world.controller.image.partitions[ORDERS].isr == (1, 2)
    assert world.machines["b2"].broker.replicas[ORDERS].log.end == int(behind)
