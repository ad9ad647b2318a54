"""Writes the log and the events of a node to standard error, one JSON object in each line, for a log collector."""

from typing import Literal

import msgspec

from ...actors.events.controller import IsrChanged, PartitionLeaderChanged
from ...actors.kernel import Event
from ...transport.clock import wall_ns
from ..directory.event_file import iso
from .standard_error import StandardError

Level = Literal["info", "warning", "error"]

ERRORS = frozenset({
    "BadRecords", "CompactionFailed", "CoordinatorFailed", "DiskFilled", "LogDamaged", "LogQuarantined", "MajorityLost",
    "ReplicaOffline", "UncleanElection", "WorkloadAnomalies",
})  # fmt: skip
"""The events after which a person must act, or data may be lost."""

WARNINGS = frozenset({
    "AccessRefused", "BrokerFencedEvent", "DirectoryNotRemoved", "ExpiryPaused", "FaultsInjected", "LogTailRemoved",
    "MetadataSnapshotSkipped", "PlanRefused", "TopicRefused", "TransactionAborted", "TransactionAbortedInPartition",
    "TransactionalOffsetsDropped", "CertificateProblem", "NodeInTrouble",
})  # fmt: skip
"""The events about a failure that the cluster handles itself, or that concerns one client."""


def level_of(event: Event) -> Level:
    name = type(event).__name__
    if name in ERRORS or (isinstance(event, PartitionLeaderChanged) and event.leader < 0):
        return "error"
    shrunk = isinstance(event, IsrChanged) and len(event.isr) < len(event.before)
    return "warning" if shrunk or name in WARNINGS else "info"


class JsonLog:
    """The log of one node."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._out = StandardError(lambda message, count: self._line("warning", message, dropped=count))

    def text(self, message: str, level: Level = "warning") -> None:
        """Write a line of the log. A node logs only what is unusual."""
        self._write("error" if "Traceback (most recent call last)" in message else level, message)

    def event(self, event: Event) -> None:
        fields = msgspec.structs.asdict(event)
        cause = fields.pop("cause")
        self._write(level_of(event), event.sentence(), event=type(event).__name__, cause=cause, fields=fields)

    def _write(self, level: Level, message: str, **more: object) -> None:
        self._out.write(self._line(level, message, **more))

    def _line(self, level: Level, message: str, **more: object) -> bytes:
        message = message.encode("utf-8", "backslashreplace").decode()  # a path may have bytes that are no text
        line = {"time": iso(wall_ns() // 1_000_000), "level": level, "node": self._node, "message": message, **more}
        return msgspec.json.encode(line) + b"\n"
