"""Directed scenarios with Kafka's clients. A correct cluster survives each of them without a violation."""

from __future__ import annotations

from ..run import Options
from ..workload import Settings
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
