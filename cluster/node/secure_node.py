"""Gives a node of a secure cluster its key and its gate."""

from pathlib import Path

from ...actors.access_refusals import AccessRefusals
from ...actors.gate.gate import NativeGate
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...transport.zmq_sockets.admission import Doorkeeper
from ...transport.zmq_sockets.curve import CurveKeys
from ..directory.layout import FormattedCluster
from ..directory.own_secrets import cluster_keys, keep_private


def secure_node(
    formatted: FormattedCluster, directory: Path, node: Node, refusals: AccessRefusals, meter: QuotaMeter
) -> tuple[CurveKeys, Doorkeeper]:
    """Set the node's gate, and return what its sockets need. `directory` is the node's. Raises ClusterRefused."""
    keep_private(directory)
    gate = node.gate = NativeGate(node.actors, refusals, meter)

    def knows(key: str) -> bool | None:
        return gate.user_of(key) is not None if gate.image.end else None

    def refused(host: str, cause: str) -> None:
        refusals.report("handshake", "", host, cause)

    return cluster_keys(formatted.directory), Doorkeeper(knows, refused)
