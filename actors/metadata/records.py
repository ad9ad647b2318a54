"""The records of the metadata log, which contains all decisions of the controllers.

Each decision is one record batch and is applied as a whole. The values are tagged array-like structs in msgpack.
A node that reads an unknown record stops. So a new record waits for a cluster level (`levels`).
"""

from __future__ import annotations

from typing import ClassVar

import msgspec

from ..kernel import Incarnation
from ..messages.acls import Acl
from ..messages.admin import PartitionOutcome
from ..messages.envelope import Partition, TopicId
from ..messages.security import QuotaEntity, ScramCredential
from .state import Claim, InheritedLog, Voter


class MetadataRecord(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """Base class of all metadata records. New fields come last, with defaults, and must be safe to ignore."""

    since_level: ClassVar[int] = 1  # the cluster level from which the record may be written


class LeaderChanged(MetadataRecord, frozen=True):
    """The first record of each epoch of the quorum: its leader and the voters."""

    epoch: int
    leader: int
    voters: list[int]
    level: int = 1  # not the cluster level: release 0.2.0 stops at any other number


class ClusterDefaults(MetadataRecord, frozen=True):
    """The defaults for new topics in the active controller's cluster file.

    A controller that becomes active writes them if they differ from the last ones.
    """

    partitions: int
    replication: int
    configs: dict[str, str]


class BrokerRegistered(MetadataRecord, frozen=True):
    """A new incarnation of a broker has registered. It is fenced until a heartbeat shows that it has applied this
    record. The offset of this record is the broker epoch.
    """

    broker: int
    incarnation: Incarnation
    directory_id: str
    endpoint: str
    rack: str
    life: int = 0  # how often a process had started on its data directory
    listeners: dict[str, str] = {}


class BrokerFenced(MetadataRecord, frozen=True):
    """The broker must not lead partitions or be in sync until it is unfenced."""

    broker: int
    broker_epoch: int
    reason: str = ""


class BrokerUnfenced(MetadataRecord, frozen=True):
    """The broker has applied the newest metadata, and may lead partitions again."""

    broker: int
    broker_epoch: int


class BrokerStopping(MetadataRecord, frozen=True):
    """The broker's controlled shutdown has started: it gets no leaderships and joins no ISR (KIP-841)."""

    broker: int
    broker_epoch: int


class TopicCreated(MetadataRecord, frozen=True):
    """A new topic. `configs` has only the configs that were set for it, without defaults."""

    id: TopicId
    name: str
    configs: dict[str, str] = {}


class TopicDeleted(MetadataRecord, frozen=True):
    """The topic was deleted with all its partitions."""

    id: TopicId


class PartitionCreated(MetadataRecord, frozen=True):
    """A new partition, with leader epoch 0 and partition epoch 0. All unfenced replicas are in sync."""

    partition: Partition
    replicas: list[int]
    isr: list[int]
    leader: int


class PartitionChanged(MetadataRecord, frozen=True):
    """The complete new state of a partition after a change. The partition epoch rises by one.

    - `replicas`: empty if unchanged. During a reassignment (KIP-455) the old and the new replicas.
    - `target`: the new replicas in their order, during a reassignment. `adding`: those of them that are not among the
      old ones.
    - `claims`: only the new ones. Earlier claims remain valid while their broker is in the ELR (KIP-966).
    - `offline`: all replicas whose brokers cannot use their files.
    - `inherited`: None if unchanged. An unclean election ends it.
    """

    partition: Partition
    leader: int
    leader_epoch: int
    partition_epoch: int
    isr: list[int]
    elr: list[int] = []
    last_known_elr: list[int] = []
    unclean: bool = False
    replicas: list[int] = []
    target: list[int] = []
    adding: list[int] = []
    claims: list[Claim] = []
    offline: list[int] = []
    inherited: InheritedLog | None = None


class ProducerIdsTaken(MetadataRecord, frozen=True):
    """All producer ids below `next` are assigned to brokers."""

    broker: int
    next: int


class RequestDone(MetadataRecord, frozen=True):
    """The answer to an admin request, in the same batch as the change. It is remembered for 10 minutes by (client,
    request).
    """

    client: Incarnation
    request: int
    error: int
    reason: str
    topic_id: TopicId
    wall: int  # the controller's wall clock at the decision, in milliseconds
    outcomes: list[PartitionOutcome] = []
    acls: list[Acl] = []


class TopicConfigured(MetadataRecord, frozen=True):
    """All configs that are set for a topic, after a change."""

    id: TopicId
    configs: dict[str, str]


class BrokerDraining(MetadataRecord, frozen=True):
    """The broker is being drained and gets no new replicas; or this was cancelled."""

    broker: int
    draining: bool


class BrokerRemoved(MetadataRecord, frozen=True):
    """A broker without replicas was removed from the cluster."""

    broker: int
    broker_epoch: int


class BrokersConfigured(MetadataRecord, frozen=True):
    """All configs that are set for one broker, or for all brokers (-1), after a change."""

    broker: int
    configs: dict[str, str]


class LevelRaised(MetadataRecord, frozen=True):
    """The cluster has this level from now on. Records of the level may follow in the same batch."""

    since_level = 2

    level: int


class VotersChanged(MetadataRecord, frozen=True):
    """All voters, after one was added or removed. For the quorum the record counts from its append, not its commit."""

    since_level = 2

    voters: dict[int, Voter]


class UserChanged(MetadataRecord, frozen=True):
    """The complete new state of a user. `created` is the metadata offset at which the user was created: a connection
    that has logged in as an earlier user with the same name is not valid any more.
    """

    since_level = 2

    name: str
    created: int
    credentials: list[ScramCredential] = []
    keys: list[str] = []  # the public CURVE keys of its native clients, in Z85


class UserDeleted(MetadataRecord, frozen=True):
    """The user cannot log in any more."""

    since_level = 2

    name: str


class AclsChanged(MetadataRecord, frozen=True):
    """ACLs were created or deleted."""

    since_level = 2

    added: list[Acl] = []
    removed: list[Acl] = []


class QuotaChanged(MetadataRecord, frozen=True):
    """All limits of an entity, after a change."""

    since_level = 2

    entity: QuotaEntity
    limits: dict[str, float]


SecurityRecord = UserChanged | UserDeleted | AclsChanged | QuotaChanged
