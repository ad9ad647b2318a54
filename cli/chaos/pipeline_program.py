"""An application that reads, computes and writes exactly once, with confluent-kafka, in a process that may be killed.

    python -m barnabas.cli.chaos.pipeline_program TRANSACTIONAL_ID NAME FILE ABORTS

Standard input has the settings of its clients, as JSON. Each input record gets one output: the name and the size of its
transaction, and the partition and offset of the input. The program aborts the share ABORTS of its transactions on
purpose. Before it asks for a commit, and after an abort, it writes a line to FILE. A fatal error ends the process.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from random import Random
from typing import Any, TextIO

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from .scenario import PIPELINE_GROUP, PIPELINE_TOPIC, TOPIC

MOST_RECORDS = 200  # in one transaction, so that a backlog makes many short ones
TIMEOUT_S = 10.0


class PipelineProgram:
    """The clients of this process, and its file."""

    def __init__(self, settings: dict[str, Any], transactional_id: str, name: str, file: TextIO, aborts: float) -> None:
        self._name, self._file, self._aborts = name, file, aborts
        self._chance = Random(name)
        self._producer = Producer(settings | {"transactional.id": transactional_id, "transaction.timeout.ms": 15_000})
        group = {"group.id": PIPELINE_GROUP, "session.timeout.ms": 3_000, "heartbeat.interval.ms": 300}
        self._consumer = Consumer(settings | group | {"auto.offset.reset": "earliest", "enable.auto.commit": False})
        self._inputs: list[tuple[int, int]] = []  # partitions and offsets

    def run(self) -> None:
        """Work until the process is killed."""
        _repeat(self._producer.init_transactions)
        self._consumer.subscribe([TOPIC], on_revoke=lambda *_: self._inputs.clear())
        number = 0
        while True:
            while len(self._inputs) < MOST_RECORDS and (message := self._consumer.poll(0.02)) is not None:
                if not message.error():
                    self._inputs.append((message.partition() or 0, message.offset() or 0))
                if self._chance.random() < 0.05:
                    break
            if self._inputs:
                number += 1
                self._transact(f"{self._name}.{number}")
                self._inputs.clear()

    def _transact(self, name: str) -> None:
        producer, inputs = self._producer, self._inputs
        producer.begin_transaction()
        try:
            for partition, offset in inputs:
                producer.produce(PIPELINE_TOPIC, f"{name} {len(inputs)} {partition} {offset}", key=str(offset))
            offsets = [TopicPartition(TOPIC, partition, offset + 1) for partition, offset in dict(inputs).items()]
            member = self._consumer.consumer_group_metadata()
            _repeat(lambda timeout: producer.send_offsets_to_transaction(offsets, member, timeout))
            if self._chance.random() >= self._aborts:
                print("commit", name, file=self._file, flush=True)
                _repeat(producer.commit_transaction)
                return
            producer.flush(TIMEOUT_S)  # so that the aborted records are in the log
        except KafkaException as error:
            if error.args[0].fatal():
                raise
        _repeat(producer.abort_transaction)
        print("aborted", name, file=self._file, flush=True)
        self._rewind()

    def _rewind(self) -> None:
        """Read the inputs of the aborted transaction again."""
        for partition, offset in dict(reversed(self._inputs)).items():
            self._consumer.seek(TopicPartition(TOPIC, partition, offset))


def _repeat(call: Callable[[float], object]) -> None:
    """Make a call with a timeout until it succeeds, or fails with an error that is not retriable."""
    while True:
        try:
            call(TIMEOUT_S)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
        else:
            return


if __name__ == "__main__":
    with open(sys.argv[3], "a", encoding="utf-8") as notes:
        PipelineProgram(json.load(sys.stdin), sys.argv[1], sys.argv[2], notes, float(sys.argv[4])).run()
