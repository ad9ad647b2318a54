"""Directed scenarios with transactions. A correct cluster survives each of them without a violation."""

from __future__ import annotations

from typing import cast

from ...actors.kernel import Message
from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.produce import Produced
from ...actors.messages.transactions import TransactionAnswer, WriteMarkers
from ...actors.metadata.internal_topics import GROUP_OFFSETS, TRANSACTIONS, partition_of
from ..run import Options
from ..state_views import PartitionStateView
from ..swarm import Settings
from ..transaction_history import INPUT, OUTPUT, PIPELINE, Place
from ..workloads.transaction_applications import Ending, Plan
from ..workloads.transactions import COORDINATOR_PARTITIONS, NATIVE, Transact, TransactionsWorkload, WritePlain
from ..world import NullObserver, World
from .replication import QUIET, ScenarioStage

_SCRIPTED: Settings = {
    "clients": "librdkafka",
    "every_us": 10**12,
    "trouble": 0.0,
    "partitions": 2,
    "timeout_ms": 4_000,
}


class _Thief(NullObserver):
    """Takes the messages of one type off a link, and keeps them."""

    def __init__(self, stage: ScenarioStage, kind: type[Message], source: str, target: str) -> None:
        self.taken: list[Message] = []
        self._stage, self._kind, self._link = stage, kind, (source, target)
        stage.world.observers.append(self)

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        if type(envelope.body) is self._kind and (source, to.removeprefix("@").partition("#")[0]) == self._link:
            self.taken.append(envelope.body)
            self._stage.network.cut([self._link], world.now + 1)

    def leave(self) -> Message:
        """Let all further messages pass. Return the first one that was taken."""
        self._stage.world.observers.remove(self)
        return self.taken[0]


class TransactionStage(ScenarioStage):
    """A healthy cluster whose writers do nothing at random. `place` is not at the coordinator of the first writer."""

    scripted = _SCRIPTED

    def __init__(self, seed: int = 1) -> None:
        figures = {"transactions": self.scripted}
        super().__init__(
            seed, Options(shape=QUIET, faults=False, workloads=(*figures,), figures=figures, converge_s=15)
        )
        self.transactions = cast("TransactionsWorkload", self.workloads["transactions"])

    def open(self) -> None:
        super().open()
        self.until(lambda: self.transactions.ready and not self.transactions.newest["w1"].busy)
        self.own = (TRANSACTIONS, partition_of("w1", COORDINATOR_PARTITIONS))
        self.coordinator = f"b{self.state(self.own).leader}"
        leaders = {place: f"b{self.state(place).leader}" for place in self.transactions.places if place[0] != OUTPUT}
        self.place, self.owner = next(each for each in leaders.items() if each[1] != self.coordinator)

    def state(self, place: Place) -> PartitionStateView:
        topic = next(topic for topic, name in self.metadata.topics.items() if name == place[0])
        return self.metadata.partitions[Partition(topic, place[1])]

    def commit(self) -> None:
        """Let the first writer commit one record."""
        self.transact(Plan([(*self.place, [1])]))

    def transact(self, plan: Plan) -> None:
        """Let the first writer run a transaction. Wait until its markers have had time to arrive."""
        self.perform(Transact("w1a", plan))
        self.wait(0.1)
        self.until(lambda: not self.transactions.newest["w1"].busy)
        self.wait(1)


class PipelineStage(TransactionStage):
    """One partition of input, and native producers. Unlike the members, they hear of a new coordinator at once."""

    scripted = _SCRIPTED | {"clients": NATIVE, "partitions": 1}

    def compute(self, ending: Ending) -> None:
        """Write one input, and let the member that gets it run a transaction."""
        self.perform(WritePlain(INPUT, 0, 1))
        self.wait(0.1)
        for name in ("s1", "s2"):
            self.perform(Transact(name, Plan(ending=ending)))
        self.wait(0.15)


def a_marker_overtakes_a_verification(stage: TransactionStage) -> None:
    """The producer aborts while its batch waits for the coordinator's consent, which arrives after the marker."""
    thief = _Thief(stage, TransactionAnswer, stage.coordinator, stage.owner)
    stage.transact(Plan([(*stage.place, [1])], pause_us=50_000, ending="abort_at_once", late="Produce"))
    stage.forge(stage.coordinator, stage.owner, thief.leave(), reply=True)
    stage.wait(8)


def an_old_answer_comes_for_a_lost_marker(stage: TransactionStage) -> None:
    """The marker of the second transaction is lost, and the coordinator gets an answer to that of the first."""
    answers = _Thief(stage, Produced, stage.owner, stage.coordinator)
    stage.commit()
    old = answers.leave()
    stage.wait(1)
    markers = _Thief(stage, WriteMarkers, stage.coordinator, stage.owner)
    stage.commit()
    stage.forge(stage.owner, stage.coordinator, old, reply=True, actor="transactions")
    markers.leave()
    stage.wait(8)


def too_few_replicas_for_a_completion(stage: TransactionStage) -> None:
    """The coordinator learns that the markers are written when its own log takes no record."""
    thief = _Thief(stage, Produced, stage.owner, stage.coordinator)
    stage.commit()
    for name in stage.others(stage.coordinator):
        stage.world.crash(name)
    stage.until(lambda: len(stage.state(stage.own).isr) == 1)
    stage.wait(0.5)
    stage.forge(stage.owner, stage.coordinator, thief.leave(), reply=True, actor="transactions")
    stage.wait(0.5)


def a_member_rewinds_at_a_replaced_coordinator(stage: PipelineStage) -> None:
    """A member commits at the new coordinator. After an abort it asks the old one, whose lease still lasts."""
    stage.wait(3)
    stage.compute("commit")
    place = (GROUP_OFFSETS, partition_of(PIPELINE, COORDINATOR_PARTITIONS))
    old = f"b{stage.state(place).leader}"
    stage.cut([old], stage.controllers)
    stage.world.hint_gone(stage.active, old)
    stage.until(lambda: f"b{stage.state(place).leader}" != old)
    stage.compute("commit")
    stage.compute("abort")
    stage.compute("commit")
    stage.mend()
    stage.wait(8)
