"""A user sends what only nodes may send, and an operator changes ACLs, while faults happen."""

import pytest

from barnabas.actors.gate.rules import RULES, Verdict
from barnabas.actors.messages.replication import Synced
from barnabas.actors.metadata.security_image import SecurityImage
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.workloads.security import Forge


def calm_run():
    return Simulation(1, Options(workloads=("security",), faults=False))


@pytest.mark.long
def test_no_forged_message_reaches_an_actor_and_no_change_of_an_acl_is_lost():
    forged, expected = set(), set()
    for seed in range(1, 4):
        run = Simulation(seed, Options(workloads=("security",)))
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
