"""A node says at which step of its start it is."""

from barnabas.cluster.node.start_progress import starting
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import Cluster


def test_a_controller_without_a_broker_has_started_when_it_has_read_the_metadata_log():
    cluster = Cluster(shape=Shape(combined=False))
    cluster.machines.start()
    node = cluster.world.hosts["k1"].node
    assert starting(node) == "it reads the metadata log"
    cluster.until(lambda: starting(node) is None)
