"""Runs Kafka Streams with `exactly_once_v2` on Barnabas and on Apache Kafka under kills, and compares the outputs.

    python tools/streams_exactly_once

The application has a repartition topic and a state store. While it works, each of three brokers is killed and started
again, so every leader and coordinator moves. The application is killed as often, and loses its local state once. It
needs a JDK 17 or later, and once Maven.
"""

import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from barnabas import Cluster
from barnabas.bench.apache_kafka import ApacheKafka, KafkaUnavailable, class_path
from barnabas.bench.kafka_clients import create_topic
from barnabas.cli.common.ending_signals import interrupt_on_ending_signals

HERE = Path(__file__).resolve().parent
BROKERS = (1, 2, 3)
PARTITIONS = 3
CUSTOMERS = 20
PAYMENTS = 3_000  # before each kill
TIMEOUT_S = 240

Balances = dict[str, list[int]]
"""The outputs for each account, in their order."""


class Failed(Exception):
    """The application has ended, or has not made progress."""


class Application:
    """The Java process. It keeps its state and its log in `folder`."""

    def __init__(self, jars: str, bootstrap: str, folder: Path) -> None:
        self._state, self._log = folder / "state", folder / "application.log"
        self._command = ["java", "-cp", jars, "-Xmx256M", "-XX:TieredStopAtLevel=1", "-XX:+PerfDisableSharedMem"]
        self._command += [f"-Djava.io.tmpdir={folder}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        self._command += [str(HERE / "Balances.java"), bootstrap, str(self._state)]
        self._process = self._start()

    def _start(self) -> subprocess.Popen[bytes]:
        with self._log.open("ab") as log:
            return subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def restart(self, *, keep_state: bool) -> None:
        self.close()
        if not keep_state:
            shutil.rmtree(self._state)
        self._process = self._start()

    def wait(self, done: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not done():
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise Failed(f"Waited in vain for {what}. The application's log ends:\n{self._log.read_text()[-4000:]}")


class Output:
    """Reads the topic `balances` at one isolation level."""

    def __init__(self, bootstrap: str, isolation: str) -> None:
        config = {"group.id": "unused", "isolation.level": isolation, "enable.auto.commit": False, "log_level": 0}
        self._consumer = Consumer({"bootstrap.servers": bootstrap, "fetch.wait.max.ms": 50, **config})
        self._consumer.assign([TopicPartition("balances", index, OFFSET_BEGINNING) for index in range(PARTITIONS)])
        self.balances: Balances = defaultdict(list)

    def close(self) -> None:
        self._consumer.close()

    def count(self) -> int:
        """Read for a moment, and return the number of all records so far."""
        for message in self._consumer.consume(10_000, 0.02):
            if message.error() is None:
                self.balances[(message.key() or b"").decode()].append(int(message.value() or b""))
        return sum(map(len, self.balances.values()))

    def reaches(self, expected: Balances) -> bool:
        """Whether each account has reached its last balance. Payments are positive, so duplicates only raise it."""
        self.count()
        return all(max(self.balances[account], default=0) >= balances[-1] for account, balances in expected.items())


def pay(producer: Producer, expected: Balances) -> None:
    """Write the next payments, and add their outputs to `expected`."""
    first = sum(map(len, expected.values()))
    for number in range(first, first + PAYMENTS):
        customer, amount = f"customer {number % CUSTOMERS}", 1 + number % 97
        producer.produce("payments", str(amount), customer)
        balances = expected.setdefault(f"account of {customer}", [])
        balances.append(amount + (balances[-1] if balances else 0))
    if producer.flush(TIMEOUT_S):
        raise Failed("The payments were not acknowledged.")


def all_in_sync(bootstrap: str) -> bool:
    time.sleep(0.5)
    topics = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0}).list_topics(timeout=TIMEOUT_S).topics
    return all(len(each.isrs) == len(BROKERS) for topic in topics.values() for each in topic.partitions.values())


def run(name: str, cluster: Cluster | ApacheKafka, bootstrap: str, jars: str) -> tuple[Balances, Balances]:
    """Return the committed output, and the output that the payments demand."""
    expected: Balances = {}
    for topic in ("payments", "balances"):
        create_topic(bootstrap, topic, PARTITIONS, len(BROKERS), {})
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0})
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="streams-")))
        application = stack.enter_context(closing(Application(jars, bootstrap, folder)))
        committed = stack.enter_context(closing(Output(bootstrap, "read_committed")))
        written = stack.enter_context(closing(Output(bootstrap, "read_uncommitted")))

        def kill_amid_work(kill: Callable[[], None]) -> None:
            before = written.count()
            pay(producer, expected)
            application.wait(lambda: written.count() > before + PAYMENTS // 4, "the first outputs")
            kill()
            application.wait(lambda: committed.reaches(expected) and written.reaches(expected), "the last outputs")

        for broker in BROKERS:
            kill_amid_work(partial(application.restart, keep_state=broker != BROKERS[1]))
            kill_amid_work(partial(cluster.kill, broker))
            cluster.restart(broker)
            application.wait(lambda: all_in_sync(bootstrap), f"the return of broker {broker}")
        count = committed.count()
        print(f"{name}: {count} committed outputs, {written.count() - count} aborted ones", flush=True)
        return dict(committed.balances), expected


def main() -> int:
    interrupt_on_ending_signals()
    try:
        jars = class_path(artifact="kafka-streams")
        with Cluster(brokers=len(BROKERS)) as cluster:
            ours, expected = run("Barnabas", cluster, cluster.kafka, jars)
        with ApacheKafka(len(BROKERS), heap="384M") as kafka:
            theirs, _ = run("Apache Kafka", kafka, kafka.bootstrap, jars)
    except (KafkaUnavailable, Failed) as error:
        print(error, file=sys.stderr)
        return 2 if isinstance(error, KafkaUnavailable) else 1
    wrong = [
        account
        for account in ours | theirs | expected
        if not ours.get(account) == theirs.get(account) == expected.get(account)
    ]
    for account in wrong:
        right = (output.get(account) == expected.get(account) for output in (ours, theirs))
        print("{}: right on Barnabas {}, on Apache Kafka {}".format(account, *right))
    if not wrong:
        print(f"Both outputs are the same: one balance for each of {sum(map(len, expected.values()))} payments.")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
