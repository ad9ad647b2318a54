"""Keeps names of releases 0.1.0 and 0.2.0 at this path. New code imports them from where they are defined."""

from .config.link_ports import LinkPorts, ProxiedLink
from .config.link_ports import ProxiedLink as Way

__all__ = ["LinkPorts", "ProxiedLink", "Way"]
