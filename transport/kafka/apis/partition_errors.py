"""Replaces errors of a partition that Kafka's clients do not expect in a certain API or version.

A client raises an error that it does not know to the application, even if a second attempt would succeed.
"""

from __future__ import annotations

from math import inf

from ....actors.errors import ErrorCode
from ..codec import Header

_UNKNOWN_ID, _UNKNOWN_NAME = ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

# API and error of the broker -> the first version that knows this error, and the error for earlier versions
_INSTEAD: dict[tuple[str, ErrorCode], tuple[float, ErrorCode]] = {
    # The request has the name of a topic that was deleted meanwhile.
    ("Produce", _UNKNOWN_ID): (13, _UNKNOWN_NAME),
    ("Fetch", _UNKNOWN_ID): (13, _UNKNOWN_NAME),
    ("ListOffsets", _UNKNOWN_ID): (inf, _UNKNOWN_NAME),
    ("OffsetForLeaderEpoch", _UNKNOWN_ID): (inf, _UNKNOWN_NAME),
    ("DeleteRecords", _UNKNOWN_ID): (inf, _UNKNOWN_NAME),
    ("WriteTxnMarkers", _UNKNOWN_ID): (inf, _UNKNOWN_NAME),
    # The log is offline (KIP-112).
    ("Produce", ErrorCode.KAFKA_STORAGE_ERROR): (4, ErrorCode.NOT_LEADER_OR_FOLLOWER),
    ("Fetch", ErrorCode.KAFKA_STORAGE_ERROR): (6, ErrorCode.NOT_LEADER_OR_FOLLOWER),
    # A new leader does not know its high watermark yet (KIP-207).
    ("ListOffsets", ErrorCode.OFFSET_NOT_AVAILABLE): (5, ErrorCode.LEADER_NOT_AVAILABLE),
    ("DeleteRecords", ErrorCode.OFFSET_NOT_AVAILABLE): (inf, ErrorCode.NOT_LEADER_OR_FOLLOWER),
    # Too many requests wait for their replicas. librdkafka would take the broker's own error as final.
    ("Produce", ErrorCode.THROTTLING_QUOTA_EXCEEDED): (inf, ErrorCode.NOT_ENOUGH_REPLICAS),
    ("DeleteRecords", ErrorCode.THROTTLING_QUOTA_EXCEEDED): (inf, ErrorCode.REQUEST_TIMED_OUT),
    ("Produce", ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT): (inf, ErrorCode.INVALID_RECORD),
    # The partition is not in the producer's transaction (KIP-890).
    ("Produce", ErrorCode.TRANSACTION_ABORTABLE): (11, ErrorCode.INVALID_TXN_STATE),
    ("Metadata", ErrorCode.LISTENER_NOT_FOUND): (6, ErrorCode.LEADER_NOT_AVAILABLE),
}


def partition_error(error: ErrorCode, request: Header) -> ErrorCode:
    """Return the error as a Kafka broker reports it in the response to this request."""
    known_from, instead = _INSTEAD.get((request.api.name, error), (0, error))
    return instead if request.version < known_from else error
