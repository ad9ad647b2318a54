"""Commands from an application to its client actors.

Commands are local messages: the process passes them on with "local" as `sender`, and they are never encoded. Tokens are
objects of the application. An actor returns them with the outcome and never looks inside.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from functools import partial
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ..errors import ErrorCode
from ..kernel import Incarnation, Message
from ..messages.admin import AdminQuery, AdminRequest, CreateTopic
from ..messages.envelope import Partition
from ..messages.groups import GroupRequest
from ..messages.transactions import TransactionRequest
from .read_epochs import ReadEpochs
from .record_columns import RecordColumns

if TYPE_CHECKING:
    from ...storage.records.batch import RawRecord


class Why(Enum):
    """The kinds of failure that an application may want to distinguish."""

    TIMED_OUT = "timed out"  # it was not done, and will not be done
    UNKNOWN_OUTCOME = "unknown outcome"  # a request was sent and not answered: it may have been done
    REFUSED = "refused"  # the cluster refused; `error` says why
    BUFFER_FULL = "buffer full"
    UNKNOWN_TOPIC = "unknown topic"
    NO_BROKERS = "no brokers"
    TOO_LARGE = "too large"
    CLOSED = "closed"
    OUT_OF_RANGE = "out of range"
    CORRUPT = "corrupt"
    ABORTED = "aborted"  # its transaction will never commit


class Failure(NamedTuple):
    """Why something failed, with a sentence for people."""

    why: Why
    sentence: str
    error: ErrorCode = ErrorCode.NONE


class ClientCommand(Message, frozen=True):
    """Base class of all commands from the application."""


# --- To a producer ------------------------------------------------------------------------------------------------


class SendRecords(ClientCommand, frozen=True):
    """Append these records in this order, with one token per record.

    With `partition` -1 the key selects the partition; records without a key use the sticky partitioner. A record with a
    timestamp of -1 gets the timestamp of its batch.
    """

    topic: str
    records: Sequence[RawRecord]
    tokens: Sequence[object]
    partition: int = -1


class SendRows(ClientCommand, frozen=True):
    """The same as `SendRecords`, but the records are stored in columns."""

    topic: str
    rows: RecordColumns
    partition: int = -1


class RecordSource(Protocol):
    """A buffer into which other threads put records, so that the event loop wakes up once for many records."""

    def drain(self, *, again: bool) -> Sequence[SendRows]:
        """Return the next records, as many as one turn of the event loop should handle. With `again`, the actor will
        soon call this method again, so the buffer does not wake it for the records that follow.
        """
        ...


class SendFrom(ClientCommand, frozen=True):
    """Tell the producer that this buffer has new records to send."""

    send_buffer: RecordSource


class Flush(ClientCommand, frozen=True):
    """Send all waiting records at once. `flushed(token)` follows when all records accepted so far have an outcome."""

    token: object


class BeginTransaction(ClientCommand, frozen=True):
    """For a producer with a transactional id: the records that follow the answer belong to a new transaction."""

    token: object
    timeout_ms: int


class FinishTransaction(ClientCommand, frozen=True):
    """Commit the transaction when all its records are acknowledged, or abort it."""

    token: object
    commit: bool
    timeout_ms: int


class Close(ClientCommand, frozen=True):
    """Accept no more commands and close. A producer first flushes; records that are not sent after `timeout_ms` fail.
    `closed()` is the last callback.
    """

    timeout_ms: int = 0


# --- To a consumer ------------------------------------------------------------------------------------------------


class Start(NamedTuple):
    """Where to start reading: an offset, EARLIEST or LATEST, or the first record at or after `timestamp`."""

    offset: int
    timestamp: int = -1


class Assignment(NamedTuple):
    """A partition to read. Each chunk repeats `generation`, so that the application recognises chunks from before a
    seek. A member of a group has `epochs`, to which the consumer adds what it reads.
    """

    topic: str
    partition: int
    start: Start
    generation: int = 0
    epochs: ReadEpochs | None = None


class Assign(ClientCommand, frozen=True):
    """Read exactly these partitions. A partition that is already assigned in the same generation keeps its position."""

    assignments: Sequence[Assignment]


class AssignTopics(ClientCommand, frozen=True):
    """Read every partition of these topics, including partitions that are added later."""

    topics: Sequence[str]
    start: Start


class Seek(ClientCommand, frozen=True):
    """Continue at `start`. The application drops chunks of an earlier generation."""

    topic: str
    partition: int
    start: Start
    generation: int


class PauseFetching(ClientCommand, frozen=True):
    """Stop fetching these (topic, partition) pairs until `ResumeFetching`."""

    partitions: Sequence[tuple[str, int]]


class ResumeFetching(ClientCommand, frozen=True):
    """Fetch these partitions again."""

    partitions: Sequence[tuple[str, int]]


class ChunksConsumed(ClientCommand, frozen=True):
    """The application has taken chunks of this many bytes, so the consumer may fetch as many bytes again."""

    size: int


class Subscribe(ClientCommand, frozen=True):
    """For a group member: subscribe to these topics, and to those that match the pattern ("": no pattern)."""

    topics: Sequence[str]
    pattern: str = ""


class Polled(ClientCommand, frozen=True):
    """For a group member: the application has polled for records. The application sends this about once a second."""


class Release(ClientCommand, frozen=True):
    """For a group member: the application has stopped processing these partitions. Commit `offsets`, then give the
    partitions up. `offsets` may contain only some of them.
    """

    places: Sequence[tuple[str, int]]
    offsets: dict[tuple[str, int], int]


class CommitPositions(ClientCommand, frozen=True):
    """For a group member: commit (offset, metadata) per partition. The answer is `committed(token, ...)`.

    With a token of None there is no answer.
    """

    token: object
    offsets: dict[tuple[str, int], tuple[int, str]]
    timeout_ms: int


class Membership(NamedTuple):
    """A member's place in its group, with the partitions that its application regards as its own."""

    group: str
    member: str
    epoch: int
    instance: str
    partitions: dict[tuple[str, int], Partition]
    epochs: Mapping[tuple[str, int], ReadEpochs] = {}


