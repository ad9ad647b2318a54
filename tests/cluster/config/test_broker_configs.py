"""The table of broker configs, and the way of each value from a file or an option to the settings of the actors."""

import runpy
from pathlib import Path

import msgspec
import pytest

from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.metadata.broker_config_table import TABLE, Verdict
from barnabas.cluster.config.broker_configs import default_topic_configs, static_configs, with_topic_defaults
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.config.overrides import with_broker_configs
from barnabas.cluster.directory.layout import FormattedCluster, read_formatted, write_formatted
from barnabas.cluster.node.assembly import group_settings

TOOL = runpy.run_path(str(Path(__file__).resolve().parents[3] / "tools" / "broker_configs.py"))
NODE = "\n[[node]]\nid = 1\n"


def topic_defaults(configs: dict[str, object]) -> dict[str, str]:
    return default_topic_configs(with_broker_configs(local(), configs))


def test_the_table_has_every_config_of_kafka_with_its_type_and_default():
    assert len(TOOL["recorded"]()) > 400
    assert TOOL["problems"]() == []


def test_every_default_of_kafka_is_accepted_alone_and_together():
    defaults = {name: text or "" for name, (_, text, _) in TOOL["recorded"]().items() if not TABLE[name].node}
    for name, text in defaults.items():
        with_broker_configs(local(1), {name: text})
    config = with_broker_configs(local(1), defaults)
    assert default_topic_configs(config)["retention.ms"] == "604800000"
    assert parse("[broker]\nmax.connections = 2147483647\nqueued.max.request.bytes = -1" + NODE).broker == (
        with_broker_configs(local(1), {"max.connections": "2147483647", "queued.max.request.bytes": "-1"}).broker
    )


def test_the_table_has_the_defaults_of_the_actors():
    config = local()
    assert all(TABLE[name].default == value for name, value in static_configs(config).items())
    settings = group_settings(FormattedCluster("", config, {}))
    assert settings.sized(settings.classic_group_size).max_members == GroupCoordinatorSettings().max_members
    assert msgspec.structs.replace(settings, classic_group_size=None, consumer_group_size=None) == (
        GroupCoordinatorSettings()
    )


def test_no_config_about_places_retention_or_access_is_harmless():
    words = (
        "ssl",
        "sasl",
        "acl",
        "auth",
        "security",
        "listener",
        ".dir.",
        "dirs",
        "retention",
        "connections",
        "policy",
    )
    harmless = [name for name, row in TABLE.items() if row.verdict is Verdict.HARMLESS]
    assert sorted(name for name in harmless if any(word in name for word in words)) == [
        "alter.log.dirs.replication.quota.window.num",
        "alter.log.dirs.replication.quota.window.size.seconds",
        "early.start.listeners",
        "log.dir.failure.timeout.ms",
        "log.local.retention.bytes",  # only with tiered storage, which is refused
        "log.local.retention.ms",
        "num.replica.alter.log.dirs.threads",
        "offsets.retention.check.interval.ms",
        "remote.log.metadata.manager.listener.name",
        "replica.alter.log.dirs.io.max.bytes.per.second",
        "zookeeper.set.acl",
    ]


@pytest.mark.parametrize(
    ("configs", "name", "value"),
    [
        ({"log.retention.hours": "-1"}, "retention.ms", "-1"),
        ({"log.retention.minutes": -5}, "retention.ms", "-1"),
        ({"log.retention.ms": "-2"}, "retention.ms", "-1"),
        ({"log.retention.hours": 2}, "retention.ms", "7200000"),
        ({"log.retention.minutes": 2, "log.retention.hours": 1}, "retention.ms", "120000"),
        ({"log.retention.ms": -1, "log.retention.minutes": 2}, "retention.ms", "-1"),
        ({"log.retention.ms": "", "log.retention.hours": -1}, "retention.ms", "-1"),
        ({"log.roll.hours": 1}, "segment.ms", "3600000"),
        ({"log.segment.bytes": 1 << 20}, "segment.bytes", "1048576"),
        ({"log.cleanup.policy": " compact, delete"}, "cleanup.policy", "compact,delete"),
        ({"log.cleanup.policy": ["compact"]}, "cleanup.policy", "compact"),
        ({"log.cleaner.delete.retention.ms": 5}, "delete.retention.ms", "5"),
        ({"log.message.timestamp.type": "LogAppendTime"}, "message.timestamp.type", "LogAppendTime"),
        ({"log.message.timestamp.difference.max.ms": 9}, "message.timestamp.before.max.ms", "9"),
        ({"unclean.leader.election.enable": True}, "unclean.leader.election.enable", "true"),
    ],
)
def test_a_default_of_topics_is_obeyed(configs, name, value):
    assert topic_defaults(configs)[name] == value


