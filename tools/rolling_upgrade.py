"""Upgrades a cluster under load from an earlier release to this checkout, node by node, and takes it back in between.

    python tools/rolling_upgrade.py                  # from release 0.2.0, which it takes from git
    python tools/rolling_upgrade.py --commit COMMIT

Three nodes run as `barnabas node`. The load comes from default clients: a producer and a group of two consumers of the
earlier release, and the same with confluent-kafka. The exit code is 1 if a write fails, if an acknowledged record is
not read, if a group rebalances, if a new node cannot decode a message, or if the leaders are not spread again within a
minute.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer as KafkaConsumer
from confluent_kafka import Producer as KafkaProducer

# The load runs this file with the earlier release, so it imports only what that release has.
from barnabas import Admin, Consumer, Producer
from barnabas.actors.messages.describe_cluster import PartitionDescription
from barnabas.bench.kafka_connection import KafkaConnection
from barnabas.client.errors import BarnabasError
from barnabas.transport.kafka.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

ROOT = Path(__file__).resolve().parent.parent
RELEASE_0_2 = "81654e7"
NODES = (1, 2, 3)
TOPICS = ("native", "kafka")  # each has a group of the same name
PARTITIONS = 6
SPREAD_S = 60


class Failed(Exception):
    """The upgrade has broken a promise."""


def expect(true: object, sentence: str) -> None:
    if not true:
        raise Failed(sentence)


def wait_until(condition: Callable[[], object], what: str, seconds: float = 60) -> float:
    """Return how many seconds it took. Raises Failed."""
    began = time.monotonic()
    while not condition():
        expect(time.monotonic() - began < seconds, f"not within {seconds} s: {what}")
        time.sleep(0.1)
    return time.monotonic() - began


# --- The load: a process of the earlier release ---


class Load:
    """Writes and reads numbered records, until `finish` is called."""

    def __init__(self, bootstrap: str, kafka: str) -> None:
        self.sent: Counter[str] = Counter()
        self.failures: list[str] = []
        self.read: dict[str, set[int]] = {topic: set() for topic in TOPICS}
        self._writing = self._reading = True
        self._writers = [self._thread(self._write_native, bootstrap), self._thread(self._write_kafka, kafka)]
        self._readers = [self._thread(*job) for job in [(self._read_native, bootstrap), (self._read_kafka, kafka)] * 2]

    def _thread(self, work: Callable[[str], None], servers: str) -> threading.Thread:
        def run() -> None:
            try:
                work(servers)
            except Exception as error:  # noqa: BLE001 - every error of a client fails the upgrade
                self.failures.append(f"{work.__name__}: {error!r}")

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def _next(self, topic: str) -> bytes:
        time.sleep(0.02)
        self.sent[topic] += 1
        return b"%d" % self.sent[topic]

    def _write_native(self, bootstrap: str) -> None:
        futures = []
        with Producer(bootstrap) as producer:
            while self._writing:
                value = self._next("native")
                futures.append(producer.send("native", value, value))
            for future in futures:
                future.result(60)

    def _write_kafka(self, kafka: str) -> None:
        def delivered(error: object, _: object) -> None:
            if error is not None:
                self.failures.append(f"confluent-kafka could not write: {error}")

        producer = KafkaProducer({"bootstrap.servers": kafka, "log_level": 0})
        while self._writing:
            value = self._next("kafka")
            producer.produce("kafka", value, value, on_delivery=delivered)
            producer.poll(0)
        expect(producer.flush(60) == 0, "confluent-kafka has records without an outcome")

    def _read_native(self, bootstrap: str) -> None:
        with Consumer(bootstrap, "native", group="native", start="earliest") as consumer:
            while self._reading:
                self.read["native"].update([int(record.value or b"") for record in consumer.poll(0.2)])

    def _read_kafka(self, kafka: str) -> None:
        options = {"bootstrap.servers": kafka, "group.id": "kafka", "auto.offset.reset": "earliest", "log_level": 0}
        consumer = KafkaConsumer(options)
        consumer.subscribe(["kafka"])
        while self._reading:
            self.read["kafka"].update(
                [int(one.value() or b"") for one in consumer.consume(500, 0.2) if not one.error()]
            )
        consumer.close()

    def finish(self) -> dict[str, object]:
        """Stop writing, read the rest, and return the counts."""
        self._writing = False
        for thread in self._writers:
            thread.join()
        try:
            wait_until(lambda: all(len(self.read[topic]) == self.sent[topic] for topic in TOPICS), "all is read", 30)
        except Failed as error:
            self.failures.append(str(error))
        self._reading = False
        for thread in self._readers:
            thread.join()
        read = {topic: len(numbers) for topic, numbers in self.read.items()}
        return {"written": self.sent, "read": read, "failures": self.failures}


# --- The cluster ---


class Nodes:
    """Three nodes, each a process of the release "old" or "new"."""

    def __init__(self, directory: Path, old: Path) -> None:
        from barnabas.cluster.config.addresses import Endpoint, free_ports

        self.directory = directory
        self.undecodable = directory / "undecodable"
        self._sources = {"old": old / "src", "new": ROOT / "src"}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        places = [endpoint.plain for endpoint in free_ports([Endpoint("127.0.0.1", 0)] * 3 * len(NODES))]
        self.bootstrap, self.kafka = ",".join(places[0::3]), ",".join(places[2::3])
        table = '[[node]]\nid = {}\naddress = "{}"\nbroadcast = "{}"\nkafka = "{}"\n'
        tables = [table.format(node, *places[3 * at : 3 * at + 3]) for at, node in enumerate(NODES)]
        (directory / "cluster.toml").write_text("".join(tables))

    def python(self, release: str, *words: object, **options: Any) -> subprocess.Popen[bytes]:  # noqa: ANN401
        environment = {**os.environ, "PYTHONPATH": str(self._sources[release])}
        environment["BARNABAS_UNDECODABLE"] = str(self.undecodable)
        return subprocess.Popen([sys.executable, *map(str, words)], cwd=self.directory, env=environment, **options)

    def command(self, release: str, *words: object) -> tuple[int, str]:
        """Run `barnabas` to its end. Return its exit code and its output."""
        with self.python(release, "-m", "barnabas", *words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
            try:
                output = child.communicate(timeout=60)[0]
            finally:
                child.kill()
        return child.returncode, output.decode().strip()

    def words(self, node: int) -> list[object]:
        return ["node", "cluster.toml", "--id", node, "--data", f"machine-{node}"]

    def start(self, node: int, release: str) -> None:
        with (self.directory / f"node-{node}.log").open("ab") as log:
            words = ["-m", "barnabas", *self.words(node)]
            self._processes[node] = self.python(release, *words, stdout=log, stderr=log)

    def stop(self, node: int) -> None:
        self._processes[node].send_signal(signal.SIGTERM)
        expect(self._processes[node].wait(60) == 0, f"node {node} did not stop cleanly")

    def kill_all(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()


def broker_epochs(admin: Admin) -> dict[int, int]:
    return {broker.broker: broker.epoch for broker in admin.describe_cluster().brokers if not broker.fenced}


def partitions(admin: Admin) -> list[PartitionDescription]:
    return [partition for topic in admin.describe_cluster().topics for partition in topic.partitions]


def replace_node(nodes: Nodes, admin: Admin, node: int, release: str) -> None:
    """Restart a node with this release, and wait until all its replicas are in sync."""
    before = broker_epochs(admin)[node]
    nodes.stop(node)
    nodes.start(node, release)
    wait_until(lambda: broker_epochs(admin).get(node, -1) > before, f"node {node} serves")
    wait_until(lambda: all(len(one.isr) == len(one.replicas) for one in partitions(admin)), "all replicas are in sync")
    print(f"node {node} runs the {release} release", flush=True)


def members(admin: Admin) -> dict[str, list[tuple[str, int]]]:
    """Wait until both groups are stable, and return their members with the epochs, which a rebalance raises."""
    found: dict[str, list[tuple[str, int]]] = {}

    def complete() -> bool:
        found.clear()
        for listing in admin.list_groups(states=["Stable"]):
            group = admin.describe_group(listing.group)
            if group.state == "Stable":
                found[group.group] = sorted((each.member, each.epoch) for each in group.members if each.assigned)
        return [len(each) for each in found.values()] == [2, 2]

    wait_until(complete, "both groups have two members with partitions")
    return found


def check_mixed(nodes: Nodes, admin: Admin) -> None:
    """Node 1 is new, and the active controller is old: requests of the next level must not get lost."""
    code, output = nodes.command("new", "cluster", "upgrade", "--bootstrap", nodes.bootstrap)
    expect(code == 1 and "knows only the levels up to 1" in output, f"the level must wait for old nodes: {output}")
    admin.create_topic("passing", 1, 3)
    with KafkaConnection(nodes.kafka) as client:
        [result] = client.ask(DeleteTopicsRequest(topics=[DeleteTopicState("passing")], timeout_ms=10_000)).responses
    expect(result.error_code == 0, f"node 1 cannot delete a topic: {result}")


def upgrade(nodes: Nodes, stack: ExitStack) -> None:
    """Raises Failed."""
    for node in NODES:
        code, output = nodes.command("old", *nodes.words(node), "--format", "--cluster-id", "rolling")
        expect(code == 0, output)
        nodes.start(node, "old")
    admin = stack.enter_context(Admin(nodes.bootstrap))
    wait_until(lambda: len(broker_epochs(admin)) == len(NODES), "all nodes serve")
    for topic in TOPICS:
        admin.create_topic(topic, PARTITIONS, 3)
    words = [__file__, "--load", nodes.bootstrap, nodes.kafka]
    load = stack.enter_context(nodes.python("old", *words, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    stack.callback(load.kill)
    before = members(admin)
    for release in ("new", "old", "new"):
        for node in NODES:
            replace_node(nodes, admin, node, release)
            if (release, node) == ("new", 1):
                check_mixed(nodes, admin)
    spread_s = wait_until(
        lambda: all(one.leader == one.replicas[0] for one in partitions(admin)), "leaders are spread", SPREAD_S
    )
    print(f"all partitions have their preferred leaders after {spread_s:.0f} s")
    expect(admin.describe_cluster().level == 1, "the level has risen by itself")
    code, output = nodes.command("new", "cluster", "upgrade", "--bootstrap", nodes.bootstrap)
    expect(code == 0, output)
    print(output)
    identity = nodes.directory / "machine-3" / "node-3" / "meta.properties"
    wait_until(lambda: "level=2\n" not in identity.read_text(), "node 3 has the new format")
    nodes.stop(3)
    code, output = nodes.command("old", *nodes.words(3))
    expect(code == 1 and "use a newer version" in output, f"the earlier release must refuse the data: {output}")
    after = members(admin)
    expect(after == before, f"the groups had the members {before}, and have {after}")
    counts = json.loads(load.communicate(timeout=180)[0])
    print(f"written {counts['written']}, read {counts['read']}; both groups have kept their members")
    expect(not counts["failures"], f"clients have failed: {counts['failures'][:5]}")
    if nodes.undecodable.exists():
        raise Failed(nodes.undecodable.read_text())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--commit", default=RELEASE_0_2, help="the earlier release")
    parser.add_argument("--load", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.load:
        load = Load(*arguments.load)
        sys.stdin.read()
        print(json.dumps(load.finish()))
        return 0
    archive = subprocess.run(["git", "-C", ROOT, "archive", arguments.commit], capture_output=True, check=False)
    if archive.returncode != 0:
        parser.error(f"git does not have {arguments.commit}: {archive.stderr.decode().strip()}")
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="barnabas-upgrade-")))
        (directory / "old").mkdir()
        subprocess.run(["tar", "-x", "-C", directory / "old"], input=archive.stdout, check=True)
        nodes = Nodes(directory, directory / "old")
        stack.callback(nodes.kill_all)
        try:
            upgrade(nodes, stack)
        except (Failed, BarnabasError) as error:
            for log in sorted(directory.glob("node-*.log")):
                print(log.name, *log.read_text().splitlines()[-10:], sep="\n  ", file=sys.stderr)
            print(error, file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
