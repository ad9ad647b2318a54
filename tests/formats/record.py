"""Writes the example of a format: two data directories, and everything that programs and scripts may rely on.

    cd tests
    CHECKOUT/.venv/bin/python -m formats.record CHECKOUT NUMBER

CHECKOUT is the last commit that writes this format, with its own virtual environment. See README.md beside this file.

`stopped.tar.xz` was stopped with `barnabas down`; in `killed.tar.xz` every node was ended by kill -9. Both are opened
again by the same version, and what it reads is `expected.json`. Nothing in them may depend on the date: records are
kept for ever, and so are tombstones.
"""

from __future__ import annotations

import base64
import json
import shutil
import struct
import sys
import tarfile
import tempfile
import textwrap
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from barnabas import Admin, Consumer, Producer
from barnabas.cli.main import parser
from barnabas.client import AclFilter, acls_for
from formats import schemas
from formats.example import DATA, TRANSFERS, ask, contents, leader_epochs, opened, produce_again, unpack
from formats.public_names import command_lines, command_names, commands, event_names, python_names
from formats.session import play
from support.real_clusters import Home, eventually, home
from support.recipes import CLIENT_PAGES, TEST_PAGES

HERE = Path(__file__).resolve().parent
FOR_EVER = {"retention.ms": "-1"}
CENTURY_MS = 100 * 365 * 86_400_000
NINE = 1_772_355_600_000  # 2026-03-01T09:00:00Z

CLUSTER_FILE = """\
[cluster]
name = "example"
faults = "allowed"

[topic_defaults]
partitions = 2
retention_ms = -1

[timing]
broker_session_ms = 4000

[broker]
"authorizer.class.name" = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
"super.users" = "User:ANONYMOUS"
"""
NODE = """
[[node]]
id = {id}
rack = "room-{id}"
"""


SESSION = [
    ["barnabas ps --json"],
    ["barnabas cluster describe --json"],
    ["barnabas topic list --json"],
    ["barnabas topic describe readings --json"],
    ["barnabas topic describe nothing"],
    ["barnabas topic configs readings --all --json"],
    ["barnabas topic create new --partitions 2 --replication 3 --config retention.ms=-1"],
    ["barnabas topic create new"],
    ["barnabas topic create other --config colour=red"],
    ["barnabas topic create other --partitions 0"],
    ["barnabas topic alter new --partitions 3 --config segment.ms=1000 --delete-config retention.ms"],
    ["barnabas produce new --key-separator : --header a=b --acks 1 --compression zstd --places", "ada:ink\nbob:pens\n"],
    ["barnabas produce new --json --keep-partitions", '{"key": "ada", "value": {"amount": 3}, "partition": 1}\n'],
    ["barnabas produce new --whole --key page --time 2026-03-01T09:00:00Z --partition 0 --linger-ms 0", "a\nb"],
    ["barnabas produce new --json", "ink\n"],
    ["barnabas consume new --from-beginning --to-end --json"],
    ["barnabas consume mail --from-beginning --to-end --json"],
    ["barnabas consume new --since 1h --until 0s -n 1 --timeout 20 --format '{key}={value}'"],
    ["barnabas consume new --group newcomers --from-beginning --max-messages 1 --json"],
    ["barnabas consume new --offset 3"],
    ["barnabas group list --state empty --kind consumer --json"],
    ["barnabas group describe heating --json"],
    ["barnabas group reset heating --to earliest --dry-run --json"],
    ["barnabas group reset newcomers --to latest --topic new --json"],
    ["barnabas group delete newcomers"],
    ["barnabas group delete newcomers"],
    ["barnabas transaction list --json"],
    ["barnabas transaction describe --json"],
    ["barnabas transaction abort open"],
    ["barnabas transaction abort open"],
    ["barnabas delete-records new 0:end --json"],
    ["barnabas broker list --json"],
    ["barnabas broker configs 2 --all --json"],
    ["barnabas broker alter 1 --config follower.replication.throttled.rate=20000000"],
    ["barnabas reassign plan --brokers 1,2,3 --json"],
    ["barnabas reassign show --json"],
    ["barnabas reassign throttle off"],
    ["barnabas reassign cancel"],
    ["barnabas elect-leaders"],
    ["barnabas events --node 1 --since 1d --json"],
    ["barnabas explain --partition readings:0 --json"],
    ["barnabas trace readings --json"],
    ["barnabas dashboard --snapshot now.txt"],
    ["barnabas chaos list --json"],
    ["barnabas chaos cut 1 2"],
    ["barnabas chaos kill follower:readings/0"],
    ["barnabas chaos heal"],
    ["barnabas kill 2 --signal STOP"],
    ["barnabas kill 2 --signal CONT"],
    ["barnabas kill 2"],
    ["barnabas kill 2"],
    ["barnabas restart 2"],
    ["barnabas topic delete new"],
    ["barnabas topic list --bootstrap 127.0.0.1:1"],
    ["barnabas learn --json"],
    ["barnabas completion bash"],
    ["barnabas completion tcsh"],
    ["barnabas --version"],
    ["barnabas down"],
    ["barnabas verify barnabas-data --json"],
    ["barnabas down"],
    ["barnabas up --detach"],
]
"""Command lines that are run on the stopped example, with their standard input: each kind of JSON, each exit code."""


