"""The reports in which a node tells its launcher how its start goes, and why it has ended."""

from typing import Literal, Protocol

import msgspec

Kind = Literal["started", "listening", "progress", "serving", "failed", "ended"]


class NodeReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """A report about a node. `kind` says what happened:

        started    the node has a process
        listening  the node accepts connections
        progress   how far the start has come
        serving    the node's broker or schema registry serves; once for each start
        failed     the reason why the node cannot run
        ended      the process has ended

    Each report comes from the node itself or from its launcher. `pid` has the process, or the number of the thread, so
    that a later start of the node can ignore a report that nobody has read.
    """

    kind: Kind
    node: int
    text: str = ""
    pid: int = 0
    taken: str = ""  # "HOST:PORT", if the node failed because another program listens there


class ReportChannel(Protocol):
    """Receives the reports of a node: a `ReportPipe` to the launcher, or the program that runs a node in the
    foreground.
    """

    def tell(self, report: NodeReport) -> None: ...
