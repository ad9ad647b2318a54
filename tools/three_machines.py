"""Runs a secure cluster on three machines that are network namespaces, breaks it, and checks every record.

    sudo python tools/three_machines.py

Each machine runs `barnabas container` with the variables of configs/examples/compose-cluster.yaml, and those that
docs/guides/containers.md adds for a secure cluster. A Kafka producer writes all the time. Links are cut and restored,
two machines swap their addresses, and an empty machine with a new address replaces the one that founded the cluster. It
needs Linux, root, util-linux and iproute2; otherwise the exit code is 2.
"""

import os
import re
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import count, zip_longest
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from namespace_network import UNSHARE, Machine, Network, why_unavailable

from barnabas.cli.common.ending_signals import interrupt_on_ending_signals
from barnabas.client import Admin
from barnabas.client.access import Access
from barnabas.client.errors import BarnabasError
from barnabas.cluster.directory.own_secrets import cluster_keys
from barnabas.cluster.directory.secret_files import SecretFiles
from barnabas.storage.identity import IDENTITY

ROOT = Path(__file__).resolve().parents[1]
BARNABAS = [sys.executable, "-m", "barnabas"]
NODES = (1, 2, 3)
TOPIC, PARTITIONS = "orders", 6
TIMEOUT_S = 120


class Failed(Exception):
    """The text says what is wrong."""


def variables(node: int) -> dict[str, str]:
    """Return the environment of a service of the compose file, with the page's changes for a secure cluster."""
    common, *services = re.split(r"(?m)^  kafka-\d:$", (ROOT / "configs/examples/compose-cluster.yaml").read_text())
    [secure] = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/guides/containers.md").read_text(), re.DOTALL)
    return dict(re.findall(r"(?m)^ *([A-Z_]+): (\S+)", common + services[node - 1] + secure))