# --- The data directory that was stopped in good order ---


def write_stopped(place: Home) -> dict[str, Any]:
    """Returns what cannot be read back later, such as the leader epochs: each start of the cluster raises them."""
    (place.directory / "cluster.toml").write_text(CLUSTER_FILE + "".join(NODE.format(id=n) for n in (1, 2, 3)))
    with opened(place, "cluster.toml") as where:
        bootstrap, kafka = where["bootstrap"], where["kafka"]
        with Admin(bootstrap) as admin:
            write_user(admin, "in-the-snapshot")
            fill_the_metadata_log(admin)
            write_user(admin, "Zoë")
            admin.create_topic("readings", 3, 3, {**FOR_EVER, "segment.bytes": "1500"})
            admin.create_topic("mail", 2, 3, FOR_EVER)
            admin.create_topic("journal", 1, 3, {**FOR_EVER, "segment.bytes": "600"})
            admin.create_topic("single", 1, 1, {**FOR_EVER, "durability": "os", "max.message.bytes": "200000"})
            admin.create_topic("empty.topic_with-a.long-name", configs={"min.insync.replicas": "1"})
            compacted = {"cleanup.policy": "compact", "segment.bytes": "500", "delete.retention.ms": str(CENTURY_MS)}
            admin.create_topic("settings", 1, 3, compacted)
            write_readings(place, bootstrap)
            write_mail(bootstrap)
            write_journal(admin, bootstrap)
            written = write_settings(place, bootstrap)
            write_groups(admin, bootstrap, kafka)
            admin.add_partitions("mail", 3)
            admin.alter_configs("readings", {"segment.ms": "86400000"})
            admin.alter_broker_configs(None, {"log.retention.ms": "-1", "leader.imbalance.per.broker.percentage": "20"})
            admin.alter_broker_configs(2, {"follower.replication.throttled.rate": "20000000"})
            move(place, admin)
            produced = write_as_an_idempotent_producer(admin, kafka)
            write_transactions(place, admin, bootstrap, kafka)
            return {
                "leader_epochs": leader_epochs(admin),
                "produced": produced,
                "written": {"settings-0": written},
            }


def write_user(admin: Admin, name: str) -> None:
    """A user with a key, ACLs and a quota, and one that was deleted."""
    for user in (name, "deleted"):
        admin.create_user(user, "an example")
        admin.create_acls(acls_for(user, ["read", "write"], topic="mail", group="re", prefixed=True))
    admin.add_user_key(name, f"{len(name):040}")
    admin.create_acls(acls_for(name, "all", cluster=True, host="10.0.0.0/8", deny=True))
    admin.alter_quota({"producer_byte_rate": 1_000_000, "request_percentage": 12.5}, user=name, client_id="")
    admin.delete_user("deleted")
    admin.delete_acls([AclFilter(principal="User:deleted")])


def fill_the_metadata_log(admin: Admin) -> None:
    """So much that the controllers write snapshots, and cut off the log behind them."""
    while admin.describe_cluster().offset < 41_000:
        admin.create_topic("passing", 1_000, 1, timeout=120)
        admin.delete_topic("passing", timeout=120)


