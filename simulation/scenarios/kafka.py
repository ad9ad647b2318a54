"""Directed scenarios with Kafka's clients. A correct cluster survives each of them without a violation."""

from __future__ import annotations

from typing import cast

from msgspec.structs import replace

from ...actors.broker.broker import Broker
from ...storage.log.log import Log
from ...storage.records.batch import iter_headers, rebuild
from ..run import Options
from ..state_views import replicas_of
from ..swarm import Settings
from ..workloads.kafka import RunScript
from .replication import APART, ScenarioStage

CALM: Settings = {
    "share": 1.0,
    "protocol": "both",
    "timeout_ms": 1_500,
    "split": 0.1,
    "stall": 0.0,
    "window": 1 << 20,
    "every_us": 10**12,
}
"""All clients that can be Kafka's are, and the script does nothing at random."""


class KafkaStage(ScenarioStage):
    """A healthy cluster whose producers and consumers are Kafka's."""

    def __init__(self, seed: int = 1) -> None:
        options = Options(shape=APART, faults=False, workloads=("kafka",), figures={"kafka": CALM}, converge_s=6)
        super().__init__(seed, options)


def a_script_writes_and_closes(stage: KafkaStage) -> None:
    """The requests of a producer with acks=0 arrive together with the end of its connection."""
    stage.perform(RunScript("t0", 0, number=0, count=20))
    stage.wait(0.5)


def a_new_leader_remembers_a_refusal(stage: KafkaStage) -> None:
    """A follower did not know the topic when the first batch of a producer arrived, and held back the second one. The
    leader has written both. Later the follower leads, and must not wait for these batches.
    """
    old = stage.leader
    replica = replicas_of(stage.world.hosts[old])[stage.partition]
    data = cast("Log", replica.log).read(0, 1 << 20, limit=replica.hw)
    first = next(header for _, header in iter_headers(data) if header.producer_id >= 0)
    second = replace(first, base_sequence=first.base_sequence + first.count)
    for name in stage.others(old):
        node = stage.world.hosts[name].node
        assert node is not None, "the followers run"
        refused = cast("Broker", node.actors["broker"]).writes.guard.without_topic
        refused.refused(("t0", 0), rebuild(first, b"", 0), node.now)
        refused.holds_back(("t0", 0), second, node.now)
    stage.wait(1)
    stage.lose(old)
    stage.wait(1)
