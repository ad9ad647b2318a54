"""Describes the topic of a command, which may have been created a moment ago."""

import argparse
import time
from typing import TYPE_CHECKING

from ...client.errors import UnknownTopic
from .arguments import admin_of

if TYPE_CHECKING:
    from ...actors.messages.describe_cluster import TopicDescription

TOPIC_TIMEOUT_MS = 3_000
"""The limit for a topic to appear."""


def awaited_topic(arguments: argparse.Namespace) -> "TopicDescription":
    """Raises UnknownTopic."""
    known_by = time.monotonic() + TOPIC_TIMEOUT_MS / 1000
    with admin_of(arguments) as admin:
        while True:
            try:
                return admin.describe_topics([arguments.topic])[0]
            except UnknownTopic:
                if time.monotonic() > known_by:
                    raise
                time.sleep(0.05)  # the broker may learn about the topic a moment later
