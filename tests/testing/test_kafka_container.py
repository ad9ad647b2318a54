"""`KafkaContainer` answers the calls that suites make to the class of testcontainers."""

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from barnabas.cluster.config.addresses import Endpoint, free_ports, is_taken
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.testing import KafkaContainer
from support.real_clusters import eventually


def test_a_broker_runs_from_start_to_stop_with_its_variables_and_its_port():
    [free] = free_ports([Endpoint("127.0.0.1", 0)])
    container = KafkaContainer("confluentinc/cp-kafka:7.6.0", 29093, mem_limit="1g").with_kraft()
    container.with_env("KAFKA_NUM_PARTITIONS", "3").with_env("KAFKA_HEAP_OPTS", "").with_bind_ports(29093, free.port)
    with pytest.warns(RuntimeWarning, match="ignores KAFKA_HEAP_OPTS$"):
        container.start(timeout=60)
    with container:
        assert (container.get_container_host_ip(), container.get_exposed_port(29093)) == free
        admin = AdminClient({"bootstrap.servers": container.get_bootstrap_server()})
        admin.create_topics([NewTopic("orders")])["orders"].result(60)
        assert eventually(lambda: len(admin.list_topics("orders", 60).topics["orders"].partitions) == 3)
    assert not is_taken(free)
    with pytest.raises(ClusterRefused, match="not running"):
        container.get_bootstrap_server()


def test_what_the_broker_cannot_do_is_refused():
    with pytest.raises(TypeError, match="key"):
        KafkaContainer().with_env(5, "x")
    with pytest.raises(ValueError, match="supports only 'PLAINTEXT'"):
        KafkaContainer(security_protocol="SASL_SSL")
    with pytest.raises(ValueError, match="port 2181 is not exposed, expected 9093"):
        KafkaContainer().get_exposed_port(2181)
