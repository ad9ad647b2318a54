"""Directed scenarios: a cluster on a good network, and exactly the faults that trigger a historic bug.

A `ScenarioStage` is a simulated cluster with a normal workload, and with methods for scenarios. A correct cluster
survives each scenario without a violation: like in every run, all faults are repaired at the end, and the cluster must
recover and pass all checks. With the bug, a check fails. Scenarios can also *forge* messages: they deliver a message
that an earlier process, a leader of an earlier epoch, or an unknown node could have sent.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

from msgspec.structs import replace

from ...actors.errors import ErrorCode
from ...actors.kernel import Incarnation, Message
from ...actors.messages.envelope import VERSION, Envelope, Partition
from ...actors.messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition
from ...storage.disk.memory import MemoryDisk
from ...transport.codec import Codec
from ..invariants.replica_logs import ReplicaLog
from ..network import NEVER, both_ways
from ..report import Report
from ..run import Options, Simulation, measured
from ..state_views import broker_epoch_of, leading_of, raft_of, replicas_of
from ..swarm import Shape
from ..world import NullObserver, World

APART = Shape(combined=False, partitions=1, producers=2, unsafe_producers=2, consumers=2, produce_every_ms=20)
"""Brokers and controllers run on separate hosts, so that each can be cut off separately."""

QUIET = replace(APART, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=60)
"""For scenarios about another workload than the plain writes, which would take most of their processor time."""


class _Newest(NullObserver):
    """Stores the latest fetch request of each broker."""

    def __init__(self) -> None:
        self.fetches: dict[str, Fetch] = {}

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        if type(envelope.body) is Fetch and envelope.sender.endswith("/broker"):
            self.fetches[source] = envelope.body


class ScenarioStage(Simulation):
    """A healthy cluster with one partition. The scenario begins after the first writes."""

    def __init__(self, seed: int = 1, options: Options | None = None) -> None:
        super().__init__(seed, options or Options(shape=APART, faults=False, workloads=(), converge_s=6))
        self.network.calm = True
        self._newest = _Newest()
        self.world.observers.append(self._newest)

    def open(self) -> None:
        """Start the cluster, and wait for the first writes."""
        self.start()
        self.until(lambda: self.judge.acknowledged > 20)

    # --- The parts of the cluster ---

    @property
    def partition(self) -> Partition:
        return next(iter(self.metadata.partitions))

    @property
    def leader(self) -> str:
        """The host of the current leader, as the controllers know it."""
        return f"b{self.metadata.partitions[self.partition].leader}"

    def others(self, *names: str) -> list[str]:
        """Return all brokers except these."""
        return [name for name in self.machines.brokers if name not in names]

    @property
    def controllers(self) -> list[str]:
        return sorted(self.machines.controllers.values())

    @property
    def active(self) -> str:
        """The host of the active controller."""
        hosts = self.world.hosts
        return next(n for n in self.controllers if (raft := raft_of(hosts[n])) is not None and raft.leading)

    @property
    def apps(self) -> list[str]:
        return self.workload.clients

    def copy(self, name: str) -> ReplicaLog:
        """Return the last known state of a broker's replica."""
        return self.copies.copies[name, self.partition]

    def disk(self, name: str) -> MemoryDisk:
        disk = self.world.hosts[name].disk
        assert isinstance(disk, MemoryDisk), "a simulated server has a simulated disk"
        return disk

    def in_sync(self, name: str) -> bool:
        return int(name[1:]) in self.metadata.partitions[self.partition].isr

    # --- Actions ---

    def wait(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * 1e6))

    def until(self, condition: Callable[[], bool], limit_s: float = 20.0) -> None:
        """Run until the condition is true. Fail if this takes too long."""
        happened = self.world.run_while(lambda: not condition(), int(limit_s * 1e6))
        assert happened, "the scenario did not reach the state that it tests"

    def lose(self, name: str) -> None:
        """Kill a broker, and wait until it is out of the ISR."""
        self.world.crash(name)
        self.until(lambda: not self.in_sync(name))

    def cut(self, left: Sequence[str], right: Sequence[str]) -> None:
        """Stop all messages between two groups of hosts until `mend`."""
        self.network.cut(both_ways(left, right), NEVER)

    def silence(self, source: str, target: str) -> None:
        """Stop all messages from `source` to `target` until `mend`."""
        self.network.cut([(source, target)], NEVER)

    def mend(self) -> None:
        self.network.mend()

    def newest_fetch(self, name: str) -> Fetch:
        """Return the latest fetch request of a broker."""
        return self._newest.fetches[name]

    def forge(self, source: str, target: str, body: Message, *, reply: bool = False, actor: str = "broker") -> None:
        """Deliver this message to an actor at `target` now, as if the broker at `source` had sent it."""
        node = self.world.hosts[target].node
        assert node is not None
        envelope = Envelope(VERSION, f"{source}/broker", Incarnation(1), actor, node.incarnation, body)
        frames = [bytes(frame) for frame in Codec().encode(envelope)]
        self.world.receive(self.world.hosts[target], frames, source if reply else f"@{source}#0")

    def forge_fetch(self, source: str, target: str, *, leader_epoch: int = 0, broker_epoch: int = 0) -> None:
        """Deliver a fetch that claims to have all records of the leader. Its epochs differ from the current ones by the
        given numbers.
        """
        leading = leading_of(replicas_of(self.world.hosts[target])[self.partition])
        assert leading is not None
        log = replicas_of(self.world.hosts[target])[self.partition].log
        wanted = FetchPartition(
            self.partition, leading.epoch + leader_epoch, log.end, log.epochs.latest, log.end, self.copy(target).hw
        )
        epoch = broker_epoch_of(self.world.hosts[source]) + broker_epoch
        number = self.newest_fetch(source).id + 1  # the leader would ignore a lower number as a late request
        self.forge(source, target, Fetch(number, int(source[1:]), epoch, f"directory-{source}", 0, 0, 200, [wanted]))


