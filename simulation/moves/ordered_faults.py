"""Fault sequences that have damaged real clusters: each has a few faults whose order and delays matter.

A replicated log rarely loses acknowledged records because of a single fault. It takes a sequence: a leader is cut off
and still accepts writes, another leader is elected, and the old leader dies right after it is connected again. The
random faults in `simultaneous_faults` find short sequences, but rarely long ones. So this module contains the long
sequences themselves. The affected partition, the durations and the delays are random. The sequences do not depend on
the implementation, and a correct cluster survives all of them.
"""

from __future__ import annotations

from typing import NamedTuple

from ...actors.broker.writes import RESERVE_BYTES
from ..fault import Draws, Fault, Micros, move
from ..nemesis import Nemesis
from ..network import Link, both_ways
from .disks import DiskFull
from .network import Cut
from .processes import Crash, PowerLoss
from .storage_corruption import BitRot, guarded

SESSION_US = 3_000_000
"""After this time without heartbeats, the controller fences a broker."""


ASKERS = ("asker", "gasker")
"""Clients that only read end offsets or committed offsets, and so detect old answers."""


class _Scene(NamedTuple):
    """A partition: the host of its leader, and the hosts of its other replicas in their order of preference."""

    leader: str
    heirs: list[str]


def _scene(nemesis: Nemesis, heirs: int = 1) -> list[_Scene]:
    """Choose a partition that has a leader and at least so many other replicas. Prefer partitions with records. The
    result is a list with one element, or an empty list.
    """
    busy = nemesis.budget.busy() if nemesis.random.random() < 0.8 else []
    known = [(leader, replicas) for leader, replicas in busy or nemesis.budget.partitions() if leader]
    scenes = [_Scene(leader, [name for name in replicas if name != leader]) for leader, replicas in known]
    scenes = [scene for scene in scenes if len(scene.heirs) >= heirs]
    return [nemesis.random.choice(scenes)] if scenes else []


def _servers(nemesis: Nemesis, *but: str) -> list[str]:
    return [name for name in nemesis.servers if name not in but]


def _between(nemesis: Nemesis, low: float, high: float) -> Micros:
    """Return a random duration between two numbers of seconds."""
    return nemesis.random.randint(int(low * 1e6), int(high * 1e6))


def _apart(what: str, links: list[Link], for_us: Micros) -> Cut:
    return Cut(what, tuple(links), for_us)


@move
def leader_rejoins(nemesis: Nemesis) -> Draws:
    """A leader can only communicate with its clients, and accepts writes until another leader is elected. Often it dies
    soon after it is connected again, while it truncates these writes.
    """
    for leader, _ in _scene(nemesis):
        alone = SESSION_US + _between(nemesis, 0, 1.5)
        yield 0, _apart(f"leader_rejoins {leader}", both_ways([leader], _servers(nemesis, leader)), alone)
        if nemesis.random.random() < 0.7:
            after = alone + int(nemesis.random.expovariate(1 / nemesis.random.choice((50_000, 300_000))))
            yield after, Crash(leader, _between(nemesis, 0.05, 0.5))


@move
def leader_cut_with_clients(nemesis: Nemesis) -> Draws:
    """A leader and a few clients can only communicate with each other, for a long time. The rest of the cluster
    continues.
    """
    network, now = nemesis.network, nemesis.world.now
    away = any(network.is_cut((name, server), now) for name in ASKERS for server in nemesis.servers)
    for leader, _ in _scene(nemesis) if not away else ():
        company = [name for name in nemesis.clients if name in ASKERS or nemesis.random.random() < 0.15]
        inside = sorted([leader, *company])
        outside = sorted({*nemesis.servers, *nemesis.clients} - {*inside})
        yield (
            0,
            _apart(
                f"leader_cut_with_clients {'+'.join(inside)}", both_ways(inside, outside), _between(nemesis, 7.5, 11)
            ),
        )


