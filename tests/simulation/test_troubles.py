"""A node that runs but cannot work gives way to better ones, and only to better ones. All on simulated time."""

from __future__ import annotations

from itertools import permutations
from types import SimpleNamespace

import pytest

from barnabas.actors.clients.commands import AlterCluster, QueryBroker
from barnabas.actors.controller.troubles import RETURN_MS, Troubles
from barnabas.actors.events.controller import (
    BrokerFencedEvent,
    IsrChanged,
    NodeInTrouble,
    NodeRecovered,
    PartitionLeaderChanged,
    QuorumLeaderElected,
    QuorumLeaderResigned,
)
from barnabas.actors.messages.admin import ControllersProbed, DescribeLogs
from barnabas.cluster.monitoring import health
from barnabas.simulation import lasting_faults
from barnabas.simulation.network import NEVER, HostileNetwork, NetworkRates, both_ways
from barnabas.simulation.run import Options, simulate
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import MS, NODES, Cluster, lost

SEPARATE = Shape(combined=False)
LIGHT = Shape(combined=False, partitions=3, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=150)


def write(cluster: Cluster, seconds: int) -> None:
    for _ in range(5 * seconds):
        cluster.produce()
        cluster.run(200)


def hang(cluster: Cluster, name: str) -> None:
    cluster.world.hosts[name].hung_until = NEVER


def slow(cluster: Cluster, names: list[str], least_ms: int, most_ms: int) -> None:
    usual, random = cluster.world.flush_time, cluster.world.random("slow")
    cluster.world.flush_time = lambda host: (
        random.randint(least_ms, most_ms) * MS if host.name in names else usual(host)
    )


def stutter(cluster: Cluster, name: str, seconds: int) -> None:
    """Each write blocks the loop for 1.2 s, which is too short for any timeout."""
    for at_ms in range(0, seconds * 1000, 1_250):
        cluster.world.at(at_ms * MS, lambda: cluster.world.pause(name, 1_200 * MS))


def cut(cluster: Cluster, names: list[str]) -> HostileNetwork:
    network = cluster.world.network = HostileNetwork(NetworkRates(), cluster.world)
    for name in names:
        network.cut(both_ways([name], [other for other in NODES if other != name]), NEVER)
    return network


def named(cluster: Cluster) -> set[tuple[str, str]]:
    return {(f"b{event.node}", event.kind) for event in cluster.told(NodeInTrouble)}


def elections(cluster: Cluster) -> int:
    return len(cluster.told(PartitionLeaderChanged)) + len(cluster.told(QuorumLeaderElected))


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("victim", [Cluster.leader, lambda cluster: cluster.followers()[0]], ids=["leader", "follower"])
def test_writes_go_on_beside_a_hung_disk(seed, victim):
    cluster = Cluster(seed).begin()
    cluster.produced()
    name = victim(cluster)
    hang(cluster, name)
    cluster.produced(limit_ms=5_500)
    assert cluster.produced(20) < 500
    assert named(cluster) == {(name, "disk")}
    assert not lost(cluster)


@pytest.mark.parametrize("durability", ["fsync", "os"])
@pytest.mark.long
def test_a_broker_with_slow_flushes_stays_out_and_leads_again_when_it_has_been_well_for_a_while(durability):
    cluster = Cluster(durability=durability).begin()
    first = cluster.leader()
    slow(cluster, names := [first], 2_000, 2_000)
    write(cluster, 15)
    successor, before = cluster.leader(), len(cluster.events)
    assert successor != first and cluster.produced(20) < 500
    cluster.run(2 * RETURN_MS)  # also without writes
    assert cluster.events[before:] == [] and len(cluster.isr(successor)) == 2
    names.clear()
    cluster.until(cluster.whole, 10_000)
    assert [event.node for event in cluster.told(NodeRecovered)] == [int(first[1:])]
    assert cluster.until(lambda: cluster.leader() == first, 2 * RETURN_MS) > RETURN_MS - 2_000
    assert not lost(cluster)


@pytest.mark.long
def test_a_node_whose_loop_stalls_again_and_again_loses_both_of_its_roles():
    cluster = Cluster().begin()
    for role in (Cluster.active, Cluster.leader):
        name = role(cluster)
        stutter(cluster, name, 12)
        write(cluster, 10)
        assert role(cluster) != name and (name, "loop") in named(cluster)
        write(cluster, 35)
    assert not lost(cluster)


def test_an_active_controller_with_a_hung_disk_resigns_and_is_still_named():
    cluster = Cluster().begin()
    name = cluster.active()
    hang(cluster, name)
    write(cluster, 8)
    assert cluster.active() not in (name, "nowhere")
    assert [event.cause for event in cluster.told(QuorumLeaderResigned)] == [
        f"the disk of node {name[1]} hangs or is slow"
    ]
    assert [trouble.node for trouble in cluster.broker(cluster.active()).lifecycle.troubles] == [int(name[1])]