class Containers:
    """The nodes, each with its machine and its volume."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._numbers = folder, count()
        self.network = Network(folder)
        self.secrets = SecretFiles(folder / "keys")
        subprocess.run([*BARNABAS, "container", "--make-secrets", "--data", self.secrets.data], check=True)
        self.machines: dict[int, Machine] = {}
        self.volumes: dict[int, Path] = {}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, node: int, machine: Machine, *, empty: bool = False) -> None:
        self.machines[node] = machine
        if empty:
            self.volumes[node] = self._folder / f"volume-{next(self._numbers)}"
        own = variables(node) | {"BARNABAS_SECRETS": str(self.secrets.directory)}
        inherited = {name: value for name, value in os.environ.items() if name in ("PATH", "PYTHONPATH")}
        with (self._folder / f"{node}.log").open("ab") as log:
            command = [*machine.inside, *BARNABAS, "container", "--data", str(self.volumes[node])]
            self._processes[node] = subprocess.Popen(command, env=inherited | own, stdout=log, stderr=log)

    def announce(self, node: int) -> None:
        self.network.name(f"kafka-{node}", self.machines[node].address)

    def kill(self, node: int) -> None:
        """As in a container engine, the name ends with the container."""
        process = self._processes.pop(node)
        process.kill()
        process.wait()
        self.network.name(f"kafka-{node}", None)

    def check_running(self) -> None:
        for node, process in self._processes.items():
            if process.poll() is not None:
                raise Failed(f"Node {node} has ended with {process.returncode}.")

    def is_unhealthy(self, node: int) -> bool:
        """Run the health check of the compose file."""
        check = [*self.machines[node].inside, *BARNABAS, "health", "--node", str(node), "--data", self.volumes[node]]
        return subprocess.run([str(word) for word in check], capture_output=True, check=False).returncode != 0

    def log(self, node: int) -> str:
        return (self._folder / f"{node}.log").read_text(errors="replace")


class Clients:
    """An admin, and a Kafka producer that numbers its records in each partition."""

    def __init__(self, containers: Containers) -> None:
        self._containers, secrets = containers, containers.secrets
        self._keys = cluster_keys(secrets.data)
        self._kafka: dict[str, Any] = {
            "bootstrap.servers": ",".join(f"kafka-{node}:19092" for node in NODES),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(secrets.authority),
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "admin",
            "sasl.password": secrets.password.read_text().strip(),
            "socket.timeout.ms": 5_000,
            "socket.connection.setup.timeout.ms": 3_000,
            "topic.metadata.refresh.interval.ms": 1_000,
            "reconnect.backoff.max.ms": 1_000,
            "log_level": 0,
        }
        self._producer: Producer | None = None  # None: the topic does not exist yet
        self._sent = 0
        self._failures: list[KafkaError] = []
        self.acknowledged: dict[int, list[tuple[int | None, bytes | None]]] = defaultdict(list)

    def admin(self, *nodes: int) -> Admin:
        return Admin(Access(",".join(f"kafka-{node}:9093" for node in nodes or NODES), self._keys))

    def begin(self) -> None:
        with self.admin() as admin:
            admin.create_topic(TOPIC, PARTITIONS)
        config = {"enable.idempotence": True, "request.timeout.ms": 4_000, "on_delivery": self._delivered}
        self._producer = Producer(self._kafka | config)

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            earlier = self.acknowledged[message.partition() or 0]
            # librdkafka has no offset for a batch that timed out, and that the success of the next one has proved.
            earlier.append((len(earlier) if message.offset() is None else message.offset(), message.value()))
        else:
            self._failures.append(error)

    def wait(self, done: Callable[[], object], what: str) -> None:
        """Write until `done`."""
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            self._containers.check_running()
            if self._producer is not None:
                for number in range(self._sent, self._sent + 20 * PARTITIONS):
                    self._producer.produce(TOPIC, b"%100d" % number, partition=number % PARTITIONS)
                self._sent += 20 * PARTITIONS
                self._producer.poll(0)
            with suppress(BarnabasError):
                if done():
                    return
            time.sleep(0.1)
        raise Failed(f"Waited in vain for {what}.")

    def await_in_sync(self, *nodes: int) -> None:
        """Wait until exactly these nodes are in sync, and then until each partition has acknowledged new records."""

        def in_sync(admin: Admin) -> bool:
            [topic] = admin.describe_topics([TOPIC], timeout=2)
            return all(sorted(each.isr) == sorted(nodes) for each in topic.partitions)

        for node in nodes:  # one that was cut off may not know that it has fallen behind
            with self.admin(node) as admin:
                self.wait(partial(in_sync, admin), f"the in-sync replicas {nodes} at node {node}")
        self.await_writes()

    def await_writes(self) -> None:
        sent = self._sent // PARTITIONS
        self.wait(lambda: all(len(self.acknowledged[each]) > sent for each in range(PARTITIONS)), "acknowledgements")

    def await_voters(self, gone: str = "") -> dict[int, str]:
        """Wait until each node votes, but not the directory `gone`. Return the directory ids."""
        voters: dict[int, str] = {}
        with self.admin() as admin:

            def complete() -> bool:
                voters.clear()
                voters.update({voter.id: voter.directory_id for voter in admin.describe_quorum(timeout=2).voters})
                return len(voters) == len(NODES) and gone not in voters.values()

            self.wait(complete, "three voters")
        return voters

    def check(self) -> int:
        """Compare all records with the acknowledged ones, and return their number. Raises Failed."""
        assert self._producer is not None
        if self._producer.flush(TIMEOUT_S) or self._failures:
            raise Failed(f"Not all records were acknowledged: {self._failures[:3]}")
        read: dict[int, list[tuple[int | None, bytes | None]]] = defaultdict(list)
        with closing(Consumer(self._kafka | {"group.id": "check", "enable.partition.eof": True})) as consumer:
            consumer.assign([TopicPartition(TOPIC, index, OFFSET_BEGINNING) for index in range(PARTITIONS)])
            ends = 0
            while ends < PARTITIONS:
                if (message := consumer.poll(TIMEOUT_S)) is None:
                    raise Failed("The consumer gets no more records.")
                if (error := message.error()) is None:
                    read[message.partition() or 0].append((message.offset(), message.value()))
                else:
                    ends += error.name() == "_PARTITION_EOF"
        for index in range(PARTITIONS):
            sent = list(enumerate(b"%100d" % number for number in range(index, self._sent, PARTITIONS)))
            for what, found in (("read", read[index]), ("acknowledged", self.acknowledged[index])):
                if wrong := [pair for pair in zip_longest(sent, found) if pair[0] != pair[1]]:
                    raise Failed(f"In partition {index}, {len(wrong)} records differ. Sent and {what}: {wrong[0]}")
        return self._sent


@contextmanager
def step(what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"{time.monotonic() - began:5.1f} s  {what}", flush=True)


def others(node: int) -> list[int]:
    return [other for other in NODES if other != node]


def scenario(containers: Containers, clients: Clients) -> None:
    machines = containers.machines
    with step("three nodes form a cluster, although no name resolves at their start"):
        for node in NODES:
            containers.start(node, Machine(node), empty=True)
        clients.wait(lambda: all("waits for its cluster" in containers.log(node) for node in NODES), "waiting nodes")
        for node in NODES:
            containers.announce(node)
        voters = clients.await_voters()
        clients.wait(lambda: not any(map(containers.is_unhealthy, NODES)), "the health checks")
        clients.begin()
        clients.await_in_sync(*NODES)
    for node in NODES:
        with step(f"machine {node} is cut off, and the others take writes"):
            machines[node].cut()
            clients.await_in_sync(*others(node))
            clients.wait(partial(containers.is_unhealthy, node), "a failed health check")
        with step(f"machine {node} is back in sync"):
            machines[node].restore()
            clients.await_in_sync(*NODES)
    with clients.admin() as admin:
        active = admin.describe_quorum().leader
    with step(f"the link between the active controller {active} and machine {others(active)[0]} is cut, and restored"):
        machines[active].cut_from(machines[others(active)[0]])
        until = time.monotonic() + 10
        clients.wait(lambda: time.monotonic() > until, "ten seconds")
        for machine in machines.values():
            machine.restore()
        clients.await_in_sync(*NODES)
    with step("nodes 2 and 3 are killed, and come back with each other's address"):
        swapped = {2: machines[3], 3: machines[2]}
        for node in swapped:
            containers.kill(node)
        for node, machine in swapped.items():
            containers.start(node, machine)
            containers.announce(node)
        clients.await_in_sync(*NODES)
    with step("machine 1 is lost; an empty one that reaches nobody founds no cluster"):
        machines[1].cut()
        containers.kill(1)
        machines[1].remove()
        clients.await_in_sync(2, 3)
        new, said = Machine(4), len(containers.log(1))
        new.cut()
        containers.start(1, new, empty=True)
        containers.announce(1)
        clients.wait(lambda: "waits for its cluster" in containers.log(1)[said:], "the new node")
        if any(containers.volumes[1].rglob(IDENTITY)):
            raise Failed("The new node has formatted its volume without the others.")
    with step("the new machine copies all records, and votes with a new directory"):
        new.restore()
        clients.await_voters(gone=voters[1])
        clients.await_in_sync(*NODES)
    with step("node 2 is killed and its name hangs in the resolver; the new machine leads its partitions"):
        containers.kill(2)
        clients.await_in_sync(1, 3)
        command = [*BARNABAS, "elect-leaders", "--data", str(containers.volumes[1])]
        subprocess.run([*new.inside, *command], capture_output=True, check=False)  # it fails for those of node 2
        with clients.admin(1) as admin:
            clients.wait(
                lambda: any(part.leader == 1 for part in admin.describe_topics([TOPIC])[0].partitions), "a leader"
            )
        clients.await_writes()
    print(f"All {clients.check()} records were acknowledged, and are there once and in order.")


def inside(folder: Path) -> int:
    containers = Containers(folder)
    try:
        scenario(containers, Clients(containers))
    except (Failed, BarnabasError) as error:
        for node in containers.machines:
            print(f"The log of node {node} ends:\n{containers.log(node)[-3000:]}", file=sys.stderr)
        print(error, file=sys.stderr)
        return 1
    return 0


def main() -> int:
    interrupt_on_ending_signals()
    if sys.argv[1:2] == ["--inside"]:
        return inside(Path(sys.argv[2]))
    if sys.argv[1:]:
        print(__doc__)
        return 2
    if reason := why_unavailable():
        print(f"skipped: {reason}", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="three-machines-") as folder:
        command = [*UNSHARE, sys.executable, __file__, "--inside", folder]
        return subprocess.run(command, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
