"""Injects faults right after a server has done something that it seldom does.

Such a step is a *site*: an event, a kind of message that the server sends, or a change of a file's name or size,
together with the two functions that have called the disk. A fault at a random time hardly ever meets the moment after
a site. Here the nth occurrence of a site gets one with the probability 3/n, so rare sites get nearly all the faults.

A seed aims at up to half of the sites of its profile, and at a few others. The nemesis records the faults with their
times, so a schedule needs no aiming.
"""

from __future__ import annotations

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from types import FrameType

from ..actors.kernel import Address, Event
from ..actors.messages.envelope import Envelope
from ..storage.disk.interface import Generation
from .fault import Fault, Micros
from .moves.disks import DiskFull, files
from .moves.network import Cut
from .moves.processes import ClientCrash, Crash, KillWithin, Pause, PowerLoss, Stopped
from .moves.storage_corruption import BitRot
from .nemesis import Nemesis
from .network import both_ways
from .profiles import Profile
from .state_views import broker_of
from .world import Host, NullObserver, World

SHARES, OUTSIDE = (0.15, 0.3, 0.5), 0.06
"""The shares of its profile's sites that a seed may aim at, and the factor for the other sites. With few sites, a
server that starts again gets past its first steps, and the faults meet later ones.
"""

SURE = 3  # so many occurrences of a site get a fault, unless the cluster rests
FIRST_US = 500_000  # a cluster that never forms tests little
WITHIN_US = (0, 300, 2_000, 10_000)  # the latest time of a fault after its site: about a flush, or a round trip
DOWN_US = (1_000, 20_000, 300_000, 300_000, 2_000_000)
STARTING_US = (1_000, 5_000, 30_000)  # the latest time of a second fault after the restart
ABSENT_US = (100_000, 1_000_000, 3_500_000)  # up to more than a session
REST_US = (0, 0, 100_000, 1_000_000)  # after a fault has ended, so that the cluster gets to other sites
NEW_CLIENT = 0.25  # the share of the faults beside which a client starts again, and so takes its first steps
KINDS = ("crash", "power", "power", "crash and power", "within", "stop", "full", "all", "isolate", "pause", "rot")

_NUMBER = re.compile(r"[0-9a-f]{16,}|\d+")


class AimedFaults(NullObserver):
    """Watches the servers and their disks. Add it to the observers of the world."""

    def __init__(self, nemesis: Nemesis, profile: Profile) -> None:
        self._nemesis, self._world = nemesis, nemesis.world
        self._of_profile = re.compile(profile.sites).search
        self._random = self._world.random("aim")
        self._share = self._random.choice(SHARES)
        self._seen: Counter[str] = Counter()
        self._aims: dict[str, bool] = {}
        self._rests_until = FIRST_US
        for name in nemesis.servers:
            disk = nemesis.disk(name)
            for change in (disk.replace, disk.delete, disk.rename, disk.truncate):
                setattr(disk, change.__name__, partial(self._change, name, change))

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        if source in self._nemesis.servers:
            self._reach(source, _name(envelope.body))

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        if host.name in self._nemesis.servers:
            self._reach(host.name, _name(event))

    def _change(self, host: str, change: Callable[..., Generation], path: str, *more: object) -> Generation:
        before = self._nemesis.disk(host).written
        generation = change(path, *more)
        if generation != before:
            self._reach(host, f"{change.__name__} {_NUMBER.sub('#', path)} in {_callers(sys._getframe(1))}")
        return generation

    def _reach(self, host: str, site: str) -> None:
        aims = self._aims.get(site)
        if aims is None:
            share = self._share if self._of_profile(site) else self._share * OUTSIDE
            aims = self._aims[site] = self._world.random(f"aim/{site}").random() < share
        now = self._world.now
        self._seen[site] += 1
        if not aims or now < self._rests_until or self._nemesis.healed:
            return
        if self._random.random() * self._seen[site] >= SURE:
            return
        self._nemesis.note("aim", f"{host}: {site}")
        soon = 1 + self._random.randint(0, self._random.choice(WITHIN_US))  # after the current input
        for delay, fault in self._faults(host):
            self._nemesis.later(soon + delay, fault)
            self._rests_until = max(self._rests_until, now + soon + delay + fault.lasts_us)
        self._rests_until += self._random.choice(REST_US)

    def _faults(self, host: str) -> Iterator[tuple[Micros, Fault]]:
        random, nemesis = self._random, self._nemesis
        for_us = random.choice(DOWN_US)
        if nemesis.mortal and random.random() < NEW_CLIENT:
            yield 0, ClientCrash(random.choice(nemesis.mortal), random.choice(DOWN_US))
        match random.choice(KINDS):
            case "crash":
                yield 0, Crash(host, for_us)
            case "power":
                yield 0, PowerLoss(host, for_us, random.getrandbits(32))
            case "crash and power":  # the start relies on what the killed process has not flushed
                yield 0, Crash(host, for_us)
                yield (
                    for_us + random.randint(1, random.choice(STARTING_US)),
                    PowerLoss(host, for_us, random.getrandbits(32)),
                )
            case "within":
                yield 0, KillWithin(host, random.randint(1, 4), random.random() < 0.5, random.getrandbits(32))
            case "stop":
                yield 0, Stopped(host) if broker_of(self._world.hosts[host]) else Crash(host, for_us)
            case "full":
                yield 0, DiskFull(host, random.choice((0, 100, 1_000)), random.choice(DOWN_US))
            case "all":
                for name in nemesis.servers:
                    yield 0, PowerLoss(name, random.choice(DOWN_US), random.getrandbits(32))
            case "isolate":
                others = [name for name in nemesis.servers if name != host]
                yield (
                    0,
                    Cut(
                        f"isolate {host}",
                        tuple(both_ways([host], others)),
                        random.choice(ABSENT_US),
                        hold=random.random() < 0.5,
                    ),
                )
            case "rot":
                yield from self._rot(host)
                yield random.choice(DOWN_US), Crash(host, for_us)
            case "pause":
                yield 0, Pause(host, random.choice(ABSENT_US))

    def _rot(self, host: str) -> Iterator[tuple[Micros, Fault]]:
        """Flip a bit. Each kind of file is equally likely, because most files are segments and their indexes."""
        disk, kinds = self._nemesis.disk(host), defaultdict(list)
        for path in files(disk):
            if disk.size(path) and self._nemesis.budget.may_spoil(host, path):
                kinds[_NUMBER.sub("#", path.rpartition("/")[2])].append(path)
        if kinds:
            path = self._random.choice(self._random.choice(list(kinds.values())))
            yield 0, BitRot(host, path, self._random.randrange(disk.size(path) or 1), self._random.randrange(8))


def _name(value: object) -> str:
    """Return for example `quorum.Vote`."""
    kind = type(value)
    return f"{kind.__module__.rpartition('.')[2]}.{kind.__name__}"


def _callers(frame: FrameType | None) -> str:
    """Name two functions. Comprehensions do not count, because only some versions of Python give them a frame."""
    names: list[str] = []
    while frame is not None and len(names) < 2:
        if not frame.f_code.co_name.startswith("<"):
            names.append(frame.f_code.co_name)
        frame = frame.f_back
    return " of ".join(names)
