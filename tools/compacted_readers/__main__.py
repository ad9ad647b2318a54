"""Lets kafkajs, kafka-go and franz-go read a compacted topic from Barnabas and from Apache Kafka, and compares offsets.

    python tools/compacted_readers

It needs Node.js with npm, Go, Java 17 and Maven, which download the clients and Kafka. The topic has several segments,
and idempotent producers whose last batches the cleaner keeps without their records.
"""

import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from barnabas import Cluster
from barnabas.bench.apache_kafka import ApacheKafka, why_unavailable

HERE = Path(__file__).resolve().parent
TOPIC = "compacted"
CONFIGS = {"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.001"}
NPM_PACKAGE = "kafkajs@2.2.4"
GO_MODULES = ("github.com/segmentio/kafka-go@v0.4.51", "github.com/twmb/franz-go@v1.22.3")
LARGE = bytes(600_000)  # two of these do not fit into one segment
READ_TIMEOUT_S = 40
CLEANING_TIMEOUT_S = 180


def build(folder: Path) -> dict[str, list[str]]:
    """Install the clients. Return the command of each, which takes the address, the topic and the last offset."""
    for name in ("read.js", "read.go"):
        shutil.copy(HERE / name, folder)
    for command in (
        ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", ".", NPM_PACKAGE],
        ["go", "mod", "init", "read"],
        ["go", "get", *GO_MODULES],
        ["go", "build", "-mod=mod", "-o", "read", "read.go"],
    ):
        subprocess.run(command, cwd=folder, check=True)
    program = str(folder / "read")
    return {
        "kafkajs": ["node", str(folder / "read.js")],
        "kafka-go": [program, "kafka-go"],
        "franz-go": [program, "franz-go"],
    }


def write(address: str) -> list[int]:
    """Fill the topic, each round with a new producer. Return the offsets that compaction keeps."""
    admin = AdminClient({"bootstrap.servers": address})
    admin.create_topics([NewTopic(TOPIC, 1, config=CONFIGS)])[TOPIC].result()
    rounds = [[(f"large{n}", LARGE), ("same", b"1"), ("other", b"2"), ("same", b"3")] for n in range(4)]
    rounds += [[(f"small{n}", b"4"), ("same", b"5")] for n in range(3)]
    rounds += [[("last but one", LARGE)], [("last", LARGE)]]
    keys = []
    for records in rounds:
        producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
        for key, value in records:
            producer.produce(TOPIC, value, key)
            assert producer.flush(60) == 0, "the record was written"
            keys.append(key)
    return sorted({key: offset for offset, key in enumerate(keys)}.values())


def await_cleaning(address: str, kept: list[int]) -> None:
    """Wait until confluent-kafka reads only the offsets that compaction keeps."""
    consumer = Consumer({"bootstrap.servers": address, "group.id": "unused", "enable.partition.eof": True})
    deadline = time.monotonic() + CLEANING_TIMEOUT_S
    offsets: list[int] = []
    while offsets != kept:
        if time.monotonic() > deadline:
            raise TimeoutError(f"expected the offsets {kept} after the cleaning, found {offsets}")
        time.sleep(0.5)
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        offsets = []
        while (message := consumer.poll(10)) is not None:
            if (error := message.error()) is None:
                offsets.append(message.offset() or 0)
            elif error.code() == KafkaError._PARTITION_EOF:
                break
    consumer.close()


def read_with_all(readers: dict[str, list[str]], bootstrap: str) -> tuple[list[int], dict[str, list[int]]]:
    """Return the offsets that compaction keeps, and those that each client reads."""
    address = bootstrap.partition(",")[0]
    kept = write(address)
    await_cleaning(address, kept)
    found = {}
    for name, command in readers.items():
        try:
            words = [*command, address, TOPIC, str(kept[-1])]
            printed = subprocess.run(words, stdout=subprocess.PIPE, timeout=READ_TIMEOUT_S, check=False).stdout
        except subprocess.TimeoutExpired as stuck:
            printed = stuck.stdout or b""
        found[name] = [int(word) for word in printed.split()[: 2 * len(kept)]]
    return kept, found


def main() -> int:
    missing = [program for program in ("node", "npm", "go") if shutil.which(program) is None]
    if reason := f"this check needs {' and '.join(missing)} on the PATH" if missing else why_unavailable():
        print(reason, file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="compacted-readers-") as folder:
        readers = build(Path(folder))
        with Cluster(brokers=3) as cluster:
            kept, ours = read_with_all(readers, cluster.kafka)
        with ApacheKafka(properties={"log.cleaner.backoff.ms": "500"}) as kafka:
            _, theirs = read_with_all(readers, kafka.bootstrap)
    print(f"compaction keeps {kept}")
    for name in readers:
        print(f"{name}: Barnabas {ours[name]}, Kafka {theirs[name]}")
    return 0 if all(offsets == kept for offsets in ours.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
