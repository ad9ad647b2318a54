"""Producers get their ids and append record batches."""

from ..errors import ErrorCode
from ..kernel import Message, Payload, Sender
from .envelope import Part, Partition


class ProduceBatch(Part, frozen=True):
    """One record batch for one partition. With leader epoch -1, the epoch is not checked."""

    partition: Partition
    leader_epoch: int
    batch: Payload


class Produce(Message, frozen=True):
    """Appends record batches. `acks`: 0 for no answer, 1 after the leader's write, -1 after all in-sync replicas have
    the records (on disk with durability "fsync").
    """

    sent_by = Sender.CLIENT

    id: int
    acks: int
    timeout_ms: int
    batches: list[ProduceBatch]
    # Kafka's rules apply: a producer that the log does not know may begin at any sequence, and all records are scanned.
    kafka_client: bool = False
    untrusted: bool = False  # all records are scanned; the gate of a secure node sets this for users
    transactional_id: str = ""
    adds_partitions: bool = False  # a transaction's first batch adds its partition (KIP-890)


class ProducedBatch(Part, frozen=True):
    """The result for one batch. `base_offset` is its first offset; for a duplicate, it is that of the first copy.
    `leader` is the present leader, if another broker leads.
    """

    partition: Partition
    error: ErrorCode
    base_offset: int = -1
    log_start: int = -1
    leader: int = -1
    leader_epoch: int = -1
    reason: str = ""
    refused: bool = False  # True if certainly nothing of the batch was written
    append_time: int = -1  # the timestamp of all records, if the topic has LogAppendTime
    record_errors: tuple[tuple[int, str], ...] = ()  # the records that caused the refusal: index in the batch, reason


class Produced(Message, frozen=True):
    """The answer to `Produce`, with one result per batch. The results of one request may come in several `Produced`
    messages.
    """

    sent_by = Sender.BROKER

    id: int
    batches: list[ProducedBatch]


class GiveProducerId(Message, frozen=True):
    """A producer asks any broker for a producer id (Kafka's InitProducerId without a transaction)."""

    sent_by = Sender.CLIENT

    id: int


class ProducerIdGiven(Message, frozen=True):
    """The answer to `GiveProducerId`. After LEADER_NOT_AVAILABLE, the client tries again: the broker is waiting for a
    block of ids.
    """

    sent_by = Sender.BROKER

    id: int
    error: ErrorCode
    producer_id: int = -1
    producer_epoch: int = 0