# --- The scenarios ---


def _tail(stage: ScenarioStage) -> tuple[str, str]:
    """Cut off the leader from all other servers, so that it writes records that no other replica has. Return the old
    and the new leader.
    """
    old = stage.leader
    stage.cut([old], [*stage.others(old), *stage.controllers])
    stage.until(lambda: stage.leader not in (old, "b-1"))
    return old, stage.leader


def a_tail_comes_back(stage: ScenarioStage) -> None:
    """An old leader has written records alone. The new leader has written other records at the same offsets. When the
    old leader is connected again, it must first truncate its log.
    """
    old, _ = _tail(stage)
    stage.until(lambda: stage.copies.history(stage.partition).true_hw > stage.copy(old).mirror.end)
    stage.mend()
    stage.wait(4)


def a_tail_asks_to_join(stage: ScenarioStage) -> None:
    """The old leader's log is longer than the new leader's, because it has written records alone. The responses that
    tell it to truncate are lost. The new leader must not add it to the ISR.
    """
    old, new = _tail(stage)
    stage.cut(stage.apps, [new])  # so that the new leader's log stays short
    stage.mend()
    stage.cut(stage.apps, [new])
    stage.silence(new, old)
    stage.wait(1)
    stage.mend()
    stage.silence(new, old)
    stage.wait(1)


def a_crash_after_a_cut(stage: ScenarioStage) -> None:
    """An old leader has flushed records that only it has. It truncates them, and its process dies before it has stored
    the lower recovery point.
    """
    old, _ = _tail(stage)
    stage.wait(1.5)
    stage.mend()
    end = stage.copy(old).mirror.end
    stage.until(lambda: stage.copy(old).mirror.end < end)
    stage.world.crash(old)
    stage.world.start(old)
    stage.wait(4)


def an_old_leader_and_its_listener(stage: ScenarioStage) -> None:
    """A leader can only communicate with one client, and this client only with this leader. The leader must stop
    answering before its data becomes too old.
    """
    old = stage.leader
    rest = [*stage.others(old), *stage.controllers]
    stage.cut([old, "asker"], rest)
    stage.wait(12)


def a_fetch_of_a_dead_life(stage: ScenarioStage) -> None:
    """A follower does not have all records. A forged fetch claims that it has them. The fetch comes from an earlier
    process of this follower, or from another node that uses its id.
    """
    leader = stage.leader
    follower = stage.others(leader)[0]
    stage.cut([leader], [follower])
    stage.wait(0.3)
    stage.forge_fetch(follower, leader, broker_epoch=-1)
    stage.wait(0.3)


