"""`like = "kafka"` changes defaults only, from each place where a user can say it."""

import pytest

from barnabas import Cluster
from barnabas.cli import main
from barnabas.cli.common.cluster_options import named_config, with_options
from barnabas.cluster.config.broker_configs import LIKE_KAFKA_DEFAULTS, static_configs, with_like
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.config.overrides import with_broker_configs
from barnabas.cluster.directory.layout import FormattedCluster
from barnabas.cluster.node.assembly import group_settings

NODES = "\n[[node]]\nid = 1\n[[node]]\nid = 2\n[[node]]\nid = 3\n"
LIKE = '[cluster]\nlike = "kafka"\n'


def test_the_actors_get_the_defaults_of_kafka():
    config = parse(LIKE + NODES)
    groups = group_settings(FormattedCluster("", config, {}))
    assert (groups.min_session_ms, groups.join_delay_ms, groups.assignment_interval_ms) == (6_000, 3_000, 1_000)
    assert (groups.session_ms, groups.heartbeat_ms) == (45_000, 5_000)
    assert (config.replication, config.min_insync, config.timing.replica_lag_ms) == (1, 1, 30_000)
    spelled_out = static_configs(with_broker_configs(local(), LIKE_KAFKA_DEFAULTS))
    assert spelled_out.items() <= static_configs(config).items()


def test_the_switch_is_the_same_for_a_file_and_an_object_and_can_be_undone():
    assert with_like(local(), "kafka") == parse(LIKE + NODES) == parse(NODES, like="kafka")
    assert with_like(parse(LIKE + NODES), "barnabas") == parse(LIKE + NODES, like="barnabas") == local()


@pytest.mark.parametrize("command", [["up"], ["run"]])
def test_a_value_of_the_file_stays_even_if_it_is_the_default_of_barnabas(tmp_path, command):
    path = tmp_path / "c.toml"
    path.write_text("[topic_defaults]\nmin_insync = 2\n[broker]\ngroup.min.session.timeout.ms = 100" + NODES)
    named = [str(path)] if command == ["up"] else ["--config", str(path), "--", "true"]
    arguments = main.parser().parse_args([*command, "--like", "kafka", *named])
    config = with_options(named_config(arguments), arguments)
    assert (config.cluster.like, config.topic_defaults.min_insync, config.replication) == ("kafka", 2, 1)
    assert static_configs(config)["group.min.session.timeout.ms"] == "100"


def test_another_name_is_refused():
    with pytest.raises(ConfigError, match=r'line 2: `like` in .* expected "barnabas" or "kafka"'):
        parse('[cluster]\nlike = "redpanda"' + NODES)
    with pytest.raises((TypeError, ValueError), match="like"):
        Cluster(like="Kafka")
