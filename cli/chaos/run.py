"""Runs a scenario: starts a new cluster and clients, injects and undoes faults, and judges the result.

A run leaves a directory with `history.jsonl` (what clients saw), `faults.jsonl` (the faults), `events.jsonl` (the
events of all nodes, in the order of time) and `verdict.json`. It also keeps the data of the nodes if the verdict is not
good, or if the user asks for it.
"""

from __future__ import annotations

import os
import re
import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from pathlib import Path

import msgspec

from ...client import Admin
from ...client.errors import BarnabasError
from ...cluster import Cluster
from ...cluster.directory.event_file import RecordedEvent, Tails
from ...cluster.directory.layout import LOG_FILE, ClusterRefused
from ...cluster.directory.process_usage import ProcessUsages
from ...cluster.directory.rotating_log import OLD_LOG_FILES
from ...cluster.faults.injector import FaultInjector
from ...simulation.history import Op
from ..verify import examine
from .fault_runner import FaultRunner
from .members import Members
from .plan import plan
from .scenario import PIPELINE_TOPIC, TOPIC, Scenario
from .verdict import Evidence, RunVerdict, judge
from .workload import ClientWorkload, OperationLog, now_us

FINAL_READ_S = 60.0
TROUBLE = re.compile(r"Traceback|AssertionError| died: ")


def run(
    scenario: Scenario, seed: int, directory: Path, say: Callable[[str], None], *, keep: bool = False
) -> RunVerdict:
    """Run the scenario. Raises ClusterRefused if it cannot start."""
    directory.mkdir(parents=True, exist_ok=False)
    data = directory / "data"
    with Cluster(config=scenario.cluster_config(), data=data) as cluster, ExitStack() as stack:
        evidence = _Run(scenario, seed, directory, cluster, say).go(stack)
    if evidence.finished:
        _, _, findings = examine(data)
        evidence.findings = [f"{node}: {finding.sentence}" if node else finding.sentence for node, finding in findings]
    verdict = judge(evidence)
    directory.joinpath("verdict.json").write_bytes(msgspec.json.format(msgspec.json.encode(verdict)) + b"\n")
    if verdict.valid and not keep:
        shutil.rmtree(data)
    return verdict


