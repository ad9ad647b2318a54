"""The committed states of voters, brokers, topics and partitions in the metadata image. They are frozen: a change
creates a new object.
"""

from __future__ import annotations

import msgspec

from ..kernel import Incarnation
from ..messages.envelope import Partition, TopicId


class Voter(msgspec.Struct, frozen=True, array_like=True):
    """A member of the quorum: the id of the data directory that may vote (KIP-853), and the addresses of its node. An
    empty address is not known.
    """

    endpoint: str
    directory_id: str
    broadcast: str = ""


class BrokerState(msgspec.Struct, frozen=True, array_like=True):
    """A registered broker.

    - `epoch`: the metadata offset of its registration.
    - `retired`: its earlier incarnations, the newest last.
    - `life`: how often a process had started on its data directory at the registration.
    - `listeners`: its addresses for other protocols, by name.
    - `draining`: the broker is being decommissioned. It gets no new replicas, and its replicas move to other brokers.
    """

    id: int
    incarnation: Incarnation
    directory_id: str
    endpoint: str
    rack: str
    epoch: int
    fenced: bool
    stopping: bool
    retired: tuple[Incarnation, ...] = ()
    life: int = 0
    listeners: dict[str, str] = {}
    draining: bool = False


class TopicState(msgspec.Struct, frozen=True, array_like=True):
    """A topic. `configs` has only its own configs, `partitions` is their number."""

    id: TopicId
    name: str
    configs: dict[str, str]
    partitions: int


class Claim(msgspec.Struct, frozen=True, array_like=True):
    """The epoch of a replica's last record and the end of its log, if only its disk proves them (`elr_election`)."""

    broker: int
    epoch: int
    end: int


class InheritedLog(msgspec.Struct, frozen=True, array_like=True):
    """The log with which the leader of `leader_epoch` began, and which all in-sync replicas had (`elr_election`)."""

    leader_epoch: int
    epoch: int  # of its last record
    end: int


class PartitionState(msgspec.Struct, frozen=True, array_like=True):
    """A partition. `replicas[0]` is the preferred leader; `leader` is -1 if no replica can lead.

    - `elr`: the eligible leader replicas (KIP-966). They left the ISR when it was below min.insync.replicas, so they
      have every committed record.
    - `last_known_elr`: replicas that were in the ISR or ELR and could not prove that their logs are complete.
    - `claims`: for ELR members that have had a power failure, so that only their disks prove their logs.
    - `pristine`: the partition has never had min.insync.replicas members in sync, so nothing has ever been committed.
    - `offline`: replicas whose brokers are running, but cannot use their files. They are not in the ISR and may not
      lead.
    - `recovered`: the partition has had no leader since a recovery from a minority of the voters (`elr_election`).
    - `inherited`: the last log of earlier epochs that a leader has reported before it committed it.

    During a reassignment (KIP-455), `replicas` has the old replicas, followed by those that are being added. `target`
    has the new replicas in their order, and `adding` those of them that are not among the old ones. Otherwise both are
    empty.
    """

    partition: Partition
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    elr: tuple[int, ...]
    last_known_elr: tuple[int, ...]
    leader: int
    leader_epoch: int
    partition_epoch: int
    target: tuple[int, ...] = ()
    adding: tuple[int, ...] = ()
    claims: tuple[Claim, ...] = ()
    pristine: bool = False
    offline: tuple[int, ...] = ()
    recovered: bool = False
    inherited: InheritedLog | None = None

    @property
    def moving(self) -> bool:
        """Whether the partition is being reassigned."""
        return bool(self.target)

    @property
    def original(self) -> tuple[int, ...]:
        """The replicas before the reassignment."""
        return tuple(replica for replica in self.replicas if replica not in self.adding)

    @property
    def removing(self) -> tuple[int, ...]:
        """The replicas that will be removed at the end of the reassignment."""
        return tuple(replica for replica in self.replicas if replica not in self.target) if self.target else ()
