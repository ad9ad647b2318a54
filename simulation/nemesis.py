"""The nemesis: it injects faults at random times, and repairs everything at the end.

At random intervals the nemesis chooses a move (`fault`, `moves/`), with the probabilities of the seed. The move yields
faults, and each fault happens at its own time. The nemesis records all faults with their times as steps of the run's
schedule. So a run can be described, replayed and shortened.

The `budget` decides which faults the cluster must survive. Moves ask the budget before they choose a fault, and faults
ask it again when they happen, because a schedule may have been changed.

The nemesis also has a supervisor, which restarts servers that died by themselves. `heal` ends the phase with faults.
From then on everything works, and the cluster must recover.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from random import Random

import msgspec

from ..actors.broker.broker import Broker
from ..actors.kernel import Address, Event
from ..storage.disk.memory import Killed, MemoryDisk
from ..storage.disk.memory_tree import DiskSnapshot
from .fault import MOVES, Fault, When
from .fault_budget import Budget
from .network import HostileNetwork
from .swarm import Swarm
from .world import Clock, Host, Micros, NullObserver, World

WATCH_US = 200_000
SELDOM_US = 2_500_000
"""Even if a seed has rare faults, there is at least one fault for each of these intervals."""
SEEN_BY_SOMEBODY = 0.1  # probability at each check that an operator notices an offline replica
LONGEST_FLUSH_US = 8_000_000


class Note(msgspec.Struct, frozen=True):
    """One line in the log of faults."""

    time_us: Micros
    kind: str
    what: str

    def __str__(self) -> str:
        return f"{self.time_us / 1e6:11.6f}  {self.kind:<16} {self.what}"


class Nemesis(NullObserver):
    """Injects faults into `servers`. `clients` are only disconnected. Call `begin`, run the world, and call `heal`."""

    def __init__(
        self,
        world: World,
        network: HostileNetwork,
        swarm: Swarm,
        servers: Sequence[str],
        clients: Sequence[str] = (),
        budget: Budget | None = None,
        record: Callable[[Fault], None] = lambda fault: None,
    ) -> None:
        self.world = world
        self.network = network
        self.swarm = swarm
        self.servers = list(servers)
        self.clients = list(clients)
        self.budget = budget or Budget()
        self.random = world.random("nemesis")  # only for moves; faults contain all their random choices
        self.backups: dict[str, DiskSnapshot] = {}  # copies of disks
        self.mortal: list[str] = []  # clients that may be killed
        self.log: list[Note] = []
        self.faults: Counter[str] = Counter()  # by kind; without the consequences of the faults
        self.healed = False
        self.lasting = False  # after the repair, one more fault lasts (`lasting_faults`)
        self._record = record
        # By host: draws how long it stays down.
        self._downs: dict[str, Random] = {name: world.random(f"nemesis/down/{name}") for name in servers}
        # By host: draws whether and when it is restarted if it is crippled.
        self._supervisor: dict[str, Random] = {name: world.random(f"nemesis/supervisor/{name}") for name in servers}
        self._down: set[str] = set()  # servers that are down and will be restarted
        self._dead: frozenset[str] = frozenset()  # servers that stay down until the end
        self._plugs: set[str] = set()  # servers that lose power if their process dies in the middle of a write
        self._awaited: list[tuple[Micros, When]] = []  # events that moves wait for, with the time when the waiting ends
        world.on_failure = self.on_failure
        world.observers.append(self)
        self._moves = [name for name in MOVES if name in swarm.weights]
        self._weights = [swarm.weights[name] for name in self._moves]
        flush, gone, held = world.random("disk/flush"), world.random("gone"), world.random("held")
        world.flush_time = lambda host: min(self._flush_time(flush), LONGEST_FLUSH_US // host.slowness)
        world.gone_time = lambda watcher, name: self._gone_time(gone)
        world.holds_for_next_life = lambda source, target: held.random() < swarm.times.held_for_next_life

    def begin(self, *, draw: bool = True) -> None:
        """Set the clocks and the duration of turns. If `draw` is true, also start to inject random faults after a
        second. Call this before the run.
        """
        clocks, times = self.world.random("clocks"), self.swarm.times
        for name in [*self.servers, *self.clients]:
            drift = clocks.randint(-times.drift_ppm, times.drift_ppm)
            self.world.hosts[name].clock = Clock(drift, clocks.randint(-times.skew_ms, times.skew_ms))
        for name in self.servers:
            self.world.hosts[name].turn_us = times.turn_us
        self.world.at(WATCH_US, self._watch)
        if draw:
            self.world.at(1_000_000, self._next, first=True)

    def leave(self, names: Collection[str]) -> None:
        """Stop these servers permanently, after everything was repaired."""
        self._dead = frozenset(names)
        for name in names:
            self.note("leave", name)
            self.world.crash(name)

    def restart(self, downs_us: Mapping[str, Micros]) -> None:
        """Kill these servers after everything was repaired, and start each again after its time."""
        for name, down_us in downs_us.items():
            self.note("restart", f"{name}: no client writes")
            self.kill(name, down_us)

    def heal(self, *, start_clients: bool = True) -> None:
        """Repair everything: all processes run, the network works, disks have room, and clocks have their
        normal speed. Without `start_clients`, the clients that their workloads have stopped stay stopped.
        """
        self.healed, self.lasting = True, False
        self.note("heal", "everything")
        self.network.heal()
        for source in [*self.servers, *self.clients]:
            for target in [*self.servers, *self.clients]:
                self.world.reset_connections(source, target)
        for name in [*self.servers, *self.clients]:
            host = self.world.hosts[name]
            if isinstance(host.disk, MemoryDisk):
                host.disk.lying_fsync = False
                host.disk.full = None
                host.disk.heal_reads()
                host.disk.heal_refusals()
            self.world.resume(name)
            host.slowness = 1
            host.hung_until = 0
            host.cpu_us = 0
            self.world.hurry(host)
            self._new_disk(host)
            if host.node is None and (start_clients or name in self.servers):
                self._down.discard(name)
                self._start(name)

    # --- Injecting faults ---

    def _next(self) -> None:
        if self.healed:
            return
        over = 0
        if self._moves:
            drawn = MOVES[self.random.choices(self._moves, self._weights)[0]]
            for delay, fault in drawn(self):
                over = max(over, delay + (fault.for_us if isinstance(fault, When) else fault.lasts_us))
                self.later(delay, fault)
        wait = self.exponential(self.swarm.fault_every_us) + 20_000
        if self.swarm.in_turn:
            self.world.at(max(wait, over) if over else min(wait, SELDOM_US), self._next, first=True)
            return
        due = (self.faults.total() + 1) * SELDOM_US - self.world.now
        self.world.at(min(wait, max(due, 20_000)), self._next, first=True)

    def later(self, delay: Micros, fault: Fault | When) -> None:
        """Inject a fault after a delay, or begin to wait for an event."""
        begin = partial(self._await, fault) if isinstance(fault, When) else partial(self.strike, fault)
        if delay <= 0:
            begin()
        else:
            self.world.at(delay, begin, first=True)

    def _await(self, when: When) -> None:
        self._awaited.append((self.world.now + when.for_us, when))

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        """When an event happens that a move waits for, schedule the following faults. They happen after the current
        input of the actor.
        """
        if not self._awaited or self.healed:
            return
        self._awaited = [(until, when) for until, when in self._awaited if until >= world.now]
        for waiting in self._awaited[:]:
            when = waiting[1]
            if type(event) is when.event and when.host in ("", host.name):
                self._awaited.remove(waiting)
                for delay, fault in when.then():
                    self.later(max(delay, 1), fault)

    def strike(self, fault: Fault) -> None:
        """Inject a fault now, and record it."""
        if self.healed or not self.world.hosts.keys() >= {*fault.hosts}:
            return
        at = len(self.log)
        if fault.strike(self):
            self.log.insert(at, Note(self.world.now, fault.kind, fault.sentence()))
            self.faults[fault.kind] += not fault.harmless
            self._record(fault)

    def _watch(self) -> None:
        """The supervisor: restart servers that died by themselves, without a delay after `heal`.

        A server that got SIGTERM before `heal` first moves its leaderships, so it may end after `heal`.
        """
        for name in self.servers:
            host = self.world.hosts[name]
            if self._is_crippled(host) and (self.healed or self._supervisor[name].random() < SEEN_BY_SOMEBODY):
                self.note("restart", f"{name}: replicas are offline")
                self.world.crash(name)
            if host.node is None and name not in self._down and name not in self._dead:
                self.note("died", f"{name}: {host.stopped}")
                down_us = 0 if self.healed else int(self._supervisor[name].expovariate(1 / self.swarm.down_us))
                self._restart_later(name, down_us)
        self.world.at(WATCH_US, self._watch)

    def _is_crippled(self, host: Host) -> bool:
        """Return whether this host has a replica that stays offline until an operator restarts the node."""
        broker = None if host.node is None else host.node.actors.get("broker")
        return isinstance(broker, Broker) and bool(broker.offline_replicas.until_restart)

    def _restart_later(self, name: str, delay: Micros) -> None:
        if name in self._down:
            return
        self._down.add(name)

        def restart() -> None:
            if name in self._down:
                self._down.discard(name)
                self._start(name)

        self.world.at(delay, restart)

    def _start(self, name: str) -> None:
        host = self.world.hosts[name]
        if host.node is None and name not in self._dead:
            self._new_disk(host)
            self.note("start", name)
            self.world.start(name)

    def _new_disk(self, host: Host) -> None:
        """Repair a disk that reports errors. Its data stays."""
        if isinstance(host.disk, MemoryDisk):
            host.disk.fail_writes = False
            host.disk.fail_next_fsync = False
            host.disk.dies_in = None

    def note(self, kind: str, what: str) -> None:
        """Write a line into the log of faults."""
        self.log.append(Note(self.world.now, kind, what))

    # --- Random choices for moves ---

    def exponential(self, mean: float) -> Micros:
        return int(self.random.expovariate(1 / mean))

    def down_us(self, name: str) -> Micros:
        """Return a random time until a restart. Each host has its own random numbers."""
        return int(self._downs[name].expovariate(1 / self.swarm.down_us))

    def seed(self) -> int:
        """Return a seed for a fault that makes its own random choices."""
        return self.random.getrandbits(32)

    def chosen(self, names: Sequence[str]) -> str:
        return self.random.choice(names)

    def shuffled(self) -> list[str]:
        """Return all servers in random order."""
        return self.random.sample(self.servers, len(self.servers))

    def pair(self, names: Sequence[str]) -> list[tuple[str, str]]:
        """Choose two different names. The result is a list with one pair, or an empty list."""
        if len(names) < 2:
            return []
        first, second = self.random.sample(names, 2)
        return [(first, second)]

    def one_alive(self) -> list[str]:
        """Choose a running server. The result is a list with one name, or an empty list."""
        alive = self._alive()
        return [self.random.choice(alive)] if alive else []

    def victims(self, at_least: int = 1) -> list[str]:
        """Choose some of the running servers."""
        alive = self._alive()
        if not alive:
            return []
        count = self.random.randint(min(at_least, len(alive)), len(alive))
        return sorted(self.random.sample(alive, count))

    def spoilable(self) -> list[str]:
        """Choose a server whose disk may be damaged. The result is a list with one name, or an empty list."""
        names = [name for name in self.servers if self.budget.may_spoil(name)]
        return [self.random.choice(names)] if names else []

    def _alive(self) -> list[str]:
        return [name for name in self.servers if self.world.hosts[name].node is not None]

    # --- Operations for faults ---

    def kill(self, name: str, down_us: Micros) -> bool:
        """Kill a server with kill -9, and restart it later. Return False if it was already dead; it is restarted all
        the same.
        """
        alive = self.world.hosts[name].node is not None
        self.world.crash(name)
        self._restart_later(name, down_us)
        return alive

    def start_later(self, name: str, delay: Micros) -> None:
        """Start a client later. The supervisor only starts servers."""

        def start() -> None:
            if self.world.hosts[name].node is None:
                self.note("start", name)
                self.world.start(name)

        self.world.at(delay, start)

    def lose_power_with(self, name: str) -> None:
        """Let the machine lose power if this process dies in the middle of a write."""
        self._plugs.add(name)

    def on_failure(self, host: Host, error: BaseException) -> None:
        """Called when an error ends a process."""
        if isinstance(error, Killed) and host.name in self._plugs:
            self.world.at(0, partial(self._unplug, host.name), first=True)
        self._plugs.discard(host.name)

    def _unplug(self, name: str) -> None:
        if not self.healed and self.budget.may_lose_power(name):
            self.world.power_loss(name)
            self.budget.lost_power(name)

    def disk(self, name: str) -> MemoryDisk:
        """Return the disk of a server."""
        disk = self.world.hosts[name].disk
        assert isinstance(disk, MemoryDisk), "a simulated server has a simulated disk"
        return disk

    # --- Delays of the world ---

    def _flush_time(self, random: Random) -> Micros:
        times = self.swarm.times
        if not self.healed and times.slow_flush and random.random() < times.slow_flush:
            return random.randrange(times.slow_flush_us)
        mean = times.flush_mean_us - times.flush_min_us
        return times.flush_min_us + int(random.expovariate(1 / mean))

    def _gone_time(self, random: Random) -> Micros | None:
        if random.random() < self.swarm.times.gone_lost:
            return None
        return int(random.expovariate(1 / self.swarm.times.gone_us))