def write_readings(place: Home, bootstrap: str) -> None:
    """Several segments and every compression, with a leader killed in between: so with several leader epochs."""
    for number, compression in enumerate(("none", "gzip", "snappy", "lz4", "zstd")):
        with Producer(bootstrap, compression=compression) as producer:
            for at in range(30):
                key, value = f"sensor-{at % 7}", f"{compression} {at}: " + "21.5 degrees, " * (at % 5)
                timestamp = NINE + number * 3_600_000 + at * 1000
                producer.send("readings", value, key, timestamp=timestamp, headers=[("unit", b"C")])
        with Admin(bootstrap) as admin:
            leader = admin.describe_topics(["readings"])[0].partitions[0].leader
        must(place, "kill", leader)
        must(place, "restart", leader)
        await_isr(bootstrap, "readings")


def write_mail(bootstrap: str) -> None:
    """Write unusual records: without a key or a value, empty, not ASCII, not UTF-8, with the same header twice."""
    with Producer(bootstrap, linger_ms=0) as producer:
        rows: list[tuple[bytes | str | None, bytes | str | None, list[tuple[str, bytes | None]]]] = [
            ("hello", "ada", []),
            (None, "ada", [("deleted", None)]),
            ("no key", None, []),
            ("", "", [("", b"")]),
            ("Grüße, 世界 🚀", "Łódź", [("größe", "ünï".encode())]),
            (bytes(range(256)), b"\x00\xff", [("h", b"1"), ("h", b"2"), ("raw", b"\xfe")]),
            ('{"amount": 3}', "json", []),
            ("x" * 5000, "large", []),
            (None, None, []),
        ]
        for number, (value, key, headers) in enumerate(rows):
            timestamp = (NINE + number, 0, 1, 4_102_444_800_000)[number % 4]  # also 1970, and 2100
            producer.send("mail", value, key, headers=headers, timestamp=timestamp, partition=number % 2)
    for acks in (1, 0):
        with Producer(bootstrap, acks=acks, idempotent=False) as producer:
            producer.send("mail", f"acks={acks}", timestamp=NINE, partition=0)


def write_journal(admin: Admin, bootstrap: str) -> None:
    """The oldest records of this topic were deleted."""
    with Producer(bootstrap, linger_ms=0) as producer:
        for at in range(20):
            producer.send("journal", f"entry {at} " + "." * 50, timestamp=NINE + at).result(30)
    admin.delete_records("journal", {0: 7})


def write_settings(place: Home, bootstrap: str) -> list[list[Any]]:
    """A compacted topic with tombstones, after every replica has cleaned its log; returns all that was written.

    Replicas cut their segments at other offsets, so one may have kept what another one has removed.
    """
    rows: list[list[Any]] = []
    with Producer(bootstrap, linger_ms=0) as producer:
        for at in range(60):
            value = None if at % 6 == 4 else f"value {at} " + "." * 30
            row = [NINE + at, f"key-{at % 12}", value, []]
            rows.append([producer.send("settings", value, row[1], timestamp=row[0]).result(30).offset, *row])

    def cleaned() -> bool:
        events = [json.loads(line) for line in must(place, "events", "--json").splitlines()]
        found = {e["node"] for e in events if e["event"] == "LogCompacted" and e["fields"]["partition"] == "settings-0"}
        return found == {1, 2, 3}

    assert eventually(cleaned, 60)
    return rows


