"""Topics can be created with every config of Apache Kafka, written in any way that Kafka accepts."""

from __future__ import annotations

import re
from pathlib import Path
from random import Random

import pytest

from barnabas.actors.controller.configs import topic_entries
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.admin import AlterConfigs, ConfigChange, CreateTopic, DeleteTopic
from barnabas.actors.metadata.broker_config_table import TOPIC_NAMES
from barnabas.actors.metadata.topic_configs import DEFINITIONS
from support.administered import CLIENT, Administered
from support.worlds.cluster_world import Cluster, lost

LINES = Path(__file__).with_name("kafka_topic_configs.txt").read_text().splitlines()
KAFKA = {name: rest for name, *rest in (line.split(" | ") for line in LINES if not line.startswith("#"))}


def values_of(name: str) -> tuple[list[str], list[str]]:
    """Return valid values from the smallest to the largest, and invalid ones."""
    kind, _, valid, _ = KAFKA[name]
    if name == "remote.storage.enable":
        return ["false"], ["true"]
    if kind == "BOOLEAN":
        return ["false", "true"], ["1"]
    if kind == "DOUBLE":
        return ["0.0", "1.0"], ["-0.1", "1.1"]
    if kind in ("STRING", "LIST"):
        return ["", "0:1,1:2", "*"] if ":" in valid else valid.strip("[]").split(", "), ["other"]
    limit = 2**31 if kind == "INT" else 2**63
    bounds = re.match(r"\[(-?\d+),\.\.\.,?(\d*)", valid)
    low, high = (int(bounds[1]), int(bounds[2] or limit - 1)) if bounds else (-limit, limit - 1)
    return [str(low), str(high)], [str(high + 1), "13" if name == "segment.bytes" else str(low - 1)]


def shown(name: str, value: str) -> str | ErrorCode:
    """Create one topic with the config and alter another. Return the value that both show, or their error."""
    scene = Administered()
    scene.done(CreateTopic(1, CLIENT, "altered"))
    created = scene.done(CreateTopic(2, CLIENT, "created", configs={name: value}))
    altered = scene.done(AlterConfigs(3, CLIENT, "topic", "altered", [ConfigChange(name, "set", value)]))
    assert created.error is altered.error
    if created.error is not ErrorCode.NONE:
        return created.error
    entries = [entry for topic in scene.image.topics.values() for entry in topic_entries(scene.image, topic.configs)]
    [found] = {entry.value for entry in entries if entry.name == name}
    return found


def test_names_types_and_defaults_are_those_of_kafka() -> None:
    assert DEFINITIONS.keys() ^ KAFKA.keys() == {"durability"}
    assert {row[3]: name for name, row in KAFKA.items() if row[3] != "null"} == TOPIC_NAMES
    ours = {name: (each.type.upper(), each.default) for name, each in DEFINITIONS.items()}
    other = [name for name, row in KAFKA.items() if ours[name] != (row[0], row[1].strip("[]"))]
    assert other == ["internal.segment.bytes", "min.insync.replicas"]


@pytest.mark.parametrize("name", KAFKA)
def test_a_config_is_accepted_with_its_default_smallest_and_largest_value(name: str) -> None:
    valid, invalid = values_of(name)
    for value in {*valid, KAFKA[name][1].strip("[]")} - {"null"}:
        assert shown(name, value) == shown(name, f" {value}\t") == value
    assert {shown(name, value) for value in invalid} == {ErrorCode.INVALID_CONFIG}


@pytest.mark.parametrize("end", [0, -1], ids=["smallest", "largest"])
def test_brokers_serve_a_topic_whose_configs_are_all_extreme(end: int) -> None:
    configs = {name: values_of(name)[0][end] for name in KAFKA} | {"cleanup.policy": "delete"}
    if end == 0:  # these would refuse every record
        del configs["max.message.bytes"], configs["message.timestamp.before.max.ms"]
    cluster = Cluster().begin(configs)
    cluster.produced(3)
    cluster.run(2500)
    assert cluster.whole()
    assert not lost(cluster)


@pytest.mark.parametrize(
    ("name", "written", "value"),
    [
        ("cleanup.policy", "compact, delete", "compact,delete"),
        ("cleanup.policy", "delete,delete", "delete"),
        ("cleanup.policy", " ", ""),
        ("preallocate", "False", "false"),
        ("retention.ms", " +05", "5"),
        ("min.cleanable.dirty.ratio", ".5f", "0.5"),
        ("min.cleanable.dirty.ratio", "1E-2", "0.01"),
        ("leader.replication.throttled.replicas", "0:1, 1:2", "0:1,1:2"),
    ],
)
def test_a_value_is_shown_as_kafka_shows_it(name: str, written: str, value: str) -> None:
    assert shown(name, written) == value


def test_any_text_is_refused_or_gets_a_form_that_stays() -> None:
    random = Random(1)
    pieces = [*"019+-.,:* efd_\n²", "True", "delete", "9" * 30]
    for _ in range(500):
        text = "".join(random.choices(pieces, k=random.randrange(5)))
        for definition in DEFINITIONS.values():
            value = definition.parse(text)
            assert value is None or definition.parse(value) == value


@pytest.mark.parametrize(("kind", "name"), [("topic", "orders"), ("broker", "1"), ("broker", "")])
def test_deleting_configs_that_are_not_set_is_no_error(kind: str, name: str) -> None:
    scene = Administered()
    scene.done(CreateTopic(1, CLIENT, "orders"))
    changes = [ConfigChange(config, "delete") for config in (*KAFKA, "message.format.version")]
    assert scene.done(AlterConfigs(2, CLIENT, kind, name, changes)).error is ErrorCode.NONE


def test_names_that_differ_only_in_dots_and_underscores_collide() -> None:
    scene = Administered()
    errors = [scene.done(CreateTopic(n, CLIENT, name)).error for n, name in enumerate(("a.b_c", "a_b.c", "a-b_c"))]
    assert errors == [ErrorCode.NONE, ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.NONE]
    scene.done(DeleteTopic(5, CLIENT, "a.b_c"))
    assert scene.done(CreateTopic(6, CLIENT, "a_b.c")).error is ErrorCode.NONE
