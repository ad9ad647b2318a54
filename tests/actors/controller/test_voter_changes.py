"""Voters are added, removed and replaced in a simulated cluster, under the eyes of all checkers."""

from __future__ import annotations

from functools import partial

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.admin import AdminActor
from barnabas.actors.clients.commands import AlterCluster, Failure
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, Message
from barnabas.actors.messages.admin import AdminDone, QuorumDescribed
from barnabas.actors.messages.envelope import Envelope
from barnabas.actors.messages.leadership import TOPIC_LEADERSHIP
from barnabas.actors.messages.voters import AddVoter, DescribeQuorum, RemoveVoter
from barnabas.actors.quorum.voters import Voter, VoterSet
from barnabas.cluster.node.node_actors import controller_actors
from barnabas.simulation.run import Options
from barnabas.simulation.scenarios.replication import ScenarioStage
from barnabas.simulation.swarm import Shape
from barnabas.simulation.workloads.voters import SwapDisk
from barnabas.simulation.world import NullObserver, World
from barnabas.storage.disk.memory import MemoryDisk

LATER = ErrorCode.OPERATION_NOT_ATTEMPTED


class Operated(ScenarioStage):
    """One broker, founders from k1 on, and two observers. No cluster file names an observer but its own."""

    def __init__(self, founders: int = 3, level: int = 2) -> None:
        shape = Shape(founders, 1, False, 1, 1, 1, 1, producers=1, unsafe_producers=0, consumers=0)
        figures = {"voters": {"spares": 2, "every_us": 10**12, "listed": False}}
        shape = replace(shape, produce_every_ms=200)
        super().__init__(1, Options(shape=shape, faults=False, workloads=("voters",), figures=figures))
        self.machines.first_level = level
        self.outcomes: dict[object, Message | Failure] = {}
        self.known = LeadershipCache(["b1"])
        self.workload.host("person", "admin", AdminActor(self.known, self), [TOPIC_LEADERSHIP])
        self.start()
        self.world.start("person")
        self.until(lambda: self.judge.acknowledged > 0)

    def answered(self, token: object, answer: Message | Failure) -> None:
        self.outcomes[token] = answer

    failed = answered

    def send(self, kind: type[Message], **fields: object) -> object:
        token = object()
        self.world.tell("person", "admin", AlterCluster(token, "the voters", partial(kind, **fields), 10_000))
        return token

    def outcome(self, token: object) -> Message | Failure:
        self.until(lambda: token in self.outcomes)
        return self.outcomes[token]

    def change(self, kind: type[Message], voter: int) -> None:
        outcome = self.outcome(self.send(kind, voter=voter))
        assert isinstance(outcome, AdminDone), outcome

    def refusal(self, kind: type[Message], voter: int, **fields: object) -> tuple[ErrorCode, str]:
        before = self.voters()
        outcome = self.outcome(self.send(kind, voter=voter, **fields))
        assert isinstance(outcome, Failure), outcome
        assert self.voters() == before
        return outcome.error, outcome.sentence

    def described(self) -> QuorumDescribed:
        answer = self.outcome(self.send(DescribeQuorum))
        assert isinstance(answer, QuorumDescribed), answer
        return answer

    def voters(self) -> list[tuple[int, str]]:
        return [(voter.id, voter.directory_id) for voter in self.described().voters]

    def standbys(self) -> list[int]:
        return [number for number, _ in self.voters() if f"k{number}" != self.active]

    def keeps_working(self) -> None:
        """A restarted broker can serve only if the quorum commits its registration."""
        self.world.crash("b1")
        self.world.start("b1")
        acknowledged = self.judge.acknowledged
        self.until(lambda: self.judge.acknowledged > acknowledged + 3)


def test_one_voter_becomes_three_and_brokers_and_clients_go_on_without_the_first() -> None:
    cluster = Operated(founders=1)
    cluster.change(AddVoter, 2)
    cluster.change(AddVoter, 3)
    cluster.wait(0.3)
    assert (cluster.known.controllers, cluster.known.broadcasts) == ({1: "k1", 2: "k2", 3: "k3"}, ["k1", "k2", "k3"])
    cluster.world.crash("k1")
    cluster.wait(4)
    acknowledged = cluster.judge.acknowledged  # by now the broker's lease from k1 has ended
    cluster.until(lambda: cluster.judge.acknowledged > acknowledged)
    cluster.change(RemoveVoter, 1)
    assert [number for number, _ in cluster.voters()] == [2, 3]
    assert (cluster.oracle.events["VoterAdded"], cluster.oracle.events["VoterRemoved"]) == (2, 1)


def test_the_leader_resigns_and_its_successor_removes_it() -> None:
    cluster = Operated()
    before = cluster.described()
    cluster.change(RemoveVoter, before.leader)
    cluster.wait(1.5)
    after = cluster.described()
    assert after.epoch > before.epoch
    assert before.leader not in [voter.id for voter in after.voters]
    assert (before.leader, True) in [(observer.id, observer.caught_up) for observer in after.observers]