@pytest.mark.parametrize("durability", ["fsync", "os"])
@pytest.mark.parametrize(("least_ms", "most_ms"), [(2_000, 2_000), (300, 4_000), (10**6, 10**6)])
@pytest.mark.long
def test_no_leader_changes_while_all_disks_are_slow_alike(durability, least_ms, most_ms):
    cluster = Cluster(durability=durability).begin()
    before = elections(cluster)
    slow(cluster, NODES, least_ms, most_ms)
    write(cluster, 120)
    assert elections(cluster) == before
    assert named(cluster) == {(name, "disk") for name in NODES}


def test_a_leader_without_enough_better_replicas_keeps_its_role():
    cluster = Cluster(shape=SEPARATE).begin()
    leader = cluster.leader()
    cluster.world.crash(cluster.followers()[0])
    slow(cluster, [leader], 2_000, 2_000)
    write(cluster, 20)
    assert cluster.leader() == leader and len(cluster.isr(leader)) == 2 and cluster.acked


def test_a_slow_broker_joins_again_where_it_is_needed():
    cluster = Cluster(shape=SEPARATE).begin()
    sick, other = cluster.followers()
    slow(cluster, [sick], 2_000, 2_000)
    write(cluster, 10)
    assert int(sick[1]) not in cluster.isr(cluster.leader())
    cluster.world.crash(other)
    cluster.produced(limit_ms=30_000)


def test_a_restarted_slow_broker_joins_again_beside_one_that_is_as_slow():
    cluster = Cluster(shape=SEPARATE).begin()
    names = cluster.followers()
    slow(cluster, names, 1_500, 1_500)
    write(cluster, 8)
    cluster.world.crash(names[0])
    write(cluster, 3)
    cluster.world.start(names[0])
    write(cluster, 30)
    assert cluster.whole() and cluster.broker(names[0]).catching_up() == 0


@pytest.mark.parametrize("name", NODES)  # one has the active controller, which resigns
def test_a_replaced_broker_does_not_join_an_idle_partition_again(name):
    cluster = Cluster().begin()
    cluster.made = False
    cluster.world.tell("admin", "admin", AlterCluster.create_topic("i", "idle", 6, 3, {"min.insync.replicas": "2"}))
    cluster.until(lambda: cluster.made)
    cluster.run(1_000)
    before = len(cluster.told(IsrChanged))
    hang(cluster, name)
    write(cluster, 10)
    assert [len(event.isr) for event in cluster.told(IsrChanged)[before:]] == [2] * 7


def probe_controllers(cluster: Cluster, within_ms: int) -> ControllersProbed:
    answers = []
    cluster.answered = lambda token, answer: answers.append(answer)
    query = QueryBroker("probe", lambda number: DescribeLogs(number, [], controllers_ms=2_000), broker=1)
    cluster.world.tell("admin", "admin", query)
    cluster.until(lambda: bool(answers), within_ms)
    return answers[0].controllers


@pytest.mark.parametrize("places", [[], [0], [1], [2], [0, 1], [0, 2], [1, 2], [0, 1, 2]], ids=str)
def test_a_probe_finds_the_idle_controllers_whose_disks_hang(places):
    cluster = Cluster(shape=SEPARATE).begin()
    cluster.run(5_000)
    voters, usual = cluster.broker("b1").image.voters, cluster.broker("b1").controllers.endpoints
    hung = [voters[place] for place in places]
    for voter in hung:
        hang(cluster, usual[voter])
    for _ in range(3):  # also behind the flush of an earlier probe
        found = probe_controllers(cluster, 2_200 if hung else 200)
        assert (found.silent, found.down, found.majority) == (hung, [], len(hung) < 2)
    if found.majority:
        cluster.produced()


def test_a_probe_finds_controllers_that_cannot_reach_each_other():
    cluster = Cluster(shape=SEPARATE).begin()
    hosts = cluster.broker("b1").controllers.endpoints.values()
    network = cut(cluster, [])
    network.cut(list(permutations(hosts, 2)), NEVER)
    cluster.run(2_000)
    for _ in range(5):
        assert probe_controllers(cluster, 2_200).flushed == []
    network.mend()
    cluster.produced()
    assert probe_controllers(cluster, 2_200).majority


def test_a_probe_does_not_wait_for_the_controller_of_a_fenced_node():
    cluster = Cluster().begin()
    cluster.world.crash("b3")
    cluster.run(2_000)
    assert probe_controllers(cluster, 200) == ControllersProbed([1, 2], [], [3])
    cluster.world.start("b3")
    cluster.until(cluster.whole, 10_000)
    hang(cluster, "b3")
    assert probe_controllers(cluster, 2_200) == ControllersProbed([1, 2], [3], [])


