"""Classic members share a group with real consumers in a simulated cluster, whose coordinators die meanwhile."""

from __future__ import annotations

import pytest

from barnabas.actors.groups.consumer_protocol import assigned_partitions, encode_assignment
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.leadership import TOPIC_LEADERSHIP
from barnabas.simulation.scenarios.groups import GroupStage
from barnabas.simulation.state_views import coordinator_of
from barnabas.simulation.workloads.classic_members import ClassicMemberActor
from barnabas.simulation.workloads.group_application import GROUP
from barnabas.storage.disk.memory import MemoryDisk
from support.scenes.classic_scene import subscription
from support.seeds import further


class KafkaConsumer(ClassicMemberActor):
    """A classic member with the formats of Kafka's consumers."""

    protocol_type = "consumer"

    def subscription(self):
        return subscription("t0")

    def encode(self, partitions):
        return encode_assignment({"t0": [partition.index for partition in partitions]})

    def decode(self, assignment):
        return [
            Partition(self.leadership.topics["t0"].id, index) for index in assigned_partitions(assignment).get("t0", ())
        ]

    def _commit(self, ctx):
        """It reads no records, so it must not move the offsets of the real consumers."""


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.long), *further(2, 3)])
def test_no_partition_has_two_owners_while_the_protocol_and_the_coordinator_change(seed: int) -> None:
    stage = GroupStage(seed, {"members": 1, "slow_us": 300_000, "session_ms": 8_000, "rebalance_ms": 8_000})
    stage.open()
    world = stage.world
    classic = [
        KafkaConsumer(stage.machines.brokers, GROUP, name, ["t0"], session_ms=8_000, rebalance_ms=8_000)
        for name in ("k1c", "k2c")
    ]

    def owned() -> list[int]:
        node = world.hosts["m1"].node
        members = [*classic, *([] if node is None else [node.actors["consumer"].coordinator.member])]
        indexes = sorted(partition.index for member in members for partition in member.owned)
        assert len(indexes) == len(set(indexes))
        return indexes

    def has(kind: str, size: int) -> bool:
        owned()
        found = coordinator_of(world, GROUP)
        group = None if found is None else found.shard.groups[GROUP]
        return group is not None and getattr(group, kind) is not None and group.size == size

    def becomes(kind: str, size: int) -> None:
        stage.until(lambda: has(kind, size))
        old = stage.leader
        world.crash(old)
        stage.until(lambda: has(kind, size) and stage.stable(GROUP, size) and owned() == [0, 1, 2])
        world.start(old)
        stage.until(lambda: has(kind, size) and stage.in_sync(old))

    for member in classic:
        disk = MemoryDisk(world.random(f"disk/{member.name}"))
        world.add(member.name, lambda boot, member=member: {"classic": member}, disk, [TOPIC_LEADERSHIP], "classic")
        world.start(member.name)
    becomes("consumer", 3)
    stage.groups.depart("m1")
    becomes("classic", 2)
    stage.groups.arrive("m1")
    becomes("consumer", 3)
