"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .directory.process_registry import NodeProcess

__all__ = ["NodeProcess"]
