"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .messages.envelope import Partition

__all__ = ["Partition"]
