"""One of three controllers goes on alone, with metadata that lacks the last changes. Brokers have their own hosts."""

from __future__ import annotations

from itertools import permutations

import pytest

from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.controller.controller import Controller
from barnabas.actors.quorum.voters import Voter
from barnabas.cluster.launch.quorum_recovery import recovered_image, replace_metadata
from barnabas.simulation.network import HostileNetwork, NetworkRates
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import NODES, Cluster, lost

LOST = ("k2", "k3")


class Recovered(Cluster):
    """k1 has missed the topic `late`, and that only the last `min_insync` brokers have all records of `orders`."""

    def __init__(self, *, durability: str = "fsync", min_insync: int = 1, still_running: str = "") -> None:
        super().__init__(durability=durability, shape=Shape(combined=False), min_insync=min_insync)
        self.begin().produced(3)
        surviving = self.controller("k1").image
        self.world.crash("k1")
        self.made = False
        self.world.tell("admin", "admin", AlterCluster.create_topic("t", "late", 1, 3, {}))
        self.until(lambda: self.made and all(self.disk(name).list("late-0") for name in NODES), 10_000)
        for name in NODES[:-min_insync]:
            self.world.crash(name)
            self.produced(3, 10_000)
        for name in sorted({*NODES[-min_insync:], *LOST} - {still_running}):
            self.world.crash(name)
        self.image = recovered_image(surviving, {1: Voter("k1", self.machines.directory_id("k1"), "k1")})
        replace_metadata(self.disk("k1"), self.image)

    def controller(self, name: str) -> Controller:
        node = self.world.hosts[name].node
        assert node is not None, f"{name} has ended"
        controller = node.actors["controller"]
        assert isinstance(controller, Controller)
        return controller

    def start(self, *names: str, apart_ms: int = 0) -> None:
        for name in names:
            self.world.start(name)
            self.run(apart_ms)

    def check_records(self) -> None:
        self.until(self.whole, 20_000)
        self.produced(3, 10_000)
        assert lost(self) == []


@pytest.mark.parametrize("order", [*permutations(NODES)][::2], ids="-".join)
def test_the_longest_log_wins_in_whatever_order_the_brokers_return(order: tuple[str, ...]) -> None:
    cluster = Recovered()
    cluster.start("k1", *order, apart_ms=1_000)
    cluster.check_records()


@pytest.mark.parametrize("winner_dies", [False, True])
def test_an_empty_disk_does_not_let_a_short_log_lead(winner_dies: bool) -> None:
    cluster = Recovered(min_insync=2)
    cluster.disk("b2").wipe()
    cluster.machines.reformat("b2")
    cluster.start("k1", "b1", "b2", apart_ms=1_000)
    cluster.start("b3")
    if winner_dies:
        cluster.until(lambda: any(state.leader == 3 for state in cluster.controller("k1").image.partitions.values()))
        cluster.world.crash("b3")
        cluster.run(2_000)
        cluster.start("b3")
    cluster.check_records()


def test_a_log_that_proves_nothing_after_a_reboot_still_wins_if_it_is_the_longest() -> None:
    cluster = Recovered(durability="os")
    cluster.machines.reboot("b3")
    cluster.start("k1", "b3", "b2", "b1", apart_ms=1_000)
    cluster.check_records()


def test_a_broker_that_was_not_stopped_ends_before_it_deletes_a_log() -> None:
    cluster = Recovered(still_running="b3")
    cluster.start("k1")
    cluster.run(2_000)
    assert cluster.disk("b3").list("late-0")
    assert "start it again" in str(cluster.world.hosts["b3"].stopped)
    cluster.start(*NODES)
    cluster.check_records()


def test_lost_voters_that_return_and_elect_a_leader_become_observers() -> None:
    cluster = Recovered()
    cluster.world.network = network = HostileNetwork(NetworkRates(), cluster.world)
    network.cut([link for name in LOST for link in permutations(("k1", name))], cluster.world.now + 5_000_000)
    cluster.start("k1", *LOST)
    cluster.until(lambda: any(cluster.controller(name).active for name in LOST))
    cluster.until(lambda: all(cluster.controller(name).image.recovered_at >= 0 for name in LOST), 10_000)
    assert [cluster.controller(name).raft.votes for name in ("k1", *LOST)] == [True, False, False]
    cluster.start(*NODES)
    cluster.check_records()


def test_lost_voters_that_have_heard_of_the_recovery_elect_no_leader() -> None:
    """A leader in a higher epoch would demand that the survivor truncates committed records."""
    cluster = Recovered()
    cluster.start("k1", *LOST)
    cluster.until(lambda: any(cluster.controller(name).raft.epoch >= cluster.image.controller_epoch for name in LOST))
    cluster.world.crash("k1")
    cluster.run(10_000)
    assert not any(cluster.controller(name).raft.leading for name in LOST)
