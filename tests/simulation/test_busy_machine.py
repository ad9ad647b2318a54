"""A cluster whose processes wait for the processor keeps its leaders, and still replaces the dead ones.

The load is simulated by pauses: each node runs for a moment, and then waits for a random time.
"""

from __future__ import annotations

import pytest

from barnabas.actors.lateness import MAX_SLACK_MS, WINDOW_S, Lateness
from support.worlds.cluster_world import MS, NODES, Cluster, lost


def overload(cluster: Cluster, seconds: int, longest_wait_ms: int) -> None:
    """Run under a load that grows during the first 15 s."""
    world = cluster.world
    for name in NODES:
        random, at = world.random(f"load/{name}"), 0
        while at < seconds * 1000 - longest_wait_ms:
            wait = random.randint(0, min(longest_wait_ms, 300 + longest_wait_ms * at // 15_000))
            world.at(at * MS, lambda name=name, wait=wait: world.pause(name, wait * MS))
            at += wait + random.randint(5, 50)
    for _ in range(seconds):
        cluster.produce()
        cluster.run(1000)


def changes(cluster: Cluster) -> list[str]:
    kinds = ("QuorumLeader", "BrokerFenced", "Isr")
    return [f"{each.sentence()}: {each.cause}" for each in cluster.events if type(each).__name__.startswith(kinds)]


@pytest.mark.long
@pytest.mark.parametrize(("seed", "longest_wait_ms"), [(1, 600), (2, 1500), (3, 2000)])
def test_late_timers_change_no_controller_no_leader_and_no_isr(seed, longest_wait_ms):
    cluster = Cluster(seed).begin()
    cluster.produced()
    before = changes(cluster)
    overload(cluster, 60, longest_wait_ms)
    assert changes(cluster) == before
    cluster.until(lambda: len(cluster.acked) == cluster.number)
    assert not lost(cluster)


def test_one_stall_of_the_whole_machine_changes_nothing():
    cluster = Cluster().begin()
    before = changes(cluster)
    for place, name in enumerate(sorted(NODES, key=lambda name: name == cluster.active())):
        cluster.world.pause(name, (4_000 + 50 * place) * MS)
    cluster.run(8_000)
    assert changes(cluster) == before


@pytest.mark.parametrize("victim", [Cluster.active, Cluster.leader])
@pytest.mark.parametrize(("killed", "within_ms"), [(True, 250), (False, 3_500 + MAX_SLACK_MS)])
def test_long_timeouts_delay_only_the_failover_of_a_silent_node(victim, killed, within_ms):
    cluster = Cluster().begin()
    overload(cluster, 20, 1500)
    cluster.produced()
    assert all(cluster.world.hosts[name].node.lateness.slack_ms > 3_000 for name in NODES)
    if killed:
        cluster.world.crash(victim(cluster))
    else:
        cluster.world.pause(victim(cluster), 60_000 * MS)
    cluster.produced(limit_ms=within_ms)


def test_one_pause_brings_no_slack_and_slack_ends_after_the_load():
    lateness = Lateness()
    lateness.timer_fired(0, 2_000)
    lateness.timer_fired(100, 2_000)
    assert lateness.slack_ms == 0
    lateness.timer_fired(3_000, 3_200)
    assert lateness.slack_ms == 800
    calm = 4_000 + WINDOW_S * 1000
    lateness.timer_fired(calm, calm + 1)
    assert lateness.slack_ms == 0
