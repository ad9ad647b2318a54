"""Keeps names of release 0.2.0 at this path. New code imports them from where they are defined."""

from .directory.layout import ClusterRefused, FormattedCluster, Listener, LostDirectory, PortsTaken

__all__ = ["ClusterRefused", "FormattedCluster", "Listener", "LostDirectory", "PortsTaken"]