class ReadMembership(ClientCommand, frozen=True):
    """For a group member: call `deliver` at once. A transaction commits offsets in the member's name."""

    deliver: Callable[[Membership], None]


class LookUpCommitted(ClientCommand, frozen=True):
    """For a group member: return the committed offsets, with `offsets_committed(token, ...)` or `lookup_failed(token,
    ...)`.
    """

    token: object
    places: Sequence[tuple[str, int]]
    timeout_ms: int


class LookUp(ClientCommand, frozen=True):
    """Look up offsets by (topic, partition, EARLIEST | LATEST | timestamp). The answer is `offsets(token, ...)` or
    `lookup_failed(token, ...)`.
    """

    token: object
    queries: Sequence[tuple[str, int, int]]
    timeout_ms: int
    read_committed: bool = False  # the logs end at their last stable offsets


# --- To an admin --------------------------------------------------------------------------------------------------


class RemoveRecords(ClientCommand, frozen=True):
    """Delete the records of a topic below an offset per partition. LATEST deletes all that are committed now."""

    token: object
    topic: str
    offsets: dict[int, int]
    timeout_ms: int = 30_000


class AlterCluster(ClientCommand, frozen=True):
    """Let the active controller change something.

    `request` builds the request from its id and the client's incarnation. `of` names the changed resource in messages
    to users. If `partitions` is given, the command is complete when topic `of` has at least that many partitions, and
    all have leaders.
    """

    token: object
    of: str
    request: Callable[[int, Incarnation], AdminRequest]
    timeout_ms: int = 30_000
    partitions: int = 0

    @classmethod
    def create_topic(
        cls,
        token: object,
        name: str,
        partitions: int,
        replication: int,
        configs: dict[str, str],
        timeout_ms: int = 30_000,
    ) -> AlterCluster:
        """Return the command that creates a topic, and is complete when each partition has a leader."""
        request = partial(CreateTopic, name=name, partitions=partitions, replication=replication, configs=configs)
        return cls(token, name, request, timeout_ms, partitions=1)


class QueryBroker(ClientCommand, frozen=True):
    """Send a query to a broker (-1: any broker). The client accepts only an answer that is at least as new as
    the metadata that it has already seen.
    """

    token: object
    make_request: Callable[[int], AdminQuery]
    timeout_ms: int = 30_000
    broker: int = -1


class DescribeCluster(ClientCommand, frozen=True):
    """Describe the cluster and these topics (None: all topics)."""

    token: object
    names: list[str] | None = None
    timeout_ms: int = 30_000


class AskCoordinator(ClientCommand, frozen=True):
    """Send a request to the coordinator of a group or transactional id. The client fills in id and leader epoch.

    The client may send the request several times, so every such request has the same effect when it is repeated.
    """

    token: object
    request: GroupRequest | TransactionRequest
    timeout_ms: int = 30_000


class AskAllCoordinators(ClientCommand, frozen=True):
    """List the groups of all brokers, filtered by state and by kind (an empty list: no filter)."""

    token: object
    states: list[str]
    kinds: list[str]
    timeout_ms: int = 30_000
    transactions: bool = False  # list the transactional ids instead
