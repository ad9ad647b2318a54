"""Keeps names of releases 0.1.0 and 0.2.0 at this path. New code imports them from where they are defined."""

from .directory.layout import ClusterRefused
from .directory.layout import FormattedCluster as Formatted

__all__ = ["ClusterRefused", "Formatted"]