def test_the_configs_of_groups_reach_the_coordinator():
    configs = {
        "offsets.retention.minutes": 2,
        "group.initial.rebalance.delay.ms": 3,
        "group.min.session.timeout.ms": 4,
        "group.max.session.timeout.ms": 5,
        "group.max.size": 6,
        "group.consumer.max.size": 7,
        "group.consumer.heartbeat.interval.ms": 8,
        "offset.metadata.max.bytes": 9,
    }
    assert group_settings(FormattedCluster("", with_broker_configs(local(), configs), {})) == GroupCoordinatorSettings(
        retention_ms=120_000,
        join_delay_ms=3,
        min_session_ms=4,
        max_session_ms=5,
        classic_group_size=6,
        consumer_group_size=7,
        heartbeat_ms=8,
        offset_metadata_chars=9,
    )


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ('ssl.keystore.password = "hunter2"', "line 2: ssl.keystore.password is refused: certificates and keys"),
        ('security.inter.broker.protocol = "SSL"', "is refused: nodes do not log in"),
        ('listener.name.a.plain.sasl.jaas.config = "hunter2"', "is refused: a listener has its settings"),
        ('authorizer.class.name = "A"', "is 'A', expected org.apache.kafka"),
        ("max.connections.per.ip = 3", "is refused: brokers limit only"),
        ("log.cleaner.enable = false", "is refused: brokers always compact"),
        ('log.dirs = "/data"', r"line 2: `log.dirs` describes one node.*`data` in \[\[node\]\]\.$"),
        ("num.io.threads = 0", "line 2: `num.io.threads` is '0', expected a whole number from 1"),
        ('log.cleanup.policy = "keep"', "expected a list of compact and delete"),
        ('log.retention.hours = "1d"', "`log.retention.hours` is '1d', expected a whole number"),
        ("group.max.session.timeout.ms = 50", "line 2: `group.min.session.timeout.ms` is 100, expected at most"),
        ("log.retention.hours = 1\n[topic_defaults]\nretention_ms = -1", "line 2: .* repeats `retention_ms`"),
        ('log.cleanup.policy = "compact"\n[cluster]\nlevel = 1', "line 2: .* 0.2.0 would ignore it.*broker alter"),
        ("given = 1", "unknown broker config `given`"),
    ],
)
def test_a_file_is_refused_with_the_reason_and_without_a_secret(line, sentence):
    with pytest.raises(ConfigError, match=sentence) as caught:
        parse(f"[broker]\n{line}{NODE}")
    assert "hunter2" not in str(caught.value)


def test_values_that_ask_for_nothing_and_passwords_are_not_stored():
    configs = {
        "ssl.keystore.type": "jks",
        "ssl.endpoint.identification.algorithm": "",
        "zookeeper.connect": "",
        "password.encoder.secret": "hunter2",
    }
    assert with_broker_configs(local(), configs) == local()


def test_the_next_start_finds_the_configs_where_the_last_release_ignores_them(tmp_path):
    text = '[cluster]\nlike = "kafka"\n[broker]\nlog.cleanup.policy = "compact"\nnum.io.threads = 2' + NODE
    config = parse(text).with_data(str(tmp_path))
    write_formatted(FormattedCluster("", config, {}))
    assert read_formatted(tmp_path).config == config
    inside = msgspec.json.decode((tmp_path / "cluster.json").read_bytes())["config"]
    assert "like" not in inside["cluster"] and "given" not in inside["broker"]
    assert with_topic_defaults(local(1), config).broker.given == {"log.cleanup.policy": "compact"}
