"""A cluster for programs and tests, with methods that cause failures.

with Cluster(brokers=3) as cluster:
    cluster.create_topic("orders", partitions=6)
    cluster.kill(cluster.leader("orders", 0))     # kill -9
    cluster.restart(1)
"""

import os
import shutil
import tempfile
import time
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from datetime import timedelta
from os import PathLike
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

from msgspec.structs import replace

from ..client import Admin, Consumer, Producer
from ..client.access import Access
from ..client.arguments import FOREVER, ConfigValue, as_amount
from ..client.errors import BarnabasError, UnknownGroup
from ..client.internals.fork_guard import ForkGuard, forks
from ..client.internals.green_threads import refuse_green_threads
from ..client.internals.signatures import checked
from ..transport.clock import monotonic
from .config.broker_configs import with_like, with_topic_defaults
from .config.held_ports import HeldPorts
from .config.loading import ClusterConfig, load, local
from .config.overrides import (
    Listeners,
    Topics,
    in_one_directory,
    with_broker_configs,
    with_kafka_ports,
    with_listeners,
    with_metrics,
    with_registry,
    with_request_log,
    with_secure,
    with_topics,
)
from .config.settings import Faults, Library, Like, LinkKind, Mechanism
from .directory.formatting import identity_in
from .directory.layout import ClusterRefused, FormattedCluster, known_node, read_formatted, write_formatted
from .directory.own_secrets import own_access
from .directory.process_registry import STOP_PATIENCE, NodeProcess, forget_control
from .directory.securing import is_secure
from .launch.backends import Isolation, NodeBackend, NotPossible, ProcessBackend, ThreadBackend
from .launch.readiness import await_committed, await_failover, await_in_sync, await_metadata, loaded_groups
from .launch.scaling import renewed
from .launch.start_topics import create_all, has_work
from .launch.startup import can_serve
from .launch.supervisor import choosing_ports, prepare
from .reading import Reader
from .snapshots import Snapshot, check_usable, copy_identities, fork_config, load_into, save

if TYPE_CHECKING:
    from .backup.restore import Backup
    from .faults.protocol import ProtocolFaults, Requests
    from .faults.time_control import TimeControl
    from .workloads.status import WorkloadStatus

METADATA_PATIENCE = 1.0  # seconds; a test may have cut a broker off, and must go on before that broker is fenced

_started: "set[Cluster]" = set()
"""A cluster runs until `stop`, also if the program keeps only its address. Its collection would remove its data."""

watchers: list[Callable[[FormattedCluster], None]] = []
"""Shake hears here of each cluster that this process starts, however a suite does that. They then allow faults."""


