"""Tells the user that the controllers have lost their majority, and that a description shows the past."""

from typing import TYPE_CHECKING

from .output import say

if TYPE_CHECKING:
    from ...actors.messages.describe_cluster import BrokerDescription, Described


def lost_since(description: "Described") -> str | None:
    """Return since when the cluster has no majority, in ISO 8601. None if it has one."""
    from ...cluster.directory.event_file import iso

    return None if description.majority_lost_at < 0 else iso(description.majority_lost_at)


def warn_if_lost(description: "Described") -> bool:
    """Print a sentence on standard error if the cluster has no majority. Return whether it has none."""
    from ...actors.clients.admin import no_majority

    if description.majority_lost_at >= 0:
        say(no_majority(f"since {lost_since(description)}"))
    return description.majority_lost_at >= 0


def broker_state(broker: "BrokerDescription", description: "Described") -> str:
    """Return the state of a broker in words. Without a majority, no broker can renew its lease."""
    if description.majority_lost_at >= 0 and not broker.fenced:
        return "not serving"
    return "fenced" if broker.fenced else "stopping" if broker.stopping else "serving"
