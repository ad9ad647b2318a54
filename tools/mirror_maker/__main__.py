"""Moves topics and groups to Apache Kafka and back with MirrorMaker 2, as docs/guides/apache-kafka.md describes it.

    python tools/mirror_maker [--megabytes 1000] [--groups 20]

The configuration is that of the page, with other addresses. One topic has lost its first records and has a large one,
one is compacted, and one has aborted transactions, so that offsets differ between the clusters. Half of the groups have
read everything, and the others lag. It needs Java 17 or later, and once Maven; otherwise the exit code is 2.
"""

import argparse
import re
import subprocess
import sys
import tempfile
import time
import zlib
from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from random import Random
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource  # type: ignore[attr-defined]

from barnabas import Cluster
from barnabas.bench.apache_kafka import JVM_OPTIONS, ApacheKafka, KafkaUnavailable, class_path
from barnabas.bench.kafka_clients import create_topic
from barnabas.cli.common.arguments import positive
from barnabas.cli.common.ending_signals import interrupt_on_ending_signals

PAGE = Path(__file__).resolve().parents[2] / "docs" / "guides" / "apache-kafka.md"
MIRROR_MAKER = "4.3.0"
PARTITIONS = 3
VALUE_BYTES = 1_000
TIMEOUT_S = 300  # without progress
TOPICS = {
    "orders": {"retention.ms": "-1", "max.message.bytes": "4000000"},
    "customers": {"cleanup.policy": "compact", "min.compaction.lag.ms": "86400000"},
    "payments": {"retention.bytes": "10000000000", "segment.bytes": "50000000"},
}
PLACES = [(topic, index) for topic in TOPICS for index in range(PARTITIONS)]

Place = tuple[str, int]
Positions = dict[tuple[str, Place], int]
"""For each group and partition, the number of records that the group has read."""


class Failed(Exception):
    """The text says what is wrong."""


