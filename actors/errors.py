"""The error codes of all answers. They have Kafka's numbers, so the Kafka listener need not translate them.

If an error depends only on the request, the client gets one of these codes. If it is a fault of this machine, such as a
broken disk or a violated invariant, the node stops, and the cluster continues without it.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Any, NamedTuple

import msgspec


class ErrorCode(IntEnum):
    """The error codes of Kafka's protocol that this cluster uses."""

    UNKNOWN_SERVER_ERROR = -1
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    LEADER_NOT_AVAILABLE = 5
    NOT_LEADER_OR_FOLLOWER = 6
    REQUEST_TIMED_OUT = 7
    BROKER_NOT_AVAILABLE = 8
    REPLICA_NOT_AVAILABLE = 9
    MESSAGE_TOO_LARGE = 10
    STALE_CONTROLLER_EPOCH = 11
    OFFSET_METADATA_TOO_LARGE = 12
    COORDINATOR_LOAD_IN_PROGRESS = 14
    COORDINATOR_NOT_AVAILABLE = 15
    NOT_COORDINATOR = 16
    INVALID_TOPIC_EXCEPTION = 17
    RECORD_LIST_TOO_LARGE = 18
    NOT_ENOUGH_REPLICAS = 19
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
    INVALID_REQUIRED_ACKS = 21
    ILLEGAL_GENERATION = 22
    INCONSISTENT_GROUP_PROTOCOL = 23
    INVALID_GROUP_ID = 24
    UNKNOWN_MEMBER_ID = 25
    INVALID_SESSION_TIMEOUT = 26
    REBALANCE_IN_PROGRESS = 27
    INVALID_COMMIT_OFFSET_SIZE = 28
    TOPIC_AUTHORIZATION_FAILED = 29
    GROUP_AUTHORIZATION_FAILED = 30
    CLUSTER_AUTHORIZATION_FAILED = 31
    INVALID_TIMESTAMP = 32
    UNSUPPORTED_SASL_MECHANISM = 33
    ILLEGAL_SASL_STATE = 34
    UNSUPPORTED_VERSION = 35
    TOPIC_ALREADY_EXISTS = 36
    INVALID_PARTITIONS = 37
    INVALID_REPLICATION_FACTOR = 38
    INVALID_REPLICA_ASSIGNMENT = 39
    INVALID_CONFIG = 40
    NOT_CONTROLLER = 41
    INVALID_REQUEST = 42
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43
    POLICY_VIOLATION = 44
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45
    DUPLICATE_SEQUENCE_NUMBER = 46
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_PRODUCER_ID_MAPPING = 49
    INVALID_TRANSACTION_TIMEOUT = 50
    CONCURRENT_TRANSACTIONS = 51
    TRANSACTION_COORDINATOR_FENCED = 52
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53
    SECURITY_DISABLED = 54
    OPERATION_NOT_ATTEMPTED = 55
    KAFKA_STORAGE_ERROR = 56
    SASL_AUTHENTICATION_FAILED = 58
    UNKNOWN_PRODUCER_ID = 59
    REASSIGNMENT_IN_PROGRESS = 60
    NON_EMPTY_GROUP = 68
    GROUP_ID_NOT_FOUND = 69
    FETCH_SESSION_ID_NOT_FOUND = 70
    INVALID_FETCH_SESSION_EPOCH = 71
    LISTENER_NOT_FOUND = 72
    FENCED_LEADER_EPOCH = 74
    UNKNOWN_LEADER_EPOCH = 75
    UNSUPPORTED_COMPRESSION_TYPE = 76
    STALE_BROKER_EPOCH = 77
    OFFSET_NOT_AVAILABLE = 78
    PREFERRED_LEADER_NOT_AVAILABLE = 80
    ELIGIBLE_LEADERS_NOT_AVAILABLE = 83
    ELECTION_NOT_NEEDED = 84
    NO_REASSIGNMENT_IN_PROGRESS = 85
    MEMBER_ID_REQUIRED = 79
    GROUP_MAX_SIZE_REACHED = 81
    FENCED_INSTANCE_ID = 82
    GROUP_SUBSCRIBED_TO_TOPIC = 86
    INVALID_RECORD = 87
    UNSTABLE_OFFSET_COMMIT = 88
    THROTTLING_QUOTA_EXCEEDED = 89
    PRODUCER_FENCED = 90
    RESOURCE_NOT_FOUND = 91
    DUPLICATE_RESOURCE = 92
    UNACCEPTABLE_CREDENTIAL = 93
    INVALID_UPDATE_VERSION = 95
    UNKNOWN_TOPIC_ID = 100
    DUPLICATE_BROKER_REGISTRATION = 101
    BROKER_ID_NOT_REGISTERED = 102
    INCONSISTENT_TOPIC_ID = 103
    INCONSISTENT_CLUSTER_ID = 104
    TRANSACTIONAL_ID_NOT_FOUND = 105
    INELIGIBLE_REPLICA = 107
    NEW_LEADER_ELECTED = 108
    FENCED_MEMBER_EPOCH = 110
    UNRELEASED_INSTANCE_ID = 111
    UNSUPPORTED_ASSIGNOR = 112
    STALE_MEMBER_EPOCH = 113
    MISMATCHED_ENDPOINT_TYPE = 114
    UNSUPPORTED_ENDPOINT_TYPE = 115
    TRANSACTION_ABORTABLE = 120
    DUPLICATE_VOTER = 126
    VOTER_NOT_FOUND = 127
    INVALID_REGULAR_EXPRESSION = 128

    @property
    def retriable(self) -> bool:
        """Whether the same request may succeed later, at this or another broker."""
        return self in _RETRIABLE


