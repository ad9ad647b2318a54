"""An error in the files of one partition, or in the code that handles them, takes only this replica offline.

Three nodes in a simulation without random faults. `orders` and `bills` each have one partition on all three. The disk
of the leader of `orders` refuses one operation below the directory of that partition. Then the test does something that
needs this operation.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from barnabas.actors.broker.writes import RESERVE_BYTES
from barnabas.actors.clients.commands import AlterCluster, RemoveRecords, SendRecords
from barnabas.actors.events.broker import DiskFilled, DiskHasRoom, ReplicaOffline, ReplicaOnline
from barnabas.actors.messages.admin import DeleteTopic
from barnabas.actors.messages.brokers import AlterReplicaState
from barnabas.actors.replication.replica import Replica
from barnabas.storage.checkpoint import RECOVERY_POINTS, read_offsets
from barnabas.storage.disk.interface import DiskFull
from barnabas.storage.disk.memory import Refusable
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import NODES, Cluster

CONFIGS = {"min.insync.replicas": "2"}


class Pair(Cluster):
    """A cluster with a second topic."""

    def begin(self) -> Pair:
        super().begin()
        self.make("bills")
        self.produced(3)
        return self

    def make(self, topic: str, replicas: int = 3) -> None:
        self.made = False
        self.world.tell(
            "admin", "admin", AlterCluster.create_topic(topic, topic, 1, replicas, CONFIGS if replicas > 2 else {})
        )
        self.until(lambda: self.made)

    def bill(self) -> int:
        """Write to the other topic. Return how long that took."""
        self.number += 1
        value = f"bill{self.number}"
        self.world.tell("p", "producer", SendRecords("bills", [Record(None, value.encode())], [value], 0))
        return self.until(lambda: value in self.acked)

    def of(self, name: str, topic: str = "orders") -> Replica | None:
        broker = self.broker(name)
        found = [] if broker is None else broker.replicas.values()
        return next((replica for replica in found if replica.topic == topic), None)

    def replica(self, name: str) -> Replica | None:
        return self.of(name)

    def offline(self) -> list[tuple[int, str]]:
        """Return the replicas that events report as offline."""
        return [(event.broker, event.partition) for event in self.told(ReplicaOffline)]  # type: ignore[attr-defined]


def roll(replica: Replica) -> None:
    """The next record needs a new segment."""
    replica.log.settings = replica.log.settings.__class__(segment_bytes=1)


def forget(replica: Replica) -> None:
    """Empty the cache, so that the next read must use the file."""
    replica.log.tail.clear()


@pytest.mark.parametrize(
    ("operation", "then"),
    [("create", roll), ("replace", roll), ("read", forget), ("flush", lambda _: None)],
)
def test_an_operation_that_fails_on_one_partitions_files_takes_it_offline_there(
    operation: Refusable, then: Callable[[Replica], None]
) -> None:
    cluster = Pair().begin()
    leader = cluster.leader()
    replica = cluster.of(leader)
    assert replica is not None
    cluster.disk(leader).refuse(operation, "orders-0")
    then(replica)
    if operation == "read":
        cluster.read_all()
    assert cluster.produced() < 1_000
    assert cluster.leader() != leader
    assert cluster.offline() == [(int(leader[1:]), "orders-0")]
    assert cluster.of(leader) is None
    assert cluster.of(leader, "bills") is not None
    assert cluster.bill() < 1_000
    assert set(cluster.read_all()) == {value for value in cluster.acked if value.startswith("v")}


def test_a_segment_that_cannot_be_deleted_takes_its_partition_offline_there() -> None:
    cluster = Pair().begin()
    leader = cluster.leader()
    roll(cluster.of(leader))
    cluster.produced(2)
    cluster.disk(leader).refuse("delete", "orders-0")
    cluster.world.tell("admin", "admin", RemoveRecords("token", "orders", {0: 4}))
    assert_another_replica_takes_over(cluster, leader, "delete orders-0/")
    assert cluster.read_all() == {"v4": 4, "v5": 5}


def assert_another_replica_takes_over(cluster: Pair, leader: str, cause: str) -> None:
    cluster.until(lambda: bool(cluster.offline()), 60_000)
    [event] = cluster.told(ReplicaOffline)
    assert (f"b{event.broker}", event.partition) == (leader, "orders-0")
    assert cause in event.cause
    assert cluster.produced() < 1_000
    assert cluster.leader() != leader
    assert cluster.of(leader, "bills") is not None
    assert cluster.bill() < 1_000


def test_a_compacted_segment_that_cannot_be_renamed_takes_its_partition_offline_there() -> None:
    cluster = Pair().begin()
    cluster.made = False
    configs = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}
    cluster.world.tell("admin", "admin", AlterCluster.create_topic("states", "states", 1, 3, configs))
    cluster.until(lambda: cluster.made and all(cluster.of(name, "states") for name in NODES))
    leader = cluster.of("b1", "states").leader
    cluster.disk(f"b{leader}").refuse("rename", "states-0")
    for value in map(str, range(40)):
        cluster.world.tell("p", "producer", SendRecords("states", [Record(b"key", value.encode())], [value], 0))
        assert cluster.until(lambda value=value: value in cluster.acked) < 1_000
        cluster.run(500)
    assert cluster.offline() == [(leader, "states-0")]
    assert "rename states-0/" in cluster.told(ReplicaOffline)[0].cause
    assert cluster.bill() < 1_000


def test_a_log_that_cannot_be_opened_at_a_start_is_offline_there() -> None:
    cluster = Pair().begin()
    leader = cluster.leader()
    cluster.world.crash(leader)
    cluster.disk(leader).refuse("read", "orders-0")
    cluster.world.start(leader)
    assert_another_replica_takes_over(cluster, leader, "read orders-0/")
    cluster.world.crash(leader)
    cluster.disk(leader).heal_refusals()
    cluster.world.start(leader)
    cluster.until(lambda: cluster.of(leader) is not None, 20_000)
    assert cluster.of(leader).log.end == 3, "it has kept its records, and has not fetched the fourth yet"
    cluster.until(cluster.whole)


def offline_leader() -> tuple[Pair, str]:
    """Return a cluster in which the first leader of `orders` cannot use its files."""
    cluster = Pair().begin()
    leader = cluster.leader()
    replica = cluster.of(leader)
    assert replica is not None
    cluster.disk(leader).refuse("create", "orders-0")
    roll(replica)
    cluster.produced()
    return cluster, leader


def test_the_metadata_name_a_replica_that_is_offline_until_its_node_starts_again() -> None:
    cluster, lost = offline_leader()
    number = int(lost[1:])

    def offline() -> set[int]:
        broker = cluster.broker(cluster.leader())
        assert broker is not None
        return {b for state in broker.image.partitions.values() for b in state.offline}

    cluster.until(lambda: offline() == {number})
    assert number not in cluster.isr(cluster.leader())
    cluster.disk(lost).heal_refusals()
    cluster.run(8_000)
    assert offline() == {number}
    cluster.world.crash(lost)
    cluster.world.start(lost)
    cluster.until(cluster.whole, 10_000)
    assert offline() == set()
    assert len(cluster.logs()) == 1 or cluster.of(lost) is not None


def test_a_follower_that_is_offline_does_not_hold_up_the_high_watermark() -> None:
    cluster = Pair().begin()
    follower = cluster.followers()[0]
    replica = cluster.of(follower)
    assert replica is not None
    cluster.disk(follower).refuse("create", "orders-0")
    roll(replica)
    assert cluster.produced() < 1_000
    assert cluster.offline() == [(int(follower[1:]), "orders-0")]


def test_a_bug_in_code_that_handles_one_partition_takes_it_offline_with_a_traceback() -> None:
    cluster = Pair().begin()
    cluster.world.lets_die = (Exception,)  # otherwise a bug ends the run
    leader = cluster.leader()
    replica = cluster.of(leader)
    assert replica is not None
    replica.log.append = None  # type: ignore[assignment, method-assign]
    assert cluster.produced() < 1_000
    [event] = cluster.told(ReplicaOffline)
    assert isinstance(event, ReplicaOffline)
    assert event.cause.startswith("TypeError")
    assert "writes.py" in event.traceback
    assert cluster.bill() < 1_000


def test_the_only_replica_leads_again_when_its_node_has_started_again() -> None:
    cluster = Pair().begin()
    cluster.make("alone", 1)
    [holder] = [name for name in NODES if cluster.of(name, "alone") is not None]
    replica = cluster.of(holder, "alone")
    assert replica is not None

    def write(value: str) -> None:
        cluster.world.tell("p", "producer", SendRecords("alone", [Record(None, value.encode())], [value], 0))

    write("first")
    cluster.until(lambda: "first" in cluster.acked)
    cluster.disk(holder).refuse("create", "alone-0")
    roll(replica)
    write("second")
    cluster.run(2_000)
    assert "second" not in cluster.acked
    cluster.disk(holder).heal_refusals()
    cluster.world.crash(holder)
    cluster.world.start(holder)
    cluster.until(lambda: "second" in cluster.acked, 10_000)
    assert (cluster.acked["first"], cluster.acked["second"]) == (0, 1)


def test_a_topic_whose_directory_cannot_be_made_is_led_elsewhere() -> None:
    cluster = Pair().begin()
    for name in NODES[:2]:
        cluster.disk(name).refuse("replace", "late-0")
    cluster.make("late")
    cluster.until(lambda: {broker for broker, _ in cluster.offline()} == {1, 2})
    assert cluster.of("b3", "late") is not None
    assert cluster.bill() < 1_000


def test_a_topic_whose_directory_cannot_be_renamed_is_deleted_and_all_nodes_live() -> None:
    cluster = Pair().begin()
    cluster.disk("b1").refuse("rename", "bills-0")
    cluster.world.tell("admin", "admin", AlterCluster("bills", "bills", lambda n, me: DeleteTopic(n, me, "bills")))
    cluster.until(lambda: all(cluster.of(name, "bills") is None for name in NODES))
    assert cluster.disk("b1").list("bills-0")
    assert not cluster.disk("b2").list("bills-0")
    assert cluster.produced() < 1_000
    cluster.disk("b1").heal_refusals()
    cluster.make("bills")
    cluster.until(lambda: all(cluster.of(name, "bills") is not None for name in NODES))
    assert cluster.bill() < 1_000


def test_a_failed_write_ends_the_node() -> None:
    cluster = Pair().begin()
    leader = cluster.leader()
    cluster.disk(leader).fail_writes = True
    cluster.produced()
    assert cluster.world.hosts[leader].node is None
    assert cluster.offline() == []


@pytest.mark.parametrize("report_is_lost", [False, True])
def test_a_replica_that_found_no_room_is_opened_again_when_there_is_some(report_is_lost, monkeypatch) -> None:
    """Seed 199898273704304 lost the report, and the replica stayed offline in the metadata."""
    cluster = Pair().begin()
    controllers = cluster.broker("b1").offline_replicas._controllers
    tell, losses = controllers.tell_active, []

    def lossy(message, ctx):
        if report_is_lost and isinstance(message, AlterReplicaState) and not message.offline:
            losses.append(message)
        else:
            tell(message, ctx)

    monkeypatch.setattr(controllers, "tell_active", lossy)
    cluster.disk("b1").refuse("replace", "late-0", DiskFull)
    cluster.make("late")
    cluster.until(lambda: (1, "late-0") in cluster.offline())
    cluster.run(2_500)
    cluster.disk("b1").heal_refusals()
    cluster.until(lambda: cluster.of("b1", "late") is not None)
    assert cluster.told(ReplicaOnline)
    cluster.run(1_000)
    assert bool(losses) == report_is_lost
    monkeypatch.undo()

    def in_sync() -> set[int]:
        broker = cluster.broker("b2")
        assert broker is not None
        return {b for state in broker.image.partitions.values() if not state.offline for b in state.isr}

    cluster.until(lambda: in_sync() == {1, 2, 3})
    cluster.until(lambda: not any(state.offline for state in cluster.broker("b2").image.partitions.values()))


def test_no_checkpoint_raises_the_recovery_point_of_a_log_that_waits_for_its_reset() -> None:
    """Seed 356248725601022: after a power failure in the reset, the log would have looked damaged."""
    cluster = Pair().begin()
    name = next(name for name in NODES if name != cluster.leader())
    replica, logs, disk = cluster.of(name), cluster.broker(name).replica_manager, cluster.disk(name)
    cluster.run(2_000)
    assert read_offsets(disk, RECOVERY_POINTS).offsets["orders", 0] > 0
    replica.following.reset(replica.log.end + 10)
    logs.checkpoint_some(disk)
    assert replica.following.truncating and read_offsets(disk, RECOVERY_POINTS).offsets["orders", 0] == 0


def test_a_broker_tells_when_its_disk_is_full_and_when_there_is_room_again() -> None:
    cluster = Pair().begin()
    disk = cluster.disk("b1")
    disk.full = disk.usage() + RESERVE_BYTES // 2
    cluster.until(lambda: bool(cluster.told(DiskFilled)))
    cluster.run(3_000)
    assert len(cluster.told(DiskFilled)) == 1
    disk.full = None
    cluster.until(lambda: bool(cluster.told(DiskHasRoom)))
