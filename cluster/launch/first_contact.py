"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.first_contact import ASK_SECONDS, LISTEN_SECONDS, QUIET_SECONDS, REMIND_SECONDS, await_cluster

__all__ = ["ASK_SECONDS", "LISTEN_SECONDS", "QUIET_SECONDS", "REMIND_SECONDS", "await_cluster"]
