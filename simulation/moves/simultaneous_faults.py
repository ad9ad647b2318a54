"""Several faults that hit the same partition or the same broker within a short time.

Most losses in replicated logs need a sequence of faults: a leader is cut off and still accepts writes, it dies, its
successor dies too, and the first one restarts before the second. Faults that are spread over a whole cluster and a
whole minute rarely form such a sequence. So a *burst* chooses a partition and injects a few faults into its replicas,
mostly into its leader. An *island* is a group of servers and clients that cannot communicate with the others.

These moves ask the oracle for the current leaders. They do not depend on the implementation.
"""

from __future__ import annotations

from collections.abc import Callable

from ..fault import Draws, Fault, Micros, move
from ..nemesis import Nemesis
from ..network import both_ways
from .network import Clog, Cut
from .processes import Crash, Pause, PowerLoss

Blow = Callable[["Nemesis", str, list[str]], Fault]


@move
def partition_fault_burst(nemesis: Nemesis) -> Draws:
    """Inject two to six faults into the replicas of one partition. The leader is hit more often than the others."""
    known = nemesis.budget.partitions()
    if not known:
        return
    random = nemesis.random
    leader, replicas = random.choice(known)
    pace = random.choice((20_000, 100_000, 400_000, 1_500_000))
    at = 0
    for _ in range(random.randint(2, 6)):
        victim = leader if leader and random.random() < 0.6 else random.choice(replicas)
        others = [name for name in replicas if name != victim]
        yield at, random.choice(BLOWS)(nemesis, victim, others)
        at += int(random.expovariate(1 / pace)) + 1_000


@move
def cascading_leader_crashes(nemesis: Nemesis) -> Draws:
    """Kill the leader of a partition, then its successor, and so on, as fast as new leaders are elected."""
    known = [(leader, replicas) for leader, replicas in nemesis.budget.partitions() if leader]
    if not known:
        return
    leader, replicas = nemesis.random.choice(known)
    at = 0
    order = [leader, *nemesis.random.sample([name for name in replicas if name != leader], len(replicas) - 1)]
    for name in order:
        yield at, Crash(name, nemesis.random.randint(50_000, 1_500_000))
        at += nemesis.random.randint(30_000, 800_000)


@move
def island(nemesis: Nemesis) -> Draws:
    """Cut off a group of servers and clients from all others."""
    random = nemesis.random
    if len(nemesis.servers) < 2:
        return
    servers = random.sample(nemesis.servers, random.randint(1, len(nemesis.servers) - 1))
    clients = [name for name in nemesis.clients if random.random() < 0.4]
    inside = sorted([*servers, *clients])
    outside = sorted({*nemesis.servers, *nemesis.clients} - {*inside})
    what = f"island {'+'.join(inside)}"
    yield 0, Cut(what, tuple(both_ways(inside, outside)), nemesis.exponential(nemesis.swarm.cut_us) + 100_000)


@move
def broker_cut_from_controllers(nemesis: Nemesis) -> Draws:
    """A broker cannot communicate with controllers, except with one in its own process. But it can communicate with
    other brokers and clients. In some cases the broker still receives the controllers' messages.
    """
    controllers = nemesis.budget.controllers()
    name = nemesis.chosen(nemesis.servers)
    others = [other for other in controllers if other != name]
    if not others:
        return
    links = [(name, other) for other in others]
    if nemesis.random.random() < 0.5:
        links += [(other, name) for other in others]
    yield (
        0,
        Cut(f"broker_cut_from_controllers {name}", tuple(links), nemesis.exponential(nemesis.swarm.cut_us) + 100_000),
    )


def _short(nemesis: Nemesis) -> Micros:
    return nemesis.random.choice((50_000, 200_000, 800_000, 2_500_000))


def _crash(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    return Crash(victim, _short(nemesis))


def _power_loss(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    return PowerLoss(victim, _short(nemesis), nemesis.seed())


def _apart(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    """Cut off a replica from the other replicas, but not from clients and other controllers."""
    return Cut(f"apart {victim}", tuple(both_ways([victim], others)), _short(nemesis))


def _mute(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    """The other replicas do not receive messages from this one."""
    return Cut(f"mute {victim}", tuple((victim, other) for other in others), _short(nemesis))


def _deaf(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    """A replica does not receive messages from the others. Sometimes these messages arrive later."""
    hold = nemesis.random.random() < 0.5
    return Cut(f"deaf {victim}", tuple((other, victim) for other in others), _short(nemesis), hold)


def _late(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    return Clog(tuple((other, victim) for other in others), _short(nemesis))


def _pause(nemesis: Nemesis, victim: str, others: list[str]) -> Fault:
    return Pause(victim, _short(nemesis))


BLOWS: tuple[Blow, ...] = (_crash, _crash, _power_loss, _apart, _apart, _mute, _deaf, _late, _pause)
