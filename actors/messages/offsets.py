"""Messages for the committed offsets of a group."""

from ..errors import ErrorCode
from ..kernel import Sender
from .envelope import Part, Partition
from .groups import GroupReply, GroupRequest

MAX_OFFSET_METADATA = 4096
"""The most characters of metadata for one offset (Kafka's offset.metadata.max.bytes)."""


class NewOffset(Part, frozen=True):
    """The offset to commit for one partition: that of the next record to read. `leader_epoch` belongs to the last
    record read (-1: not known). `metadata` is for the client's own use.

    Only Kafka's clients set `may_be_negative`. Consumers treat a negative offset like a missing one.
    """

    partition: Partition
    offset: int
    leader_epoch: int = -1
    metadata: str = ""
    may_be_negative: bool = False


class CommitOffsets(GroupRequest, frozen=True):
    """Commits offsets, from a member of the group with its member epoch or generation.

    With an empty member and epoch -1, the request comes from outside of the group: from a simple consumer, or from a
    tool that resets offsets. This is allowed only while the group has no members. `sequence` is the same as in
    `GroupHeartbeat`.
    """

    sent_by = Sender.CLIENT

    member: str
    epoch: int
    offsets: list[NewOffset]
    instance: str = ""
    sequence: int = -1
    classic_only: bool = False  # the sender uses a version of Kafka's request that is older than KIP-848


class OffsetOutcome(Part, frozen=True):
    """The result for one partition of a request; `reason` is a sentence for people."""

    partition: Partition
    error: ErrorCode = ErrorCode.NONE
    reason: str = ""


class OffsetsCommitted(GroupReply, frozen=True):
    """The answer to `CommitOffsets`, sent when every in-sync replica has the offsets. After an error nothing was
    committed; otherwise `partitions` has the results.

    After STALE_MEMBER_EPOCH, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID, the partitions may belong to
    other members.
    """

    sent_by = Sender.BROKER

    partitions: list[OffsetOutcome] = []


class FetchOffsets(GroupRequest, frozen=True):
    """Asks for the committed offsets of these partitions (None: all). A member may add its id and epoch."""

    sent_by = Sender.CLIENT

    partitions: list[Partition] | None = None
    member: str = ""
    epoch: int = -1
    require_stable: bool = False  # refuse if a running transaction may still change the offsets


class CommittedOffset(Part, frozen=True):
    """The committed offset of a partition; `offset` is -1 if nothing is committed."""

    partition: Partition
    error: ErrorCode = ErrorCode.NONE
    offset: int = -1
    leader_epoch: int = -1
    metadata: str = ""


class OffsetsFetched(GroupReply, frozen=True):
    """The answer to `FetchOffsets`. For an unknown group it is empty, which is not an error."""

    sent_by = Sender.BROKER

    offsets: list[CommittedOffset] = []


class DeleteOffsets(GroupRequest, frozen=True):
    """Deletes committed offsets. The error is GROUP_SUBSCRIBED_TO_TOPIC while a member reads the topic."""

    sent_by = Sender.CLIENT

    partitions: list[Partition]


class OffsetsDeleted(GroupReply, frozen=True):
    """The answer to `DeleteOffsets`, with one result per partition unless the whole request failed."""

    sent_by = Sender.BROKER

    partitions: list[OffsetOutcome] = []
