"""Transactions: producers and brokers ask the transaction coordinator, and the coordinator sends markers.

The coordinator is the actor `transactions` on the leader of the id's partition of `__transaction_state`. Kafka has two
protocols, and each request says which one it follows:

    V1   the producer adds each partition and group before it writes there, and its transactions share an epoch
    V2   (KIP-890) the first write adds the partition or group, and each transaction ends with a raised epoch

The coordinator gives each transaction a number, which is higher than all earlier numbers of its producer id. A
partition remembers the number of a producer's last marker. So a late or repeated marker cannot end the next
transaction, even under V1.

A client asks again after COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and CONCURRENT_TRANSACTIONS, and looks
for the coordinator first after NOT_COORDINATOR. An old epoch gets PRODUCER_FENCED.
"""

from enum import Enum

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, Partition
from .groups import GroupReply, GroupRequest
from .offsets import NewOffset


class TransactionState(Enum):
    """The states of a transactional id, with Kafka's names."""

    EMPTY = "Empty"
    ONGOING = "Ongoing"
    PREPARE_COMMIT = "PrepareCommit"
    PREPARE_ABORT = "PrepareAbort"
    COMPLETE_COMMIT = "CompleteCommit"
    COMPLETE_ABORT = "CompleteAbort"


class TransactionRequest(Message, frozen=True):
    """Base class of requests to the coordinator of a transactional id."""

    since_level = 2

    id: int
    transactional_id: str


class InitTransactions(TransactionRequest, frozen=True):
    """Fences all earlier producers with this id, aborts their open transaction, and returns a producer id and epoch
    (Kafka's InitProducerId).

    A producer that names its own id and epoch recovers from an error, and cannot fence a newer producer. `nonce` is a
    random number of a native producer: a repeated request with the same number changes nothing. 0: none.
    """

    sent_by = Sender.CLIENT

    timeout_ms: int
    producer_id: int = -1
    producer_epoch: int = -1
    nonce: int = 0


class AddToTransaction(TransactionRequest, frozen=True):
    """Adds partitions and groups to the open transaction, or begins one (V1's AddPartitionsToTxn, AddOffsetsToTxn)."""

    sent_by = Sender.CLIENT

    producer_id: int
    producer_epoch: int
    partitions: list[Partition] = []
    groups: list[str] = []


class EndTransaction(TransactionRequest, frozen=True):
    """Commits or aborts. The answer comes when the decision is committed, and before the markers are written.

    With `raises_epoch` (V2) the answer has the producer id and epoch of the next transaction.
    """

    sent_by = Sender.CLIENT

    producer_id: int
    producer_epoch: int
    commit: bool
    raises_epoch: bool = False


class AbortTransaction(TransactionRequest, frozen=True):
    """An administrator aborts the open transaction, as its timeout would. The answer comes when the decision is
    committed. Without an open transaction the error is INVALID_TXN_STATE.
    """

    sent_by = Sender.CLIENT


class VerifyTransaction(TransactionRequest, frozen=True):
    """A leader or a group coordinator asks whether a producer may write there: at `partition`, or else in `group`.
    With `add` (V2) the coordinator adds it to the transaction. The answer has the number of the transaction.
    """

    sent_by = Sender.BROKER

    producer_id: int
    producer_epoch: int
    partition: Partition | None
    group: str = ""
    add: bool = False


class CheckTransaction(Message, frozen=True):
    """A leader or a group coordinator asks about a transaction that has been open there for long.

    INVALID_TXN_STATE means that no marker will come, because an acknowledged one was lost. The asker then aborts the
    transaction, if it is still the same one.
    """

    sent_by = Sender.BROKER
    since_level = 2

    id: int
    producer_id: int
    partition: Partition | None
    group: str = ""


class TransactionAnswer(Message, frozen=True):
    """The answer to all requests above. `reason` is a sentence for people."""

    sent_by = Sender.BROKER
    since_level = 2

    id: int
    error: ErrorCode
    reason: str = ""
    producer_id: int = -1
    producer_epoch: int = -1
    number: int = -1


class DescribeTransaction(TransactionRequest, frozen=True):
    """Asks for one transactional id. The answer is `TransactionsListed`, or its error TRANSACTIONAL_ID_NOT_FOUND."""

    sent_by = Sender.CLIENT


class ListTransactions(Message, frozen=True):
    """Asks a broker's coordinator for its transactional ids, without their partitions and groups."""

    sent_by = Sender.CLIENT
    since_level = 2

    id: int
    states: list[str] = []  # values of `TransactionState`; none: all ids
    start: int = -1  # asks for one part of the list: 0, or `rest` of the last answer; -1: for all of it


class TransactionDescription(Part, frozen=True):
    """A transactional id. `started_ms` is the wall time at which its last transaction began; -1: none has."""

    transactional_id: str
    state: TransactionState
    producer_id: int
    producer_epoch: int
    timeout_ms: int
    started_ms: int
    partitions: list[Partition] = []
    groups: list[str] = []


class TransactionsListed(Message, frozen=True):
    """The answer to `ListTransactions` and `DescribeTransaction`."""

    sent_by = Sender.BROKER
    since_level = 2

    id: int
    error: ErrorCode
    transactions: list[TransactionDescription] = []
    reason: str = ""
    rest: int = -1  # the `start` of the next part; -1: there is none
    start: int = -1  # of the request; -1: this is the whole list, as release 0.3.0 always sends it


# --- At the leader of a partition ---


class WriteMarkers(Message, frozen=True):
    """Ends a transaction in these partitions. The answers are `Produced` messages, sent when a marker with this number
    or a higher one is committed.
    """

    sent_by = Sender.BROKER
    since_level = 2

    id: int
    producer_id: int
    producer_epoch: int
    commit: bool
    number: int
    coordinator_epoch: int
    partitions: list[Partition]


class AbortInPartitions(Message, frozen=True):
    """An administrator aborts a producer's open transaction in these partitions only (Kafka's WriteTxnMarkers). The
    answers are `Produced` messages.
    """

    sent_by = Sender.CLIENT
    since_level = 2

    id: int
    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    partitions: list[Partition]


# --- At the coordinator of a group ---


class CommitOffsetsInTransaction(GroupRequest, frozen=True):
    """Offsets that count as committed when the transaction commits (Kafka's TxnOffsetCommit). The answer is
    `OffsetsCommitted`.

    `member`, `epoch` and `instance` are those of the consumer; an empty member with epoch -1 is not checked. With `add`
    (V2) the group is added to the transaction.
    """

    sent_by = Sender.CLIENT
    since_level = 2

    transactional_id: str
    producer_id: int
    producer_epoch: int
    member: str
    epoch: int
    offsets: list[NewOffset]
    instance: str = ""
    add: bool = False


class EndOffsets(GroupRequest, frozen=True):
    """The marker for a group: commits or drops the offsets of this transaction. Those of earlier ones are dropped."""

    sent_by = Sender.BROKER
    since_level = 2

    producer_id: int
    producer_epoch: int
    commit: bool
    number: int


class OffsetsEnded(GroupReply, frozen=True):
    """The answer to `EndOffsets`, sent when the end is committed in the group's partition."""

    sent_by = Sender.BROKER
    since_level = 2
