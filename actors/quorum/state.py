"""Stores the epoch and the vote of a voter, which it must never forget.

The state is one small file, which is always replaced as a whole. If the file cannot be read, the voter stops: without
it, the voter might vote twice in one epoch (R3).
"""

from __future__ import annotations

import msgspec
from crc32c import crc32c

from ...storage.disk.interface import Disk, DiskReader, Generation, StorageError

PATH = "metadata/quorum-state"
LEVEL = 1
RECOVERY_EPOCHS = 1 << 20  # a recovery from a minority of the voters skips so many; epochs have 31 bits
MUST_NOT_VOTE = (
    ", and without it this controller might vote twice: never restore its files, but move its data directory away and "
    "run `barnabas controller replace`"
)


class QuorumState(msgspec.Struct, frozen=True):
    """The epoch and the vote. They are written before any message that reveals them."""

    epoch: int = 0
    voted_for: int = -1
    leader: int = -1
    level: int = LEVEL  # the version of the file's format
    voted_directory: str = ""  # of the candidate; empty in a vote of release 0.2.0


class LostQuorumState(StorageError):
    """The controller has lost a part of its votes or committed records. It must stop, because it might vote twice."""


def read(reader: DiskReader) -> QuorumState | None:
    """Return the stored state; None if the file does not exist. Raises `LostQuorumState` or `StorageError`."""
    size = reader.size(PATH)
    if size is None:
        return None
    text = reader.read(PATH, 0, size)
    body, _, digest = text.rpartition(b"\n")
    try:
        if int(digest, 16) != crc32c(body):
            raise ValueError("checksum")
        state = msgspec.json.decode(body, type=QuorumState)
    except (ValueError, msgspec.DecodeError):
        raise LostQuorumState(f"{PATH} is damaged{MUST_NOT_VOTE}") from None
    if state.level > LEVEL:
        raise LostQuorumState(f"{PATH} has level {state.level}, this version reads {LEVEL}: use a newer version")
    return state


def write(disk: Disk, state: QuorumState) -> Generation:
    """Replace the stored state. It is durable at the returned flush generation."""
    body = msgspec.json.encode(state)
    return disk.replace(PATH, body + b"\n%08x" % crc32c(body))
