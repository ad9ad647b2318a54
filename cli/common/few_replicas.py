"""Finds the topics that have fewer replicas than they could, usually because the cluster has grown.

A topic could have three replicas, or one on each broker that serves if there are fewer. The cluster's default does not
count: it is 1 until the first node of a grown cluster restarts. A topic has few replicas on purpose if it has a
`min.insync.replicas` of its own, and so many replicas. An internal topic never has.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from ...actors.messages.describe_cluster import Described, TopicDescription
    from ...client import Admin

USUAL_REPLICAS = 3
MIN_INSYNC = "min.insync.replicas"


class FewReplicas(NamedTuple):
    """The names of the topics with too few replicas."""

    by_accident: list[str]
    on_purpose: list[str]


def possible_replicas(description: "Described") -> int:
    from ...client.reassignment_plans import open_brokers

    return min(USUAL_REPLICAS, len(open_brokers(description)))


def few_replicas(admin: "Admin", description: "Described", count: int, timeout: float) -> FewReplicas:
    """Return the topics with a partition that has fewer than `count` replicas. Those being added do not count yet."""
    found = FewReplicas([], [])
    for topic in sorted(description.topics, key=lambda topic: topic.name):
        least = min((len(each.replicas) - len(each.adding) for each in topic.partitions), default=count)
        if least < count:
            (found.on_purpose if _is_content(admin, topic, least, timeout) else found.by_accident).append(topic.name)
    return found


def _is_content(admin: "Admin", topic: "TopicDescription", replicas: int, timeout: float) -> bool:
    from ...actors.messages.admin import ConfigSource
    from ...client.errors import UnknownTopic

    if topic.internal or MIN_INSYNC not in topic.configs or int(topic.configs[MIN_INSYNC]) > replicas:
        return False
    with suppress(UnknownTopic):  # it was deleted a moment ago
        entries = admin.describe_configs(topic.name, timeout)
        return any(entry.name == MIN_INSYNC and entry.source is ConfigSource.TOPIC for entry in entries)
    return False


def some(names: list[str]) -> str:
    """Name the first few of these topics."""
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if names[3:] else "")
