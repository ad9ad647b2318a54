"""A node may have the id 0: no part takes this id for "nobody" or "all"."""

import json
from contextlib import suppress

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from barnabas import Cluster
from barnabas.cli import main
from barnabas.cli.dashboard.keys import Action, ViewState, press
from barnabas.cluster.config.loading import ConfigError, parse
from barnabas.cluster.config.overrides import for_chaos, with_kafka_ports
from barnabas.cluster.directory.process_registry import living, supervisor_of
from barnabas.cluster.launch.readiness import await_metadata, catch_up
from barnabas.simulation.run import LEAST_WORK, Options, simulate
from barnabas.simulation.swarm import Shape
from support.real_clusters import eventually
from support.seeds import further

FROM_ZERO = parse("".join(f"[[node]]\nid = {node}\n" for node in range(3)))


@pytest.mark.long
def test_node_0_leads_dies_and_returns_and_commands_reach_only_this_node(capsys):
    def run(*words):
        assert main.main([*words, "--data", str(cluster.directory)]) == 0
        return capsys.readouterr().out

    def partition():
        for _ in range(30):  # librdkafka may give the request to a broker that has just died, and leaves it there
            with suppress(KafkaException):
                return admin.list_topics("orders", 2).topics["orders"].partitions[0]
        pytest.fail("no broker describes the topic")

    def write():
        producer.produce("orders", b"x", on_delivery=lambda error, sent: offsets.append(error or sent.offset()))
        assert producer.flush(60) == 0

    offsets = []
    with Cluster(config=for_chaos(FROM_ZERO)) as cluster:
        assert [process.node for process in living(cluster.directory)] == [0, 1, 2]
        assert supervisor_of(cluster.directory) is None
        admin, producer = (kind({"bootstrap.servers": cluster.kafka}) for kind in (AdminClient, Producer))
        admin.create_topics([NewTopic("orders", 1, replica_assignment=[[0, 1, 2]])])["orders"].result(60)
        write()
        assert partition().leader == 0

        run("broker", "alter", "0", "--config", "log.retention.check.interval.ms=7000")
        with cluster.admin() as native:
            catch_up(native)
            await_metadata(native)
        for broker, value in (("0", "7000"), ("1", "300000")):
            [configs] = admin.describe_configs([ConfigResource("broker", broker)]).values()
            assert configs.result(60)["log.retention.check.interval.ms"].value == value
        with cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", node=0) as fault:
            write()
            assert fault.hits == 1
        assert run("chaos", "cut", "1", "0") == "messages from node 1 no longer reach node 0\n"
        run("chaos", "heal")

        assert run("chaos", "kill", "0").startswith("node 0 was killed")
        assert [process.node for process in living(cluster.directory)] == [1, 2]
        write()
        cluster.restart(0)
        cluster.await_isr("orders")
        cluster.kill(1)  # now the majority of the controllers needs node 0
        assert eventually(lambda: partition().leader in (0, 2), 60)
        write()
        assert {json.loads(line)["node"] for line in run("events", "--node", "0", "--json").splitlines()} == {0}

        consumer = Consumer({"bootstrap.servers": cluster.kafka, "group.id": "g"})
        consumer.assign([TopicPartition("orders", 0, 0)])
        assert [record.offset() for record in consumer.consume(4, 60)] == offsets == [0, 1, 2, 3]
        consumer.close()


@pytest.mark.parametrize("seed", [1, *further(2, 3)])
def test_simulated_nodes_from_0_keep_their_promises(seed):
    shape = Shape(first_id=0, partitions=3, producers=1, unsafe_producers=0, consumers=1, combined=seed != 2)
    report = simulate(seed, 8, Options(shape=shape, workloads=() if seed == 1 else ("groups", "changes")))
    assert report.violations == []
    assert report.faults and report.acknowledged >= LEAST_WORK


def test_a_cluster_that_may_return_to_an_earlier_release_has_no_node_0():
    with pytest.raises(ConfigError, match="expected another id while `level` is 1"):
        parse("[cluster]\nlevel = 1\n[[node]]\nid = 0\n")


def test_node_0_gets_the_first_of_the_fixed_ports():
    assert [node.kafka_endpoint.port for node in with_kafka_ports(FROM_ZERO, 9092).nodes] == [9092, 9093, 9094]


@pytest.mark.parametrize(("keys", "action"), [("k", None), ("0k", Action("kill", 0)), ("nk", Action("kill", 0))])
def test_the_dashboard_kills_node_0_only_if_it_was_chosen(keys, action):
    looking = ViewState()
    for key in keys:
        looking, done = press(looking, key, [0, 1, 2], local=True)
    assert done == action
