"""Durations and sizes may have units on the command line and in cluster files."""

from random import Random

import pytest
from msgspec.structs import fields

from barnabas.cli.common.configs import given
from barnabas.cluster.config.loading import BrokerSettings, ConfigError, Timing, TopicDefaults, parse
from barnabas.cluster.config.units import BYTES, MILLIS, amount

NODE = "\n[[node]]\nid = 1\n"


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("retention.ms", "7d", "604800000"),
        ("retention.ms", "1.5 h", "5400000"),
        ("retention.bytes", "1GB", "1000000000"),
        ("retention.bytes", "1GiB", "1073741824"),
        ("follower.replication.throttled.rate", "2kb", "2000"),
        *(("retention.ms", text, text) for text in ("-1", "1GB", "1M", "-1d")),
        ("retention.bytes", "1m", "1m"),
        ("flush.messages", "1d", "1d"),
    ],
)
def test_the_command_line_converts_the_units_that_fit_a_config(name: str, text: str, value: str) -> None:
    assert given([f"{name}={text}"]) == {name: value}


@pytest.mark.parametrize(
    ("table", "kind"), [("topic_defaults", TopicDefaults), ("broker", BrokerSettings), ("timing", Timing)]
)
def test_every_duration_and_size_of_a_cluster_file_may_have_a_unit(table: str, kind: type) -> None:
    lines = [
        f'{field.encode_name} = "{field.default / 1000:.3f}{"s" if field.name.endswith("_ms") else "kB"}"'
        for field in fields(kind)
        if field.name.endswith(("_ms", "_bytes", "_size")) and (field.default or 0) > 0
    ]
    assert len(lines) > 3
    assert parse("\n".join((f"[{table}]", *lines, NODE))) == parse(NODE)


def test_a_cluster_file_with_a_wrong_unit_is_refused() -> None:
    with pytest.raises(ConfigError, match=r'line 2: `retention_ms` .* is "1GB"'):
        parse('[topic_defaults]\nretention_ms = "1GB"' + NODE)


def test_large_amounts_are_exact_and_stray_characters_are_refused() -> None:
    random = Random(1)
    for units in (MILLIS, BYTES) * 100:
        number, unit = random.getrandbits(60), random.choice(list(units))
        text = f"{number}.5{unit}"
        assert amount(text, units) == number * units[unit] + units[unit] // 2
        at = random.randrange(len(text))
        assert amount(text[:at] + random.choice("-,._²e") + text[at:], units) is None
