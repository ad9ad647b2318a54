"""The parts of the actors' state that the checkers read, and the flushed content of a disk.

These are protocols, so that tests can give a checker an invented state, and the actors do not depend on the checkers.
No field is read with a default: after a renaming the run must fail, and not pass without its check.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol, cast

from ..actors.broker.broker import Broker
from ..actors.controller.controller import Controller
from ..actors.groups.coordinator_shard import GroupCoordinatorShard
from ..actors.groups.group_coordinator import GroupCoordinator
from ..actors.groups.topics import Topics
from ..actors.kernel import Actor
from ..actors.messages.envelope import Partition, TopicId
from ..actors.metadata.internal_topics import partition_of
from ..actors.metadata.state import PartitionState
from ..actors.quorum.config import RaftConfig
from ..actors.quorum.state import QuorumState
from ..actors.quorum.state import read as read_quorum_state
from ..actors.replication.replica import PartitionLeaderRole
from ..actors.transactions.coordinator import TransactionCoordinator
from ..actors.transactions.shard import TransactionShard
from ..storage.disk.memory import MemoryDisk
from ..storage.disk.memory_tree import Directory, File
from ..storage.log.leader_epochs import LeaderEpochCache
from ..storage.log.log import Log
from .log_mirror import LogView
from .world import Host, World


class EpochLogView(LogView, Protocol):
    """A log with the end of its flushed data and its epoch cache."""

    epochs: LeaderEpochCache
    directory: str

    @property
    def compacted(self) -> bool: ...
    @property
    def purged(self) -> int: ...
    @property
    def resetting(self) -> bool: ...
    @property
    def durable_end(self) -> int: ...
    @property
    def recovery_point(self) -> int: ...


class VoterView(Protocol):
    """The fields of `actors.metadata.state.Voter` that the checkers read."""

    @property
    def endpoint(self) -> str: ...
    @property
    def directory_id(self) -> str: ...


class RaftView(Protocol):
    """The fields of `actors.quorum.raft.Raft` that the checkers read."""

    id: int
    epoch: int
    voted_for: int
    leader: int
    hw: int
    epoch_start: int

    @property
    def leading(self) -> bool: ...
    @property
    def loading(self) -> bool: ...
    @property
    def config(self) -> RaftConfig: ...
    @property
    def log(self) -> Log | None: ...
    @property
    def voters(self) -> Mapping[int, VoterView]: ...


class PartitionStateView(Protocol):
    """The fields of `actors.metadata.state.PartitionState` that the checkers read."""

    @property
    def partition(self) -> Partition: ...
    @property
    def replicas(self) -> tuple[int, ...] | list[int]: ...
    @property
    def isr(self) -> tuple[int, ...] | list[int]: ...
    @property
    def elr(self) -> tuple[int, ...] | list[int]: ...
    @property
    def leader(self) -> int: ...
    @property
    def leader_epoch(self) -> int: ...
    @property
    def partition_epoch(self) -> int: ...
    @property
    def pristine(self) -> bool: ...
    @property
    def target(self) -> tuple[int, ...]: ...
    @property
    def adding(self) -> tuple[int, ...]: ...


class BrokerStateView(Protocol):
    """The fields of `actors.metadata.state.BrokerState` that the checkers read."""

    @property
    def endpoint(self) -> str: ...
    @property
    def epoch(self) -> int: ...
    @property
    def fenced(self) -> bool: ...
    @property
    def stopping(self) -> bool: ...
    @property
    def draining(self) -> bool: ...


class TopicStateView(Protocol):
    """The fields of `actors.metadata.state.TopicState` that the checkers read."""

    @property
    def name(self) -> str: ...


class ImageView(Protocol):
    """The fields of `actors.metadata.image.MetadataImage` that the checkers read."""

    @property
    def level(self) -> int: ...
    @property
    def end(self) -> int: ...
    @property
    def brokers(self) -> Mapping[int, BrokerStateView]: ...
    @property
    def partitions(self) -> Mapping[Partition, PartitionStateView]: ...
    @property
    def topics(self) -> Mapping[TopicId, TopicStateView]: ...
    def state_hash(self) -> object: ...
    def min_insync(self, state: PartitionState) -> int: ...


class ProgressView(Protocol):
    """The fields of `actors.replication.leader_role.FollowerProgress` that the checkers read."""

    end: int
    durable: int
    broker_epoch: int


class ProposalView(Protocol):
    """The fields of `actors.messages.brokers.IsrChange` that the checkers read."""

    @property
    def isr(self) -> list[tuple[int, int]]: ...


class LeadingView(Protocol):
    """The fields of `actors.replication.replica.PartitionLeaderRole` that the checkers read."""

    epoch: int
    start: int
    isr: tuple[int, ...]
    partition_epoch: int
    min_insync: int
    followers: dict[int, ProgressView]

    @property
    def maximal_isr(self) -> tuple[int, ...]: ...
    @property
    def proposal(self) -> ProposalView | None: ...


class ReplicaView(Protocol):
    """The fields of `actors.replication.replica.Replica` that the checkers read."""

    @property
    def topic(self) -> str: ...
    @property
    def log(self) -> EpochLogView: ...
    @property
    def hw(self) -> int: ...
    @property
    def leader_epoch(self) -> int: ...
    @property
    def role(self) -> object: ...
    @property
    def damaged(self) -> str: ...


def _actor(host: Host, name: str) -> Actor | None:
    return None if host.node is None else host.node.actors.get(name)


def _controller_of(host: Host) -> Controller | None:
    return cast("Controller | None", _actor(host, "controller"))


def broker_of(host: Host) -> Broker | None:
    """Return a host's running broker, or None."""
    return cast("Broker | None", _actor(host, "broker"))


