"""Checks liveness while a fault lasts.

L11   If the other replicas could serve every partition, they do: while the disk of one broker hangs, and while one
      broker reaches no other broker.

Among random faults nobody can say whether the others could serve. So some runs get one such fault after the cluster has
recovered from all the others, and it is repaired only after writes have been acknowledged in spite of it.

As in Kafka, a follower that has every record stays in the ISR, also if it does not fetch. So a broker that is cut off
leaves the ISR of an idle partition only as a leader that must give way.
"""

from __future__ import annotations

from collections.abc import Collection
from random import Random
from typing import NamedTuple

from ..actors.messages.envelope import Partition
from ..actors.stalls import MEMORY_MS
from .invariants.metadata import MetadataChecker
from .nemesis import Nemesis
from .network import NEVER, both_ways
from .state_views import replicas_of
from .world import World

SHARE = 0.2  # of the runs
FORGOTTEN_S = MEMORY_MS / 1000
"""Seconds. A broker that was slow or paused under the earlier faults is no successor until that is forgotten."""
L11_S = 10.0
"""Seconds, after `FORGOTTEN_S`."""

MOVING = frozenset(("changes", "levels", "recreated", "voters"))
"""Workloads that change replicas, configs or nodes, and with them what the others could serve."""


class LastingFault(NamedTuple):
    """A fault of one broker that stays until the nemesis heals everything."""

    broker: str
    hung_disk: bool  # False: it is cut off from the other brokers

    @classmethod
    def draw(cls, brokers: list[str], random: Random) -> LastingFault | None:
        """Choose a fault, or None for most runs."""
        broker, hung_disk = random.choice(brokers), random.random() < 0.5
        return cls(broker, hung_disk) if random.random() < SHARE else None

    def sentence(self) -> str:
        return f"the disk of {self.broker} hangs" if self.hung_disk else f"{self.broker} reaches no other broker"

    def strike(self, nemesis: Nemesis, brokers: list[str]) -> None:
        nemesis.note("lasting", self.sentence())
        nemesis.lasting = True
        if self.hung_disk:
            nemesis.world.hosts[self.broker].hung_until = NEVER
        else:
            nemesis.network.cut(both_ways([self.broker], [name for name in brokers if name != self.broker]), NEVER)

    def unaffected(self, metadata: MetadataChecker, world: World) -> set[Partition]:
        """Return the partitions without a write since the cut, unless the broker leads them and must give way."""
        if self.hung_disk:
            return set()
        found = set()
        for partition, state in metadata.partitions.items():
            replicas = [replicas_of(world.hosts[f"b{member}"]).get(partition) for member in state.isr]
            ends = {None if replica is None else replica.log.end for replica in replicas}
            must_give_way = f"b{state.leader}" == self.broker and metadata.min_insync.get(partition, 1) > 1
            if len(ends) == 1 and None not in ends and not must_give_way:
                found.add(partition)
        return found

    def is_overcome(self, metadata: MetadataChecker, unaffected: Collection[Partition] = ()) -> bool:
        """Whether each partition has enough replicas in sync that can work together."""
        number = int(self.broker[1:])
        for partition, state in metadata.partitions.items():
            alone = not self.hung_disk and len(state.isr) == 1
            in_the_way = number in state.isr and not alone and partition not in unaffected
            if len(state.isr) < metadata.min_insync.get(partition, 1) or in_the_way:
                return False
        return True