def a_fetch_of_an_earlier_epoch(stage: ScenarioStage) -> None:
    """As above, but the forged fetch has an earlier leader epoch."""
    _another_leader(stage)
    leader = stage.leader
    follower = stage.others(leader)[0]
    stage.cut([leader], [follower])
    stage.wait(0.3)
    stage.forge_fetch(follower, leader, leader_epoch=-1)
    stage.wait(0.3)


def an_answer_of_an_earlier_epoch(stage: ScenarioStage) -> None:
    """A follower gets a late response from an earlier leader epoch. The response tells it to truncate its log."""
    _another_leader(stage)
    leader = stage.leader
    follower = stage.others(leader)[0]
    stage.silence(leader, follower)
    stage.wait(0.3)
    epoch = stage.metadata.partitions[stage.partition].leader_epoch
    part = FetchedPartition(stage.partition, ErrorCode.NONE, epoch - 1, 0, 0, diverging=(0, 0))
    stage.forge(leader, follower, Fetched(stage.newest_fetch(follower).id, ErrorCode.NONE, 1, 1, [part]), reply=True)
    stage.wait(0.3)


def _another_leader(stage: ScenarioStage) -> None:
    """Elect another leader, and wait until all replicas are in sync again."""
    old = stage.leader
    stage.world.crash(old)
    stage.until(lambda: stage.leader not in (old, "b-1"))
    stage.world.start(old)
    stage.until(lambda: stage.in_sync(old))
    stage.wait(0.3)


def a_follower_that_is_gone(stage: ScenarioStage) -> None:
    """A follower dies and leaves the ISR. Writes must not wait for it any more."""
    follower = stage.others(stage.leader)[0]
    stage.wait(0.3)
    stage.lose(follower)
    before = stage.judge.acknowledged
    stage.wait(3)
    if stage.judge.acknowledged < before + 20:
        stage.oracle.violated("L5", f"{stage.judge.acknowledged - before} writes were acknowledged without {follower}")
    stage.world.start(follower)
    stage.wait(1)


def a_fenced_follower_keeps_up(stage: ScenarioStage) -> None:
    """The messages between a follower and the controllers are lost, so the follower is fenced. But it still fetches all
    records from the leader.
    """
    follower = stage.others(stage.leader)[0]
    stage.cut([follower], stage.controllers)
    stage.wait(6)


def a_new_leader_that_knows_little(stage: ScenarioStage) -> None:
    """A leader dies, and its successor does not know the latest high watermark. A follower has all records below the
    high watermark that the successor knows, but it lacks committed records. So this follower must not join the ISR yet.
    """
    leader = stage.leader
    successor, follower = sorted(stage.others(leader))
    stage.cut([follower], stage.controllers)
    stage.until(lambda: not stage.in_sync(follower))
    stage.until(lambda: stage.copy(follower).mirror.end == stage.copy(successor).mirror.end)
    stage.cut([follower], [leader])
    history = stage.copies.history(stage.partition)

    def behind() -> bool:
        known = stage.copy(successor).hw
        return known <= stage.copy(follower).mirror.end < min(history.true_hw, stage.copy(successor).mirror.end)

    stage.until(behind)
    stage.world.crash(leader)
    stage.until(lambda: stage.leader == successor)
    stage.mend()
    stage.silence(successor, follower)
    stage.wait(3)
    stage.mend()
    stage.world.start(leader)
    stage.wait(1)


def elections_without_a_write(stage: ScenarioStage) -> None:
    """Two leaders are elected one after the other, and write nothing. The second one never learns of the first one's
    epoch.
    """
    servers = [*stage.machines.brokers, *stage.controllers]
    stage.cut(stage.apps, servers)
    stage.wait(0.5)
    first = stage.leader
    stage.cut([first], [*stage.others(first), *stage.controllers])
    stage.until(lambda: stage.leader not in (first, "b-1"))
    second = stage.leader
    stage.wait(0.5)
    stage.cut([second], [*stage.others(second), *stage.controllers])
    stage.until(lambda: stage.leader not in (first, second, "b-1"))
    stage.wait(0.5)