def raft_of(host: Host) -> RaftView | None:
    """Return the Raft state of a host's running controller, or None."""
    controller = _controller_of(host)
    return None if controller is None else cast("RaftView", controller.raft)


def is_active(host: Host) -> bool:
    """Return whether a host runs the active controller."""
    controller = _controller_of(host)
    return controller is not None and controller.active


def images_of(host: Host) -> list[tuple[str, ImageView]]:
    """Return the metadata images of a host's running actors, with the names of the actors."""
    actors = (("controller", _controller_of(host)), ("broker", broker_of(host)))
    return [(name, cast("ImageView", actor.image)) for name, actor in actors if actor is not None]


def replicas_of(host: Host) -> Mapping[Partition, ReplicaView]:
    """Return the open replicas of a host's running broker."""
    broker = broker_of(host)
    return {} if broker is None else cast("Mapping[Partition, ReplicaView]", broker.replicas)


def broker_epoch_of(host: Host) -> int:
    """Return the broker epoch that a host's running broker knows, or -1."""
    broker = broker_of(host)
    return -1 if broker is None else broker.broker_epoch


def leading_of(replica: ReplicaView) -> LeadingView | None:
    """Return the leader role of a replica, or None if it does not lead."""
    role = replica.role
    return cast("LeadingView", role) if isinstance(role, PartitionLeaderRole) else None


class DurableReader:
    """Reads the flushed content of a simulated disk: the data that would survive a power failure now."""

    def __init__(self, disk: MemoryDisk) -> None:
        self._disk = disk

    def size(self, path: str) -> int | None:
        data = self._data(path)
        return None if data is None else len(data)

    def read(self, path: str, offset: int, length: int) -> bytes:
        data = self._data(path)
        assert data is not None, f"{path} is not durable"
        return data[offset : offset + length]

    def list(self, directory: str) -> list[str]:
        node = self._node(directory)
        assert isinstance(node, Directory), f"{directory} is not durable"
        return sorted(node.durable)

    def _node(self, path: str) -> Directory | File | None:
        node: Directory | File | None = self._disk._root
        for name in path.split("/") if path else ():
            if not isinstance(node, Directory):
                return None
            node = node.durable.get(name)
        return node

    def _data(self, path: str) -> bytes | None:
        node = self._node(path)
        if not isinstance(node, File):
            return None
        return bytes(node.data[: node.durable.stable]) + node.durable.tail


def durable_quorum_state(host: Host) -> QuorumState:
    """Return the epoch and the vote that this host's voter would have after a power failure now."""
    assert isinstance(host.disk, MemoryDisk)
    return read_quorum_state(DurableReader(host.disk)) or QuorumState()


# --- Coordinators ---


class CoordinatorView:
    """The coordinator of a group: the partition with the newest leader epoch, on the broker that leads it."""

    def __init__(self, host: Host, shard: GroupCoordinatorShard) -> None:
        self.host = host
        self.shard = shard

    @property
    def topics(self) -> Topics:
        return self.shard.topics

    def description(self, group: str) -> tuple[str, int]:
        """Return the state of a group, and the number of its members."""
        found = next((listed for listed in self.shard.listings() if listed.group == group), None)
        return ("Empty" if found is None else found.state), self.shard.members(group)

    def committed(self, group: str, place: tuple[str, int]) -> int:
        """Return the committed offset of a partition, or -1."""
        known, topic = self.shard.groups.get(group), self.topics.by_name.get(place[0])
        value = None if known is None or topic is None else known.offsets.get(Partition(topic.id, place[1]))
        return -1 if value is None else value.offset


def shards_of(host: Host) -> Mapping[Partition, GroupCoordinatorShard]:
    """Return the partitions of `__consumer_offsets` that a host's running broker coordinates."""
    actor = cast("GroupCoordinator | None", _actor(host, "groups"))
    return {} if actor is None else actor.shards


def transaction_shards(host: Host) -> Mapping[Partition, TransactionShard]:
    """Return the partitions of `__transaction_state` that a host's running broker coordinates."""
    actor = _actor(host, "transactions")
    return actor.shards if isinstance(actor, TransactionCoordinator) else {}


def looking_at(host: Host, partition: Partition) -> set[str]:
    """Return the groups whose assignment the coordinator will soon check, because topics have changed."""
    actor = _actor(host, "groups")
    return actor.looking_at(partition) if isinstance(actor, GroupCoordinator) else set()


def coordinator_of(world: World, group: str) -> CoordinatorView | None:
    """Return the coordinator of a group in the newest leader epoch, or None if it has not loaded the partition yet."""
    found = None
    newest = -1
    for host in world.hosts.values():
        for partition, shard in shards_of(host).items():
            topic = shard.topics.by_id.get(partition.topic)
            mine = topic is not None and partition_of(group, topic.partitions) == partition.index
            if mine and shard.log.leader_epoch > newest:
                newest = shard.log.leader_epoch
                found = CoordinatorView(host, shard) if shard.log.loaded else None
    return found
