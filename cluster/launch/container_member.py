"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.container_member import RETRY_SECONDS, getting_the_vote, native_ports, prepare_member

__all__ = ["RETRY_SECONDS", "getting_the_vote", "native_ports", "prepare_member"]
