"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.kafka_quorum import PORT_SHIFT, VOTERS, check_ports, read_nodes

__all__ = ["PORT_SHIFT", "VOTERS", "check_ports", "read_nodes"]
