"""A broker that is cut off: it tells no client that an existing topic is missing, and it comes back."""

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.commands import AlterCluster, SendRecords, Why
from barnabas.actors.clients.producer import ProducerActor
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.brokers import Register, Registered
from barnabas.simulation.world import NullObserver, Perfect
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import Cluster


class Island(Perfect):
    """The hosts of the island reach only each other."""

    def __init__(self, *hosts):
        super().__init__()
        self.hosts = set(hosts)

    def delays(self, source, target, size, now):
        return super().delays(source, target, size, now) if (source in self.hosts) == (target in self.hosts) else []

    broadcast_delays = delays


def failure_of_a_record(cluster, topic, after_first_answer=lambda: None):
    cluster.world.tell("late", "producer", SendRecords(topic, [Record(None, b"v", (), -1)], ["v"], 0))
    cluster.run(500)
    after_first_answer()
    cluster.until(lambda: bool(cluster.failures), 200_000)
    return cluster.failures[0]


@pytest.fixture
def cluster():
    cluster = Cluster().begin()
    cluster.outsider = next(name for name in ("b1", "b2", "b3") if name != cluster.active())
    cluster.client("late", "producer", ProducerActor([cluster.outsider], cluster))
    cluster.world.start("late")
    cluster.run(500)
    return cluster


@pytest.mark.parametrize("then_silent", [False, True])
def test_a_broker_that_is_cut_off_does_not_prove_that_a_topic_is_missing(cluster, then_silent):
    cluster.world.network = Island("late", cluster.outsider)
    cluster.made = False
    cluster.world.tell("admin", "admin", AlterCluster.create_topic("new", "new", 1, 2, {}))

    def go_silent():
        cluster.world.network = Island("late") if then_silent else cluster.world.network

    failure = failure_of_a_record(cluster, "new", go_silent)
    assert cluster.made
    assert failure.why is Why.NO_BROKERS


def test_a_broker_with_a_lease_does(cluster):
    assert failure_of_a_record(cluster, "nowhere").why is Why.UNKNOWN_TOPIC


def register_late(cluster, **changes):
    """Deliver the request of a process that has never registered, while its successor is cut off and fenced."""
    world, name, requests = cluster.world, cluster.outsider, []

    class Tap(NullObserver):
        def sent(self, world, source, to, envelope):
            requests.extend([envelope] * isinstance(envelope.body, Register))

    world.observers.append(Tap())
    for network in (Island(name), Perfect()):
        world.network = network
        world.crash(name)
        world.start(name)
        cluster.run(500)
    world.network = Island(name)
    cluster.run(4_000)
    active = world.hosts[cluster.active()]
    brokers, number = active.node.actors["controller"].image.brokers, int(name[1:])
    epoch, late = brokers[number].epoch, replace(requests[0], body=replace(requests[0].body, **changes))
    world.input(active, lambda: active.node.deliver(late, "@late#0", *world.times(active)))
    cluster.run(100)
    world.network = Perfect()
    return brokers[number].epoch != epoch


@pytest.mark.parametrize("changes", [{}, {"directory_id": "of a disk that was replaced"}, {"life": 99}])
def test_a_late_registration_of_a_dead_process_replaces_nobody(cluster, changes):
    """Found by seed 593607320048914: the only eligible replica lost its place, and its partitions got no leader."""
    assert not register_late(cluster, **changes)


@pytest.mark.parametrize("older", [False, True])
def test_a_broker_with_an_empty_or_older_disk_registers_at_once_after_one_more_refusal(cluster, older):
    world, name, answers = cluster.world, cluster.outsider, []
    disk = cluster.disk(name)
    backup = disk.snapshot()

    class Tap(NullObserver):
        def sent(self, world, source, to, envelope):
            if isinstance(envelope.body, Registered) and envelope.body.broker_epoch >= 0:
                answers.append((world.now, envelope.body.error))

    for _ in range(2):
        world.crash(name)
        world.start(name)
        cluster.run(500)
    world.power_loss(name)
    disk.restore(backup) if older else disk.wipe()
    world.observers.append(Tap())
    world.start(name)
    cluster.until(lambda: cluster.broker(name).broker_epoch >= 0 and cluster.whole(), 10_000)
    (refused_at, first), (registered_at, last) = answers[0], answers[-1]
    assert (first, last) == (ErrorCode.STALE_BROKER_EPOCH, ErrorCode.NONE)
    assert registered_at - refused_at < 50_000  # the timer would take 100 ms


def test_a_broker_ends_when_a_late_registration_of_release_0_3_replaces_it(cluster):
    """Found by seed 347796335849441: the broker stayed fenced for ever."""
    host = cluster.world.hosts[cluster.outsider]
    assert register_late(cluster, replaces=None)
    cluster.until(lambda: host.node is None)
    assert "a late registration" in host.stopped
