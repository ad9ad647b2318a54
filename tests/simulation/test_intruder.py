"""A user sends what only nodes may send, an operator changes ACLs, and Kafka clients log in, while faults happen."""

import pytest

from barnabas.actors.gate.rules import RULES, Verdict
from barnabas.actors.messages.replication import Synced
from barnabas.actors.metadata.security_image import SecurityImage
from barnabas.simulation.run import Options, Simulation, simulate
from barnabas.simulation.scenarios.kafka import CALM
from barnabas.simulation.swarm import Shape
from barnabas.simulation.workloads.security import Forge
from barnabas.simulation.world import listeners
from support.seeds import LIGHT, further


def calm_run():
    return Simulation(1, Options(shape=LIGHT, workloads=("security",), faults=False))


@pytest.mark.long
def test_no_forged_message_reaches_an_actor_and_no_change_of_an_acl_is_lost():
    forged, expected = set(), set()
    for seed in range(1, 4):
        run = Simulation(seed, Options(shape=LIGHT, workloads=("security",)))
        assert run.run(10) == []
        forged |= run.workloads["security"].forged
        expected |= set(run.workloads["security"].expected.values())
    assert {"Fetch", "Fetched", "Synced", "Vote", "Register", "AlterPartition", "MetadataUpdate"} <= forged
    assert expected == {True, False}


def test_a_gate_that_admits_the_message_of_a_follower_is_found(monkeypatch):
    monkeypatch.setitem(RULES, Synced, lambda request, rights: Verdict(request))
    run = calm_run()
    run.world.at(900_000, lambda: run.perform(Forge(run.machines.brokers[0], "Synced", 0)))
    assert any(found.startswith("S1: Synced of a user") for found in run.run(1))


@pytest.mark.long
def test_an_acl_that_is_not_removed_is_found(monkeypatch):
    apply = SecurityImage.apply
    monkeypatch.setattr(SecurityImage, "apply", lambda image, one: getattr(one, "removed", ()) or apply(image, one))
    assert any("S2" in found for found in calm_run().run(3))


def run_with_logins(mechanism):
    """One broker, and sessions of 0.3 s."""
    shape = Shape(1, 1, partitions=1, replication=1, min_insync=1, producers=1, unsafe_producers=0, consumers=0)
    figures = {"kafka": CALM, "security": {"mechanism": mechanism, "reauth_ms": 300, "every_us": 50_000}}
    run = Simulation(1, Options(shape=shape, workloads=tuple(figures), figures=figures, faults=False, settle=False))
    assert run.run(2) == []
    return run


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_a_producer_logs_in_and_renews_its_session_and_a_wrong_password_is_refused(mechanism):
    run = run_with_logins(mechanism)
    listener = run.world.hosts["b1"].listener
    [stream] = [each for each in listener.streams.values() if each.connection.session.host == "p1"]
    assert stream.connection.session.identity.principal == "User:application"
    assert stream.received.count(mechanism.encode()) >= 3, "each SaslHandshake names it"
    assert run.workload.acknowledged > 20
    assert listener.core.state.counters.unauthenticated > 0
    assert run.workloads["security"].complaints == []


def test_a_broker_that_accepts_each_password_is_found(monkeypatch):
    monkeypatch.setattr(listeners, "password_fits", lambda credential, password: True)
    assert (
        "S3: b1 has accepted a wrong password with PLAIN" in run_with_logins("PLAIN").workloads["security"].complaints
    )


@pytest.mark.parametrize("seed", further(*range(4)))
def test_kafka_clients_that_log_in_keep_all_promises_under_faults(seed):
    workloads = ("security", "kafka", "transactions" if seed % 2 else "groups")
    assert simulate(seed, 10, Options(workloads=workloads)).violations == []
