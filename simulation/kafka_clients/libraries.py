"""The rules in which the models of librdkafka and of the Java client differ."""

from __future__ import annotations

from typing import NamedTuple

from ...actors.errors import ErrorCode


class Library(NamedTuple):
    """The behaviour of one client library."""

    versions: dict[str, int]  # by API; the newest version for all others
    repeated_writes: frozenset[ErrorCode]  # after any other error the application gets an exception
    one_batch_a_request: bool
    drains: bool  # after an error it waits for all batches of the partition; otherwise it repeats them one at a time
    awaits_leave: bool  # a member that closes waits for the response to its last request
    raises_epochs: bool = False  # its transactions follow KIP-890 (V2)


_REPEATED_BY_BOTH = frozenset(
    (
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.KAFKA_STORAGE_ERROR,
    )
)

LIBRARIES = {
    # The versions of an older release: without topic ids and without hints at the new leader.
    "librdkafka": Library(
        {"Produce": 7, "Fetch": 11, "JoinGroup": 5, "SyncGroup": 3, "Heartbeat": 3}
        | {"InitProducerId": 4, "AddPartitionsToTxn": 0, "AddOffsetsToTxn": 0, "TxnOffsetCommit": 3, "EndTxn": 1},
        _REPEATED_BY_BOTH,
        one_batch_a_request=True,
        drains=True,
        awaits_leave=False,
    ),
    "java": Library(
        {"Produce": 11, "TxnOffsetCommit": 4, "EndTxn": 4},
        _REPEATED_BY_BOTH
        | {ErrorCode.CORRUPT_MESSAGE, ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.UNKNOWN_LEADER_EPOCH}
        | {ErrorCode.CONCURRENT_TRANSACTIONS},
        one_batch_a_request=False,
        drains=False,
        awaits_leave=True,
    ),
}

JAVA_V2 = LIBRARIES["java"]._replace(versions={}, raises_epochs=True)
"""The Java client in a cluster with the feature `transaction.version` 2."""