class Side:
    """One cluster, and a checksum of each committed record that was read from it."""

    def __init__(self, name: str, bootstrap: str) -> None:
        self.name, self.bootstrap = name, bootstrap
        self._client: dict[str, Any] = {"bootstrap.servers": bootstrap, "log_level": 0}
        self.admin = AdminClient(self._client)
        self.checksums = {place: array("L") for place in PLACES}
        self.offsets = {place: array("q") for place in PLACES}
        self.bytes = 0

    def write(self, megabytes: int, random: Random) -> None:
        """Write so many megabytes to `orders`, and some records to the other topics."""
        failures: list[object] = []
        config = {**self._client, "message.max.bytes": 4_000_000, "queue.buffering.max.kbytes": 65_536}
        config |= {"delivery.report.only.error": True, "on_delivery": lambda error, _: failures.append(error)}
        producer = Producer({**config, "enable.idempotence": True})
        yesterday = int(time.time() - 86_400) * 1000
        for _ in range(megabytes):
            for number in range(1_000_000 // VALUE_BYTES):
                value, key = random.randbytes(VALUE_BYTES), b"%d" % number
                producer.produce("orders", value, key, timestamp=yesterday + number, headers={"key": key, "no": None})
            while len(producer) > 20_000:
                producer.poll(0.01)
        producer.produce("orders", random.randbytes(2_000_000))
        for number in range(3_000):
            producer.produce("customers", random.randbytes(50) if number % 7 else None, b"%d" % (number % 500))
        transactional = Producer({**config, "transactional.id": "payments", "compression.type": "lz4"})
        transactional.init_transactions(TIMEOUT_S)
        for number in range(30):
            transactional.begin_transaction()
            for each in range(99):
                transactional.produce("payments", random.randbytes(50), partition=each % PARTITIONS)
            transactional.flush(TIMEOUT_S)
            (transactional.abort_transaction if number % 3 == 1 else transactional.commit_transaction)(TIMEOUT_S)
        if producer.flush(TIMEOUT_S) or failures:
            raise Failed(f"{self.name} has not acknowledged all records: {failures[:3]}")

    def read(self) -> None:
        """Read the committed records that are new since the last call."""
        config = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
        config |= {"isolation.level": "read_committed", "fetch.queue.backoff.ms": 10, "fetch.wait.max.ms": 50}
        with closing(Consumer({**self._client, **config})) as consumer:
            starts = {place: read[-1] + 1 if read else OFFSET_BEGINNING for place, read in self.offsets.items()}
            consumer.assign([TopicPartition(*place, start) for place, start in starts.items()])
            unfinished, deadline = set(PLACES), time.monotonic() + TIMEOUT_S
            while unfinished:
                for message in consumer.consume(10_000, 0.1):
                    place, deadline = (message.topic() or "", message.partition() or 0), time.monotonic() + TIMEOUT_S
                    if error := message.error():
                        if error.name() != "_PARTITION_EOF":
                            raise Failed(f"Reading {place} from {self.name}: {error}")
                        unfinished.discard(place)
                        continue
                    value = message.value()
                    rest = repr((message.key(), message.headers(), message.timestamp(), value is None)).encode()
                    self.checksums[place].append(zlib.crc32(value or b"", zlib.crc32(rest)))
                    self.offsets[place].append(message.offset() or 0)
                    self.bytes += len(value or b"")
                if time.monotonic() > deadline:
                    raise Failed(f"{self.name} does not serve {sorted(unfinished)}.")

    def count(self) -> int:
        return sum(map(len, self.offsets.values()))

    def read_copy(self) -> int:
        """Like `read`, if the topics exist. Return the number of all records so far."""
        if TOPICS.keys() <= self.admin.list_topics(timeout=TIMEOUT_S).topics.keys():
            self.read()
        return self.count()

    def consume(self, groups: list[str], random: Random) -> Positions:
        """Let each second group read to the end, and the others a part of the way. The last one reads nothing."""
        positions = self.positions(groups)
        for number, group in enumerate(groups):
            commits = []
            for place, offsets in self.offsets.items():
                before = positions.get((group, place), 0)
                lagging = before if group == groups[-1] else random.randint(before, len(offsets))
                read = positions[group, place] = lagging if number % 2 else len(offsets)
                commits.append(TopicPartition(*place, offsets[read - 1] + 1 if read else offsets[0]))
            with closing(Consumer({**self._client, "group.id": group})) as consumer:
                consumer.commit(offsets=commits, asynchronous=False)
        return positions

    def positions(self, groups: list[str]) -> Positions:
        found = {}
        for group in groups:
            answer = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group]
            for each in answer.result(TIMEOUT_S).topic_partitions:
                if each.offset >= 0:
                    place = (each.topic, each.partition)
                    found[group, place] = bisect_left(self.offsets[place], each.offset)
        return found

    def configs(self, topic: str) -> dict[str, str]:
        [answer] = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return {name: entry.value for name, entry in answer.result(TIMEOUT_S).items()}


def configuration(source: Side, target: Side) -> str:
    """Return the page's configuration for this direction."""
    common, *directions = re.findall(r"```properties\n(.*?)```", PAGE.read_text(), re.DOTALL)
    [direction] = (lines for lines in directions if f"{source.name}->{target.name}.enabled" in lines)
    for side in (source, target):
        common, found = re.subn(rf"(?m)^({side.name}\.bootstrap\.servers = ).*", rf"\g<1>{side.bootstrap}", common)
        assert found == 1, f"{PAGE} has the address of {side.name} once"
    return f"{common}{direction}"