def test_a_lost_disk_is_replaced_and_then_another_voter_may_fail() -> None:
    cluster = Operated()
    lost, other = cluster.standbys()
    cluster.perform(SwapDisk(f"k{lost}", 2))
    cluster.wait(3)
    quorum = cluster.described()
    seen = {each.directory_id: each for each in (*quorum.voters, *quorum.observers) if each.id == lost}
    old, new = seen[f"directory-k{lost}"], seen[f"directory-k{lost}/2"]
    assert (old in quorum.voters, old.caught_up, new in quorum.observers, new.caught_up) == (True, False, True, True)
    assert (new.log_end, new.endpoint, new.broadcast) == (quorum.hw, f"k{lost}", f"k{lost}")
    assert old.fetched_at < new.fetched_at - 2_000
    error, sentence = cluster.refusal(AddVoter, lost)
    assert (error, "is a voter already" in sentence) == (ErrorCode.DUPLICATE_VOTER, True)
    assert cluster.refusal(RemoveVoter, lost, directory_id=new.directory_id)[0] is ErrorCode.VOTER_NOT_FOUND
    cluster.change(RemoveVoter, lost)
    cluster.change(AddVoter, lost)
    assert (lost, new.directory_id) in cluster.voters()
    cluster.world.crash(f"k{other}")
    cluster.keeps_working()


def test_the_last_voter_stays_and_a_controller_that_does_not_run_is_not_added() -> None:
    cluster = Operated(founders=1)
    assert cluster.refusal(RemoveVoter, 1) == (
        ErrorCode.INVALID_REQUEST,
        "Controller 1 is the last voter: add another one first.",
    )
    assert cluster.refusal(RemoveVoter, 2)[0] is ErrorCode.VOTER_NOT_FOUND
    cluster.wait(1)
    cluster.world.crash("k2")
    cluster.wait(0.05)
    assert cluster.refusal(AddVoter, 2, wait_ms=800) == (
        LATER,
        "No controller 2 fetches the metadata log: start it first.",
    )


def test_a_removal_that_needs_a_voter_which_has_just_died_is_refused() -> None:
    cluster = Operated()
    dead, other = cluster.standbys()
    cluster.world.crash(f"k{dead}")
    cluster.wait(0.05)
    error, sentence = cluster.refusal(RemoveVoter, other, wait_ms=1_000)
    assert (error, f"without [{dead}], which are down or behind, they have no majority" in sentence) == (LATER, True)


def test_a_second_change_is_refused_while_the_first_waits_and_other_decisions_go_on() -> None:
    cluster = Operated(founders=1)
    cluster.world.crash("k2")
    first = cluster.send(AddVoter, voter=2, wait_ms=9_000)
    cluster.wait(0.2)
    assert cluster.refusal(AddVoter, 3) == (
        LATER,
        "Controller 2 is being added, and only one voter can change at a time.",
    )
    cluster.keeps_working()
    cluster.world.start("k2")
    assert isinstance(cluster.outcome(first), AdminDone)


def test_a_late_copy_of_a_refused_request_changes_nothing() -> None:
    cluster = Operated(founders=1)
    cluster.world.crash("k2")
    request = AddVoter(7, Incarnation(7), 2, wait_ms=600)
    for _ in range(2):
        cluster.world.tell("k1", "controller", request)
        cluster.wait(1)
        if cluster.world.hosts["k2"].node is None:
            cluster.world.start("k2")
            cluster.wait(1)
    assert cluster.voters() == [(1, "directory-k1")]


def test_at_level_1_the_quorum_is_described_but_does_not_change() -> None:
    error, sentence = Operated(founders=1, level=1).refusal(AddVoter, 2)
    assert (error, "cluster level 1" in sentence) == (ErrorCode.UNSUPPORTED_VERSION, True)


class Talks(NullObserver):
    def __init__(self) -> None:
        self.asked: set[str] = set()

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        self.asked.add(to)


@pytest.mark.parametrize("listed", [(1, 2, 3), (1, 2)], ids=["all voters", "a voter is missing"])
def test_a_fork_never_speaks_to_the_quorum_of_its_original(listed: tuple[int, ...]) -> None:
    """The fork gets the disks of the original, whose log has the addresses k1 to k3, and a file with f1 to f3."""
    original = Operated(founders=1)
    original.change(AddVoter, 2)
    original.change(AddVoter, 3)
    original.wait(0.5)
    talks = Talks()
    fork, moved = World(2, observers=[talks]), {number: f"f{number}" for number in listed}
    for number, name in moved.items():
        controller = original.world.hosts[f"k{number}"].node.actors["controller"]
        founders = VoterSet({1: Voter("k1", "directory-k1")})
        raft = replace(controller.raft.config, voters=founders, controllers=moved, broadcasts=moved)
        disk = MemoryDisk(fork.random(name))
        disk.restore(original.disk(f"k{number}").snapshot())
        fork.add(name, lambda _, config=controller.config, raft=raft: controller_actors(config, raft), disk)
        fork.start(name)
    fork.run_until(3_000_000)
    assert any(fork.hosts[name].node.actors["controller"].active for name in moved.values())
    assert not talks.asked & {"k1", "k2", "k3"}