def write_groups(admin: Admin, bootstrap: str, kafka: str) -> None:
    """One of our consumers, one of a Kafka client in the classic protocol, and one that an admin has made."""
    with Consumer(bootstrap, "readings", group="heating") as consumer:
        read = 0
        while read < 40:
            read += len(consumer.poll(1.0, max_records=10))
    from confluent_kafka import Consumer as KafkaConsumer
    from confluent_kafka import TopicPartition

    options = {
        "bootstrap.servers": kafka,
        "group.id": "reports",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    client = KafkaConsumer(options)
    client.subscribe(["mail"])
    messages = client.consume(3, timeout=30)
    assert messages, "the group has its partitions, and reads"
    places = [TopicPartition("mail", 0, 2, metadata="second page, Łódź"), TopicPartition("mail", 1, 1)]
    client.commit(offsets=places, asynchronous=False)
    client.close()
    admin.set_group_offsets("imported", {("journal", 0): 12, ("readings", 2): 0})


def move(place: Home, admin: Admin) -> None:
    """Partition `single-0` leaves its broker."""
    with Producer(",".join(endpoints(admin))) as producer:
        producer.send("single", "on one broker only", timestamp=NINE)
    [before] = admin.describe_topics(["single"])[0].partitions[0].replicas
    must(place, "reassign", "execute", "--partition", f"single:0={before % 3 + 1}")


def endpoints(admin: Admin) -> list[str]:
    return [broker.endpoint.removeprefix("tcp://") for broker in admin.describe_cluster().brokers]


def write_as_an_idempotent_producer(admin: Admin, kafka: str) -> dict[str, Any]:
    """A produce request, byte for byte, and its answer: who sends it again must get the same one, and no new record."""
    from kafka.record.default_records import DefaultRecordBatchBuilder

    admin.create_topic("payments", 1, 3, FOR_EVER)
    client = struct.pack(">h7s", 7, b"example")
    answer = ask(kafka.partition(",")[0], struct.pack(">hhi", 22, 0, 1) + client + struct.pack(">hi", -1, 60_000))
    error, producer_id, producer_epoch = struct.unpack_from(">hqh", answer, 8)  # after correlation id and throttle time
    assert error == 0, error
    for sequence in (0, 2):  # each request has two records
        batch = DefaultRecordBatchBuilder(2, 0, False, producer_id, producer_epoch, sequence, 1 << 20)
        for at in range(2):
            batch.append(at, NINE + at, b"ada", f"payment {sequence + at}".encode(), [])
        data = bytes(batch.build())
        topic = struct.pack(">ih8sii", 1, 8, b"payments", 1, 0) + struct.pack(">i", len(data)) + data
        frame = struct.pack(">hhi", 0, 7, 2) + client + struct.pack(">hhi", -1, -1, 30_000) + topic
        written = produce_again(",".join(endpoints(admin)), "payments", frame)
        assert written == [0, sequence], written
    return {"frame": base64.b64encode(frame).decode(), "answer": written}


def write_transactions(place: Home, admin: Admin, bootstrap: str, kafka: str) -> None:
    """Committed and aborted transactions in several segments, and an open one with offsets of a group.

    The nodes' clocks are a century ahead meanwhile. So the open transaction has not timed out at any later start.
    """
    from confluent_kafka import Consumer as KafkaConsumer
    from confluent_kafka import Producer as KafkaProducer
    from confluent_kafka import TopicPartition

    admin.create_topic(TRANSFERS, 1, 3, {**FOR_EVER, "segment.bytes": "600"})
    admin.set_group_offsets("auditors", {(TRANSFERS, 0): 0})
    for node in (1, 2, 3):
        must(place, "chaos", "clock", node, "--offset", CENTURY_MS // 1000)
    with Producer(bootstrap, transactional_id="ended") as producer:
        for at in range(8):
            with suppress(InterruptedError), producer.transaction() as transaction:
                transaction.send(TRANSFERS, f"{'aborted' if at % 2 else 'committed'} {at}", timestamp=NINE).result(30)
                if at % 2:
                    raise InterruptedError
    client = KafkaProducer({"bootstrap.servers": kafka, "transactional.id": "open", "transaction.timeout.ms": 900_000})
    client.init_transactions(30)
    client.begin_transaction()
    client.produce(TRANSFERS, "open", timestamp=NINE)
    assert client.flush(30) == 0
    with closing(KafkaConsumer({"bootstrap.servers": kafka, "group.id": "auditors"})) as member:
        client.send_offsets_to_transaction([TopicPartition(TRANSFERS, 0, 16)], member.consumer_group_metadata(), 30)
    must(place, "chaos", "heal")


# --- The data directory whose nodes were killed ---


def write_killed(place: Home) -> dict[str, Any]:
    nodes = "".join(f"[[node]]\nid = {node}\n" for node in (1, 2, 3))
    (place.directory / "cluster.toml").write_text(f'[cluster]\nfaults = "allowed"\n{nodes}')
    must(place, "up", "cluster.toml", "--detach")
    try:
        bootstrap = ",".join(node["address"] for node in json.loads(must(place, "ps", "--json")))
        with Admin(bootstrap) as admin:
            admin.create_topic("orders", 2, 3, FOR_EVER)
            admin.set_group_offsets("shipping", {("orders", 0): 3})
        with Producer(bootstrap) as producer:
            futures = [producer.send("orders", f"order {at}", f"{at}", timestamp=NINE + at) for at in range(50)]
            for future in futures:
                future.result(30)
            with Admin(bootstrap) as admin:
                [kafka] = admin.describe_cluster().brokers[0].listeners.values()
                write_transactions(place, admin, bootstrap, kafka)
                epochs = leader_epochs(admin)
            for node in (1, 2, 3):
                must(place, "kill", node)
            producer.close(0)
    except BaseException:
        place.barnabas("down")
        raise
    return {"leader_epochs": epochs}


# --- Steps ---


def must(place: Home, *words: object) -> str:
    """Run a command that must succeed, and return its output."""
    done = place.barnabas(*words, timeout=120)
    assert done.code == 0, f"{words}: {done}"
    return done.out


def await_isr(bootstrap: str, topic: str) -> None:
    with Admin(bootstrap) as admin:

        def whole() -> bool:
            return all(len(part.isr) == len(part.replicas) for part in admin.describe_topics([topic])[0].partitions)

        assert eventually(whole, 60)


def pack(place: Home, archive: Path) -> None:
    with tarfile.open(archive, "w:xz", preset=9) as files:
        files.add(place.directory / DATA, DATA, filter=_without_owner)


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def write_json(path: Path, value: object) -> None:
    path.write_text(_json(value) + "\n", "utf-8")


def _json(value: object, indent: str = "") -> str:
    """On one line if it is short."""
    flat = json.dumps(value, ensure_ascii=False)
    if len(indent) + len(flat) < 118 or not isinstance(value, dict | list):
        return flat
    inner = f"{indent} "
    if isinstance(value, list) and all(isinstance(one, str) and one.split() == [one] for one in value):
        return textwrap.fill(flat, 118, subsequent_indent=inner, break_long_words=False, break_on_hyphens=False)
    if isinstance(value, dict):
        rows = [f"{json.dumps(key)}: {_json(one, inner)}" for key, one in value.items()]
        return "{\n" + ",\n".join(inner + row for row in rows) + f"\n{indent}}}"
    return "[\n" + ",\n".join(inner + _json(one, inner) for one in value) + f"\n{indent}]"


# --- What programs and scripts rely on ---


def write_names(checkout: Path, target: Path) -> None:
    """Public names, and every command line that the docs, the help or a transcript shows."""
    pages = [page.read_text("utf-8") for page in (checkout / "README.md", *(checkout / "docs").rglob("*.md"))]
    shown = [page.read_text("utf-8") for page in (checkout / "tests" / "cli").glob("transcripts/*.txt")]
    shown += [command.format_help() for command in commands(parser())]
    lines = {line for page in (*pages, *(f"```text\n{text}\n```" for text in shown)) for line in command_lines(page)}
    names = {
        "python": python_names(),
        "options": command_names(parser()),
        "events": event_names(next((checkout / "docs").rglob("events.md")).read_text("utf-8")),
        "command_lines": sorted(lines),
    }
    write_json(target / "names.json", names)


def copy_files(checkout: Path, target: Path) -> None:
    """The pages of programs, and all cluster files and scenarios."""
    for name, pages in (("recipes.md", ()), ("python.md", CLIENT_PAGES), ("testing.md", TEST_PAGES)):
        found = [checkout / "docs" / page for page in (name, *pages)]  # up to 0.3.0 each was one page, directly in docs
        if texts := [page.read_text("utf-8") for page in found if page.exists()]:
            (target / name).write_text("\n".join(texts), "utf-8")
    shutil.copytree(checkout / "configs", target / "configs", dirs_exist_ok=True)


def main() -> None:
    checkout, target = Path(sys.argv[1]), HERE / sys.argv[2]
    target.mkdir(exist_ok=True)
    write_names(checkout, target)
    copy_files(checkout, target)
    schemas.write(target)
    expected: dict[str, Any] = {}
    for name, write in (("stopped", write_stopped), ("killed", write_killed)):
        with tempfile.TemporaryDirectory(prefix="example-") as directory, home(Path(directory)) as place:
            known = write(place)
            pack(place, target / f"{name}.tar.xz")
        with tempfile.TemporaryDirectory(prefix="example-") as directory, home(Path(directory)) as place:
            unpack(target / f"{name}.tar.xz", place)
            with opened(place) as where:
                expected[name] = {**contents(**where), **known}
                if name == "stopped":
                    write_json(target / "session.json", play(place, SESSION))
    write_json(target / "expected.json", expected)


if __name__ == "__main__":
    main()
