"""A broker that stops before it has registered: it has opened no log, so it must not report anything about its logs.

Its next start must report the same values to the controllers that this start would have reported. This matters most for
the boot id. An unchanged boot id proves that the page cache of the last registered start has survived, but a power
failure may lie between the two starts.
"""

from __future__ import annotations

import pytest

from barnabas.actors.broker.broker import Stop
from barnabas.actors.messages.brokers import Register
from barnabas.actors.messages.envelope import Envelope
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world import World
from barnabas.storage.checkpoint import RECOVERY_POINTS
from support.worlds.cluster_world import MS, Cluster


class Watched(Cluster):
    """Records what brokers report about themselves."""

    said: Register | None = None

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        if isinstance(envelope.body, Register):
            self.said = envelope.body

    def stop(self, name: str) -> None:
        """Send SIGTERM and wait for the end."""
        self.world.tell(name, "broker", Stop())
        self.until(lambda: self.world.hosts[name].node is None, 20_000)


def broken_off(*, clean: bool = False, power: bool, at_once: bool = False) -> tuple[Watched, str, int]:
    """Stop a broker, start it where it reaches no controller, and stop it again. Return the broker and its last
    epoch.
    """
    cluster = Watched(durability="os").begin()
    cluster.produced(20)
    cluster.run(2_000)
    victim = cluster.followers()[0]
    broker = cluster.broker(victim)
    assert broker is not None
    epoch = broker.broker_epoch
    if clean:
        cluster.stop(victim)
    elif power:
        cluster.world.power_loss(victim)
    else:
        cluster.world.crash(victim)
    if power:
        cluster.machines.reboot(victim)
    for name in {*cluster.machines.names} - {victim}:
        cluster.world.pause(name, 3_000 * MS)
    cluster.world.start(victim)
    if not at_once:
        cluster.run(200)
    cluster.stop(victim)
    cluster.said = None
    return cluster, victim, epoch


def starts_again(cluster: Watched, victim: str) -> Register:
    """Start the broker normally. Return its registration."""
    cluster.world.start(victim)
    cluster.until(lambda: cluster.said is not None, 10_000)
    assert cluster.said is not None
    cluster.until(cluster.whole, 20_000)
    return cluster.said


@pytest.mark.parametrize("power", [True, False])
def test_a_life_that_was_never_registered_does_not_vouch_for_the_one_before_it(power: bool) -> None:
    """Found by seed 97: the broker had lost power, and its replica became leader without acknowledged records."""
    cluster, victim, _ = broken_off(power=power)
    said = starts_again(cluster, victim)
    assert said.same_boot == (not power)
    assert said.clean_epoch == -1


@pytest.mark.parametrize("power", [True, False])
def test_the_proof_of_a_clean_stop_outlasts_a_start_that_comes_to_nothing(power: bool) -> None:
    cluster, victim, epoch = broken_off(clean=True, power=power)
    said = starts_again(cluster, victim)
    assert (said.same_boot, said.clean_epoch) == (not power, epoch)


def test_who_is_stopped_while_it_reads_its_logs_forgets_no_recovery_point() -> None:
    """Below the recovery point a bad checksum means damage. Without a recovery point, damage looks like an unfinished
    write.
    """
    cluster, victim, _ = broken_off(power=False, at_once=True)
    disk = cluster.disk(victim)
    points = disk.read(RECOVERY_POINTS, 0, disk.size(RECOVERY_POINTS) or 0)
    assert b"orders 0 " in points
    starts_again(cluster, victim)


def test_a_broker_that_is_killed_before_the_first_flush_after_its_registration_proves_its_page_cache() -> None:
    """Otherwise a partition with durability "os" whose last replica it was would wait for an unclean election."""
    cluster = Cluster(durability="os", shape=Shape(combined=False, durability="os"))
    cluster.machines.start()
    cluster.until(lambda: cluster.broker("b3").lifecycle.state == "running")
    cluster.world.crash("b3")
    cluster.world.start("b3")
    assert cluster.broker("b3")._same_boot
