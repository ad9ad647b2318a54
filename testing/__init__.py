"""Clusters for test suites: the pytest plugin, `temporary_topic`, and a replacement for testcontainers' Kafka class.

Each run of pytest imports this package, so its names are imported on first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..cluster.decoding import Record as Record
    from ..cluster.reading import Reader as Reader
    from ..cluster.snapshots import Snapshot as Snapshot
    from .container import KafkaContainer as KafkaContainer
    from .topics import temporary_topic as temporary_topic

__all__ = ["KafkaContainer", "Reader", "Record", "Snapshot", "temporary_topic"]

_HOMES = {
    "KafkaContainer": ".container",
    "Reader": "..cluster.reading",
    "Record": "..cluster.decoding",
    "Snapshot": "..cluster.snapshots",
    "temporary_topic": ".topics",
}


def __getattr__(name: str) -> object:
    if name not in _HOMES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(_HOMES[name], __name__), name)
