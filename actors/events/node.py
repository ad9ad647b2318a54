"""The events that a node writes about its process."""

from __future__ import annotations

from ..kernel import Event


class FaultsInjected(Event, frozen=True):
    """A node started to simulate faults, for a test. `told` describes them; it is empty when the node stopped."""

    node: int
    told: str

    def sentence(self) -> str:
        return (
            f"node {self.node} simulates faults: {self.told}"
            if self.told
            else f"node {self.node} no longer simulates faults"
        )


class TimeAdvanced(Event, frozen=True):
    """A test skipped time. The records, committed offsets and producer ids that exist count as older by `ms`."""

    node: int
    ms: int

    def sentence(self) -> str:
        return f"node {self.node} advanced its time by {self.ms} ms"


class TimeoutsFrozen(Event, frozen=True):
    """A test stopped the timeouts of a node, or let them run again."""

    node: int
    frozen: bool

    def sentence(self) -> str:
        return f"the timeouts of node {self.node} {'are frozen' if self.frozen else 'run again'}"
