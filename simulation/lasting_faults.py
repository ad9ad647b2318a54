"""Checks liveness while a fault lasts.

L11   If the other replicas could serve every partition, they do: while the disk of one broker hangs, and while one
      broker reaches no other broker.

Among random faults nobody can say whether the others could serve. So some runs get one such fault after the cluster has
recovered from all the others, and it is repaired only after writes have been acknowledged in spite of it.
"""

from __future__ import annotations

from random import Random
from typing import NamedTuple

from ..actors.stalls import MEMORY_MS
from .invariants.metadata import MetadataChecker
from .nemesis import Nemesis
from .network import NEVER, both_ways

SHARE = 0.2  # of the runs
L11_S = MEMORY_MS / 1000 + 10
"""Seconds. A broker that was slow or paused under the earlier faults is no successor until that is forgotten."""

MOVING = frozenset(("changes", "levels", "voters"))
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
        if self.hung_disk:
            nemesis.world.hosts[self.broker].hung_until = NEVER
        else:
            nemesis.network.cut(both_ways([self.broker], [name for name in brokers if name != self.broker]), NEVER)

    def is_overcome(self, metadata: MetadataChecker) -> bool:
        """Whether each partition has enough replicas in sync that can work together."""
        number = int(self.broker[1:])
        for partition, state in metadata.partitions.items():
            alone = not self.hung_disk and len(state.isr) == 1
            if len(state.isr) < metadata.min_insync.get(partition, 1) or (number in state.isr and not alone):
                return False
        return True