@move
def failover_with_split_followers(nemesis: Nemesis) -> Draws:
    """A leader dies, and its followers cannot communicate with each other. So for a while the next leader does not know
    what the others have.
    """
    for leader, heirs in _scene(nemesis, 2):
        links = both_ways([heirs[0]], heirs[1:])
        if nemesis.random.random() < 0.5:
            links = [(heirs[0], name) for name in heirs[1:]]
        yield 0, _apart(f"failover_with_split_followers {'+'.join(heirs)}", links, _between(nemesis, 0.3, 3))
        yield int(nemesis.random.expovariate(1 / 10_000)), Crash(leader, _between(nemesis, 0.1, 4))


@move
def follower_then_leader_crash(nemesis: Nemesis) -> Draws:
    """A follower dies, and the leader dies soon after. The follower restarts while few other replicas are running."""
    for leader, heirs in _scene(nemesis):
        follower = heirs[-1]
        yield 0, Crash(follower, _between(nemesis, 0.1, 0.8))
        yield _between(nemesis, 0.005, 0.4), Crash(leader, _between(nemesis, 0.5, 4))


@move
def idle_elections(nemesis: Nemesis) -> Draws:
    """The clients cannot reach any server for a while. Meanwhile several leaders are elected one after the other, and
    none of them has anything to write.
    """
    for leader, heirs in _scene(nemesis):
        dies = nemesis.random.random() < 0.7
        silence = (1 if dies else 2) * SESSION_US + _between(nemesis, 2, 4)
        yield 0, _apart("idle_elections", both_ways(nemesis.clients, nemesis.servers), silence)
        at = _between(nemesis, 0.05, 0.5)
        if dies:
            yield at, Crash(leader, silence)
        else:
            yield at, _apart(f"idle_elections {leader}", both_ways([leader], _servers(nemesis, leader)), silence)
            at += SESSION_US
        at += _between(nemesis, 0.2, 1)
        for heir in heirs[:1]:
            yield at, _apart(f"idle_elections {heir}", both_ways([heir], _servers(nemesis, heir)), SESSION_US + 700_000)


@move
def flapping_leaders(nemesis: Nemesis) -> Draws:
    """Two replicas lead alternately. Each writes records that the other one does not get, and finally the first one
    leads again.
    """
    for leader, heirs in _scene(nemesis):
        second, others = heirs[0], heirs[1:]
        for name in others:
            yield 0, Crash(name, _between(nemesis, 4, 6))
        at = _between(nemesis, 0.2, 0.6) if others else 0
        yield at, _apart(f"flapping_leaders {leader}", both_ways([leader], [second]), 500_000)
        at += _between(nemesis, 0.02, 0.2)
        yield at, Crash(leader, _between(nemesis, 0.8, 1.6))
        yield at + _between(nemesis, 0.1, 0.7), Crash(second, _between(nemesis, 1.5, 3))


@move
def last_replica_power_loss(nemesis: Nemesis) -> Draws:
    """One replica loses power and restarts at once. The other replicas die before the first can copy many records from
    them.
    """
    for leader, heirs in _scene(nemesis):
        victim = nemesis.random.choice([leader, *heirs])
        rest = [name for name in (leader, *heirs) if name != victim]
        for name in rest[1:]:
            yield 0, Crash(name, _between(nemesis, 2, 5))
        at = _between(nemesis, 0.05, 0.6) if rest[1:] else 0
        yield at, _apart(f"last_replica_power_loss {rest[0]}", both_ways([victim], rest), _between(nemesis, 0.5, 2))
        yield at, PowerLoss(victim, _between(nemesis, 0.02, 0.2), nemesis.seed())
        yield at + _between(nemesis, 0.1, 1.5), Crash(rest[0], _between(nemesis, 0.5, 3))


