"""Brokers follow the metadata log. The broadcast is fast but may lose messages; a broker fetches what it misses."""

from ..errors import ErrorCode
from ..kernel import IDLE_TICK_MS, TICK_MS, Message, Payload, Sender

TOPIC_METADATA = "M"
SILENCE_MS = IDLE_TICK_MS + TICK_MS  # after so long without a broadcast, a subscriber has missed one


class MetadataUpdate(Message, frozen=True):
    """Broadcasts committed metadata to brokers. It continues the metadata from the end offset `previous` to `offset`.

    `records` has whole committed batches. In a heartbeat it is None, and `previous` equals `offset`.
    """

    sent_by = Sender.CONTROLLER

    cluster_id: str
    controller: int
    controller_epoch: int
    previous: int
    offset: int
    records: Payload | None = None


class FetchMetadata(Message, frozen=True):
    """Asks a controller for the committed metadata from `offset` on. The answer is a `MetadataRange`, or a
    `MetadataSnapshot` if the log starts later.

    `snapshot_end` and `position` continue a snapshot that comes in pieces; otherwise both are 0.
    """

    sent_by = Sender.CLIENT  # a backup of a super user

    id: int
    cluster_id: str
    offset: int
    snapshot_end: int = 0
    position: int = 0


class MetadataRange(Message, frozen=True):
    """Committed batches from `offset` to `end`. `committed` is the high watermark that the controller knows."""

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    controller_epoch: int
    leader: int  # the id of the quorum's leader; -1: not known
    offset: int
    end: int
    committed: int
    records: Payload | None = None


class MetadataSnapshot(Message, frozen=True):
    """One piece of a snapshot, which replaces all metadata below `end`."""

    sent_by = Sender.CONTROLLER

    id: int
    controller_epoch: int
    leader: int  # the id of the quorum's leader; -1: not known
    end: int
    position: int
    size: int
    data: Payload
