"""Configurations that options and variables change are checked like cluster files."""

from contextlib import suppress

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.actors.metadata.broker_config_table import TABLE
from barnabas.cluster.config.loading import ClusterConfig, ConfigError, local
from barnabas.cluster.config.overrides import with_broker_configs, with_kafka_ports


def test_broker_configs_are_text_or_python_values():
    config = with_broker_configs(
        local(), {"num.partitions": " 6", "auto.create.topics.enable": "FALSE", "log.retention.ms": -1}
    )
    assert (config.topic_defaults.partitions, config.topic_defaults.retention_ms) == (6, -1)
    assert config.broker.auto_create_topics_enable is False


@pytest.mark.parametrize(
    ("configs", "sentence"),
    [
        ({"num.partitions": "0"}, "`num.partitions` is '0', expected a whole number from 1"),
        ({"default.replication.factor": 4}, "is 4, expected at most 3"),
        ({"colour": ""}, "unknown broker config `colour`, expected a name that Apache Kafka has"),
    ],
)
def test_a_wrong_broker_config_is_refused(configs, sentence):
    with pytest.raises(ConfigError, match=sentence):
        with_broker_configs(local(), configs)


@given(st.sampled_from(sorted(TABLE)), st.text() | st.integers() | st.integers().map(str) | st.floats())
def test_a_value_is_refused_or_gives_a_configuration_that_nodes_can_read(name, value):
    with suppress(ConfigError):
        config = with_broker_configs(local(), {name: value})
        assert msgspec.json.decode(msgspec.json.encode(config), type=ClusterConfig) == config


def test_each_node_gets_the_next_kafka_port():
    assert [node.kafka_endpoint.port for node in with_kafka_ports(local(), 9092).nodes] == [9092, 9093, 9094]
