"""Opens a stored example of a cluster, and tells what it holds. Both the recorder and the test use this.

Everything here goes through public commands and clients, because each released version must be able to run it.
"""

from __future__ import annotations

import base64
import json
import re
import socket
import struct
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from barnabas import Admin, Consumer
from support.real_clusters import Home, own_ports

DATA = "barnabas-data"
"""The data directory within an archive: where `barnabas` looks for a cluster by itself."""

MOVED = "run/moved.json"  # nodes connect to the new address in place of each old one in this file

TRANSFERS = "transfers"
"""The topic of the transactions."""

_LOOPBACK_PORT = re.compile(r"(?<=127\.0\.0\.1:)[1-9]\d*")


def unpack(archive: Path, home: Home) -> Path:
    """The data directory, with ports that are free on this machine."""
    with tarfile.open(archive) as files:
        files.extractall(home.directory, filter="data")
    data = home.directory / DATA
    runtime = data / "cluster.json"
    text = runtime.read_text("utf-8")
    ports = sorted(set(_LOOPBACK_PORT.findall(text)))
    chosen = dict(zip(ports, (free.port for free in own_ports(len(ports))), strict=True))
    runtime.write_text(_LOOPBACK_PORT.sub(lambda found: str(chosen[found[0]]), text), "utf-8")
    # The metadata names the old ports until the brokers have registered again, and another test may listen there.
    (data / MOVED).parent.mkdir(exist_ok=True)
    moved = {f"tcp://127.0.0.1:{old}": f"tcp://127.0.0.1:{new}" for old, new in chosen.items()}
    (data / MOVED).write_text(json.dumps(moved), "utf-8")
    return data


@contextmanager
def opened(home: Home, *config: object) -> Iterator[dict[str, str]]:
    """Start the cluster in `home` with `barnabas up`, and stop it at the end. Yields where clients begin."""
    up = home.barnabas("up", *config, "--detach")
    try:
        assert up.code == 0, up.out + up.err
        places = re.search(r"bootstrap (\S+)\nfor Kafka clients: (\S+)", up.out)
        assert places is not None, up.out
        yield {"bootstrap": places[1], "kafka": places[2]}
    finally:
        down = home.barnabas("down")
    assert (down.code, down.err) == (0, ""), down


# --- What a cluster holds, as values for JSON ---


def contents(bootstrap: str, kafka: str) -> dict[str, Any]:
    """Topics with all their records, groups with their offsets, and all configs."""
    with Admin(bootstrap) as admin:
        cluster = admin.describe_cluster()
        topics = {topic.name: topic for topic in admin.describe_topics() if not topic.internal}
        places = [(name, part.index) for name, topic in topics.items() for part in topic.partitions]
        starts = admin.list_offsets(places, "earliest")
        ends = admin.list_offsets(places, "latest")
        found = records(bootstrap, {place: ends[place] for place in places})
        return {
            "cluster_id": cluster.cluster_id,
            "racks": {str(broker.broker): broker.rack for broker in cluster.brokers},
            "broker_configs": {
                name: _configs(admin.describe_broker_configs(broker))
                for name, broker in [("all", None), *((str(one.broker), one.broker) for one in cluster.brokers)]
            },
            "leader_epochs": leader_epochs(admin),
            "topics": {
                name: {
                    "id": topic.id,
                    "configs": _configs(admin.describe_configs(name)),
                    "partitions": {
                        str(part.index): {
                            "replicas": list(part.replicas),
                            "start": starts[name, part.index],
                            "end": ends[name, part.index],
                            "records": found[name, part.index],
                        }
                        for part in topic.partitions
                    },
                }
                for name, topic in sorted(topics.items())
            },
            "groups": {
                listing.group: {"kind": listing.kind, "offsets": committed(kafka, listing.group)}
                for listing in admin.list_groups()
            },
            "security": _security(admin),
            "transactions": transactions(bootstrap),
        }


def transactions(bootstrap: str) -> dict[str, Any]:
    """The transactional ids, and the values that a reader of committed records gets from their topic."""
    with Admin(bootstrap) as admin:
        described = [admin.describe_transaction(one.transactional_id) for one in admin.list_transactions()]
    if not described:
        return {}
    place = (TRANSFERS, 0)
    with Consumer(bootstrap, assignments=[place], isolation="committed") as consumer:
        stable, values = consumer.end_offsets([place])[place], []
        while consumer.position(*place) < stable:
            values += [_text(record.value) for record in consumer.poll(timeout=0.2)]
    return {"ids": json.loads(json.dumps([one._asdict() for one in described])), "stable": stable, "values": values}


