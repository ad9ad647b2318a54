"""Starts a real Apache Kafka on this machine, for benchmarks and for the conformance check.

    with ApacheKafka(nodes=3, properties={"num.partitions": "6"}) as kafka:
        print(kafka.bootstrap, kafka.pids)

It needs Java 17 or later. The first start also needs Maven, which downloads the jars into the user's cache directory.
"""

import os
import re
import secrets
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Self

from ..cluster.config.addresses import Endpoint, free_ports
from ..transport.kafka.messages.metadata import MetadataRequest
from .kafka_connection import Closed, KafkaConnection

VERSION = "4.4.0"
OLDEST_JAVA = 17
START_TIMEOUT_S = 300
HOST = "127.0.0.1"
JVM_OPTIONS = (  # the collector is set up as by Kafka's start script
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+PerfDisableSharedMem",  # otherwise a killed JVM leaves a file behind
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
)


class KafkaUnavailable(RuntimeError):
    """Apache Kafka cannot run here, or did not start. The text says why."""


class ApacheKafka:
    """A cluster of nodes that are both broker and controller, with ids from 1, on free ports of the loopback interface.

    `properties` are added to the configuration of each node. The data is in a temporary directory inside `directory`.
    Entering returns when every broker serves, or raises KafkaUnavailable. Leaving kills the nodes and deletes the data.

    With `sessions`, each node leads a session, as a node of Barnabas does. Linux may share the processors equally
    between sessions (autogroup), so a comparison needs this. Signals of the terminal then do not reach the nodes.

    `second_listener` is the name of a further listener of each broker, which `properties` must describe. With
    `standalone`, the only node is formatted for a quorum whose voters can change (KIP-853).
    """

    def __init__(
        self,
        nodes: int = 1,
        properties: Mapping[str, str] | None = None,
        *,
        heap: str = "512M",
        version: str = VERSION,
        directory: Path | None = None,
        sessions: bool = False,
        second_listener: str = "",
        standalone: bool = False,
    ) -> None:
        if nodes < 1:
            raise ValueError(f"a cluster needs at least one node, not {nodes}")
        self._ids = range(1, nodes + 1)
        self._properties = dict(properties or {})
        self._heap, self._version, self._directory, self._sessions = heap, version, directory, sessions
        self._brokers: dict[int, str] = {}
        self._second_listener = second_listener
        self._standalone = standalone
        self._seconds: dict[int, str] = {}
        self._controllers: dict[int, str] = {}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._server: list[str] = []  # the command of a node, without its file
        self._root = Path()
        self._cleanup = ExitStack()

    @property
    def bootstrap(self) -> str:
        """The addresses of all brokers, for `bootstrap.servers`."""
        return ",".join(self._brokers.values())

    @property
    def second_bootstrap(self) -> str:
        """The addresses of the second listener."""
        return ",".join(self._seconds.values())

    @property
    def pids(self) -> dict[int, int]:
        """The process id of each node, by node id."""
        return {node: process.pid for node, process in self._processes.items()}

    def __enter__(self) -> Self:
        java = ["java", "-cp", class_path(self._version)]
        addresses = (f"{HOST}:{free.port}" for free in free_ports([Endpoint(HOST, 0)] * 3 * len(self._ids)))
        self._brokers = {node: next(addresses) for node in self._ids}
        self._controllers = {node: next(addresses) for node in self._ids}
        self._seconds = {node: next(addresses) for node in self._ids if self._second_listener}
        cluster_id = f"A{secrets.token_urlsafe(16)[1:]}"  # a leading dash would be read as an option
        with ExitStack() as cleanup:
            root = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="apache-kafka-", dir=self._directory)))
            for node in self._ids:
                (root / f"{node}.properties").write_text(self._configuration(node))
                arguments = ["kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", f"{node}.properties"]
                arguments += ["--standalone"] if self._standalone else []
                _run([*java, "-XX:TieredStopAtLevel=1", *arguments], root)
            temporary = f"-Djava.io.tmpdir={root.resolve()}"  # a killed JVM leaves the codecs that it has unpacked
            self._server = [*java, f"-Xms{self._heap}", f"-Xmx{self._heap}", temporary, *JVM_OPTIONS, "kafka.Kafka"]
            self._root = root
            for node in self._ids:
                self._start(node, cleanup)
            self._wait_until_serving(root)
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *exception: object) -> None:
        self._cleanup.close()

    def kill(self, node: int) -> None:
        """End a node with SIGKILL."""
        self._processes[node].kill()
        self._processes[node].wait()

    def restart(self, node: int) -> None:
        """Start a node that was killed, and wait until every broker serves. Raises KafkaUnavailable."""
        self._start(node, self._cleanup)
        self._wait_until_serving(self._root)

    def _start(self, node: int, cleanup: ExitStack) -> None:
        with (self._root / f"{node}.log").open("ab") as log:
            process = subprocess.Popen(
                [*self._server, f"{node}.properties"],
                cwd=self._root,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=self._sessions,
            )
        self._processes[node] = cleanup.enter_context(process)
        cleanup.callback(process.kill)

    def _configuration(self, node: int) -> str:
        replicas = min(len(self._ids), 3)
        second = f",{self._second_listener}://{self._seconds[node]}" if self._seconds else ""
        properties: dict[str, object] = {
            "process.roles": "broker,controller",
            "node.id": node,
            "controller.quorum.voters": ",".join(f"{voter}@{address}" for voter, address in self._controllers.items()),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self._brokers[node]},CONTROLLER://{self._controllers[node]}{second}",
            "log.dirs": f"data-{node}",
            "default.replication.factor": replicas,
            "min.insync.replicas": min(replicas, 2),
            "offsets.topic.replication.factor": replicas,
            "transaction.state.log.replication.factor": replicas,
            "transaction.state.log.min.isr": min(replicas, 2),
            "group.initial.rebalance.delay.ms": 0,
            **self._properties,
        }
        if self._standalone:
            del properties["controller.quorum.voters"]
            properties["controller.quorum.bootstrap.servers"] = self._controllers[node]
        return "".join(f"{name}={value}\n" for name, value in properties.items())

    def _wait_until_serving(self, root: Path) -> None:
        deadline = time.monotonic() + START_TIMEOUT_S
        while any(_known_brokers(address) < len(self._ids) for address in self._brokers.values()):
            for node, process in self._processes.items():
                if process.poll() is not None or time.monotonic() > deadline:
                    log = (root / f"{node}.log").read_text(errors="replace")
                    raise KafkaUnavailable(f"Apache Kafka did not start. The log of node {node} ends:\n{log[-2000:]}")
            time.sleep(0.05)