@contextmanager
def mirror_maker(source: Side, target: Side) -> Iterator[Callable[[Callable[[], int], int, str], None]]:
    """Run MirrorMaker, which opens no port by default. Yields a function that waits until a count reaches a goal."""
    jars = class_path(MIRROR_MAKER, artifact="connect-mirror")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mirror-maker-")))
        (folder / "mirror.properties").write_text(configuration(source, target))
        log = stack.enter_context((folder / "log").open("wb"))
        command = ["java", "-cp", jars, "-Xmx1G", *JVM_OPTIONS, "org.apache.kafka.connect.mirror.MirrorMaker"]
        process = subprocess.Popen(
            [*command, "mirror.properties"], cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
        stack.enter_context(process)
        stack.callback(process.kill)

        def wait(count: Callable[[], int], goal: int, what: str) -> None:
            before, deadline = -1, 0.0
            while (now := count()) < goal:
                if now > before:
                    before, deadline = now, time.monotonic() + TIMEOUT_S
                if process.poll() is not None or time.monotonic() > deadline:
                    end = (folder / "log").read_text(errors="replace")[-6000:]
                    raise Failed(f"{target.name} has {now} of {goal} {what}. The log of MirrorMaker ends:\n{end}")
                time.sleep(2)

        yield wait
        process.terminate()
        process.wait(TIMEOUT_S)


def move(source: Side, target: Side, groups: list[str], random: Random) -> None:
    """Follow the steps of the page, and compare the clusters. Raises Failed."""
    began = time.monotonic()
    source.read()
    source.consume(groups, random)
    with mirror_maker(source, target) as wait:
        wait(target.read_copy, source.count(), "records")
        source.write(1, random)  # the applications have not stopped yet
        source.read()
        expected = source.consume(groups, random)
        wait(target.read_copy, source.count(), "records")
        at_end = {key for key, read in expected.items() if read == len(source.offsets[key[1]])}

        def translated() -> int:
            return sum(key in at_end and read >= expected[key] for key, read in target.positions(groups).items())

        wait(translated, len(at_end), "offsets of groups without lag")
    target.read()
    for place in PLACES:
        if target.checksums[place] != source.checksums[place]:
            raise Failed(f"The records of {place} differ between {source.name} and {target.name}.")
    for topic, configs in TOPICS.items():
        if missing := configs.items() - target.configs(topic).items():
            raise Failed(f"In {target.name}, {topic} lacks the configs {sorted(missing)}.")
    found = target.positions(groups)
    again = {key: read - found.get(key, 0) for key, read in expected.items()}  # with auto.offset.reset=earliest
    if skipping := [key for key, records in again.items() if records < 0]:
        raise Failed(f"In {target.name}, these groups would skip records: {skipping}")
    most = max(sum(again[group, place] for place in PLACES) for group in groups)
    print(
        f"{source.name} -> {target.name}: {target.count()} records with {target.bytes / 1e6:.0f} MB are the same, "
        f"after {time.monotonic() - began:.0f} s. None of {len(groups)} groups skips a record. Those without lag "
        f"repeat none, the others at most {most}. {len(expected) - len(found)} of {len(expected)} offsets are missing.",
        flush=True,
    )


def there_and_back(megabytes: int, groups: list[str]) -> None:
    random = Random(0)
    class_path(MIRROR_MAKER, artifact="connect-mirror")  # fails before anything starts
    with ApacheKafka() as apache:
        kafka = Side("kafka", apache.bootstrap)
        with Cluster(brokers=3) as cluster:
            first = Side("barnabas", cluster.kafka)
            for topic, configs in TOPICS.items():
                create_topic(cluster.kafka, topic, PARTITIONS, 3, {**configs, "durability": "fsync"})
            first.write(megabytes, random)
            starts = [TopicPartition("orders", index, 100) for index in range(PARTITIONS)]
            for deleted in first.admin.delete_records(starts).values():
                deleted.result(TIMEOUT_S)
            move(first, kafka, groups, random)
        kafka.write(1, random)
        with Cluster(brokers=3) as cluster:
            move(kafka, Side("barnabas", cluster.kafka), groups, random)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=positive, default=1000)
    parser.add_argument("--groups", type=positive, default=20)
    arguments = parser.parse_args()
    interrupt_on_ending_signals()
    try:
        there_and_back(arguments.megabytes, [f"group-{number}" for number in range(arguments.groups)])
    except KafkaUnavailable as reason:
        print(f"skipped: {reason}", file=sys.stderr)
        return 2
    except Failed as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
