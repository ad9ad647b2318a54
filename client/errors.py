"""The exceptions of the clients: one for each problem that an application may want to handle.

Each message says what was expected, what was found, and what to do next.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..actors.clients.commands import Failure, Why
from ..actors.errors import NOT_AUTHORIZED, ErrorCode


class BarnabasError(Exception):
    """The base class of all exceptions of this package. `code` is Kafka's error code, or NONE if Kafka has none for the
    problem.
    """

    def __init__(self, sentence: str, code: ErrorCode = ErrorCode.NONE) -> None:
        super().__init__(sentence)
        self.code = code


class DeliveryTimeout(BarnabasError):
    """The producer could not send the record in time. The record was not written."""


class UnknownOutcome(BarnabasError):
    """The client sent the request and got no response. The cluster may have executed the request or not."""


class OperationTimeout(BarnabasError, TimeoutError):
    """The operation did not finish within its timeout."""


class BufferFull(BarnabasError):
    """The records that wait to be sent take more than `buffer_bytes`.

    After `send_many`, `handed` has the futures of the records that were accepted. The producer still delivers these.
    """

    handed: Sequence[object] = ()


class RecordTooLarge(BarnabasError):
    """The record, or the batch that contains it, is larger than the topic allows."""


class NotEnoughReplicas(BarnabasError):
    """The partition has fewer in-sync replicas than min.insync.replicas, so the leader refuses writes with acks=all."""


class TopicExists(BarnabasError):
    """A topic with this name already exists."""


class UnknownTopic(BarnabasError):
    """The topic or partition does not exist, or was deleted."""


class InvalidTopic(BarnabasError):
    """The cluster does not accept the topic's name, its number of partitions or replicas, or one of its configs."""


class NoBrokers(BarnabasError):
    """No broker answers at the bootstrap addresses."""


class OffsetOutOfRange(BarnabasError):
    """The position is below the first offset of the log or above its end."""


class CorruptRecord(BarnabasError):
    """The consumer fetched a batch that it cannot decode."""


class NotAMember(BarnabasError):
    """The consumer is not a member of the group any more, or lost some partitions. Another member may read them."""


class UnknownGroup(BarnabasError):
    """The group does not exist."""


class GroupNotEmpty(BarnabasError):
    """The operation is only possible when the group has no members."""


class Refused(BarnabasError):
    """The cluster refused the request. `code` is the reason."""


class NotAuthorized(Refused):
    """No ACL allows the operation to this user, or the user or its key was deleted."""


class TransactionAborted(BarnabasError):
    """No record and no offset of the transaction counts. The producer may begin the next one. A consumer whose records
    were processed in the transaction must `rewind`.
    """


class CommitOutcomeUnknown(UnknownOutcome):
    """The transaction is committed as a whole or aborted as a whole, and the producer does not know which. The producer
    may begin the next one. After `rewind`, a consumer continues at the right place in both cases.
    """


class ProducerFenced(Refused):
    """A newer producer has the same transactional id. This one can only be closed."""


class Closed(BarnabasError):
    """The client is closed."""


class ForkedClient(BarnabasError):
    """The client was created before a fork. Connections do not work in a child process: create a new client there."""


_BY_WHY: dict[Why, type[BarnabasError]] = {
    Why.TIMED_OUT: OperationTimeout,
    Why.UNKNOWN_OUTCOME: UnknownOutcome,
    Why.REFUSED: Refused,
    Why.BUFFER_FULL: BufferFull,
    Why.UNKNOWN_TOPIC: UnknownTopic,
    Why.NO_BROKERS: NoBrokers,
    Why.TOO_LARGE: RecordTooLarge,
    Why.CLOSED: Closed,
    Why.OUT_OF_RANGE: OffsetOutOfRange,
    Why.CORRUPT: CorruptRecord,
    Why.ABORTED: TransactionAborted,
}

_BY_CODE: dict[ErrorCode, type[BarnabasError]] = {
    ErrorCode.TOPIC_ALREADY_EXISTS: TopicExists,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: UnknownTopic,
    ErrorCode.UNKNOWN_TOPIC_ID: UnknownTopic,
    ErrorCode.OFFSET_OUT_OF_RANGE: OffsetOutOfRange,
    ErrorCode.MESSAGE_TOO_LARGE: RecordTooLarge,
    ErrorCode.RECORD_LIST_TOO_LARGE: RecordTooLarge,
    ErrorCode.NOT_ENOUGH_REPLICAS: NotEnoughReplicas,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND: NotEnoughReplicas,
    ErrorCode.INVALID_TOPIC_EXCEPTION: InvalidTopic,
    ErrorCode.INVALID_PARTITIONS: InvalidTopic,
    ErrorCode.INVALID_REPLICATION_FACTOR: InvalidTopic,
    ErrorCode.INVALID_CONFIG: InvalidTopic,
    ErrorCode.STALE_MEMBER_EPOCH: NotAMember,
    ErrorCode.FENCED_MEMBER_EPOCH: NotAMember,
    ErrorCode.ILLEGAL_GENERATION: NotAMember,
    ErrorCode.UNKNOWN_MEMBER_ID: NotAMember,
    ErrorCode.FENCED_INSTANCE_ID: NotAMember,
    ErrorCode.UNRELEASED_INSTANCE_ID: NotAMember,
    ErrorCode.PRODUCER_FENCED: ProducerFenced,
    ErrorCode.GROUP_ID_NOT_FOUND: UnknownGroup,
    **dict.fromkeys(NOT_AUTHORIZED, NotAuthorized),
    ErrorCode.NON_EMPTY_GROUP: GroupNotEmpty,
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC: GroupNotEmpty,
}


def error_of(failure: Failure) -> BarnabasError:
    """Return the exception for a failure that an actor reported. An unknown outcome stays an UnknownOutcome, whatever
    the error code is.
    """
    kind = _BY_WHY[failure.why]
    if failure.why is Why.REFUSED:
        kind = _BY_CODE.get(failure.error, kind)
    return kind(failure.sentence, failure.error)


def delivery_error(failure: Failure) -> BarnabasError:
    """Return the exception for a record that was not delivered. A timeout means that the record was not written."""
    if failure.why is not Why.TIMED_OUT:
        return error_of(failure)
    kind = _BY_CODE.get(failure.error, DeliveryTimeout)
    return kind(failure.sentence, failure.error)