def commit_transaction(kafka: str, described: dict[str, Any]) -> None:
    """Commit an open transaction as its producer would, with EndTxn in version 0. Only its coordinator accepts that."""
    name = described["transactional_id"].encode()
    producer = struct.pack(">qh?", described["producer_id"], described["producer_epoch"], True)
    frame = struct.pack(">hhihh", 26, 0, 1, -1, len(name)) + name + producer
    errors = [struct.unpack_from(">h", ask(place, frame), 8)[0] for place in kafka.split(",")]
    assert 0 in errors, errors


def _security(admin: Admin) -> list[str]:
    """Users, ACLs and quotas. Only examples with users have an authorizer."""
    users = [f"{user.name}: {user.mechanisms}, {user.keys} keys" for user in admin.list_users()]
    acls = [str(acl) for acl in admin.list_acls()] if users else []
    return [*users, *acls, *(f"{quota.entity}: {quota.limits}" for quota in admin.list_quotas())]


def leader_epochs(admin: Admin) -> dict[str, int]:
    """Each election raises that of its partition."""
    topics = [topic for topic in admin.describe_topics() if not topic.internal]
    return {f"{topic.name}-{part.index}": part.leader_epoch for topic in topics for part in topic.partitions}


def _configs(entries: list[Any]) -> dict[str, list[Any]]:
    """Each with its value and where that comes from; without what a broker is, such as its address."""
    return {entry.name: [entry.value, int(entry.source)] for entry in entries if not entry.read_only}


def records(bootstrap: str, ends: dict[tuple[str, int], int]) -> dict[tuple[str, int], list[list[Any]]]:
    """Every record of these partitions: offset, timestamp, key, value and headers."""
    found: dict[tuple[str, int], list[list[Any]]] = {place: [] for place in ends}
    with Consumer(bootstrap, assignments=list(ends), start="earliest") as consumer:
        while any(consumer.position(*place) < end for place, end in ends.items()):
            for record in consumer.poll(timeout=0.2):
                headers = [[name, _text(value)] for name, value in record.headers]
                row = [record.offset, record.timestamp, _text(record.key), _text(record.value), headers]
                found[record.topic, record.partition].append(row)
    return found


def _text(data: bytes | None) -> str | dict[str, str] | None:
    if data is None:
        return None
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(data).decode()}


def committed(kafka: str, group: str) -> dict[str, list[Any]]:
    """The offsets of a group with the texts that clients stored beside them, which only Kafka's clients can read."""
    from confluent_kafka import ConsumerGroupTopicPartitions
    from confluent_kafka.admin import AdminClient

    client = AdminClient({"bootstrap.servers": kafka})
    asked = client.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
    partitions = asked[group].result(timeout=20).topic_partitions
    return {f"{one.topic}-{one.partition}": [one.offset, one.metadata or ""] for one in sorted(partitions)}


# --- A produce request of an idempotent producer, byte for byte ---


def ask(place: str, frame: bytes) -> bytes:
    """Send a request to the Kafka port of a broker; its answer."""
    host, _, port = place.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=20) as connection, connection.makefile("rwb") as stream:
        stream.write(struct.pack(">i", len(frame)) + frame)
        stream.flush()
        [size] = struct.unpack(">i", stream.read(4))
        return stream.read(size)


def produce_again(bootstrap: str, topic: str, frame: bytes) -> list[int]:
    """Send a request to produce to partition 0 of `topic`, in version 7; the error code and the offset."""
    with Admin(bootstrap) as admin:
        [described] = admin.describe_topics([topic])
        brokers = {broker.broker: broker for broker in admin.describe_cluster().brokers}
    [place] = brokers[described.partitions[0].leader].listeners.values()
    answer = ask(place, frame)
    # correlation id, number of topics, name, number of partitions, index; then what is wanted
    return list(struct.unpack_from(">hq", answer, 4 + 4 + 2 + len(topic) + 4 + 4))
