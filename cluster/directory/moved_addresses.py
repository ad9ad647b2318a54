"""Keeps the nodes of a copied cluster away from the original.

The metadata of a copy has the addresses of the original's brokers, until each broker has registered again. A follower
would fetch from the original, whose ids and epochs may be the same, and append records that its own leader never had.
So the nodes of a copy replace each old address by the new one when they connect.
"""

import msgspec

from ..config.settings import ClusterConfig
from .layout import FormattedCluster
from .process_registry import RUN

MOVED = f"{RUN}/moved.json"


def record_move(before: ClusterConfig, formatted: FormattedCluster) -> None:
    """Note that the data of this cluster comes from nodes with the addresses in `before`."""
    now = {node.id: node.address for node in formatted.config.nodes}
    moved = {node.address: now[node.id] for node in before.brokers if node.id in now}
    path = formatted.directory / MOVED
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(msgspec.json.encode(moved))


def is_copy(formatted: FormattedCluster) -> bool:
    """Whether the data of this cluster comes from a snapshot, or from a start with other ports."""
    return (formatted.directory / MOVED).exists()


def moved_addresses(formatted: FormattedCluster) -> dict[str, str]:
    """Return the new address for each old one. Empty if this cluster is not a copy."""
    try:
        moved = msgspec.json.decode((formatted.directory / MOVED).read_bytes(), type=dict[str, str])
    except (OSError, msgspec.MsgspecError):
        return {}
    own = {node.address for node in formatted.config.nodes}
    return {old: new for old, new in moved.items() if old not in own and new in own}
