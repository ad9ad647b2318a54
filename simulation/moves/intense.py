"""Fault sequences that only intense runs use. These runs search for historic bugs.

As in `ordered_faults`, each sequence consists of a few ordinary faults whose order and delays matter. The sequences are
in a separate module so that other runs do not use them. An additional move would change the random choices of half of
the existing seeds.
"""

from __future__ import annotations

from ...actors.events.controller import BrokerFencedEvent
from ..fault import Draws, Fault, Micros, When, move
from ..nemesis import Nemesis
from .ordered_faults import SESSION_US, _between, _rot, _scene
from .processes import Crash, PowerLoss


@move
def corrupt_last_replica(nemesis: Nemesis) -> Draws:
    """All replicas except one die. When the controller has fenced them, part of the last replica's log becomes corrupt.
    This replica dies too, and restarts before the others.
    """
    controllers = nemesis.budget.controllers()
    for leader, heirs in _scene(nemesis):
        replicas = [leader, *heirs]
        running = all(nemesis.world.hosts[name].node is not None for name in replicas)
        spoilt = [name for name in replicas if nemesis.budget.may_spoil(name)]
        if not running or not spoilt or not set(replicas).isdisjoint(controllers):
            return
        last = nemesis.random.choice(spoilt)
        power = nemesis.random.random() < 0.5

        def dies(name: str, down: Micros, power: bool = power) -> Fault:
            return PowerLoss(name, down, nemesis.seed()) if power else Crash(name, down)

        def left(last: str = last) -> Draws:
            for rot in _rot(nemesis, last):
                yield 0, rot
            yield _between(nemesis, 0.001, 0.2), dies(last, _between(nemesis, 0.02, 0.3))

        yield 0, When(BrokerFencedEvent, "", SESSION_US + 2_000_000, left)
        for name in replicas:
            if name != last:
                yield 0, dies(name, SESSION_US + _between(nemesis, 1.5, 4))
