"""Checks that the cluster recovers after the last fault, and how quickly (liveness).

    L1          A controller is active. Allowed time: three elections of maximum length, and a restart.
    L2          Every running broker is registered and unfenced. Allowed time: a session timeout and a restart.
    L3          All nodes have the latest committed metadata. Allowed time: two heartbeats.
    L4, L6, L9  Every partition has a leader, its running replicas are in sync, and their logs are equal. So no ISR
                change and no truncation is stuck.
    L5          Every client request has an outcome. `run` checks this.
    L8          The conditions of the workloads are true.
    L10         The cluster also works without the servers that it does not need.
    L11         It also works while a fault lasts (`lasting_faults`).

To test L10, some runs stop a few servers permanently after the cluster has recovered. A majority of the controllers
remains, and for each partition at least min.insync.replicas replicas. Then the conditions above must become true
without the stopped servers.

A write makes followers fetch again, and so hides a follower that is stuck. For this reason some runs restart servers
after the last write, and L6 must become true once more.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from random import Random

from ..actors.messages.envelope import Partition
from .invariants.replica_logs import ReplicaLog
from .state_views import images_of, is_active, raft_of, replicas_of, shards_of, transaction_shards
from .workload import Run
from .world import Micros

L1_S = 5.0
"""Seconds. An election takes at most 600 ms, but a starting node first reads its logs, perhaps from a slow disk."""
L2_S = 8.0
"""Seconds, after a controller is active. If a broker starts with a new data directory, it can register only when the
old session of 3 s has expired.
"""
L3_S = 3.0
"""Seconds. The next heartbeat reveals a missing update within 500 ms. But the metadata may change
again in the meantime.
"""

GL2_S = 3.0
"""Seconds. A preferred leader may be elected just before the end of a run."""

SOMEBODY_LEAVES = 0.3
OFTEN_LEAVES = 0.7  # in an intense run
QUIET_RESTART = 0.5  # the share of runs that restart servers after the last write


def somebody_leaves(run: Run, random: Random) -> bool:
    """Return whether this run should stop some servers permanently. All topics must exist, because creating a topic
    needs more brokers than writing to it.
    """
    shape = run.swarm.shape
    made = len(run.metadata.partitions) >= shape.topics * shape.partitions
    # In intense runs other workloads are allowed too, if they only write to their own topics. Then they can also
    # continue without the stopped servers.
    if run.intense:
        alone = run.workloads.keys() <= {"log", "table", "expiring"} and all(w.ready for w in run.workloads.values())
        return random.random() < OFTEN_LEAVES and made and alone
    return random.random() < SOMEBODY_LEAVES and made and len(run.workloads) == 1


def leavers(run: Run, random: Random) -> list[str]:
    """Choose servers that the cluster does not need: a random number, but never more than possible."""
    names = random.sample(run.machines.names, len(run.machines.names))
    dead: list[str] = []
    for name in names[: random.randint(1, len(names))]:
        if can_do_without(run, {*dead, name}):
            dead.append(name)
    return sorted(dead)


def quiet_restarts(names: Sequence[str], random: Random) -> dict[str, Micros]:
    """Choose servers to restart after the last write, each with its time until the start: none, all or some."""
    if random.random() >= QUIET_RESTART:
        return {}
    chosen = random.sample(names, random.choice((len(names), random.randint(1, len(names)))))
    longest_us = random.choice((1_000, 100_000, 1_000_000))
    return {name: random.randint(1, longest_us) for name in sorted(chosen)}


def can_do_without(run: Run, dead: Collection[str]) -> bool:
    """Return whether the other servers have a majority of the voters, and enough replicas of each partition."""
    voters = list(run.machines.controllers.values())
    gone = {*dead, *run.oracle.lossy_voters}
    if sum(name not in gone for name in voters) * 2 <= len(voters):
        return False
    numbers = {int(name[1:]) for name in dead if name in run.machines.brokers}
    for partition, state in run.metadata.partitions.items():
        if len({*state.isr} - numbers) < run.metadata.min_insync.get(partition, 1):
            return False
    return True


class Convergence:
    """Checks whether the cluster has recovered. The servers in `dead` are stopped permanently."""

    def __init__(self, run: Run, dead: Collection[str] = ()) -> None:
        self._run = run
        self.dead = frozenset(dead)
        self._gone = {int(name[1:]) for name in dead if name in run.machines.brokers}

    def controller_active(self) -> bool:
        """L1: Return whether a controller is active."""
        hosts = (self._run.world.hosts[name] for name in self._run.machines.controllers.values())
        return any(map(is_active, hosts))

    def brokers_unfenced(self) -> bool:
        """L2: Return whether all running brokers are registered and unfenced."""
        brokers = self._run.metadata.brokers
        numbers = [int(name[1:]) for name in self._run.machines.brokers if name not in self.dead]
        return all(number in brokers and not brokers[number].fenced for number in numbers)

    def registered_since(self, names: Collection[str]) -> Callable[[], bool]:
        """Return a condition: the brokers among these servers have registered again since this call."""
        metadata = self._run.metadata
        numbers = [int(name[1:]) for name in names if name in self._run.machines.brokers]
        epochs = {number: metadata.brokers[number].epoch for number in numbers}
        return lambda: all(metadata.brokers[number].epoch > epoch for number, epoch in epochs.items())

    def metadata_current(self) -> bool:
        """L3: Return whether all running nodes have the latest committed metadata."""
        run = self._run
        for name in run.machines.names:
            if name not in self.dead:
                for _, image in images_of(run.world.hosts[name]):
                    if image.end < run.metadata.end:
                        return False
        return True

    def coordinators_loaded(self) -> bool:
        """GL2: Return whether the coordinators of groups and transactions have loaded their partitions."""
        hosts = [self._run.world.hosts[name] for name in self._run.machines.brokers]
        shards = (shard for host in hosts for shard in (*shards_of(host).values(), *transaction_shards(host).values()))
        return all(shard.log.loaded for shard in shards)

    def in_sync(self) -> bool:
        """L4, L6, L9: Return whether all replicas are in sync, and the workloads have recovered too."""
        return self.replicated() and all(workload.converged() is None for workload in self._run.workloads.values())

    def replicated(self) -> bool:
        """L4, L6, L9: Return whether all running replicas are in sync and equal. This does not consider the
        workloads.
        """
        return self._all_in_sync(lambda _, ends: len(ends) == 1)

    def caught_up(self, committed: Mapping[Partition, int]) -> bool:
        """L6 while clients write: return whether all running replicas are in sync, and know that these offsets are
        committed. They may never be equal, because followers learn the high watermark with the next records.
        """
        return self._all_in_sync(lambda partition, ends: all(hw >= committed.get(partition, 0) for _, hw in ends))

    def _all_in_sync(self, agree: Callable[[Partition, set[tuple[int, int]]], bool]) -> bool:
        run = self._run
        if not self.brokers_unfenced():
            return False
        for partition, state in run.metadata.partitions.items():
            living = [number for number in state.replicas if number not in self._gone]
            if state.leader < 0 or set(state.isr) != set(living):
                return False
            copies = [run.copies.member(number, partition) for number in living]
            if any(copy is None or (copy.log is None and not copy.blind) for copy in copies):
                return False
            if not agree(partition, {self._ends(copy) for copy in copies if copy is not None}):
                return False
        return True

    def _ends(self, copy: ReplicaLog) -> tuple[int, int]:
        """Return the end and the high watermark of a replica's log. If the checkers cannot read a damaged log, use the
        numbers of its broker.
        """
        replica = replicas_of(self._run.world.hosts[copy.host]).get(copy.partition) if copy.blind else None
        return (replica.log.end, replica.hw) if replica is not None else (copy.mirror.end, copy.hw)

    def state(self) -> str:
        """Describe the state of brokers, partitions and workloads, for error messages."""
        run = self._run
        parts = [f"{number}: {broker}" for number, broker in sorted(run.metadata.brokers.items())]
        for partition, state in sorted(run.metadata.partitions.items()):
            copies = [run.copies.member(number, partition) for number in state.replicas]
            ends = [(copy.host, *self._ends(copy)) for copy in copies if copy is not None]
            parts.append(f"{state} {ends}")
        waiting = {name: words for name, workload in run.workloads.items() if (words := workload.converged())}
        return "; ".join([*parts, *(f"{name}: {words}" for name, words in waiting.items())])

    def quorum(self) -> str:
        """Describe the epoch and the leader that each controller knows, for error messages."""
        known = ((name, raft_of(self._run.world.hosts[name])) for name in self._run.machines.controllers.values())
        return ", ".join(
            f"{name}: epoch {raft.epoch}, leader {raft.leader}" for name, raft in known if raft is not None
        )
