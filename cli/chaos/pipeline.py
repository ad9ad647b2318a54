"""Runs the applications of a scenario's [pipeline], kills them, and reads their output with `read_committed`.

One consumer reads the output during the whole run. Another one reads it again when the applications have stopped.
"""

from __future__ import annotations

import json
import subprocess
import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any, Self

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from ...cluster.launch.child_interpreter import python_module
from .pipeline_verdict import Input, Output, PipelineEvidence
from .scenario import PIPELINE_TOPIC, Scenario

FINISH_S = 60.0
WATCH_S = 0.2


class Pipeline:
    """A context manager. The transactional ids of its applications are `chaos-1`, `chaos-2` and so on."""

    def __init__(self, settings: dict[str, Any], scenario: Scenario, directory: Path, seed: int) -> None:
        self._settings = settings
        self._part, self._partitions = scenario.pipeline, scenario.workload.partitions
        self._directory = directory
        self._chance = Random(f"{seed}/pipeline")
        self._processes: dict[str, subprocess.Popen[bytes]] = {}  # by transactional id
        self._started = self._killed = 0
        self._live: list[Output] = []
        self._over = threading.Event()
        self._threads = [
            threading.Thread(target=self._supervise, name="pipeline", daemon=True),
            threading.Thread(target=self._read, args=(self._live, lambda _: self._over.is_set()), daemon=True),
        ]
        self._killing = False

    def __enter__(self) -> Self:
        self._directory.mkdir()
        for number in range(1, self._part.count + 1):
            self._start(f"chaos-{number}")
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *failure: object) -> None:
        self._stop()

    @contextmanager
    def killing(self) -> Iterator[None]:
        """Kill applications while the block runs."""
        self._killing = True
        yield
        self._killing = False

    def finish(self, inputs: Collection[Input]) -> PipelineEvidence:
        """Wait until these inputs have outputs, stop the applications, and read the output again."""
        deadline = time.monotonic() + FINISH_S
        while not {output.input for output in self._live[:]}.issuperset(inputs) and time.monotonic() < deadline:
            time.sleep(WATCH_S)
        self._stop()
        final: list[Output] = []
        deadline = time.monotonic() + FINISH_S
        self._read(final, lambda ended: ended == self._partitions or time.monotonic() > deadline)
        lines = [line.split() for path in self._directory.glob("*.txt") for line in path.read_text().splitlines()]
        asked, aborted = ({line[-1] for line in lines if line[0] == kind} for kind in ("commit", "aborted"))
        return PipelineEvidence(inputs, self._live, final, asked, aborted, self._killed)

    def _start(self, transactional_id: str) -> None:
        self._started += 1
        name = f"a{self._started}"
        notes = self._directory / f"{name}.txt"
        command = python_module(
            "cli.chaos.pipeline_program", transactional_id, name, str(notes), str(self._part.aborts)
        )
        with notes.with_suffix(".log").open("wb") as log:
            process = self._processes[transactional_id] = subprocess.Popen(**command, stdin=subprocess.PIPE, stderr=log)
        assert process.stdin is not None, "it is a pipe"
        with process.stdin:  # the settings may have a password
            process.stdin.write(json.dumps(self._settings).encode())

    def _supervise(self) -> None:
        """Kill an application at intervals, and start each one again that has ended."""
        last = time.monotonic()
        while not self._over.wait(WATCH_S):
            if self._killing and 0 < self._part.killed_every <= time.monotonic() - last:
                victim = self._processes[self._chance.choice(sorted(self._processes))]
                victim.kill()
                victim.wait()
                self._killed, last = self._killed + 1, time.monotonic()
            for transactional_id, process in list(self._processes.items()):
                if process.poll() is not None:
                    self._start(transactional_id)

    def _stop(self) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()
        for process in self._processes.values():
            process.kill()
            process.wait()

    def _read(self, outputs: list[Output], enough: Callable[[int], bool]) -> None:
        """Read from the beginning. `enough` gets the number of partitions whose end was reached."""
        own = {"group.id": "chaos-reader", "enable.auto.commit": False, "enable.partition.eof": True, "log_level": 0}
        consumer = Consumer(self._settings | own | {"isolation.level": "read_committed"})
        ended: set[int | None] = set()
        try:
            consumer.assign([TopicPartition(PIPELINE_TOPIC, at, OFFSET_BEGINNING) for at in range(self._partitions)])
            while not enough(len(ended)):
                if (message := consumer.poll(WATCH_S)) is None:
                    continue
                if (error := message.error()) is None:
                    name, size, partition, offset = (message.value() or b"").decode().split()
                    outputs.append(Output(name, int(size), (int(partition), int(offset))))
                elif error.code() == KafkaError._PARTITION_EOF:
                    ended.add(message.partition())
        finally:
            consumer.close()
