"""A workload that changes the voters while faults happen.

The cluster gets spare controllers, which begin as observers. An operator asks to add and remove voters: mostly what
makes sense, but also two changes at once, and changes that must be refused. Controllers without a broker get new disks,
and later perhaps one of their old disks again. Faults are aimed at the moment of a change, which is short.

After the last fault, the operator puts old disks back only if no majority is left without them. The operator then
replaces every voter whose disk is gone, and this must succeed (Q5).
"""

from __future__ import annotations

from functools import partial
from random import Random
from typing import ClassVar

from msgspec.structs import replace

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import AlterCluster, Failure
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.events.controller import VoterSetChanged
from ...actors.kernel import Message
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.messages.voters import AddVoter, RemoveVoter
from ...storage.disk.memory_tree import DiskSnapshot
from ..fault import Draws, When
from ..invariants.voters import Members
from ..moves.network import Cut
from ..moves.processes import Crash, PowerLoss
from ..state_views import raft_of
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload

HOST = "elector"
TIMEOUT_MS = 6_000
REPAIR_US = 500_000  # between two steps of the operator after the last fault


class ChangeVoter(Command, frozen=True):
    """Ask to add or to remove a voter."""

    of: ClassVar[str] = "voters"
    add: bool
    voter: int
    directory_id: str = ""
    wait_ms: int = 3_000

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, VotersWorkload)
        workload.pending += 1
        kind = AddVoter if self.add else RemoveVoter
        request = partial(kind, voter=self.voter, directory_id=self.directory_id, wait_ms=self.wait_ms)
        workload.world.tell(HOST, "admin", AlterCluster(None, "the voters", request, TIMEOUT_MS))


class SwapDisk(Command, frozen=True):
    """Turn a controller off, and give it the disk of this formatting; an empty one if it has had none with this number.
    The disk that it had is kept as it is.
    """

    of: ClassVar[str] = "voters"
    server: str
    formatting: int
    down_us: int = 1

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, VotersWorkload)
        machines, nemesis, name = workload.run.machines, workload.run.nemesis, self.server
        if name not in machines.names or machines.directories[name] == self.formatting:
            return
        nemesis.kill(name, self.down_us)
        workload.world.power_loss(name)
        disk = nemesis.disk(name)
        disk.heal_reads()
        workload.shelf[name, machines.directories[name]] = disk.snapshot()
        disk.restore(workload.shelf.pop((name, self.formatting), DiskSnapshot({}, ())))
        machines.directories[name] = self.formatting
        machines.formats[name] = max(machines.formats[name], self.formatting)


