"""Reads and writes the offset checkpoints at the top of a data directory.

Offset checkpoints have Kafka's text format: a version, a count, and one line `topic partition offset` for each
partition. They only save work, so a damaged file is not an error. The reader gets None with a reason, and then makes
the safe choice. Without a recovery point the broker scans the whole log and does not count on any of it as flushed.
Without a high watermark it begins at the start of the log. Without a cleaner offset it cleans the whole log again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from .disk.interface import Disk, DiskReader, Generation
from .identity import ForeignDirectory as ForeignDirectory  # a released import path

RECOVERY_POINTS = "recovery-point-offset-checkpoint"
HIGH_WATERMARKS = "replication-offset-checkpoint"
LOG_STARTS = "log-start-offset-checkpoint"
CLEANED = "cleaner-offset-checkpoint"

PartitionKey = tuple[str, int]  # (topic, partition)


class Offsets(NamedTuple):
    """The content of a checkpoint file. If the file is missing or damaged, `offsets` is None and `reason`
    explains it.
    """

    offsets: dict[PartitionKey, int] | None
    reason: str | None


def read_offsets(reader: DiskReader, name: str) -> Offsets:
    """Return all offsets of a checkpoint file, or the reason why the file cannot be used."""
    size = reader.size(name)
    if size is None:
        return Offsets(None, f"there is no {name}")
    data = reader.read(name, 0, size)
    try:
        return Offsets(decode_offsets(data), None)
    except ValueError as error:
        return Offsets(None, f"{name} cannot be used: {error}")


def write_offsets(disk: Disk, name: str, offsets: Mapping[PartitionKey, int]) -> Generation:
    """Replace a checkpoint file. The new content is durable when the returned generation is flushed."""
    return disk.replace(name, encode_offsets(offsets))


def encode_offsets(offsets: Mapping[PartitionKey, int]) -> bytes:
    lines = ["0", str(len(offsets))]
    lines += [f"{topic} {partition} {offset}" for (topic, partition), offset in sorted(offsets.items())]
    return ("\n".join(lines) + "\n").encode()


def decode_offsets(data: bytes) -> dict[PartitionKey, int]:
    """Parse a checkpoint file. Raises ValueError with a sentence for anything that `encode_offsets` does not write."""
    if not data.isascii() or not data.endswith(b"\n"):
        raise ValueError("it is cut off or not text")
    lines = data.decode("ascii")[:-1].split("\n")
    if lines[0] != "0":
        raise ValueError(f"it has version {lines[0][:20]!r}, expected 0")
    if len(lines) < 2 or lines[1] != str(len(lines) - 2):
        raise ValueError("it does not have as many lines as it says")
    offsets: dict[PartitionKey, int] = {}
    for line in lines[2:]:
        words = line.split(" ")
        if len(words) != 3 or not words[0] or not all(_is_number(word) for word in words[1:]):
            raise ValueError(f"it has the line {line[:60]!r}")
        key = (words[0], int(words[1]))
        if key in offsets:
            raise ValueError(f"it names {words[0]}-{words[1]} twice")
        offsets[key] = int(words[2])
    return offsets


def _is_number(word: str) -> bool:
    return word.isdecimal() and len(word) <= 19 and (word == "0" or not word.startswith("0"))
