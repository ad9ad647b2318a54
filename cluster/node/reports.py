"""The reports in which a node tells its launcher how its start goes, and why it has ended."""

from typing import Literal, Protocol

import msgspec

Kind = Literal["started", "listening", "progress", "unfenced", "serving", "failed", "ended"]


class NodeReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """A report about a node. `kind` says what happened:

        started    the node has a process
        listening  the node accepts connections
        progress   how far the start has come
        unfenced   the node's broker serves
        serving    the node's schema registry serves
        failed     the reason why the node cannot run
        ended      the process has ended

    The node with the active controller reports `unfenced`; every other report comes from the node itself or its
    launcher.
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
