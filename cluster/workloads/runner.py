"""Runs the workload of a node at its rate, and reports its counts as events and in the status file.

The steps run on the node's event loop. So the workload pauses and ends with its node, also if the node is a thread. A
step may wait for the cluster, since such a node has no broker or controller that it could delay. After its duration
the node stays idle: if it ended, a supervisor would start the workload again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from math import inf

from ...actors.events.workloads import WorkloadAnomalies, WorkloadFinished, WorkloadStarted
from ...actors.kernel import Event
from ...client import Admin
from ...client.errors import BarnabasError, TopicExists
from ...transport.clock import monotonic
from ..config.settings import NodeConfig, Topic, Workload
from ..directory.layout import FormattedCluster
from ..directory.own_secrets import own_access
from .clients import WorkloadConsumer, WorkloadProducer
from .status import WorkloadStatus, write_status

PRODUCER_RATE = 100  # records a second, if the file names no rate
STEP_RECORDS = 2_000
STEP_S = 0.02
RETRY_S = 0.2
REPORT_S = 1.0
PATIENCE_S = 2.0  # for one answer of the cluster


class WorkloadRunner:
    """The producer or consumer of one node. Create it on the node's event loop, and close it there."""

    def __init__(self, formatted: FormattedCluster, node: NodeConfig, emit: Callable[[Event], None]) -> None:
        self._formatted = formatted
        self._node = node.id
        self._emit = emit
        self._workload = workload = node.workload or Workload()
        self._status = WorkloadStatus(node.actors[0], workload.topic, workload.group)
        self._produces = "producer" in node.actors
        self._rate = workload.rate or (PRODUCER_RATE if self._produces else inf)
        self._client: WorkloadProducer | WorkloadConsumer | None = None  # None: it waits or has finished
        self._due = 0.5  # records that the rate allows now; the half rounds their sum
        self._ends_at = inf
        self._stepped_at = self._reported_at = monotonic()
        self._reported_records = 0
        self._reported_anomalies = self._status.anomalies
        write_status(formatted, node.id, self._status)
        self._next = asyncio.get_running_loop().call_soon(self._step)

    def close(self, *, graceful: bool) -> None:
        self._next.cancel()
        if graceful:
            self._finish("its node was stopped")
        elif self._client is not None:
            with suppress(BarnabasError):
                self._client.close(0)

    def _step(self) -> None:
        pause = 0.0
        try:
            if self._client is None:
                self._begin()
            elif self._work(self._client) < STEP_RECORDS:
                pause = STEP_S
        except BarnabasError as error:  # the topic or the cluster may come back
            self._status.error, pause = str(error), RETRY_S
        if self._status.state == "finished":
            return
        if monotonic() - self._reported_at >= REPORT_S:
            self._report()
        self._next = asyncio.get_running_loop().call_later(pause, self._step)

    def _begin(self) -> None:
        workload, status, bootstrap = self._workload, self._status, own_access(self._formatted)
        with Admin(bootstrap) as admin:
            if self._produces:
                listed = (topic for topic in self._formatted.config.topics if topic.name == workload.topic)
                new = next(listed, Topic(workload.topic))
                with suppress(TopicExists):
                    admin.create_topic(new.name, new.partitions or -1, new.replication or -1, new.configs, PATIENCE_S)
            [topic] = admin.describe_topics([workload.topic], timeout=PATIENCE_S)
        if self._produces:
            self._client = WorkloadProducer(bootstrap, self._node, workload, len(topic.partitions), status)
        else:
            self._client = WorkloadConsumer(bootstrap, self._node, workload, status)
        self._stepped_at = monotonic()
        self._ends_at = self._stepped_at + (workload.duration or inf)
        status.state, status.error = "running", ""
        self._emit(WorkloadStarted(self._node, status.actor, status.topic, cause="the cluster file asks for it"))
        self._report()

    def _work(self, client: WorkloadProducer | WorkloadConsumer) -> int:
        now = monotonic()
        if self._stepped_at >= self._ends_at:
            client.work(0)
            if client.settled:
                self._finish(f"its {self._workload.duration:g} s are over")
            return 0
        # After a pause, the client catches up on at most one second.
        passed = min(now, self._ends_at) - self._stepped_at
        self._due = inf if self._rate == inf else min(self._due + passed * self._rate, self._rate + 1)
        self._stepped_at = now
        done = client.work(int(min(self._due, STEP_RECORDS)))
        self._due -= done
        return done

    def _finish(self, cause: str) -> None:
        client, self._client, status = self._client, None, self._status
        if client is None:
            return
        try:
            client.close(PATIENCE_S)
        except BarnabasError as error:
            status.error = str(error)
        status.state = "finished"
        self._emit(WorkloadFinished(self._node, status.actor, status.records, **status.anomalies, cause=cause))
        self._report()

    def _report(self) -> None:
        status, now = self._status, monotonic()
        running, records = status.state == "running", status.records - self._reported_records
        status.rate = round(records / max(now - self._reported_at, REPORT_S)) if running else 0
        if running and status.anomalies != self._reported_anomalies:
            cause = status.error if self._produces else "the numbers of the records are not consecutive"
            self._emit(WorkloadAnomalies(self._node, status.actor, status.records, **status.anomalies, cause=cause))
        self._reported_at, self._reported_records, self._reported_anomalies = now, status.records, status.anomalies
        write_status(self._formatted, self._node, status)