@checked()
class Cluster(Reader):
    """A cluster on this machine, with methods that cause failures. Node ids go from 1 to `brokers`.

    `with` or `async with` starts and stops it. Without `data` a cluster uses a temporary directory and removes it at
    the end, even if the program is killed with -9. With `data` it keeps its records there for the next start.

    With `isolation="process"` each node is a process. A launcher, which is also a process, forks the nodes, so the
    calling program may have clients and threads. With `isolation="thread"` all nodes are threads of the calling
    process. They start faster, but they share the interpreter lock with the program, and end when the program ends.

    With `links="proxied"` nodes connect to each other through a proxy, which can cut, slow and reset their connections:
    `isolate`, `cut`, `slow`, `reset`, `heal`. With direct links, `isolate`, `cut` and `heal` still work for threads,
    but not for processes.

    `faults`, `requests`, `advance`, `freeze` and `thaw` need `faults="allowed"`, and raise ClusterRefused without it.

    Only one thread at a time may call its methods, except `records`, `wait_for` and `wait_for_group`. The clients that
    it creates may be used from any thread.
    """

    def __init__(
        self,
        brokers: int = 3,
        *,
        config: ClusterConfig | str | PathLike[str] | None = None,
        data: str | PathLike[str] | None = None,
        isolation: Isolation = "process",
        links: LinkKind | None = None,
        faults: Faults | None = None,
        broker_configs: Mapping[str, object] | None = None,
        topics: Topics | None = None,
        like: Like | None = None,
        registry: bool = False,
        secure: bool | None = None,
        listeners: Listeners | None = None,
        metrics: bool = False,
        kafka_port: int | None = None,
    ) -> None:
        """`config` is a cluster file or its content, and replaces `brokers`. `links`, `faults`, `like` and
        `broker_configs` override the values of `config`. Broker configs have Kafka's names, such as "num.partitions".
        With `like="kafka"`, the cluster has the defaults and bounds of Apache Kafka.

        The start creates those of `topics` that do not exist: `["orders", "payments:6"]`, or `{"payments": 6}`, or with
        the keys of [[topic]], `{"users": {"partitions": 3, "configs": {"cleanup.policy": "compact"}}}`.

        `registry` adds a schema registry as one more node, unless `config` has one.

        With `secure=True` all connections are encrypted, clients must log in, and ACLs deny by default. The start
        writes keys and certificates to `directory / "secrets"`, and creates the super user "admin". A cluster in `data`
        that was secure stays so, unless `secure` is False.

        `listeners` gives each broker more ports for Kafka clients. Each item has the keys of [[node.listener]].

        With `metrics` each broker and controller serves metrics and health checks at a free port.

        With `kafka_port=9092`, node 1 serves Kafka clients at this port, node 2 at 9093, and so on.
        """
        self._has_config = config is not None
        if config is None:
            config = local(brokers)
        elif not isinstance(config, ClusterConfig):
            config = load(config, like, secure=secure)
        if like is not None:
            config = with_like(config, like)
        if links is not None:
            config = replace(config, cluster=replace(config.cluster, links=links))
        if faults is not None:
            config = replace(config, cluster=replace(config.cluster, faults=faults))
        if secure is not None:
            config = with_secure(config, secure=secure)
        self._secure = secure
        if registry:
            config = with_registry(config)
        if metrics:
            config = with_metrics(config)
        if kafka_port is not None:
            config = with_kafka_ports(config, kafka_port)
        if topics:
            config = with_topics(config, topics)
        self._broker_configs = dict(broker_configs or {})
        self._config = with_broker_configs(config, self._broker_configs) if broker_configs else config
        if listeners:
            self._config = with_listeners(self._config, listeners)
        self._data = None if data is None else Path(data)
        self._isolation = isolation
        self._guard: ForkGuard | None = None  # None: the cluster was not started yet
        self._formatted: FormattedCluster | None = None
        self._backend: NodeBackend | None = None
        self._ports = HeldPorts()
        self._admin: Admin | None = None
        self._admin_forks = 0  # tells the process that created `_admin`: a forked child needs its own
        self._origin: Snapshot | None = None  # None: this cluster is not a fork
        self._backup: Backup | None = None  # None: this cluster does not start from a backup
        self._passwords: dict[str, str] = {}  # of the users that `client_config` has created

    # --- Start and stop ---

    def start(self) -> Self:
        """Start every node, and return when all of them serve. Raises ClusterRefused; its message is one sentence.

        If the data directory was used before, a node that cannot start does not stop the others. They serve while they
        have a majority of the controllers, and a RuntimeWarning says why the node did not start.
        """
        if self._backend is not None:
            raise ClusterRefused("this cluster is started already: stop it first.")
        if self._isolation == "thread":
            refuse_green_threads('a cluster with isolation="thread"', with_queues=True)
        self._guard = ForkGuard("cluster")
        choosing_ports(self._start_once)
        _started.add(self)
        return self

    def _start_once(self) -> None:
        temporary = self._data is None
        directory = Path(tempfile.mkdtemp(prefix="barnabas-")) if self._data is None else self._data
        try:
            if self._origin is not None:
                check_usable(self._origin)
                copy_identities(self._origin, directory)
            config = with_request_log(self._configured(directory)) if watchers else self._configured(directory)
            self._formatted = prepare(config, opening=self._secure is False, held=self._ports)
            hosting = ProcessBackend if self._isolation == "process" else ThreadBackend
            self._backend = hosting(self._formatted, temporary=temporary)
            if self._backup is not None:
                self._start_from(self._backup)
            elif self._origin is None:
                self._backend.start()
                self._create_topics()
            else:
                load_into(self._formatted, self._origin)  # meanwhile the launcher imports its modules
                self._start_copy()
            for watcher in watchers:
                watcher(self._formatted)
        except BaseException:
            self._clean_up(temporary, directory)
            raise

    def _create_topics(self) -> None:
        if has_work(self.formatted):
            for difference in create_all(self._own_admin(), self.formatted).differences:
                warnings.warn(difference, RuntimeWarning, stacklevel=2)

    def _configured(self, directory: Path) -> ClusterConfig:
        """Return the configuration to start. Without a cluster file, it keeps the topic defaults, the pinned level
        and the security of the last start.
        """
        config = self._config.with_data(str(directory))
        if not self._has_config and self._secure is None and is_secure(directory):
            config = with_secure(config, secure=True)
        before = None if self._has_config else read_formatted(directory)
        if before is None:
            return config
        config = with_topic_defaults(config, before.config).with_level(before.config.cluster.level)
        if config.registry is not None:
            config = with_registry(config)  # checks it against that level
        if any(node.metrics for node in config.nodes):
            config = with_metrics(config)  # the same
        return with_broker_configs(config, self._broker_configs) if self._broker_configs else config

    def stop(self, patience: float = STOP_PATIENCE) -> None:
        """Stop every node: cleanly if the data is kept, at once if it is temporary. A second call does nothing.

        A node that needs more than `patience` seconds is killed. In a forked child process the call does nothing,
        because the cluster still serves the parent process.
        """
        if self._backend is None or (self._guard is not None and self._guard.forked):
            return
        temporary = self._data is None
        if not temporary:
            self._backend.stop(patience)
        self._clean_up(temporary, self.directory)

    def _clean_up(self, temporary: bool, directory: Path) -> None:
        _started.discard(self)
        self._close_admin()
        if self._backend is not None:
            self._backend.close()
            self._backend = None
        self._ports.close()
        self._formatted = None
        if temporary:
            shutil.rmtree(directory, ignore_errors=True)  # the launcher removes it too, unless it was killed

    def __enter__(self) -> Self:
        return self if (self._origin or self._backup) and self._backend is not None else self.start()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        import asyncio

        starting = asyncio.get_running_loop().run_in_executor(None, self.__enter__)
        try:
            return await asyncio.shield(starting)
        except asyncio.CancelledError:  # the thread goes on, and no `__aexit__` will follow
            with suppress(ClusterRefused):
                await starting
                await self.__aexit__()
            raise

    async def __aexit__(self, *error: object) -> None:
        import asyncio

        await asyncio.shield(asyncio.to_thread(self.stop))

    def __repr__(self) -> str:
        formatted = self._formatted
        facts = [f"brokers={len(self._config.brokers)}"]
        if formatted is None or self._backend is None:
            return f"<Cluster {facts[0]}, not running>"
        places = {"kafka": formatted.kafka, "registry": formatted.registry, "directory": str(formatted.directory)}
        facts += [f"{name}={place!r}" for name, place in places.items() if place]
        if formatted.config.cluster.secure:
            facts.append("secure")
        if down := sorted(set(self.nodes) - set(self._running_nodes())):
            facts.append(f"dead or paused: {down}")
        return f"<Cluster {', '.join(facts)}>"

    # --- Snapshots and forks ---

    def snapshot(self) -> Snapshot:
        """Save the data of all nodes. They stop cleanly and start again, so clients lose their connections once.

        Links are healed and paused nodes continue. Raises ClusterRefused if a node is dead.
        """
        if dead := sorted(set(self.nodes) - set(self.alive())):
            raise ClusterRefused(f"a snapshot needs all nodes: start node {dead[0]} again with restart({dead[0]}).")
        self._heal_and_resume()
        await_in_sync(self._own_admin())
        await_committed(self._own_admin())
        snapshot = Snapshot(self.formatted, self._isolation, self._passwords)
        self._close_admin()
        self._running_backend().stop(STOP_PATIENCE)
        try:
            save(snapshot)
        except BaseException:
            snapshot.close()  # the disk may be full, and the nodes need the space
            raise
        finally:
            self._start_in_sync()
        return snapshot

    def restore(self, snapshot: Snapshot) -> None:
        """Return to a snapshot, on the same ports, with all nodes running and all links healed.

        Clients may live on. For them it is like an unclean election: the newest records are gone. Group members must
        join again.
        """
        check_usable(snapshot)
        if snapshot.source.cluster_id != self.formatted.cluster_id or self.nodes != snapshot.nodes:
            raise ClusterRefused("this snapshot is of another cluster: start a copy of that one with Cluster.fork.")
        self._heal_and_resume()
        self._close_admin()
        for node in self.alive():
            self.kill(node)
        forget_control(self.directory)
        load_into(self.formatted, snapshot)
        self._note_directories()
        self._passwords = dict(snapshot.passwords)
        if self._data is not None:
            os.sync()  # the checkpoints among the copies say that the records are on disk
        self._start_copy()

    @classmethod
    def fork(cls, snapshot: Snapshot, *, isolation: Isolation | None = None) -> Self:
        """Start a temporary cluster with the data of a snapshot, on ports of its own. The caller stops it, or uses it
        in a `with` statement. Without `isolation`, it has that of the snapshot's cluster.
        """
        check_usable(snapshot)
        fork = cls(config=fork_config(snapshot), isolation=snapshot.isolation if isolation is None else isolation)
        fork._origin = snapshot
        fork._passwords |= snapshot.passwords
        return fork.start()

    @classmethod
    def from_backup(cls, place: str | PathLike[str], backup: int | None = None, **options: Any) -> Self:  # noqa: ANN401
        """Start a temporary cluster with the data of a backup, by default the newest in `place`. The caller stops it,
        or uses it in a `with` statement. `options` are those of `Cluster`, except `data`. Raises ClusterRefused.

        No record expires by its age. With `secure=True`, the user "admin" gets a new password.
        """
        from .backup.restore import for_a_test

        if "data" in options:
            raise TypeError("from_backup starts a temporary cluster: `barnabas backup restore` fills a data directory")
        cluster = cls(**options)
        cluster._config, cluster._backup = in_one_directory(cluster._config), for_a_test(place, backup)
        return cluster.start()

    def _start_from(self, backup: "Backup") -> None:
        from .backup.restore import load

        load(backup, self.formatted)
        self._start_in_sync()
        self._create_topics()

    def _note_directories(self) -> None:
        """Store the present directory ids, after directories were replaced. The backend has the same dictionary."""
        formatted, before = self.formatted, dict(self.formatted.directories)
        for node in formatted.config.nodes:
            if (identity := identity_in(node, formatted.config.data_of(node))) is not None:
                formatted.directories[node.id] = identity.directory_id
        if formatted.directories != before:
            write_formatted(formatted)

    def _heal_and_resume(self) -> None:
        with suppress(NotPossible):  # direct links between processes have no faults
            self.heal()
        for node in self.alive():
            self.resume(node)

    def _start_in_sync(self) -> None:
        self._running_backend().start()
        await_in_sync(self._own_admin())
        self._own_admin().elect_leaders()  # otherwise the broker that stopped last leads every partition

    def _start_copy(self) -> None:
        """Start on the data of a snapshot. Its group members would keep their partitions until their sessions end."""
        self._start_in_sync()
        admin = self._own_admin()
        for listed in loaded_groups(admin):
            if listed.state != "Empty":
                with suppress(UnknownGroup):
                    admin.remove_group_members(listed.group)

    # --- Addresses and directories ---

    @property
    def formatted(self) -> FormattedCluster:
        """The configuration of the running cluster, with its ports and ids."""
        if self._formatted is None:
            raise ClusterRefused("this cluster is not running: start it, or use it in a `with` statement.")
        return self._formatted

    @property
    def bootstrap(self) -> str:
        """The addresses to which the clients of `barnabas.client` connect first: "127.0.0.1:PORT,..."."""
        return self.formatted.bootstrap

    @property
    def access(self) -> Access:
        """The same addresses, with the cluster's own key if it is secure. `Producer(cluster.access)` may do all."""
        return own_access(self.formatted)

    @property
    def kafka(self) -> str:
        """The bootstrap servers for any Kafka client: "127.0.0.1:PORT,...". Raises NotPossible if there are none."""
        if not self.formatted.kafka:
            raise NotPossible(
                'no node of this cluster serves Kafka clients: give one an address instead of kafka = "none"'
            )
        return self.formatted.kafka

    @property
    def bootstrap_servers(self) -> dict[str, str]:
        """The bootstrap servers of each listener for Kafka clients, by its name."""
        return self.formatted.bootstrap_servers

    @property
    def registry(self) -> str:
        """The URL of the schema registry: "http://127.0.0.1:PORT". Raises NotPossible if there is none."""
        if self.formatted.registry is None:
            raise NotPossible("this cluster has no schema registry: create it with registry=True")
        return self.formatted.registry

    @property
    def metrics(self) -> dict[int, str]:
        """The URL "http://127.0.0.1:PORT" of each node that serves `/metrics` and `/health/ready`, by its id."""
        return self.formatted.metrics

    @property
    def directory(self) -> Path:
        """The data directory. It has one directory for each node."""
        return self.formatted.directory

    @property
    def nodes(self) -> list[int]:
        """The ids of all nodes, running or not."""
        return [node.id for node in self.formatted.config.nodes]

    # --- Clients and topics ---

    def client_config(
        self,
        client: Library,
        user: str | None = None,
        *,
        listener: str | None = None,
        mechanism: Mechanism | None = None,
        password: str | None = None,
        ca: str | PathLike[str] | None = None,
    ) -> dict[str, Any]:
        """Return the settings for the producer, the consumer and the admin client of a Kafka library. With
        "schema-registry", return those for the `SchemaRegistryClient` of confluent-kafka.

        Without `listener`, they are for the first listener with a login by password, else with TLS, else the first.
        The default `user` is the first one: "admin", or without `secure` the first static user of the listener. A user
        that does not exist is created without ACLs, with `password` or a random one that this object remembers. For
        any other user the call raises ClusterRefused, unless it gets the `password`.

        The client trusts the authority in the PEM file `ca`, or else one in the files of the listener. The caller
        adds a client certificate, or the token for OAUTHBEARER.
        """
        from .launch.client_configs import client_config

        return client_config(
            self.formatted,
            self._own_admin,
            self._passwords,
            client,
            user,
            listener=listener,
            mechanism=mechanism,
            password=password,
            ca=ca,
        )

    def admin(self) -> Admin:
        """Create an admin client. The caller closes it."""
        return Admin(self.access)

    def producer(self, *, acks: int | str = "all", linger_ms: int = 5, idempotent: bool = True) -> Producer:
        """Create a producer. The caller closes it. For other options create a `Producer(cluster.access, ...)`."""
        return Producer(self.access, acks=acks, linger_ms=linger_ms, idempotent=idempotent)

    def consumer(self, topics: str | Sequence[str] | None = None, **options: Any) -> Consumer:  # noqa: ANN401
        """Create a consumer of these topics. The caller closes it. `Consumer` describes options such as `group=`."""
        return Consumer(self.access, topics, **options)

    def create_topic(
        self, name: str, partitions: int = -1, replication: int = -1, configs: Mapping[str, ConfigValue] | None = None
    ) -> None:
        """Create a topic, and return when every partition has a leader and every broker knows it. -1 means the
        cluster's default. The call does not wait for a dead or paused broker. It waits about a second for one
        that is cut off.
        """
        self._own_admin().create_topic(name, partitions, replication, configs)
        self._await_brokers()

    def load(self, dump: str | PathLike[str], topic: str | None = None, *, append: bool = False) -> int:
        """Create a topic from a file of `barnabas topic dump`, and return the number of its records. `topic` replaces
        the name in the file. With `append` the topic may exist. Schemas need `registry=True`. Raises TopicExists, and
        BarnabasError with the number of a bad line.
        """
        from .decoding import own_registry
        from .dumps.loading import load

        loaded = load(self.access, lambda: own_registry(self.registry, self.access), dump, topic, append=append)
        self._await_brokers()
        return loaded.records

    def delete_topic(self, name: str) -> None:
        """Delete a topic and all its records, and wait for the brokers as `create_topic` does. Raises UnknownTopic if
        the topic does not exist.
        """
        self._own_admin().delete_topic(name)
        self._await_brokers()

    def _await_brokers(self) -> None:
        await_metadata(self._own_admin(), METADATA_PATIENCE, set(self.nodes) - set(self._running_nodes()))

    def _running_nodes(self) -> list[int]:
        in_child = self._guard is not None and self._guard.forked  # it cannot see which nodes run
        return self.nodes if in_child else self._running_backend().running()

    def _is_down(self) -> bool:
        """Whether the cluster is stopped, or too many of its nodes are dead or paused."""
        return self._backend is None or not can_serve(self.formatted, self._running_nodes())

    def leader(self, topic: str, partition: int) -> int:
        """Return the node that leads a partition, or -1 if the partition has no leader. Raises UnknownTopic."""
        leaders = self.leaders(topic)
        if partition >= len(leaders):
            raise ValueError(f"{topic} has {len(leaders)} partitions, there is no partition {partition}")
        return leaders[partition]

    def leaders(self, topic: str) -> list[int]:
        """Return the leader of each partition, in the order of the partitions; -1 for a partition without a leader."""
        [description] = self._own_admin().describe_topics([topic])
        return [found.leader for found in sorted(description.partitions, key=lambda partition: partition.index)]

    def isr(self, topic: str, partition: int) -> list[int]:
        """Return the nodes that are in the ISR of a partition."""
        [description] = self._own_admin().describe_topics([topic])
        return next((sorted(found.isr) for found in description.partitions if found.index == partition), [])

    def workloads(self) -> "dict[int, WorkloadStatus]":
        """Return the counts of the cluster file's producers and consumers by node. They are up to a second old."""
        from .workloads.status import read_statuses

        return read_statuses(self.formatted)

    def controller(self) -> int:
        """Return the node with the active controller, or -1 if the brokers know of none."""
        return self._own_admin().describe_cluster().controller

    def await_isr(self, topic: str, timeout: float = 30.0) -> float:
        """Wait until every replica of every partition is in sync, and return how many seconds that took.

        Raises ClusterRefused after `timeout` seconds, or the client's error if the cluster does not answer.
        """
        began = monotonic()
        while True:
            try:
                [description] = self._own_admin().describe_topics([topic])
            except BarnabasError:
                if monotonic() - began > timeout:
                    raise
            else:
                if all(len(partition.isr) == len(partition.replicas) for partition in description.partitions):
                    return monotonic() - began
                if monotonic() - began > timeout:
                    raise ClusterRefused(f"the in-sync replicas of {topic} are not whole after {timeout:g} s.")
            time.sleep(0.02)  # no request for metadata waits until the ISR changes

    # --- Failures ---

    def process(self, node: int) -> NodeProcess:
        """Return the process of a running node. Raises NotPossible if nodes are threads."""
        return self._running_backend(node).process(node)

    def alive(self) -> list[int]:
        """Return the nodes that are running, paused ones included."""
        return self._running_backend().alive()

    def kill(self, node: int) -> None:
        """Kill a node as `kill -9` does, and return when it has ended."""
        self._running_backend(node).kill(node)

    def pause(self, node: int) -> None:
        """Pause a node as SIGSTOP does: it does nothing, but its connections stay open."""
        self._running_backend(node).pause(node)

    def resume(self, node: int) -> None:
        """Let a paused node continue, as SIGCONT does."""
        self._running_backend(node).resume(node)

    def restart(self, *nodes: int) -> None:
        """Start nodes again on the same ports and data, and return when they serve. Running nodes are stopped first.
        Without `nodes`, restart all of them; a node that cannot start then causes only a warning if others serve.

        Without a majority of the controllers no broker can serve. Then the call returns when the nodes listen, and the
        call that completes the majority waits for them too.

        Raises ClusterRefused if one of these nodes does not serve. The others keep running.
        """
        backend = self._running_backend(*nodes)
        if not nodes:
            backend.stop(STOP_PATIENCE)
        backend.restart(nodes)

    def replace_controller(self, node: int) -> None:
        """Give a controller an empty disk, and return when it votes again. Its broker then copies its records from the
        other replicas. A running node is killed first. Raises ClusterRefused if the others cannot serve without it.
        """
        backend = self._running_backend(node)
        if not (config := self.formatted.config.node(node)).is_controller:
            raise ClusterRefused(f"node {node} is no controller.")
        if not can_serve(self.formatted, set(backend.running()) - {node}):
            raise ClusterRefused(f"the cluster cannot serve without node {node}, so its disk stays.")
        if node in backend.alive():
            backend.kill(node)
        shutil.rmtree(self.formatted.config.data_of(config), ignore_errors=True)
        renewed(self.formatted, config)
        self._note_directories()
        backend.start([node])
        self._own_admin().replace_controller(node)

    def isolate(self, node: int) -> None:
        """Block all traffic between this node and the other nodes, in both directions. Clients still reach the node.

        Raises NotPossible if nodes are processes and links are direct.
        """
        self._running_backend(node).links.isolate(node)

    def cut(self, source: int, target: int) -> None:
        """Block the traffic from `source` to `target`, but not back. Raises NotPossible when `isolate` does."""
        self._running_backend(source, target).links.cut(source, target)

    def slow(self, source: int, target: int, *, delay_ms: int = 0, jitter_ms: int = 0, bytes_per_s: int = 0) -> None:
        """Delay all traffic from `source` to `target` by `delay_ms`, and each piece by a random time of up to
        `jitter_ms` more. `bytes_per_s` limits the rate (0: no limit). Raises NotPossible if links are direct.
        """
        self._running_backend(source, target).links.slow(
            source, target, delay_ms=delay_ms, jitter_ms=jitter_ms, bytes_per_s=bytes_per_s
        )

    def reset(self, source: int, target: int) -> None:
        """Reset all connections between two nodes. The nodes connect again. Raises NotPossible if links are direct."""
        self._running_backend(source, target).links.reset(source, target)

    def heal(self, *nodes: int) -> None:
        """Undo `isolate`, `cut` and `slow` on all links from and to these nodes (none given: on all links)."""
        self._running_backend(*nodes).links.heal(*nodes)

    # --- Only with faults="allowed"; otherwise these raise ClusterRefused ---

    @property
    def faults(self) -> "ProtocolFaults":
        """The faults for Kafka clients: its methods make brokers fail, delay or disconnect their requests."""
        from .faults.protocol import ProtocolFaults

        return ProtocolFaults(self.formatted)

    @property
    def requests(self) -> "Requests":
        """`requests(api="Fetch")` returns what Kafka clients have sent, and `requests.clear()` forgets it."""
        from .faults.protocol import Requests

        return Requests(self.formatted)

    def advance(
        self,
        by: timedelta = timedelta(0),
        *,
        days: float = 0,
        hours: float = 0,
        minutes: float = 0,
        seconds: float = 0,
        sessions: bool = False,
    ) -> None:
        """Make all records, committed offsets and producer ids older by the sum of these times, and return when the
        expired ones are gone. With `sessions`, groups also remove their members, as after a session timeout.
        """
        parts = {"days": (days, 86_400), "hours": (hours, 3_600), "minutes": (minutes, 60), "seconds": (seconds, 1)}
        parts["by"] = (by.total_seconds(), 1)
        total = sum(as_amount(name, amount, 0, FOREVER) * unit for name, (amount, unit) in parts.items())
        control, running = self._time_control(), self._running_backend().running()
        dead = set(self.nodes) - set(self.alive())
        if dead and can_serve(self.formatted, running):
            await_failover(self._own_admin(), dead, running)  # only a leader deletes records
        control.advance(round(total * 1000), sessions=sessions)

    def freeze(self) -> AbstractContextManager[object]:
        """Stop the timeouts for silent brokers, controllers and group members, until `thaw` or the end of a `with`
        statement. The cluster continues to serve.
        """
        self._time_control().freeze()
        frozen = ExitStack()
        frozen.callback(self.thaw)
        return frozen

    def thaw(self) -> None:
        """Undo `freeze`. Sessions begin again."""
        self._time_control().thaw()

    def _time_control(self) -> "TimeControl":
        from .faults.disk_and_clock import control_directory
        from .faults.time_control import TimeControl

        return TimeControl(control_directory(self.formatted), self._running_backend().running)

    def _running_backend(self, *nodes: int) -> NodeBackend:
        for node in nodes:
            known_node(self.formatted, node)
        if self._backend is None or self._guard is None:
            raise ClusterRefused("this cluster is not running: start it, or use it in a `with` statement.")
        self._guard.check_process()
        return self._backend

    def _source(self) -> tuple[Access, str | None]:
        return self.access, self.formatted.registry

    def _close_admin(self) -> None:
        if self._admin is not None:
            self._admin.close()
            self._admin = None

    def _own_admin(self) -> Admin:
        if self._admin is None or self._admin_forks != forks():
            self._admin, self._admin_forks = self.admin(), forks()
        return self._admin