class _Run:
    """The parts of a run, in their order."""

    def __init__(
        self, scenario: Scenario, seed: int, directory: Path, cluster: Cluster, say: Callable[[str], None]
    ) -> None:
        self.scenario = scenario
        self.seed = seed
        self.directory = directory
        self.cluster = cluster
        self.began = time.monotonic()
        self._tell = say
        self.injector = FaultInjector(cluster.formatted, self._restart)
        self.record = OperationLog(directory / "history.jsonl")
        self.figures = ProcessUsages(cluster.directory)

    def _say(self, sentence: str) -> None:
        self._tell(f"{time.monotonic() - self.began:6.1f} s  {sentence}")

    def _restart(self, nodes: Sequence[int]) -> None:
        self.cluster.restart(*nodes)

    def go(self, stack: ExitStack) -> Evidence:
        """`stack` ends the pipeline."""
        scenario, timeline, part = self.scenario, self.scenario.timeline, self.scenario.workload
        load = os.getloadavg()[0]
        configs = {"min.insync.replicas": str(part.min_insync), "durability": part.durability}
        replication = min(part.replication, len(self.cluster.formatted.config.brokers))
        self.cluster.create_topic(TOPIC, part.partitions, replication, configs)
        self.cluster.await_isr(TOPIC)
        pipeline = None
        if scenario.pipeline.count:
            from .pipeline import Pipeline

            self.cluster.create_topic(PIPELINE_TOPIC, part.partitions, replication, configs)
            settings = self.cluster.client_config("confluent-kafka")
            pipeline = stack.enter_context(Pipeline(settings, scenario, self.directory / "pipeline", self.seed))
        workload = ClientWorkload(self.cluster.access, part, self.record, self.seed)
        planned = plan(scenario, self.seed, self.injector.nodes)
        self._say(f"{len(self.injector.nodes)} nodes, {part.rate} records a second, {len(planned)} faults planned")
        with self.cluster.admin() as admin:
            self.injector = FaultInjector(self.cluster.formatted, self._restart, lambda *which: _elect(admin, *which))
            striker = FaultRunner(self.injector, admin, self.directory / "faults.jsonl", self._say)
            members = Members(self.cluster.directory, scenario.members, self.directory / "members", self.seed)
            settled: float | None = 0.0
            workload.start()
            try:
                if scenario.members.count:
                    members.start()
                    members.settled(admin)
                time.sleep(timeline.warm_up)
                steady = now_us()
                time.sleep(timeline.steady)
                before = self.figures.sample()
                impact = now_us()
                self._say("faults begin")
                members.churn()
                with nullcontext() if pipeline is None else pipeline.killing():
                    striker.carry_out(planned, time.monotonic(), timeline.impact)
                end = now_us()
                left, converged = self._heal(admin)
                members.calm()
                if scenario.members.count:
                    settled = members.settled(admin)
                    self._say(f"{members.killed} members were killed, {members.left} left; the group is stable again")
                time.sleep(timeline.recovery)
            finally:
                workload.stop()
                members.stop()
                striker.write()
        self._say("reading all records to the end")
        read = self._read(workload)
        copied = None if pipeline is None else pipeline.finish(_inputs(self.record.ops))
        after = self.figures.sample()
        seen, shared = members.ops()
        self.record.add(*seen)
        self.record.close()
        return Evidence(
            scenario=scenario,
            seed=self.seed,
            directory=str(self.directory),
            ops=self.record.ops,
            complaints=self.record.complaints,
            struck=striker.struck,
            refused=[*striker.refused, *(f"only at the end {sentence}" for sentence in left)],
            events=self._events(),
            steady_us=(steady, impact),
            impact_us=(impact, end),
            converge_s=converged,
            read_everything=read,
            group_settled_s=settled,
            shared=shared,
            findings=[],
            last_words=[] if scenario.checks.ends_nodes else self._last_words(),
            before=before,
            after=after,
            load=(load, os.getloadavg()[0]),
            pipeline=copied,
        )

    def _heal(self, admin: Admin) -> tuple[list[str], float | None]:
        """Undo all remaining faults and wait until all replicas are in sync. Return the undone faults, and the seconds
        that it took or None after the time limit.

        The plan has undone its own faults before, so anything that remains here is a fault that could not be undone.
        """
        began = time.monotonic()
        left = self.injector.heal()
        for sentence in left:
            self._say(sentence)
        while (passed := time.monotonic() - began) < self.scenario.checks.converge_s:
            if _whole(admin):
                self._say(f"all faults are undone, and all replicas are in sync after {passed:.1f} s")
                return left, passed
            time.sleep(0.05)  # no notification says that the last replica is in sync
        self._say(f"not all replicas are in sync after {passed:.0f} s")
        return left, None

    def _read(self, workload: ClientWorkload) -> bool:
        try:
            return workload.read_all(FINAL_READ_S)
        except BarnabasError as error:
            self.record.complain(error)
            return False

    def _events(self) -> list[RecordedEvent]:
        config = self.cluster.formatted.config
        events = Tails({node.id: config.data_of(node) for node in config.nodes}).poll()
        lines = b"".join(msgspec.json.encode(event) + b"\n" for event in events)
        self.directory.joinpath("events.jsonl").write_bytes(lines)
        return events

    def _last_words(self) -> list[str]:
        found = []
        for node in self.cluster.formatted.config.nodes:
            directory = self.cluster.formatted.config.data_of(node)
            for path in (directory / name for name in (*OLD_LOG_FILES, LOG_FILE)):
                lines = path.read_text("utf-8", "replace").splitlines() if path.exists() else []
                found += [f"node {node.id}: {line}" for line in lines if TROUBLE.search(line)]
        return found


def _inputs(ops: Sequence[Op]) -> set[tuple[int, int]]:
    """Return the partitions and offsets of the records that the final reader got."""
    polls = (op for op in ops if op.kind == "poll" and op.final)
    return {(int(op.key.rpartition("-")[2]), offset) for op in polls for offset, _ in op.read}


def _elect(admin: Admin, topic: str, index: int, node: int) -> str:
    """Elect a leader uncleanly. Return the reason if that failed, otherwise an empty string."""
    try:
        [outcome] = admin.elect_unclean({(topic, index): node})
    except BarnabasError as error:
        return str(error)
    return outcome.reason


def _whole(admin: Admin) -> bool:
    """Return whether every broker serves and every replica is in sync."""
    try:
        description = admin.describe_cluster(timeout=2.0)
    except BarnabasError:
        return False
    return not any(broker.fenced for broker in description.brokers) and all(
        partition.leader >= 0 and len(partition.isr) == len(partition.replicas)
        for topic in description.topics
        for partition in topic.partitions
    )


def new_directory(name: str, below: Path) -> Path:
    """Create a new directory for this run."""
    stamp = time.strftime("%Y%m%d-%H%M%S")
    for number in range(100):
        path = below / f"{name}-{stamp}{f'-{number}' if number else ''}"
        if not path.exists():
            return path
    raise ClusterRefused(f"{below} has too many runs of this second: choose another directory with --out.")
