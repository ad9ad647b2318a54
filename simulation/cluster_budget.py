"""Limits the faults of a run to those that the cluster must survive.

Processes may die at any time, in any number, also in the middle of a write. With durability "fsync", all machines may
lose power at once. With durability "os", only one broker may lose power at a time. The next one may lose power when the
first has registered again and all replicas are in sync. In an intense run, it is enough that the first has registered,
and that another replica is in sync for each partition of the next one. Disks may be full, return EIO, or fail to flush.
Then their node dies and restarts.

Some disks may be *spoilt*: they lose or change flushed data. Bits flip, writes are lost or land in the wrong place, a
flush does nothing, or the disk is replaced by an older copy or an empty one. Fewer than min.insync.replicas brokers get
such a disk, so that another replica still has each record. It only happens with durability "fsync", and never to the
metadata log or to a snapshot that it needs, because voters must not forget. The budget reports the damage to the oracle
(`lossy_logs`). The oracle then accepts that these logs lose data. But the cluster must still have all acknowledged
records, and no leader may lack them.

One in ten seeds goes *beyond* the budget: any disk may be spoilt, also those with metadata. In these runs only two
things are checked: consumers never read records that no producer sent, and the cluster reports lost records
(`beyond_budget`).
"""

from __future__ import annotations

from ..actors.broker.log_directories import key_of
from ..actors.metadata.internal_topics import INTERNAL_TOPICS
from ..actors.metadata.snapshot import DIRECTORY as SNAPSHOTS
from ..actors.metadata.snapshot import bases, path_of
from ..actors.quorum.log import DIRECTORY as METADATA_LOG
from .fault_budget import METADATA, Budget
from .state_views import PartitionStateView, raft_of
from .workload import Run
from .workloads.voters import VotersWorkload

LEAST_WORK = 50
"""A run with fewer acknowledged writes proves nothing."""


