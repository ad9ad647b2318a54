"""The metadata image: the state that results from all committed metadata records.

Every controller and broker has one. Two images at the same offset are equal (R5), because only `apply` changes an
image, and its result depends only on the records: not on time, random numbers or the disk.

If a record does not fit the state, this node and the log disagree about earlier decisions. The node cannot repair this,
so `apply` raises an exception and the node stops, while the others continue (R12, KAFKA-14275).

`apply` checks single records only. `violations` checks the whole image (P19), for simulations and tests. Within a batch
such a check would fail: for example, a broker is fenced before its partitions get new leaders.

A subject that does not depend on brokers and partitions, such as users or quotas, gets a small image in a module of its
own. `MetadataImage` holds it in one field, and passes its records on to it in `_apply`. Only `_as_snapshot` and
`from_snapshot` convert between the image and a `Snapshot`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from itertools import takewhile

from msgspec.structs import replace

from ...storage.disk.interface import DiskReader
from ..kernel import Incarnation
from ..messages.envelope import Partition, TopicId
from .authorizer import Authorizer, policy_of
from .broker_config_table import TABLE
from .broker_configs import ALL_BROKERS, LIKE_KAFKA, topic_defaults
from .elr_election import kept
from .records import (
    BrokerDraining,
    BrokerFenced,
    BrokerRegistered,
    BrokerRemoved,
    BrokersConfigured,
    BrokerStopping,
    BrokerUnfenced,
    ClusterDefaults,
    LeaderChanged,
    LevelRaised,
    MetadataRecord,
    PartitionChanged,
    PartitionCreated,
    ProducerIdsTaken,
    RequestDone,
    SecurityRecord,
    TopicConfigured,
    TopicCreated,
    TopicDeleted,
    VotersChanged,
)
from .security_image import SecurityImage
from .snapshot import BadSnapshot, Snapshot, decode_snapshot, encode_snapshot, read_snapshots
from .state import BrokerState, PartitionState, TopicState, Voter
from .topic_configs import DEFINITIONS as TOPIC_DEFINITIONS
from .topic_configs import TopicConfigs

REMEMBERED_MS = 600_000  # answers to admin requests are kept for ten minutes, by the controllers' wall clocks
RETIRED = 8  # how many earlier incarnations of a broker are remembered
DELETED_NAMES = 10_000  # how many names of deleted topics are remembered

__all__ = ["BrokerState", "ImpossibleRecord", "MetadataImage", "PartitionState", "TopicState", "load_latest", "shape"]


class ImpossibleRecord(AssertionError):
    """A committed record does not fit the present state. The node must stop."""


class MetadataImage:
    """The state of the cluster at one offset. All code may read it, but only `apply` changes it. The states inside are
    frozen, so a reference to one keeps the state of its time.
    """

    def __init__(self) -> None:
        self.end = 0  # the offset after the last applied record
        self.level = 1  # the cluster level
        self.controller = -1  # the leader of the newest epoch; -1 before the first
        self.controller_epoch = -1
        self.voters: tuple[int, ...] = ()
        self.voter_set: dict[int, Voter] = {}  # empty until the first change: the founders are in no record
        self.recovered_at = -1  # the offset of the last recovery from a minority of the voters; -1: there was none
        self.defaults: ClusterDefaults | None = None  # from the cluster file; None before the first active controller
        self.next_producer_id = 0
        self.brokers: dict[int, BrokerState] = {}
        self.removed: dict[int, BrokerState] = {}  # removed brokers, with their last state
        self.topics: dict[TopicId, TopicState] = {}
        self.topic_ids: dict[str, TopicId] = {}
        self._deleted_names: dict[TopicId, str] = {}  # the oldest first; snapshots do not have them
        self.partitions: dict[Partition, PartitionState] = {}
        self.requests: dict[tuple[Incarnation, int], RequestDone] = {}  # the oldest first
        self.broker_configs: dict[int, dict[str, str]] = {}  # by broker; ALL_BROKERS for all
        self.topic_defaults: dict[str, str] = {}  # the values for topics that do not set their own
        self.security = SecurityImage()
        self.authorizer: Authorizer | None = None  # None: every client may do everything
        self._static_configs: Mapping[str, str] = {}

    @property
    def static_configs(self) -> Mapping[str, str]:
        """The broker configs from this node's cluster file, not from the log. They turn the authorizer on."""
        return self._static_configs

    @static_configs.setter
    def static_configs(self, configs: Mapping[str, str]) -> None:
        self._static_configs = configs
        policy = policy_of(configs)
        self.authorizer = None if policy is None else Authorizer(self.security.acls, policy)

    # --- Reading

    def topic(self, name: str) -> TopicState | None:
        """Return the topic with this name, or None."""
        topic_id = self.topic_ids.get(name)
        return None if topic_id is None else self.topics[topic_id]

    def last_name(self, topic_id: TopicId) -> str | None:
        """Return the name of a topic that exists or was deleted recently, or None. Nodes forget deleted topics at
        different times, so every caller must be safe with None.
        """
        topic = self.topics.get(topic_id)
        return self._deleted_names.get(topic_id) if topic is None else topic.name

    def deleted_recently(self, names: Iterable[str]) -> set[str]:
        """Return those names that a deleted topic had. Nodes differ in this, so no decision may depend on it."""
        return set(names).intersection(self._deleted_names.values())

    def partitions_of(self, topic_id: TopicId) -> list[PartitionState]:
        """Return a topic's partitions in order. The topic must exist."""
        return [self.partitions[Partition(topic_id, index)] for index in range(self.topics[topic_id].partitions)]

    def configs(self, topic_id: TopicId) -> TopicConfigs:
        """Return the effective configs of a topic. The topic must exist."""
        return TopicConfigs(self.topics[topic_id].configs, self.topic_defaults)

    def topic_defaults_with(
        self, configs: Mapping[str, str] | None = None, file: ClusterDefaults | None = None
    ) -> dict[str, str]:
        """Return the topic defaults that would result if all brokers had these configs, or if this were the file."""
        set_for_all = self.broker_configs.get(ALL_BROKERS, {}) if configs is None else configs
        defaults = file or self.defaults
        return {**({} if defaults is None else defaults.configs), **topic_defaults(set_for_all)}

    def broker_config(self, name: str, broker: int = ALL_BROKERS) -> str:
        """Return the value for this broker, otherwise that for all brokers, otherwise that in the cluster file,
        otherwise the default. The config must exist.
        """
        for of in (broker, ALL_BROKERS):
            value = self.broker_configs.get(of, {}).get(name)
            if value is not None:
                return value
        return self.static_configs.get(name, TABLE[name].default)

    @property
    def like_kafka(self) -> bool:
        """Whether this node keeps to the bounds and answers of Apache Kafka where its own differ."""
        return LIKE_KAFKA in self.static_configs

    def min_insync(self, state: PartitionState) -> int:
        """Return the effective min.insync.replicas of a partition. During a reassignment, it is the same as before."""
        return self.configs(state.partition.topic).effective_min_insync(len(state.replicas) - len(state.adding))

    def _pristine(self, state: PartitionState) -> bool:
        """Whether the partition has never had enough in-sync replicas to commit a record. A change of
        min.insync.replicas must update this in every partition concerned.
        """
        return state.pristine and len(state.isr) < self.min_insync(state)

    def may_lead(self, broker: int) -> bool:
        """Whether a broker may lead partitions and be in sync: it is registered, unfenced, not stopping (KIP-841)."""
        state = self.brokers.get(broker)
        return state is not None and not state.fenced and not state.stopping

    def may_lead_partition(self, state: PartitionState, broker: int) -> bool:
        """Whether a broker may lead this partition and be in sync: in addition, it must be able to use the partition's
        files.
        """
        return broker not in state.offline and self.may_lead(broker)

    def name(self, partition: Partition) -> str:
        """Return the partition's name for messages, such as `orders-0`. A deleted topic is shown by its id."""
        topic = self.topics.get(partition.topic)
        return f"{partition.topic if topic is None else topic.name}-{partition.index}"

    # --- Writing

    def apply(self, records: Sequence[MetadataRecord], first_offset: int) -> None:
        """Apply one or more consecutive decisions. After an `ImpossibleRecord` exception the image must not be used any
        more.
        """
        self._expect(first_offset == self.end, f"records at offset {first_offset}, applied up to {self.end}")
        for record in records:
            self._apply(record)
            self.end += 1

    def _apply(self, record: MetadataRecord) -> None:
        match record:
            case PartitionChanged():
                self._partition_changed(record)
            case PartitionCreated():
                self._partition_created(record)
            case BrokerRegistered():
                self._broker_registered(record)
            case BrokerFenced(broker=broker, broker_epoch=epoch):
                self.brokers[broker] = replace(self._broker_in_epoch(broker, epoch), fenced=True)
            case BrokerUnfenced(broker=broker, broker_epoch=epoch):
                self.brokers[broker] = replace(self._broker_in_epoch(broker, epoch), fenced=False)
            case BrokerStopping(broker=broker, broker_epoch=epoch):
                self.brokers[broker] = replace(self._broker_in_epoch(broker, epoch), stopping=True)
            case TopicCreated(id=topic_id, name=name, configs=configs):
                self._expect(topic_id not in self.topics, f"topic {topic_id} exists")
                self._expect(name not in self.topic_ids, f"topic {name!r} exists")
                self.topics[topic_id] = TopicState(topic_id, name, dict(configs), 0)
                self.topic_ids[name] = topic_id
            case TopicDeleted(id=topic_id):
                self._expect(topic_id in self.topics, f"topic {topic_id} does not exist")
                topic = self.topics.pop(topic_id)
                del self.topic_ids[topic.name]
                self._deleted_names[topic_id] = topic.name
                if len(self._deleted_names) > DELETED_NAMES:
                    del self._deleted_names[next(iter(self._deleted_names))]
                for index in range(topic.partitions):
                    del self.partitions[Partition(topic_id, index)]
            case ProducerIdsTaken(next=following):
                self._expect(following > self.next_producer_id, f"producer ids up to {following} were taken before")
                self.next_producer_id = following
            case RequestDone():
                self._request_done(record)
            case LeaderChanged(epoch=epoch, leader=leader, voters=voters):
                self._expect(epoch > self.controller_epoch, f"epoch {epoch} after epoch {self.controller_epoch}")
                self.controller, self.controller_epoch = leader, epoch
                self.voters = tuple(voters)
            case VotersChanged(voters=voter_set):
                self.voter_set, self.voters = voter_set, tuple(sorted(voter_set))
            case LevelRaised(level=level):
                self._expect(level > self.level, f"level {level} after level {self.level}")
                self.level = level
            case ClusterDefaults():
                self._keep_fixed_configs(record)
                self.defaults = record
                self.topic_defaults = self.topic_defaults_with()
            case BrokerDraining(broker=broker, draining=draining):
                self._expect(broker in self.brokers, f"broker {broker} is unknown")
                self.brokers[broker] = replace(self.brokers[broker], draining=draining)
            case BrokerRemoved(broker=broker, broker_epoch=epoch):
                self.removed[broker] = replace(self._broker_in_epoch(broker, epoch), draining=False)
                del self.brokers[broker]
                self.broker_configs.pop(broker, None)
            case TopicConfigured(id=topic_id, configs=configs):
                self._expect(topic_id in self.topics, f"topic {topic_id} does not exist")
                self.topics[topic_id] = replace(self.topics[topic_id], configs=dict(configs))
            case BrokersConfigured(broker=broker, configs=configs):
                self._expect(broker == ALL_BROKERS or broker in self.brokers, f"broker {broker} is unknown")
                self.broker_configs[broker] = dict(configs)
                self.topic_defaults = self.topic_defaults_with()
            case _ if isinstance(record, SecurityRecord):
                self.security.apply(record)
            case _:
                raise ImpossibleRecord(f"at offset {self.end}: a record that cannot be applied: {record!r}")

    def _keep_fixed_configs(self, file: ClusterDefaults) -> None:
        """Keep the configs that cannot be altered: each topic keeps its present value, even if that came from the
        defaults.
        """
        before, after = TopicConfigs({}, self.topic_defaults), TopicConfigs({}, self.topic_defaults_with(file=file))
        changed = {name: before.get(name) for name, definition in TOPIC_DEFINITIONS.items() if definition.fixed}
        changed = {name: value for name, value in changed.items() if value != after.get(name)}
        for topic in list(self.topics.values()) if changed else ():
            self.topics[topic.id] = replace(topic, configs=dict(sorted({**changed, **topic.configs}.items())))

    def _broker_registered(self, record: BrokerRegistered) -> None:
        earlier = self.brokers.get(record.broker) or self.removed.pop(record.broker, None)
        retired: tuple[Incarnation, ...] = ()
        if earlier is not None:
            retired = (*earlier.retired, earlier.incarnation)[-RETIRED:]
            self._expect(record.incarnation not in retired, f"broker {record.broker} was {record.incarnation} before")
        self.brokers[record.broker] = BrokerState(
            id=record.broker,
            incarnation=record.incarnation,
            directory_id=record.directory_id,
            endpoint=record.endpoint,
            rack=record.rack,
            epoch=self.end,
            fenced=True,
            stopping=False,
            retired=retired,
            life=record.life,
            listeners=record.listeners,
            draining=earlier is not None and earlier.draining,
        )

    def _partition_created(self, record: PartitionCreated) -> None:
        partition = Partition(*record.partition)
        topic = self.topics.get(partition.topic)
        if topic is None or partition.index != topic.partitions:
            raise ImpossibleRecord(f"at offset {self.end}: {partition} does not follow the topic's partitions")
        state = PartitionState(
            partition=partition,
            replicas=tuple(record.replicas),
            isr=tuple(record.isr),
            elr=(),
            last_known_elr=(),
            leader=record.leader,
            leader_epoch=0,
            partition_epoch=0,
            pristine=True,
        )
        state = replace(state, pristine=self._pristine(state))
        self._check_partition(state)
        self.topics[partition.topic] = replace(topic, partitions=topic.partitions + 1)
        self.partitions[partition] = state

    def _partition_changed(self, record: PartitionChanged) -> None:
        partition = Partition(*record.partition)
        before = self.partitions.get(partition)
        if before is None:
            raise ImpossibleRecord(f"at offset {self.end}: partition {partition} does not exist")
        # An administrator's choice for a partition without a leader; the new leader is the only in-sync replica.
        if record.unclean:
            alone = before.leader == -1 and record.leader != -1 and record.isr == [record.leader]
            self._expect(alone, f"an unclean election of {self.name(partition)} while broker {before.leader} leads")
        self._expect(
            record.partition_epoch == before.partition_epoch + 1,
            f"{self.name(partition)} goes from partition epoch {before.partition_epoch} to {record.partition_epoch}",
        )
        bumped = record.leader_epoch - before.leader_epoch
        self._expect(
            bumped == 1 or (bumped == 0 and record.leader == before.leader),
            f"{self.name(partition)} goes from leader {before.leader} in epoch {before.leader_epoch}"
            f" to leader {record.leader} in epoch {record.leader_epoch}",
        )
        after = replace(
            before,
            replicas=tuple(record.replicas) or before.replicas,
            isr=tuple(record.isr),
            elr=tuple(record.elr),
            last_known_elr=tuple(record.last_known_elr),
            leader=record.leader,
            leader_epoch=record.leader_epoch,
            partition_epoch=record.partition_epoch,
            target=tuple(record.target),
            adding=tuple(record.adding),
            claims=kept((*before.claims, *record.claims), record.elr),
            offline=tuple(record.offline),
            recovered=before.recovered and record.leader == -1,
            inherited=None if record.unclean else record.inherited or before.inherited,
        )
        after = replace(after, pristine=self._pristine(after))
        self._check_partition(after)
        self.partitions[partition] = after

    def _request_done(self, record: RequestDone) -> None:
        # The wall clock may differ between controllers; some answers are then kept longer.
        for done in list(takewhile(lambda done: done.wall + REMEMBERED_MS <= record.wall, self.requests.values())):
            del self.requests[done.client, done.request]
        key = (record.client, record.request)
        self._expect(key not in self.requests, f"request {record.request} of {record.client} was done before")
        self.requests[key] = record

    def _check_partition(self, state: PartitionState) -> None:
        for sentence in shape(state):
            raise ImpossibleRecord(f"at offset {self.end}: {self.name(state.partition)}: {sentence}")

    def _broker_in_epoch(self, broker: int, epoch: int) -> BrokerState:
        state = self.brokers.get(broker)
        if state is None or state.epoch != epoch:
            known = "unknown" if state is None else f"in epoch {state.epoch}"
            raise ImpossibleRecord(f"at offset {self.end}: broker {broker} is {known}, the record says epoch {epoch}")
        return state

    def _expect(self, true: bool, sentence: str) -> None:
        if not true:
            raise ImpossibleRecord(f"at offset {self.end}: {sentence}")

    # --- The whole image

    def _as_snapshot(self) -> Snapshot:
        return Snapshot(
            end=self.end,
            controller=self.controller,
            controller_epoch=self.controller_epoch,
            voters=self.voters,
            metadata_level=self.level,
            defaults=self.defaults,
            next_producer_id=self.next_producer_id,
            brokers=[self.brokers[broker] for broker in sorted(self.brokers)],
            topics=[self.topics[topic_id] for topic_id in sorted(self.topics)],
            partitions=[self.partitions[partition] for partition in sorted(self.partitions)],
            requests=list(self.requests.values()),
            removed=[self.removed[broker] for broker in sorted(self.removed)],
            broker_configs=[BrokersConfigured(b, self.broker_configs[b]) for b in sorted(self.broker_configs)],
            security=self.security.as_records(),
            voter_set=sorted(self.voter_set.items()),
            recovered_at=self.recovered_at,
        )

    def state_hash(self) -> str:
        """Return a hash of the whole state, which is equal on all nodes of one release at the same offset. It costs as
        much as a snapshot.
        """
        return blake2b(encode_snapshot(self._as_snapshot()), digest_size=16).hexdigest()

    def to_snapshot(self) -> bytes:
        """Encode the whole state. Loading it replaces reading the log below `end`."""
        return encode_snapshot(self._as_snapshot())

    @classmethod
    def from_snapshot(cls, data: bytes) -> MetadataImage:
        """Load an encoded image. Raises `BadSnapshot` if the bytes are damaged."""
        snapshot = decode_snapshot(data)
        image = cls()
        image.end, image.level = snapshot.end, snapshot.metadata_level
        image.controller, image.controller_epoch = snapshot.controller, snapshot.controller_epoch
        image.voters, image.defaults = snapshot.voters, snapshot.defaults
        image.voter_set, image.recovered_at = dict(snapshot.voter_set), snapshot.recovered_at
        image.next_producer_id = snapshot.next_producer_id
        image.brokers = {broker.id: broker for broker in snapshot.brokers}
        image.topics = {topic.id: topic for topic in snapshot.topics}
        image.topic_ids = {topic.name: topic.id for topic in snapshot.topics}
        image.partitions = {Partition(*state.partition): state for state in snapshot.partitions}
        image.requests = {(done.client, done.request): done for done in snapshot.requests}
        image.removed = {broker.id: broker for broker in snapshot.removed}
        image.broker_configs = {of.broker: of.configs for of in snapshot.broker_configs}
        image.topic_defaults = image.topic_defaults_with()
        for record in snapshot.security:
            image.security.apply(record)
        return image

    def violations(self) -> list[str]:
        """Return everything that is inconsistent in the image, one sentence each (P19). The list is empty between any
        two decisions.
        """
        found = []
        for partition in sorted(self.partitions):
            state = self.partitions[partition]
            problems = shape(state)
            min_insync = self.min_insync(state)
            if len(state.isr) >= min_insync and (state.elr or state.last_known_elr):
                problems.append(f"ISR {list(state.isr)} suffices, yet ELR {list(state.elr)} is kept")
            if len(state.isr) >= min_insync and state.pristine:
                problems.append(f"ISR {list(state.isr)} suffices, yet nothing is said to have been committed ever")
            if not state.isr and not state.elr and not 1 <= len(state.last_known_elr) <= min_insync:
                problems.append(f"ISR and ELR are empty and {list(state.last_known_elr)} is the last known ELR")
            fenced = [broker for broker in state.isr if broker not in self.brokers or self.brokers[broker].fenced]
            if fenced:
                problems.append(f"fenced brokers {fenced} are in the ISR")
            found += [f"{self.name(partition)}: {problem}" for problem in problems]
        return found


