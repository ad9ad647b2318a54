"""Metadata snapshots: controllers delete the log below them, and a controller that was down for a long time loads
one.
"""

from __future__ import annotations

from random import Random

import pytest

from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.controller.controller import Controller
from barnabas.actors.controller.snapshotting import Snapshots
from barnabas.actors.events.controller import MetadataLogTrimmed, MetadataSnapshotLoaded, MetadataSnapshotSkipped
from barnabas.actors.kernel import Message
from barnabas.actors.messages.admin import AlterConfigs, ConfigChange
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import LeaderChanged, ProducerIdsTaken
from barnabas.actors.metadata.snapshot import bases, path_of
from barnabas.actors.quorum.log import LogBase
from barnabas.actors.quorum.voters import Voter, VoterSet
from barnabas.simulation.machines import SNAPSHOT_RECORDS
from barnabas.simulation.state_views import DurableReader
from barnabas.storage.disk.interface import flush_now
from barnabas.storage.disk.memory import MemoryDisk
from support.recording import OneVoter, Recording
from support.worlds.cluster_world import Cluster


class Busy(Cluster):
    """A client that alters a config again and again."""

    def __init__(self, seed: int = 1) -> None:
        super().__init__(seed)
        self.altered = 0
        self.answers = 0

    def answered(self, token: object, answer: Message) -> None:
        self.answers += self.made  # the first answer is that to the creation of the topic
        super().answered(token, answer)

    def alter(self, times: int) -> None:
        for _ in range(times):
            self.altered += 1
            change = ConfigChange("segment.ms", "set", str(1_000_000 + self.altered))
            request = AlterCluster(
                "alter", "orders", lambda n, me, c=change: AlterConfigs(n, me, "topic", "orders", [c])
            )  # type: ignore[misc]
            before = self.answers
            self.world.tell("admin", "admin", request)
            self.until(lambda before=before: self.answers > before)  # type: ignore[misc]

    def controller(self, name: str) -> Controller:
        node = self.world.hosts[name].node
        assert node is not None
        controller = node.actors["controller"]
        assert isinstance(controller, Controller)
        return controller

    def agreed(self) -> bool:
        images: list[MetadataImage] = []
        for name in self.machines.names:
            broker = self.broker(name)
            if broker is None:
                return False
            images += [broker.image, self.controller(name).image]
        return len({image.end for image in images}) == 1 and len({image.state_hash() for image in images}) == 1


def test_the_log_begins_where_a_snapshot_ends_and_never_has_more_than_two_snapshots_worth_to_replay() -> None:
    cluster = Busy().begin()
    cluster.alter(2 * SNAPSHOT_RECORDS)
    cluster.until(cluster.agreed)
    for name in cluster.machines.names:
        raft = cluster.controller(name).raft
        assert raft.log_start in bases(cluster.disk(name))
        assert 0 < raft.log_end - raft.log_start <= 3 * SNAPSHOT_RECORDS
    assert cluster.told(MetadataLogTrimmed)


@pytest.mark.parametrize("power", [False, True])
def test_a_node_that_was_away_for_long_catches_up_from_a_snapshot(power: bool) -> None:
    cluster = Busy().begin()
    victim = next(name for name in ("b1", "b2", "b3") if name not in (cluster.active(), cluster.leader()))
    if power:
        cluster.world.power_loss(victim)
    else:
        cluster.world.crash(victim)
    ended = cluster.controller(cluster.active()).raft.log_end
    cluster.alter(2 * SNAPSHOT_RECORDS)
    assert cluster.controller(cluster.active()).raft.log_start > ended
    cluster.world.start(victim)
    cluster.until(cluster.agreed, 10_000)
    assert len(cluster.told(MetadataSnapshotLoaded)) == 1
    cluster.until(cluster.whole, 10_000)
    cluster.produced(5)


def test_it_may_be_elected_afterwards_and_has_everything() -> None:
    cluster = Busy().begin()
    victim = next(name for name in ("b1", "b2", "b3") if name not in (cluster.active(), cluster.leader()))
    cluster.world.crash(victim)
    cluster.alter(2 * SNAPSHOT_RECORDS)
    cluster.world.start(victim)
    cluster.until(cluster.agreed, 10_000)
    for other in ("b1", "b2", "b3"):
        if other != victim:
            cluster.world.pause(other, 2_000_000)
            cluster.run(2_500)
    cluster.alter(1)
    cluster.until(cluster.agreed, 10_000)


@pytest.mark.parametrize("flush_ms", [30, 80, 120, 250])
def test_a_node_whose_disk_is_slow_goes_on_copying_after_a_snapshot(flush_ms: int) -> None:
    cluster = Busy().begin()
    victim = next(name for name in ("b1", "b2", "b3") if name not in (cluster.active(), cluster.leader()))
    cluster.world.crash(victim)
    cluster.alter(2 * SNAPSHOT_RECORDS)
    usual = cluster.world.flush_time
    cluster.world.flush_time = lambda host: flush_ms * 1000 if host.name == victim else usual(host)
    cluster.world.start(victim)
    cluster.until(lambda: len(cluster.told(MetadataSnapshotLoaded)) == 1, 10_000)
    cluster.alter(1)
    cluster.until(cluster.agreed, 10_000)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 6])