class ClusterBudget(Budget):
    """The budget of a simulated cluster."""

    def __init__(self, run: Run) -> None:
        self._run = run
        # the last broker that lost power, and its broker epoch at that time
        self._unproven: tuple[str, int] | None = None
        self._spoilt: set[str] = set()  # the hosts whose stored data a fault has damaged
        # brokers with a replaced disk, and their last broker epoch with the old disk
        self._replaced: dict[int, int] = {}
        self._copied: dict[str, int] = {}  # by host: the data directory in its last backup

    def lost_power(self, host: str) -> None:
        run = self._run
        run.machines.reboot(host)
        if host in run.machines.brokers:
            known = run.metadata.brokers.get(int(host[1:]))
            self._unproven = (host, known.epoch if known is not None else -1)

    def may_lose_power(self, host: str) -> bool:
        run = self._run
        shape = run.swarm.shape
        if shape.durability == "fsync" or host not in run.machines.brokers:
            return True
        if run.swarm.beyond:
            return run.workload.acknowledged > LEAST_WORK  # without data, damage would test nothing
        made = len(run.metadata.partitions) >= shape.topics * shape.partitions and self._ready()
        if shape.min_insync < 2 or not made:
            return False  # a new topic whose other replicas are down may exist on only one broker
        if self._unproven is not None:
            unproven, epoch = self._unproven
            broker = run.metadata.brokers.get(int(unproven[1:]))
            if broker is None or broker.epoch == epoch:
                return host == unproven
        states = run.metadata.partitions.values()
        if run.intense:
            return all(_spares(state, int(host[1:])) for state in states)
        return all(set(state.isr) == set(state.replicas) for state in states)

    def may_spoil(self, host: str, path: str = "") -> bool:
        run = self._run
        if run.swarm.beyond:
            return run.workload.acknowledged > LEAST_WORK  # without data, damage would test nothing
        if path.partition("/")[0] == METADATA or host not in run.machines.brokers:
            return False
        if path.partition("/")[0] == SNAPSHOTS and self._votes(host) and not self._spares_snapshot(host, path):
            return False
        shape = run.swarm.shape
        if shape.durability == "os":  # with durability "os", power failures already lose enough data
            return False
        if not self._ready():
            return False
        spoilt = self._spoilt | {host}
        return len(spoilt) < shape.min_insync and all(
            self._others(state, spoilt) for state in run.metadata.partitions.values()
        )

    def _spares_snapshot(self, name: str, path: str) -> bool:
        """Return whether a controller has all its metadata without this snapshot."""
        host = self._run.world.hosts[name]
        raft = raft_of(host)
        if self._run.oracle.lossy.is_damaged(name, SNAPSHOTS) or (raft is not None and raft.loading):
            return False
        segments = (int(file.removesuffix(".log")) for file in host.disk.list(METADATA_LOG) if file.endswith(".log"))
        others = (end for end, epoch in bases(host.disk).items() if path_of(end, epoch) != path)
        return max(others, default=0) >= min(segments, default=1 << 62)

    def _ready(self) -> bool:
        return all(workload.ready for workload in self._run.workloads.values())

    def _others(self, state: PartitionStateView, spoilt: set[str]) -> bool:
        """Return whether a partition keeps enough undamaged replicas. One of them must be eligible as leader, unless no
        replica is. The ISR must contain fewer damaged replicas than the number that can acknowledge a write.

        After a reassignment to fewer replicas than min.insync.replicas, fewer replicas are enough to acknowledge.
        """
        eligible = (*state.isr, *state.elr)
        least = self._run.metadata.min_insync.get(state.partition, 1)
        others = any(f"b{broker}" not in spoilt for broker in eligible) or not eligible
        return others and sum(f"b{broker}" in spoilt for broker in state.isr) < least

    def spoilt(self, host: str, path: str = "", for_us: int = 0) -> None:
        self._count_as_spoilt(host)
        world, directories = self._run.world, [path.partition("/")[0]]
        if path and "/" not in path:  # a checkpoint has a line for each log
            names = (name.rstrip("/") for name in world.hosts[host].disk.list(""))
            directories = [name for name in names if key_of(name)]
        for directory in directories:
            self._run.oracle.lossy.add(host, directory, world.now + for_us)

    def _count_as_spoilt(self, host: str) -> None:
        self._spoilt.add(host)
        if self._run.swarm.beyond:
            self._run.oracle.lossy_voters.add(host)

    def may_wipe(self, host: str) -> bool:
        """Return whether this host may be formatted again. A formatted voter does not vote any more, so the others must
        still form a majority.
        """
        changes = self._run.workloads.get("voters")
        if isinstance(changes, VotersWorkload):
            return self._may_replace(host) and changes.survives_loss_of(host)
        voters = len(self._run.machines.controllers)
        return self._may_replace(host) and (not self._votes(host) or voters >= 3)

    def may_restore(self, host: str) -> bool:
        """Return whether this host may get an older copy of its disk. A voter may not: it would have forgotten its last
        votes, and could vote twice.
        """
        return self._may_replace(host) and (not self._votes(host) or self._run.swarm.beyond)

    def _may_replace(self, host: str) -> bool:
        growing = any(workload.growing for workload in self._run.workloads.values())
        return self.may_spoil(host) and not growing

    def may_grow(self) -> bool:
        """Return whether partitions may be added now.

        After a disk was replaced, the controllers may still consider the old process of this broker to be in sync. A
        new partition could then start with only this broker in its ISR. No other replica could become its leader.
        """
        brokers = self._run.metadata.brokers
        return all(number in brokers and brokers[number].epoch > epoch for number, epoch in self._replaced.items())

    def replaced(self, host: str) -> None:
        self._count_as_spoilt(host)
        self._run.oracle.lossy.disk_replaced(host)
        if host in self._run.machines.brokers:
            known = self._run.metadata.brokers.get(int(host[1:]))
            self._replaced[int(host[1:])] = known.epoch if known is not None else -1

    def wiped(self, host: str) -> None:
        self._run.machines.reformat(host)
        self._run.oracle.lossy_voters.add(host)

    def copied(self, host: str) -> None:
        self._copied[host] = self._run.machines.directories.get(host, 1)

    def restored(self, host: str) -> None:
        self._run.machines.directories[host] = self._copied[host]

    def honest(self, host: str) -> tuple[str, ...]:
        return (METADATA,) if self._votes(host) and not self._run.swarm.beyond else ()

    def client_died(self, host: str) -> None:
        for workload in self._run.workloads.values():
            if host in workload.clients:
                workload.died(host)

    def partitions(self) -> list[tuple[str, list[str]]]:
        return [_placed(state) for _, state in sorted(self._run.metadata.partitions.items())]

    def busy(self) -> list[tuple[str, list[str]]]:
        run = self._run
        states = sorted(run.metadata.partitions.items())
        found = [(p, _placed(state)) for p, state in states if run.copies.history(p).true_hw > 0]
        return [place for _, place in found] + [
            place for p, place in found if run.metadata.topics.get(p.topic) in INTERNAL_TOPICS
        ]

    def controllers(self) -> list[str]:
        return list(self._run.machines.controllers.values())

    def _votes(self, host: str) -> bool:
        return host in self._run.machines.controllers.values()


def _spares(state: PartitionStateView, broker: int) -> bool:
    """Return whether another replica has all committed records, if this broker may be needed for them."""
    return broker not in (*state.isr, *state.elr) or bool({*state.isr} - {broker})


def _placed(state: PartitionStateView) -> tuple[str, list[str]]:
    """Return the hosts of a partition's leader and of its replicas."""
    return f"b{state.leader}" if state.leader >= 0 else "", [f"b{replica}" for replica in state.replicas]
