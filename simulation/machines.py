"""The servers of a simulated cluster: their disks and their actors."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import cast

from ..actors.broker.broker import Broker, BrokerConfig
from ..actors.broker.cleaner import LOOK_MS
from ..actors.controller.controller import ControllerConfig
from ..actors.groups.settings import GroupCoordinatorSettings
from ..actors.kernel import Actor
from ..actors.messages.metadata import TOPIC_METADATA
from ..actors.metadata.broker_configs import RETENTION_CHECK
from ..actors.node import Node
from ..actors.quorum.raft import RaftConfig
from ..actors.quorum.voters import Voter, VoterSet
from ..actors.transactions.coordinator import TransactionCoordinator
from ..actors.transactions.decisions import LAST_EPOCH
from ..cluster.node.node_actors import BROKER, broker_actors, controller_actors
from ..storage.disk.memory import MemoryDisk
from ..storage.log.settings import LogSettings
from ..transport.kafka.limits import Limits
from ..transport.kafka.login.settings import LoginSettings
from ..transport.kafka.metadata_view import MetadataView
from .swarm import Shape
from .world import Boot, World
from .world.listeners import SimulatedListener

CLUSTER = "simulated"
LISTENER = "PLAINTEXT"
SNAPSHOT_RECORDS = Shape().snapshot_records  # programs for earlier versions import it from here


class Machines:
    """The servers of a cluster. Brokers are named `b1`, `b2` and so on. Controllers run on the same nodes if the shape
    is combined, and otherwise on `k1`, `k2` and so on.
    """

    def __init__(self, world: World, shape: Shape) -> None:
        self.world = world
        self.shape = shape
        self.group_settings = GroupCoordinatorSettings()
        self.static_configs = {RETENTION_CHECK: "1000"}  # short, so that records expire within a run
        self.first_level = shape.level  # the cluster level of the new cluster
        self.snapshot_records = shape.snapshot_records
        self.last_epoch = LAST_EPOCH  # of transactional producers
        self.cleaner_look_ms = LOOK_MS
        self.stray_grace_ms = 60_000  # after its start, a broker keeps the logs of deleted topics for this time
        self.login: LoginSettings | None = None  # None: Kafka clients need no login
        self.brokers = [f"b{number}" for number in range(shape.first_id, shape.first_id + shape.brokers)]
        letter = "b" if shape.combined else "k"
        voters = range(shape.first_id, shape.first_id + shape.controllers)
        self.controllers = {number: f"{letter}{number}" for number in voters}
        self._founders = VoterSet(
            {n: Voter(name, self.directory_id(name, 1), name) for n, name in self.controllers.items()}
        )
        # The controllers in the cluster file of a process that starts now, besides the founders and itself.
        self.listed: Callable[[], Iterable[int]] = lambda: self.controllers
        self.names: list[str] = []
        self.boots: dict[str, int] = {}  # how often each machine was powered on
        self.formats: dict[str, int] = {}  # how often each data directory was formatted
        self.directories: dict[str, int] = {}  # the formatting from which each present directory comes
        for name in sorted({*self.brokers, *self.controllers.values()}):
            self._add(name)

    def _add(self, name: str) -> None:
        self.names.append(name)
        self.boots[name] = self.formats[name] = self.directories[name] = 1

        def factory(boot: Boot) -> dict[str, Actor]:
            return self.actors(boot)

        self.world.add(name, factory, MemoryDisk(self.world.random(f"disk/{name}")), [TOPIC_METADATA], "broker")

    def add_controller(self) -> None:
        """Add a controller that is not a founder, and has no broker. Call this before `start`."""
        number = max(self.controllers) + 1
        self.controllers[number] = f"k{number}"
        self._add(f"k{number}")

    def serve_kafka(self, limits: Limits) -> None:
        """Give each broker a listener for Kafka clients. Call this before `start`."""
        for name in self.brokers:
            self.world.hosts[name].listen = partial(self._listener, limits)

    def _listener(self, limits: Limits, node: Node) -> SimulatedListener:
        broker = node.actors[BROKER]
        assert isinstance(broker, Broker)
        view = MetadataView(broker, broker.me, CLUSTER, LISTENER)
        return SimulatedListener(self.world, self.world.hosts[node.endpoint], node, view, limits, self.login)

    def start(self) -> None:
        """Start all servers of the cluster."""
        for name in self.names:
            self.world.start(name)

    def reboot(self, name: str) -> None:
        """Count a new boot of a machine, after a power failure."""
        self.boots[name] += 1

    def reformat(self, name: str) -> None:
        """Give a server a new data directory. The founders in the configuration keep the ids of the first
        directories.
        """
        self.directories[name] = self.formats[name] = self.formats[name] + 1

    def directory_id(self, name: str, formatting: int | None = None) -> str:
        """Return the id of a server's present data directory, or of the one from this formatting."""
        number = formatting or self.directories[name]
        return f"directory-{name}" if number == 1 else f"directory-{name}/{number}"

    def actors(self, boot: Boot) -> dict[str, Actor]:
        """Create the actors of a node's process."""
        actors: dict[str, Actor] = {}
        number = int(boot.name[1:])
        directory = self.directory_id(boot.name)
        known = {*self._founders, *self.listed()}
        listed = {other: name for other, name in self.controllers.items() if other in known or name == boot.name}
        if self.controllers.get(number) == boot.name:
            voters = self._founders if number in self._founders else VoterSet()
            settings = LogSettings(segment_bytes=self.shape.segment_bytes)
            timeout = self.shape.quorum_fetch_timeout_ms
            raft = RaftConfig(
                number,
                CLUSTER,
                directory,
                voters,
                settings=settings,
                fetch_timeout_ms=timeout,
                controllers=listed,
                broadcasts=listed,
            )
            config = ControllerConfig(
                number,
                CLUSTER,
                snapshot_records=self.snapshot_records,
                default_replication=self.shape.replication,
                default_configs={"min.insync.replicas": str(self.shape.min_insync)},
                static_configs=self.static_configs,
                first_level=self.first_level,
                wanted_level=self.first_level,
            )
            actors |= controller_actors(config, raft)
        if boot.name in self.brokers:
            kafka = self.world.hosts[boot.name].listen is not None
            broker = BrokerConfig(
                number,
                CLUSTER,
                directory,
                listed,
                broadcasts=listed,
                listeners={LISTENER: f"{boot.name}:9092"} if kafka else {},
                rack=f"rack-{number % self.shape.racks}" if self.shape.racks else "",
                boot_id=f"{boot.name}/{self.boots[boot.name]}",
                # small values, so that brokers often need several steps to apply their new roles
                grace_ms=self.stray_grace_ms,
                roles_at_once=1 + number % 3,
                static_configs=self.static_configs,
            )
            actors |= broker_actors(boot.name, broker, self.group_settings, serves_kafka=kafka)
            cast("TransactionCoordinator", actors["transactions"]).last_epoch = self.last_epoch
            cast("Broker", actors[BROKER]).cleaner.look_ms = self.cleaner_look_ms
        return actors
