"""Lets each process of a cluster claim its ports, because the command that has chosen them may end first.

A node claims the ports of all nodes. The proxy between the nodes claims its own too: they grow with the square of the
number of nodes, and a node has no descriptors for them.
"""

import signal
from contextlib import suppress

from ..config.addresses import share_ports
from ..config.held_ports import HeldPorts
from ..directory.layout import ClusterRefused, FormattedCluster, read_formatted

NODES_ADDED = signal.SIGURG
"""Tells a node to claim the ports again. A process without a handler ignores it: a node that starts, or an old one."""


def claim_ports(formatted: FormattedCluster, held: HeldPorts) -> None:
    """Claim the ports of these nodes, and of those that `cluster.json` has gained since."""
    nodes = formatted.config.nodes
    with suppress(ClusterRefused):  # the nodes can run without the file
        if stored := read_formatted(formatted.directory):
            nodes += stored.config.nodes
    share_ports((endpoint for node in nodes for endpoint in node.endpoints), held)