class VotersWorkload(Workload):
    """The operator who changes the voters."""

    name = "voters"
    on_request = True
    least_level = AddVoter.since_level

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        return {
            "spares": random.randint(1, 3),
            "every_us": random.choice((200_000, 500_000, 1_500_000)),
            "disks": random.choice((0.0, 0.1, 0.3)),  # the share of the steps that swap a disk
            "aimed": random.choice((0.0, 0.3, 0.7)),  # the share of the changes that get a fault of their own
            "listed": random.random() < 0.5,  # the cluster files name all controllers, not only the voters
            "snapshot_records": random.choice((4, 10, 60)),  # few, so that new disks begin with a snapshot
        }

    @classmethod
    def lighten(cls, shape: Shape) -> Shape:
        return replace(shape, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=150, topics=1)

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.pending = 0  # requests without an outcome
        self.shelf: dict[tuple[str, int], DiskSnapshot] = {}  # the disks that were taken out, by host and formatting
        self._machines, self._sets = run.machines, run.quorum.sets
        self._sets.changing = True
        self._machines.snapshot_records = int(settings["snapshot_records"])
        for _ in range(int(settings["spares"])):
            self._machines.add_controller()
        if not settings["listed"]:
            self._machines.listed = lambda: [number for number, _ in self._sets.committed]
        self.host(HOST, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.clients = [HOST]

    def begin(self) -> None:
        super().begin()
        every_us = int(self.settings["every_us"])
        self.every(lambda: self.chance.randint(every_us // 4, every_us * 7 // 4), self._draw_step)

    # --- What the operator knows

    def _present(self) -> Members:
        """Return the controllers with the disks that they have now."""
        return frozenset((n, self._machines.directory_id(name)) for n, name in self._machines.controllers.items())

    def _shelved(self) -> dict[tuple[int, str], SwapDisk]:
        """Return the directories that can come back, each with the command for it."""
        return {
            (int(name[1:]), self._machines.directory_id(name, formatting)): SwapDisk(name, formatting)
            for name, formatting in sorted(self.shelf)
        }

    def _possible_sets(self) -> list[Members]:
        """Return the committed voters, and the sets that their logs have beyond them."""
        committed, quorum = self._sets.committed, self.run.quorum
        mirrors = [seen.mirror for key, seen in sorted(quorum.copies.items()) if key in committed]
        ahead = [self._sets.in_force(mirror, mirror.end) for mirror in mirrors if mirror.end > quorum.true_hw]
        return [*ahead, committed]

    def survives_loss_of(self, host: str) -> bool:
        """Return whether a majority remains if this host loses its disk for ever, whatever happens to the last
        change.
        """
        left = {key for key in self._present() | self._shelved().keys() if self._machines.controllers[key[0]] != host}
        return not self.pending and all(len(members & left) * 2 > len(members) for members in self._possible_sets())

    # --- While faults happen

    def _draw_step(self) -> None:
        chance, machines = self.chance, self._machines
        if chance.random() < float(self.settings["disks"]):
            name = chance.choice([name for name in machines.controllers.values() if name not in machines.brokers])
            old = [formatting for host, formatting in sorted(self.shelf) if host == name]
            formatting = chance.choice(old) if old and chance.random() < 0.5 else machines.formats[name] + 1
            self.ask(SwapDisk(name, formatting, chance.choice((1, 100_000, 2_000_000))))
        elif chance.random() < 0.7 and self._rescue():
            return
        elif not self.pending or chance.random() < 0.2:
            for _ in range(1 if chance.random() < 0.8 else 2):
                self.ask(self._draw_change())
            if self.run.has_faults and chance.random() < float(self.settings["aimed"]):
                self._aim()

    def _draw_change(self) -> ChangeVoter:
        chance, voters, present = self.chance, self._sets.committed, self._present()
        ids = {number for number, _ in voters}
        # A voter whose disk is lost for ever goes first: its last fetch might let the removal of another one pass.
        gone = voters - present
        removable = sorted(gone - self._shelved().keys() or (gone if chance.random() < 0.6 else ()) or voters)
        addable = sorted(key for key in present if key[0] not in ids or chance.random() < 0.05)
        add = bool(addable) and chance.random() < (0.8 if len(voters) < 3 else 0.45)
        voter, directory = chance.choice(addable if add else removable)
        return ChangeVoter(add, voter, chance.choice((directory, "")), chance.choice((0, 700, 3_000, 3_000)))

    def _aim(self) -> None:
        """Keep the change that has just been asked for from some voters, or stop a controller that appends it."""
        chance, nemesis, names = self.chance, self.run.nemesis, list(self._machines.controllers.values())
        rafts = {name: raft_of(self.world.hosts[name]) for name in names}
        leader = next((name for name, raft in rafts.items() if raft is not None and raft.leading), None)
        if leader is None:
            return
        if chance.random() < 0.6:
            links = tuple((leader, other) for other in names if other != leader and chance.random() < 0.7)
            nemesis.later(chance.randint(0, 300_000), Cut(f"cut_one_way {leader}", links, chance.randint(1, 4) * 10**6))
        if chance.random() < 0.6:
            victim, down_us = chance.choice((leader, leader, *names)), chance.choice((10_000, 500_000, 3_000_000))
            fault = chance.choice((Crash(victim, down_us), PowerLoss(victim, down_us, chance.getrandbits(32))))
            delay_us = chance.choice((1, 1_000, 20_000))

            def then() -> Draws:
                yield delay_us, fault

            nemesis.later(0, When(VoterSetChanged, leader, 2_000_000, then))

    def _rescue(self) -> bool:
        """Put the old disks back if the quorum may need them. Return whether there were any."""
        swaps: dict[str, SwapDisk] = {}
        for members in self._possible_sets():
            if len(members & self._present()) * 2 <= len(members):
                swaps |= {swap.server: swap for key, swap in self._shelved().items() if key in members}
        for swap in swaps.values():
            self.ask(swap)
        return bool(swaps)

    # --- After the last fault

    def heal(self) -> None:
        super().heal()
        self.finished = True
        self._repair()

    def _repair(self) -> None:
        """Remove one voter whose disk is gone, or add the new disk of one that was removed."""
        self.world.at(REPAIR_US, self._repair)
        if not self._rescue() and not self.pending and (step := self._next_repair()) is not None:
            self.ask(step)

    def _next_repair(self) -> ChangeVoter | None:
        voters, present = self._sets.committed, self._present()
        if gone := sorted(voters - present):
            return ChangeVoter(False, *gone[0])
        missing = sorted(present - voters)
        return ChangeVoter(True, *missing[0]) if missing and len(voters) < 3 else None

    def settled(self) -> bool:
        return not self.pending

    def give_up(self) -> None:
        self.pending = 0

    def converged(self) -> str | None:
        step = self._next_repair()
        return None if step is None else f"Q5: the voters {sorted(self._sets.committed)} still need {step}"

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        self.pending -= 1

    def failed(self, token: object, failure: Failure) -> None:
        self.pending -= 1
        reason = failure.error.name if failure.error else failure.why.name
        self.failures[reason] = self.failures.get(reason, 0) + 1

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
