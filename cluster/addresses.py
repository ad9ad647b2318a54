"""Keeps names of releases 0.1.0 and 0.2.0 at this path. New code imports them from where they are defined."""

from .config.addresses import Endpoint

__all__ = ["Endpoint"]
