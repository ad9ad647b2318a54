"""Brokers repeat their requests while the controllers are slow. The repetitions must not delay other decisions."""

from __future__ import annotations

from barnabas.actors.controller.producer_ids import BLOCK
from barnabas.actors.messages.produce import GiveProducerId
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import MS, NODES, Cluster


def test_repeated_requests_for_producer_ids_do_not_pile_up_in_the_write_queue():
    cluster = Cluster(shape=Shape(combined=False)).begin()
    world, controllers = cluster.world, cluster.machines.controllers.values()
    usual = world.flush_time
    world.flush_time = lambda host: 500 * MS if host.name in controllers else usual(host)
    for name in NODES:
        world.tell(name, "broker", GiveProducerId(1))
    cluster.run(3_000)
    world.flush_time = usual
    cluster.run(2_000)
    image = cluster.broker("b1").metadata.image
    # A repetition that comes during the commit of the first request is a decision of its own.
    assert len(NODES) * BLOCK <= image.next_producer_id <= 2 * len(NODES) * BLOCK
    cluster.produced()