def test_a_node_is_not_ready_while_its_flush_hangs(monkeypatch):
    cluster = Cluster().begin()
    node = cluster.world.hosts["b2"].node
    monkeypatch.setattr(health, "now_and_wall", lambda: (node.now, node.wall))
    assert health.why_not_ready(node) == ""
    hang(cluster, "b2")
    write(cluster, 4)
    assert health.why_not_ready(node) == "a flush of the disk hangs"


@pytest.mark.parametrize("election_ms", [0, 2_650])
def test_a_new_controller_acts_on_a_death_however_long_its_election_took(election_ms):
    cluster = Cluster().begin()
    cluster.run(4_000)
    dead = cluster.active()
    for name in set(NODES) - {dead}:
        cluster.world.hosts[name].hung_until = cluster.world.now + election_ms * MS
    cluster.world.crash(dead)
    cluster.until(lambda: bool(cluster.told(BrokerFencedEvent)), 10_000)
    assert "connection refused" in cluster.told(BrokerFencedEvent)[0].cause


def test_one_pause_is_no_trouble():
    cluster = Cluster().begin()
    cluster.produce()
    cluster.world.at(1 * MS, lambda: cluster.world.pause(cluster.leader(), 8_000 * MS))
    write(cluster, 12)
    assert cluster.whole() and not named(cluster)


@pytest.mark.long
@pytest.mark.parametrize("shrunk", [False, True])
def test_a_leader_that_reaches_no_follower_gives_way(shrunk, monkeypatch):
    cluster = Cluster(shape=SEPARATE).begin()
    cluster.produced()
    first = cluster.leader()
    network = cut(cluster, [first])
    if shrunk:  # the leader is alone in the ISR before the controller looks, and the others are in the ELR
        with monkeypatch.context() as patch:
            patch.setattr(Troubles, "review", lambda self, ctx: [])
            write(cluster, 7)
        assert len(cluster.isr(first)) == 1
    cluster.produced(limit_ms=5_500)
    assert cluster.leader() != first and named(cluster) == {(first, "network")}
    before = elections(cluster)
    write(cluster, 70)
    assert elections(cluster) == before
    network.heal()
    cluster.until(lambda: cluster.leader() == first, 2 * RETURN_MS)
    assert not lost(cluster)


def test_leaders_do_not_go_round_while_no_broker_reaches_another():
    cluster = Cluster(shape=SEPARATE).begin()
    cluster.produced()
    before, network = elections(cluster), cut(cluster, NODES)
    write(cluster, 90)
    assert elections(cluster) - before <= 2
    network.heal()
    cluster.produced(limit_ms=10_000)
    assert not lost(cluster)


@pytest.mark.heavy
@pytest.mark.parametrize("hung_disk", [True, False])
def test_the_simulator_notices_a_broker_that_does_not_give_way(hung_disk, monkeypatch):
    fault = lasting_faults.LastingFault("b1", hung_disk)
    monkeypatch.setattr(lasting_faults.LastingFault, "draw", lambda brokers, random: fault)
    options = Options(shape=LIGHT, workloads=(), weights={}, converge_s=20)
    report = simulate(1, 2, options)
    assert report.violations == [] and report.premises["L11"] == 1
    monkeypatch.setattr(Troubles, "review", lambda self, ctx: [])
    assert simulate(1, 2, options).violations[0].startswith("L11")


@pytest.mark.long
def test_the_end_of_a_lasting_fault_starts_no_member_that_its_group_has_no_room_for(monkeypatch):
    fault = lasting_faults.LastingFault("b1", hung_disk=True)
    monkeypatch.setattr(lasting_faults.LastingFault, "draw", lambda brokers, random: fault)
    figures = {"groups": {"members": 2, "classic": 0, "max_members": 1}}
    report = simulate(1, 2, Options(shape=LIGHT, workloads=("groups",), figures=figures, weights={}, converge_s=10))
    assert report.violations == [] and report.premises["L11"] == 1


@pytest.mark.parametrize(("min_insync", "leads"), [(1, True), (1, False), (2, True), (2, False)])
@pytest.mark.parametrize("written", [False, True])
def test_the_simulator_lets_a_cut_off_broker_stay_in_sync_only_where_nothing_is_written(min_insync, leads, written):
    cluster = Cluster(shape=SEPARATE, min_insync=min_insync).begin()
    cluster.produced()
    cluster.run(500)
    fault = lasting_faults.LastingFault(cluster.leader() if leads else cluster.followers()[0], hung_disk=False)

    def accepted() -> bool:
        image = cluster.broker(fault.broker).image
        metadata = SimpleNamespace(partitions=image.partitions, min_insync=dict.fromkeys(image.partitions, min_insync))
        return fault.is_overcome(metadata, fault.unaffected(metadata, cluster.world))

    cut(cluster, [fault.broker])
    if written:
        cluster.produce()
    cluster.run(1_000)  # the cluster has not reacted yet
    must_react = written or (leads and min_insync > 1)
    assert accepted() != must_react
    cluster.run(8_000)
    assert accepted() and cluster.whole() != must_react
    cluster.produced(limit_ms=8_000)
