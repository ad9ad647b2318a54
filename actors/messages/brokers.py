"""Requests of brokers to the controller: registration, heartbeats, in-sync replicas and producer ids."""

from ..errors import ErrorCode
from ..kernel import Incarnation, Message, Sender
from .envelope import Part, Partition
from .troubles import Pace, Trouble


class RecoveredReplica(Part, frozen=True):
    """The state of a replica that a starting broker has found on its disk. `damaged` says why its log is not
    trustworthy, or is empty.
    """

    partition: Partition
    end: int
    durable: bool  # with durability "fsync": everything below the high watermark was on this disk
    damaged: str = ""
    epoch: int = -1  # the epoch of the last record, also if it was deleted; -1: no record or not known
    cut: bool = False  # the last records were incomplete after a crash and were removed


class Register(Message, frozen=True):
    """Registers a broker after its start. A repeated request with the same incarnation changes nothing.

    - `same_boot`: the machine has not rebooted since the last process ended, so its page cache has survived.
    - `clean_epoch`: the broker epoch in the clean-shutdown file; -1 without such a file. After a clean shutdown the
      broker keeps its place in the ELR (KIP-966).
    - `life`: how often a process has started on this data directory (`boot_count`).
    - `listeners`: the advertised addresses for other protocols, as name -> "HOST:PORT".
    - `nameless`: logs without a readable topic id. The name of their directory stands in its place. With such logs
      `directory_id` ends with "?", so that a controller that does not know this field trusts no log of the broker.
    - `replaces`: the broker epoch that a refusal has named to this process; -1: none. None: it cannot repeat one.
    """

    sent_by = Sender.BROKER

    id: int
    cluster_id: str
    broker: int
    incarnation: Incarnation
    directory_id: str
    endpoint: str
    rack: str
    recovered: list[RecoveredReplica]
    same_boot: bool
    clean_epoch: int
    life: int = 0
    listeners: dict[str, str] = {}
    nameless: list[RecoveredReplica] = []
    replaces: int | None = None


class Registered(Message, frozen=True):
    """The answer to `Register`. `broker_epoch` is the metadata offset of the registration. `leader` is the id of the
    active controller, or -1. A refusal with a broker epoch asks for the same request with this epoch in `replaces`.
    """

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    broker_epoch: int = -1
    leader: int = -1
    reason: str = ""


class BrokerHeartbeat(Message, frozen=True):
    """A broker sends this to all controllers regularly. `metadata_offset` is the end of the metadata that it has
    applied.

    `answered` is the newest heartbeat for which it has received an answer; 0: none yet, -1: not reported.
    `silent_leaders` has the leaders that do not answer its fetches, each with the milliseconds for which it has waited.
    """

    sent_by = Sender.BROKER

    sequence: int
    broker: int
    broker_epoch: int
    incarnation: Incarnation
    metadata_offset: int
    want_stop: bool
    answered: int = -1
    pace: Pace | None = None  # None: it has not waited lately, and the controller has not asked
    silent_leaders: tuple[tuple[int, int], ...] = ()


class HeartbeatReply(Message, frozen=True):
    """The answer to a heartbeat. Only the active controller answers with the error NONE. Such an answer renews the
    broker's lease, unless the broker knows a newer controller epoch.
    """

    sent_by = Sender.CONTROLLER

    sequence: int
    error: ErrorCode
    leader: int = -1  # the id of the active controller; -1: not known
    fenced: bool = True
    may_stop: bool = False
    controller_epoch: int = -1
    probe: bool = False  # the broker should flush, and report its pace
    troubles: list[Trouble] = []


class IsrChange(Part, frozen=True):
    """A proposed ISR, as (broker id, broker epoch) pairs (KIP-903). The controller accepts it only if the partition
    epoch still matches.

    `inherited`: all members have the log with which this leader began. It gives the epoch of the last record and the
    end of that log (`elr_election`).
    """

    partition: Partition
    leader_epoch: int
    partition_epoch: int
    isr: list[tuple[int, int]]
    inherited: tuple[int, int] | None = None


class AlterPartition(Message, frozen=True):
    """A partition leader proposes new in-sync replicas. Only one proposal per partition is outstanding. The leader
    repeats it unchanged until it gets an answer.
    """

    sent_by = Sender.BROKER

    id: int
    broker: int
    broker_epoch: int
    changes: list[IsrChange]


class AlteredPartition(Part, frozen=True):
    """The result of one proposal, with the committed state that the leader must use."""

    partition: Partition
    error: ErrorCode
    leader_epoch: int = -1
    partition_epoch: int = -1
    isr: list[int] = []
    min_insync: int = -1  # at the controller, which keeps an ELR while the ISR is smaller


class PartitionsAltered(Message, frozen=True):
    """The answer to `AlterPartition`, sent after the commit."""

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    results: list[AlteredPartition]
    leader: int = -1  # the id of the active controller; -1: not known


class ReportDamage(Message, frozen=True):
    """Reports that a broker's log is damaged. The controller removes the replica from ISR and ELR and raises the leader
    epoch, so that the broker can copy the log again.
    """

    sent_by = Sender.BROKER

    broker: int
    broker_epoch: int
    partition: Partition
    leader_epoch: int


class AlterReplicaState(Message, frozen=True):
    """Reports that a broker cannot use its files of one partition, or can use them again (similar to KIP-589).

    The controller treats an offline replica like one on a failed broker: it leaves the ISR and may stay in the ELR.
    """

    sent_by = Sender.BROKER

    broker: int
    broker_epoch: int
    partition: Partition
    offline: bool
    cause: str = ""


class ReserveProducerIds(Message, frozen=True):
    """A broker asks the controller for a block of producer ids."""

    sent_by = Sender.BROKER

    id: int
    broker: int
    broker_epoch: int


class ProducerIdsReserved(Message, frozen=True):
    """The answer: `count` ids from `first` on, which only this broker may assign."""

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    first: int = -1
    count: int = 0
    leader: int = -1  # the id of the active controller; -1: not known