def a_controller_alone(stage: ScenarioStage) -> None:
    """The active controller cannot communicate with the other controllers."""
    active = stage.active
    stage.cut([active], [name for name in stage.controllers if name != active])
    stage.wait(7)


def two_elections(stage: ScenarioStage) -> None:
    """Two more leaders are elected."""
    _another_leader(stage)
    _another_leader(stage)


def a_join_whose_answer_is_lost(stage: ScenarioStage) -> None:
    """The controller adds a follower to the ISR, but the response to the leader is lost. The leader must already treat
    this follower as a member of the ISR.
    """
    leader = stage.leader
    follower = stage.others(leader)[0]
    stage.lose(follower)
    stage.world.start(follower)
    node = stage.world.hosts[leader]

    def known() -> bool:
        leading = leading_of(replicas_of(node)[stage.partition])
        return leading is not None and leading.proposal is not None

    stage.until(known)
    for controller in stage.controllers:
        stage.silence(controller, leader)
    stage.wait(2)


def an_epoch_that_the_leader_never_had(stage: ScenarioStage) -> None:
    """Two replicas write different batches at the same offset, in two epochs, and neither knows the other's batch. The
    next leader has the batch of the first epoch. Its follower has the batch of the second epoch, and must truncate it.
    """
    first = stage.leader
    away, second = stage.others(first)
    stage.lose(away)
    stage.cut([first], [second])
    stage.wait(0.05)
    stage.cut(stage.apps, [second])
    end = stage.copy(second).mirror.end
    stage.until(lambda: stage.copy(first).mirror.end > end)
    stage.world.crash(first)
    stage.until(lambda: stage.leader == second and stage.copy(second).leading is not None)
    stage.mend()
    # the write is not acknowledged, because this replica is alone
    stage.until(lambda: stage.copy(second).mirror.end > end)
    stage.world.crash(second)
    stage.until(lambda: stage.leader == "b-1")
    stage.world.start(first)
    stage.until(lambda: stage.leader == first)
    stage.world.start(second)
    stage.wait(1)
    stage.world.start(away)
    stage.wait(1)


def a_tail_that_waited_for_more(stage: ScenarioStage) -> None:
    """A follower has records that the next leader lacks, and its last fetch response had no records. When the follower
    fetches from the next leader, the leader's log is already longer than its own.
    """
    leader = stage.leader
    state = stage.metadata.partitions[stage.partition]
    heir, follower = (f"b{number}" for number in state.replicas if f"b{number}" != leader)
    stage.network.clog([(heir, leader)], stage.world.now + 300_000)
    end = stage.copy(heir).mirror.end
    stage.until(lambda: stage.copy(heir).mirror.end > end)
    stage.silence(leader, heir)
    stage.until(lambda: stage.copy(follower).mirror.end > stage.copy(heir).mirror.end)
    stage.cut(stage.apps, stage.machines.brokers)
    # the records of the next leader are committed by now; the follower learns this, but gets no new records
    stage.wait(0.6)
    stage.world.crash(leader)
    stage.until(lambda: stage.leader == heir)
    stage.mend()
    stage.cut([heir], [follower])
    stage.until(lambda: stage.copy(heir).mirror.end > stage.copy(follower).mirror.end)
    stage.mend()
    stage.wait(1)
    stage.world.start(leader)
    stage.wait(1)


def sessions_that_end_at_once(stage: ScenarioStage) -> None:
    """Two brokers are the only ones in sync. The controllers get no heartbeats from them, and then another controller
    becomes active. It gives both brokers a new session, and both sessions expire at the same time.
    """
    away = stage.others(stage.leader)[0]
    stage.lose(away)
    active = stage.active
    stage.cut(stage.machines.brokers, stage.controllers)
    stage.wait(2.7)
    stage.world.crash(active)
    stage.wait(6)
    stage.mend()
    stage.world.start(active)
    stage.world.start(away)
    stage.wait(2)


AnyStage = TypeVar("AnyStage", bound=ScenarioStage)


def play(scenario: Callable[[AnyStage], None], seed: int, stages: Callable[[int], AnyStage]) -> Report:
    """Create a cluster, play a scenario, and run the final checks."""
    stage = stages(seed)

    def body() -> list[str]:
        stage.open()
        scenario(stage)
        return stage.settle()

    return measured(stage, body)