@move
def mass_session_expiry(nemesis: Nemesis) -> Draws:
    """Brokers are cut off or down for longer than a session, and a new controller has just become active. So the
    sessions of all these brokers expire at the same time.
    """
    controllers = nemesis.budget.controllers()
    brokers = [name for name in nemesis.servers if name not in controllers]
    if not brokers:
        return
    for name in controllers:
        yield 0, Crash(name, _between(nemesis, 0.05, 0.3))
    if nemesis.random.random() < 0.5:
        for name in brokers:
            yield _between(nemesis, 0, 0.02), Crash(name, SESSION_US + _between(nemesis, 1.3, 2.5))
    else:
        yield (
            0,
            _apart("mass_session_expiry", both_ways(controllers, brokers), SESSION_US + _between(nemesis, 1.3, 2.5)),
        )


@move
def controller_cut_from_quorum(nemesis: Nemesis) -> Draws:
    """A controller cannot communicate with the other controllers, but with brokers and clients. In some cases only one
    direction is interrupted.
    """
    controllers = nemesis.budget.controllers()
    if len(controllers) < 2:
        return
    name = nemesis.chosen(controllers)
    others = [other for other in controllers if other != name]
    way = nemesis.random.randrange(3)
    links = both_ways([name], others) if way == 0 else [(o, name) if way == 1 else (name, o) for o in others]
    yield 0, _apart(f"controller_cut_from_quorum {name}", links, _between(nemesis, 3, 7))


@move
def flapping_disk_full(nemesis: Nemesis) -> Draws:
    """The disk of a leader becomes full for users' records and has room again, several times in a row."""
    at = 0
    for leader, _ in _scene(nemesis):
        for _ in range(nemesis.random.randint(1, 3)):
            for_us = _between(nemesis, 0.05, 0.6)
            yield at, DiskFull(leader, RESERVE_BYTES // 2, for_us)
            at += for_us + _between(nemesis, 0.05, 0.6)


@move
def corrupt_first_to_restart(nemesis: Nemesis) -> Draws:
    """Part of a log becomes corrupt, all replicas die, and the replica with the corrupt log restarts before
    the others.
    """
    for leader, heirs in _scene(nemesis):
        replicas = [leader, *heirs]
        rotten = [(name, rot) for name in replicas for rot in _rot(nemesis, name)]
        if not rotten:
            return
        name, rot = nemesis.random.choice(rotten)
        yield 0, rot
        power = nemesis.random.random() < 0.5
        for other in replicas:
            down = _between(nemesis, 0.02, 0.3) if other == name else _between(nemesis, 1.5, 6)
            # this replica often dies last, and is then the only one in sync
            at = 1_000 if other != name else _between(nemesis, 0.001, 0.2)
            yield at, PowerLoss(other, down, nemesis.seed()) if power else Crash(other, down)


def _rot(nemesis: Nemesis, name: str) -> list[Fault]:
    """Choose a bit in a log of this host that may be corrupted. Prefer recently written data. The result is a list with
    one fault, or an empty list.
    """
    if name not in nemesis.servers or not nemesis.budget.may_spoil(name):
        return []
    disk = nemesis.disk(name)
    folders = [entry for entry in disk.list("") if entry.endswith("/") and nemesis.budget.may_spoil(name, entry[:-1])]
    logs = {folder: sorted(file for file in disk.list(folder) if file.endswith(".log")) for folder in folders}
    newest = nemesis.random.random() < 0.7
    paths = [f"{folder}{file}" for folder, files in logs.items() for file in (files[-1:] if newest else files)]
    paths = [path for path in paths if disk.size(path)]
    for _ in range(8 if paths else 0):
        path = nemesis.chosen(paths)
        size = disk.size(path) or 0
        offset = max(0, size - 1 - int(nemesis.random.expovariate(1 / 500)))
        if nemesis.random.random() < 0.4:
            offset = nemesis.random.randrange(size)
        if guarded(disk, path, offset, 1):
            return [BitRot(name, path, offset, nemesis.random.randrange(8))]
    return []
