"""Keeps names of release 0.2.0 at this path. New code imports them from where they are defined."""

from .launch.backends import NotPossible

__all__ = ["NotPossible"]