def load_latest(reader: DiskReader) -> tuple[MetadataImage, list[str]]:
    """Return the image of the newest intact snapshot, or an empty one. Also return why newer snapshots were skipped."""
    refused: list[str] = []
    for path, data in read_snapshots(reader):
        try:
            if isinstance(data, str):
                raise BadSnapshot(data)
            return MetadataImage.from_snapshot(data), refused
        except BadSnapshot as error:
            refused.append(f"{path}: {error}")
    return MetadataImage(), refused


def shape(state: PartitionState) -> list[str]:
    """Return what is inconsistent in a single partition (the part of P19 that needs no other state)."""
    problems = []
    replicas, isr, elr, last_known = set(state.replicas), set(state.isr), set(state.elr), set(state.last_known_elr)
    if not replicas or _repeats(state.replicas) or _repeats((*state.isr, *state.elr, *state.last_known_elr)):
        problems.append(f"a broker is listed twice, or none: {state!r}")
    if not isr | elr | last_known <= replicas:
        problems.append(f"ISR {list(state.isr)} or ELR {list(state.elr)} are not among replicas {list(state.replicas)}")
    adding, target = set(state.adding), set(state.target)
    if not adding <= target <= replicas or _repeats(state.target) or not state.original:
        problems.append(f"{list(state.adding)} of {list(state.target)} cannot come to {list(state.replicas)}")
    offline = set(state.offline)
    if not offline <= replicas or offline & isr or _repeats(state.offline):
        problems.append(f"offline {list(state.offline)} of replicas {list(state.replicas)}, ISR {list(state.isr)}")
    if state.leader != -1 and state.leader not in isr:
        problems.append(f"leader {state.leader} is not in ISR {list(state.isr)}")
    return problems


def _repeats(brokers: Iterable[int]) -> bool:
    listed = list(brokers)
    return len(set(listed)) != len(listed)
