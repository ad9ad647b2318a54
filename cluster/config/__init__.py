"""The cluster file: its settings, the rules for them, and the ports of its nodes.

The public names are imported on first use, because the help of a command needs only `shipped` and must appear quickly.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .loading import ClusterConfig, ConfigError, load, local, parse

__all__ = ["ClusterConfig", "ConfigError", "load", "local", "parse"]


def __getattr__(name: str) -> object:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(".loading", __name__), name)