_RETRIABLE = frozenset(
    {
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.UNSTABLE_OFFSET_COMMIT,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.BROKER_NOT_AVAILABLE,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
        ErrorCode.INVALID_FETCH_SESSION_EPOCH,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.STALE_BROKER_EPOCH,
        ErrorCode.OFFSET_NOT_AVAILABLE,
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INCONSISTENT_TOPIC_ID,
        ErrorCode.NEW_LEADER_ELECTED,
    }
)


NOT_AUTHORIZED = frozenset(
    {
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    }
)


class LaterError(NamedTuple):
    """The cluster level that has brought an error code, and the code that peers below this level get instead."""

    since_level: int
    substitute: ErrorCode


LATER_ERRORS: dict[ErrorCode, LaterError] = {
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: LaterError(2, ErrorCode.CLUSTER_AUTHORIZATION_FAILED),
    ErrorCode.GROUP_AUTHORIZATION_FAILED: LaterError(2, ErrorCode.CLUSTER_AUTHORIZATION_FAILED),
    ErrorCode.UNSUPPORTED_SASL_MECHANISM: LaterError(2, ErrorCode.ILLEGAL_SASL_STATE),
    ErrorCode.SASL_AUTHENTICATION_FAILED: LaterError(2, ErrorCode.ILLEGAL_SASL_STATE),
    ErrorCode.UNACCEPTABLE_CREDENTIAL: LaterError(2, ErrorCode.INVALID_REQUEST),
    ErrorCode.INVALID_PRODUCER_ID_MAPPING: LaterError(2, ErrorCode.INVALID_TXN_STATE),
    ErrorCode.INVALID_TRANSACTION_TIMEOUT: LaterError(2, ErrorCode.INVALID_REQUEST),
    ErrorCode.CONCURRENT_TRANSACTIONS: LaterError(2, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS),
    ErrorCode.TRANSACTION_COORDINATOR_FENCED: LaterError(2, ErrorCode.INVALID_TXN_STATE),
    ErrorCode.OPERATION_NOT_ATTEMPTED: LaterError(2, ErrorCode.INVALID_REQUEST),
    ErrorCode.PRODUCER_FENCED: LaterError(2, ErrorCode.INVALID_PRODUCER_EPOCH),
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: LaterError(2, ErrorCode.RESOURCE_NOT_FOUND),
    ErrorCode.TRANSACTION_ABORTABLE: LaterError(2, ErrorCode.INVALID_TXN_STATE),
    ErrorCode.DUPLICATE_VOTER: LaterError(2, ErrorCode.DUPLICATE_RESOURCE),
    ErrorCode.VOTER_NOT_FOUND: LaterError(2, ErrorCode.RESOURCE_NOT_FOUND),
}
"""The codes that release 0.2.0 does not know. A peer cannot decode a message with a code that it does not know."""


def with_known_errors(value: Any, level: int) -> Any:  # noqa: ANN401 - a message, or any of its fields
    """Return a copy of a message that has only the error codes of this level."""
    if isinstance(value, ErrorCode):
        later = LATER_ERRORS.get(value)
        return value if later is None or later.since_level <= level else with_known_errors(later.substitute, level)
    if isinstance(value, msgspec.Struct):
        return type(value)(*[with_known_errors(field, level) for field in msgspec.structs.astuple(value)])
    if type(value) in (list, tuple):
        return type(value)(with_known_errors(element, level) for element in value)
    if type(value) is dict:
        return {key: with_known_errors(element, level) for key, element in value.items()}
    return value
