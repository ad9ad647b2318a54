"""Keeps names of release 0.2.0 at this path. New code imports them from where they are defined."""

from .faults.protocol import Filters, ProtocolFault, ProtocolFaults, Requests

__all__ = ["Filters", "ProtocolFault", "ProtocolFaults", "Requests"]
