"""The events of producers and consumers that start from the cluster file."""

from __future__ import annotations

from ..kernel import Event


class WorkloadStarted(Event, frozen=True):
    """A producer or consumer of the cluster file has found its topic, and begins to work."""

    node: int
    role: str
    topic: str

    def sentence(self) -> str:
        return f"{self.role} {self.node} {'writes to' if self.role == 'producer' else 'reads'} {self.topic}"


class WorkloadAnomalies(Event, frozen=True):
    """Records of a producer have failed, or a consumer has found lost, duplicate or out-of-order records. The counts
    begin at the start of the node. A node writes at most one such event a second.
    """

    node: int
    role: str
    records: int
    failed: int
    lost: int
    duplicates: int
    out_of_order: int

    def sentence(self) -> str:
        if self.role == "producer":
            return f"producer {self.node} wrote {self.records} records ({self.failed} failed)"
        found = f"{self.lost} lost, {self.duplicates} duplicates, {self.out_of_order} out of order"
        return f"consumer {self.node} read {self.records} records ({found})"


class WorkloadFinished(WorkloadAnomalies, frozen=True):
    """A producer or consumer of the cluster file has ended, with these counts since the start of its node."""

    def sentence(self) -> str:
        return f"{super().sentence()} and has finished"
