"""The counts of a producer or consumer of the cluster file since its start, in `DATA/run/node-N.workload`."""

from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from ..directory.layout import FormattedCluster
from ..directory.process_registry import RUN, write_status_file


class WorkloadStatus(msgspec.Struct):
    """The counts of one producer or consumer. The file keeps the last ones after the node has ended."""

    actor: str
    topic: str
    group: str | None = None  # None: a producer, or a consumer that reads all partitions
    state: Literal["waiting", "running", "finished"] = "waiting"
    records: int = 0  # acknowledged, or read
    rate: int = 0  # records in the last second
    failed: int = 0
    lost: int = 0
    duplicates: int = 0
    out_of_order: int = 0
    error: str = ""  # the last error of the client

    @property
    def anomalies(self) -> dict[str, int]:
        return {name: getattr(self, name) for name in ("failed", "lost", "duplicates", "out_of_order")}

    def sentence(self) -> str:
        """Return the counts in words, to follow the name of the node."""
        if self.state == "waiting":
            return f"waits for topic {self.topic}{f': {self.error}' if self.error else ''}"
        if self.actor == "producer":
            return f"wrote {self.records} records to {self.topic}: {self.failed} failed"
        found = f"{self.lost} lost, {self.duplicates} duplicates, {self.out_of_order} out of order"
        return f"read {self.records} records from {self.topic}: {found}"


def write_status(formatted: FormattedCluster, node: int, status: WorkloadStatus) -> None:
    write_status_file(_path(formatted, node), status)


def read_statuses(formatted: FormattedCluster) -> dict[int, WorkloadStatus]:
    """Return the counts of all producers and consumers that have run on this machine, by node."""
    found = {}
    for node in formatted.config.nodes:
        if node.has_workload:
            with suppress(OSError, msgspec.MsgspecError):
                found[node.id] = msgspec.json.decode(_path(formatted, node.id).read_bytes(), type=WorkloadStatus)
    return found


def _path(formatted: FormattedCluster, node: int) -> Path:
    return formatted.directory / RUN / f"node-{node}.workload"
