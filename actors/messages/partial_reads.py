"""Reads in which a part of the records stays in the log until the client takes them.

These messages are used only between the actors and the listeners of one process. They cannot be sent to another node,
and the codec refuses them when they come from outside.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..kernel import Message, Sender
from .consume import Consume, ConsumedPartition

if TYPE_CHECKING:  # every client imports this module with the codec, and needs no storage
    from ...storage.log.stored_records import StoredRecords


class ConsumePartly(Consume, frozen=True):
    """The same as `Consume`, but only about `read_bytes` of each partition are read at once. The sender reads the
    others later, piece by piece.

    All partitions together have at most a quarter more than `read_bytes` in memory. A delayed read may get less.
    """

    sent_by = Sender.LOCAL

    read_bytes: int = 0


class PartlyConsumed(ConsumedPartition, frozen=True):
    """The answer to `ConsumePartly` for one partition. `stored` has the records, some of which are still to be read
    from the log.
    """

    stored: StoredRecords | None = None


class CheckRecords(Message, frozen=True):
    """Asks the broker to check a log for damage, because its records could not be read."""

    sent_by = Sender.LOCAL

    log: str
    offset: int
