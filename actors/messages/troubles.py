"""Parts of messages about nodes that run, but cannot do their work."""

from __future__ import annotations

from ..stalls import FRESH_MS, Stalls
from .envelope import Part

BETTER = 4  # how many times shorter the waits of a successor must be


class Pace(Part, frozen=True):
    """How long a node waits for its disk and its loop; see `stalls`."""

    longest_ms: int = 0
    flushed: bool = False  # a flush has just ended
    lost_ms: int = 0  # in the present stall; 0: there is none
    stalled_ms: int = 0  # how long ago the stall began
    in_flush: bool = False

    @classmethod
    def of(cls, stalls: Stalls, now: int) -> Pace:
        longest_ms, flushed, stall = stalls.longest_ms(now), stalls.flushed_within(FRESH_MS, now), stalls.stall(now)
        if stall is None:
            return cls(longest_ms, flushed)
        return cls(longest_ms, flushed, stall.lost_ms, now - stall.since, stall.in_flush)

    def outdoes(self, other: Pace) -> bool:
        """Whether this node is so much quicker than the other one that it is not chance."""
        return not self.lost_ms and self.longest_ms * BETTER <= other.longest_ms


class Trouble(Part, frozen=True):
    """A node that runs, but cannot do its work.

    `kind` is "disk" for flushes that hang or are slow, "loop" for a process that stands still again and again, and
    "network" for a leader that its followers cannot reach.
    """

    node: int
    kind: str
    since: int  # in ms since 1970
    replaced: bool = False  # quicker brokers are in sync in its place, so leaders add it only where they need it

    def sentence(self) -> str:
        if self.kind == "network":
            return f"other brokers cannot reach node {self.node}"
        if self.kind == "loop":
            return f"node {self.node} stands still again and again, waiting for its disk or a processor"
        return f"the disk of node {self.node} hangs or is slow"
