"""The names of the directories in which a broker stores its logs.

As in Kafka, the directory of a partition is named `<topic>-<partition>`. On a file system that ignores case, `Orders-0`
and `orders-0` would be the same directory. There, the directory of the second topic is named by the topic's id.

A directory that is being deleted or was set aside gets a suffix that no partition can have. A topic name may have 249
characters, but a file name only 255 bytes. So the topic name is truncated if necessary, as in Kafka; such a directory
is never opened again.
"""

from __future__ import annotations

import re
from random import Random

from ...storage.disk.interface import MAX_FILE_NAME
from ...storage.uuids import format_uuid

PartitionKey = tuple[str, int]

DELETED = "delete"
"""The suffix for a deleted topic. If a crash interrupts the deletion, the next start of the broker completes it."""

DAMAGED = "damaged"
"""The suffix for a damaged log, which is kept for an administrator."""

STRAY = "stray"
"""The suffix for a log that the metadata may have lost in a recovery. It is kept for an administrator too."""


def directory_of(topic: str, index: int) -> str:
    """Return Kafka's name for the directory of a partition."""
    return f"{topic}-{index}"


def key_of(directory: str) -> PartitionKey | None:
    """Return the topic and index for the directory of a partition; None for any other name."""
    topic, dash, index = directory.rpartition("-")
    if not dash or not topic or not index.isdigit() or (index != "0" and index.startswith("0")):
        return None
    return topic, int(index)


def name_by_id(topic_id: bytes) -> str:
    """Return the replacement for a topic name whose directory is already in use. No topic can have this name."""
    return f"@{topic_id.hex()}"


def topic_in_name(name: str) -> str:
    """Return the topic's name, or its id if the name comes from `name_by_id`."""
    return format_uuid(bytes.fromhex(name[1:])) if re.fullmatch("@[0-9a-f]{32}", name) else name


def retired_name(directory: str, why: str, random: Random) -> str:
    """Return a new name for a partition's directory that must not be opened again."""
    topic, _, index = directory.rpartition("-")
    suffix = f"-{index}.{random.getrandbits(64):016x}-{why}"
    return topic[: MAX_FILE_NAME - len(suffix)] + suffix
