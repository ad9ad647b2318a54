"""Messages to find where leader epochs ended. A consumer uses them to detect that records it has read were truncated
(KIP-320).
"""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, Partition


class EpochQuery(Part, frozen=True):
    """Asks for the end offset of `epoch`. `leader_epoch` is the client's present epoch (-1: not checked)."""

    partition: Partition
    leader_epoch: int
    epoch: int


class FindEpochEnds(Message, frozen=True):
    """Asks the leader of the partitions for the ends of leader epochs (Kafka's OffsetForLeaderEpoch)."""

    sent_by = Sender.CLIENT

    id: int
    queries: list[EpochQuery]


class FoundEpochEnd(Part, frozen=True):
    """The largest epoch that is not above the requested one, and the offset after its last record. Both are -1 if not
    known.
    """

    partition: Partition
    error: ErrorCode
    epoch: int = -1
    end: int = -1


class EpochEndsFound(Message, frozen=True):
    """The answer to `FindEpochEnds`, with one entry per query in the same order."""

    sent_by = Sender.BROKER

    id: int
    ends: list[FoundEpochEnd]