def why_unavailable(version: str = VERSION) -> str | None:
    """Return a sentence that says what this machine lacks to run Apache Kafka, or None. Downloads nothing."""
    if shutil.which("java") is None:
        return f"Apache Kafka needs Java {OLDEST_JAVA} or later, and there is no `java` on the PATH"
    printed = subprocess.run(["java", "-version"], capture_output=True, text=True, check=False).stderr
    found = re.search(r'version "(\d+)', printed)
    if found is None or int(found[1]) < OLDEST_JAVA:
        return f"Apache Kafka needs Java {OLDEST_JAVA} or later, and `java -version` prints {printed.strip()!r}"
    if not (_cache(version) / "ready").exists() and shutil.which("mvn") is None:
        return f"Maven must download Apache Kafka {version} once, and there is no `mvn` on the PATH"
    return None


def class_path(version: str = VERSION, *, artifact: str = "") -> str:
    """Return the class path of Kafka's broker, client and tools, or that of another `artifact` of Kafka, such as
    `kafka-streams`. They are downloaded once. Raises KafkaUnavailable.
    """
    if reason := why_unavailable(version):
        raise KafkaUnavailable(reason)
    cache = _cache(version) / artifact.removeprefix("kafka-")
    if not (cache / "ready").exists():
        if shutil.which("mvn") is None:
            raise KafkaUnavailable(f"Maven must download {artifact} {version} once, and there is no `mvn` on the PATH")
        cache.mkdir(parents=True, exist_ok=True)
        (cache / "pom.xml").write_text(_pom(version, [artifact] if artifact else ["kafka_2.13", "kafka-tools"]))
        _run(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"], cache)
        (cache / "ready").touch()
    return str(cache / "lib" / "*")


def _cache(version: str) -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / f"apache-kafka-{version}"


def _pom(version: str, names: list[str]) -> str:
    coordinates = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>".format
    artifacts = (
        *(coordinates("org.apache.kafka", name, version) for name in names),
        coordinates("org.slf4j", "slf4j-simple", "1.7.36"),
    )
    dependencies = "".join(f"<dependency>{artifact}</dependency>" for artifact in artifacts)
    project = coordinates("local", "apache-kafka", version)
    return f"<project><modelVersion>4.0.0</modelVersion>{project}<dependencies>{dependencies}</dependencies></project>"


def _run(command: list[str], directory: Path) -> None:
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        raise KafkaUnavailable(f"`{' '.join(command)}` failed:\n{(done.stdout + done.stderr)[-2000:]}")


def _known_brokers(address: str) -> int:
    try:
        with KafkaConnection(address) as connection:
            return len(connection.ask(MetadataRequest(), 12).brokers)
    except (OSError, Closed):
        return 0