@pytest.mark.parametrize("stage", ["asked for", "written", "replaces the log", "has replaced the log"])
def test_a_loss_of_power_while_a_snapshot_is_loaded_costs_nothing(stage: str, seed: int) -> None:
    cluster = Busy(seed).begin()
    victim = next(name for name in ("b1", "b2", "b3") if name not in (cluster.active(), cluster.leader()))
    cluster.world.crash(victim)
    cluster.alter(2 * SNAPSHOT_RECORDS)
    cluster.world.start(victim)
    raft, old = cluster.controller(victim).raft, bases(cluster.disk(victim))
    cluster.until(lambda: raft.wants_snapshot)
    reached = {
        "asked for": lambda: bases(cluster.disk(victim)) == old,
        "written": lambda: raft.wants_snapshot and bases(cluster.disk(victim)) != old,
        "replaces the log": lambda: raft.loading,
        "has replaced the log": lambda: not raft.wants_snapshot and not raft.loading,
    }
    cluster.until(reached[stage])
    assert len(cluster.told(MetadataSnapshotLoaded)) == ("log" in stage)
    cluster.world.power_loss(victim)
    cluster.run(100)
    cluster.world.start(victim)
    cluster.until(cluster.agreed, 10_000)


def test_a_snapshot_that_a_killed_process_had_not_flushed_is_durable_before_it_replaces_the_log() -> None:
    """Found by seed 138130543854989. A power failure could have left an empty log without its snapshot."""
    cluster = Busy().begin()
    victim = next(name for name in ("b1", "b2", "b3") if name not in (cluster.active(), cluster.leader()))
    cluster.world.crash(victim)
    cluster.alter(2 * SNAPSHOT_RECORDS)
    disk, image = cluster.disk(victim), cluster.controller(cluster.active()).image
    while image.end not in bases(disk):  # a crash may also lose the new file
        disk.replace(path_of(image.end, image.controller_epoch), image.to_snapshot())
        disk.crash()
    end = image.end
    cluster.world.start(victim)
    raft = cluster.controller(victim).raft
    cluster.until(lambda: raft.log is not None)
    assert raft.hw == raft.log_start < raft.log_end, "brokers must not get the old records: they may be uncommitted"
    cluster.until(lambda: raft.log_start == end)
    assert end in bases(DurableReader(disk))
    cluster.until(cluster.agreed, 10_000)


# --- One controller's policy


class Scene:
    """A controller that leads a quorum of one and applies its decisions. The test flushes its disk."""

    def __init__(self, records: int = 10) -> None:
        self.ctx = Recording()
        self.raft = OneVoter()
        self.raft.win(self.ctx)
        self.raft.voters = VoterSet({1: Voter("c1", "d1"), 2: Voter("c2", "d2")})
        self.snapshots = Snapshots(records, "cluster", self.raft)
        self.image, _ = self.snapshots.start(self.ctx)
        self.image.apply([LeaderChanged(1, 1, [1])], 0)

    def decide(self, records: int) -> None:
        for _ in range(records):
            self.image.apply([ProducerIdsTaken(1, self.image.next_producer_id + 1)], self.image.end)
            self.raft.log_end = self.raft.hw = self.image.end
            self.snapshots.consider(self.image, self.ctx)

    def flush(self) -> None:
        assert isinstance(self.ctx.disk, MemoryDisk)
        self.snapshots.on_synced(flush_now(self.ctx.disk), self.ctx)

    @property
    def told(self) -> list[str]:
        return [event.sentence() for event in self.ctx.events]


def test_the_log_is_trimmed_to_the_snapshot_before_once_both_are_durable() -> None:
    scene = Scene()
    scene.decide(25)
    scene.flush()
    assert (scene.raft.log_start, sorted(bases(scene.ctx.disk))) == (0, [10])
    scene.decide(10)
    assert scene.raft.log_start == 0
    scene.flush()
    assert scene.raft.log_start == 10
    assert any("the metadata log now begins at offset 10" in sentence for sentence in scene.told)


def test_a_snapshot_that_cannot_be_read_back_stands_for_nothing() -> None:
    scene = Scene()
    scene.decide(15)
    scene.flush()
    scene.decide(15)
    disk = scene.ctx.disk
    assert isinstance(disk, MemoryDisk)
    generation = flush_now(disk)
    newest = max(bases(disk))
    disk.corrupt(path_of(newest, bases(disk)[newest]), 50, 3)
    scene.snapshots.on_synced(generation, scene.ctx)
    assert scene.raft.log_start == 0
    assert any(isinstance(event, MetadataSnapshotSkipped) for event in scene.ctx.events)


def test_the_snapshot_that_the_log_begins_with_is_never_deleted() -> None:
    scene = Scene()
    random = Random(1)
    for _ in range(40):
        scene.decide(random.randrange(15))
        if random.random() < 0.5:
            scene.flush()
        assert scene.raft.log_start == 0 or scene.raft.log_start in bases(scene.ctx.disk)
    assert len(bases(scene.ctx.disk)) <= 4


def test_nor_is_the_one_that_it_would_begin_with_after_a_power_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    """Found by seed 364836867883257: the deletion became durable before the new start of the log."""
    scene = Scene()
    while not (start := scene.raft.log_start):
        scene.decide(15)
        scene.flush()
    monkeypatch.setattr(OneVoter, "durable_start", start)
    for _ in range(5):
        scene.decide(15)
        scene.flush()
    assert scene.raft.log_start > start and start in bases(scene.ctx.disk)


def test_a_leader_never_loads_a_snapshot() -> None:
    scene = Scene()
    assert scene.raft.leading
    scene.snapshots._received = (scene.ctx.disk.written, MetadataImage())
    assert scene.snapshots.on_synced(scene.ctx.disk.written, scene.ctx) is None
    assert LogBase() == LogBase(0, -1)
