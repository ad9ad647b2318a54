"""Creates events for people from committed metadata records.

Only the active controller does this, once for each of its own decisions, when the decision is committed. It also knows
the cause.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from ..events.admin import (
    BrokerDrainingEvent,
    BrokerRemovedEvent,
    BrokerStaysEvent,
    ConfigsAltered,
    LevelRaisedEvent,
    MoveCancelled,
    PartitionMoved,
    PartitionMoving,
    PartitionsAdded,
    TopicRefused,
    UncleanElection,
)
from ..events.controller import (
    BrokerFencedEvent,
    BrokerRegisteredEvent,
    BrokerStoppingEvent,
    BrokerUnfencedEvent,
    DefaultsFixed,
    IsrChanged,
    PartitionLeaderChanged,
    ProducerIdsReservedEvent,
    TopicCreatedEvent,
    TopicDeletedEvent,
    VoterAdded,
    VoterRemoved,
)
from ..events.security import AclsAltered, QuotaAltered, UserAltered, UserDeletedEvent
from ..kernel import Event
from ..messages.envelope import Partition
from ..metadata.broker_configs import ALL_BROKERS
from ..metadata.image import MetadataImage
from ..metadata.records import (
    AclsChanged,
    BrokerDraining,
    BrokerFenced,
    BrokerRegistered,
    BrokerRemoved,
    BrokersConfigured,
    BrokerStopping,
    BrokerUnfenced,
    ClusterDefaults,
    LevelRaised,
    MetadataRecord,
    PartitionChanged,
    PartitionCreated,
    ProducerIdsTaken,
    QuotaChanged,
    RequestDone,
    TopicConfigured,
    TopicCreated,
    TopicDeleted,
    UserChanged,
    UserDeleted,
    VotersChanged,
)
from ..metadata.state import PartitionState
from .refused_topics import refused_topic


def events_of_records(
    image: MetadataImage, records: Sequence[MetadataRecord], first_offset: int, cause: str
) -> list[Event]:
    """Return the events of one decision. `image` must not contain the records yet."""
    events: list[Event] = []
    for offset, record in enumerate(records, first_offset):
        match record:
            case PartitionChanged():
                events += _partition(image, record, cause)
            case BrokerRegistered(broker=broker, endpoint=endpoint):
                events.append(BrokerRegisteredEvent(broker=broker, broker_epoch=offset, endpoint=endpoint, cause=cause))
            case BrokerFenced(broker=broker, broker_epoch=epoch):
                events.append(BrokerFencedEvent(broker=broker, broker_epoch=epoch, cause=cause))
            case BrokerUnfenced(broker=broker, broker_epoch=epoch):
                events.append(BrokerUnfencedEvent(broker=broker, broker_epoch=epoch, cause=cause))
            case BrokerStopping(broker=broker, broker_epoch=epoch):
                events.append(BrokerStoppingEvent(broker=broker, broker_epoch=epoch, cause=cause))
            case TopicCreated():
                events.append(_topic(record, records, cause))
            case TopicDeleted(id=topic_id):
                events.append(TopicDeletedEvent(name=image.topics[topic_id].name, topic_id=topic_id, cause=cause))
            case RequestDone() if (name := refused_topic(record)) is not None:
                events.append(TopicRefused(name=name, cause=record.reason.removesuffix(".")))
            case ProducerIdsTaken(broker=broker, next=following):
                events.append(ProducerIdsReservedEvent(broker=broker, end=following, cause=cause))
            case ClusterDefaults():
                events.append(_defaults(image.defaults, record, cause))
            case BrokerDraining(broker=broker, draining=draining):
                kind = BrokerDrainingEvent if draining else BrokerStaysEvent
                events.append(kind(broker=broker, cause=cause))
            case BrokerRemoved(broker=broker):
                events.append(BrokerRemovedEvent(broker=broker, cause=cause))
            case VotersChanged(voters=voters):
                events += [VoterRemoved(controller=old, cause=cause) for old in image.voters if old not in voters]
                events += [
                    VoterAdded(controller=new, directory_id=voter.directory_id, cause=cause)
                    for new, voter in voters.items()
                    if new not in image.voters
                ]
            case LevelRaised(level=level):
                events.append(LevelRaisedEvent(level=level, cause=cause))
            case TopicConfigured(id=topic_id, configs=after):
                topic = image.topics[topic_id]
                of = f"topic {topic.name!r}"
                events.append(ConfigsAltered(of=of, changes=_changed_configs(topic.configs, after), cause=cause))
            case BrokersConfigured(broker=broker, configs=after):
                of = "all brokers" if broker == ALL_BROKERS else f"b{broker}"
                changes = _changed_configs(image.broker_configs.get(broker, {}), after)
                events.append(ConfigsAltered(of=of, changes=changes, cause=cause))
            case UserChanged(name=user):
                events.append(UserAltered(user=user, new=user not in image.security.users, cause=cause))
            case UserDeleted(name=user):
                events.append(UserDeletedEvent(user=user, cause=cause))
            case AclsChanged(added=added, removed=removed):
                acls = [str(acl) for acl in (added + removed)[:20]]
                events.append(AclsAltered(added=len(added), removed=len(removed), acls=acls, cause=cause))
            case QuotaChanged(entity=entity, limits=limits):
                events.append(QuotaAltered(of=str(entity), limits=limits, cause=cause))
            case _:
                pass
    return events + _partitions_added_events(image, records, cause)


def _partitions_added_events(image: MetadataImage, records: Sequence[MetadataRecord], cause: str) -> list[Event]:
    added = Counter(record.partition[0] for record in records if isinstance(record, PartitionCreated))
    return [
        PartitionsAdded(
            topic=image.topics[topic_id].name,
            partitions=image.topics[topic_id].partitions + count,
            added=count,
            cause=cause,
        )
        for topic_id, count in added.items()
        if topic_id in image.topics
    ]


def _defaults(before: ClusterDefaults | None, after: ClusterDefaults, cause: str) -> Event:
    if before is None:
        return DefaultsFixed(partitions=after.partitions, replication=after.replication, cause=cause)
    was, is_now = (
        {
            **defaults.configs,
            "num.partitions": str(defaults.partitions),
            "default.replication.factor": str(defaults.replication),
        }
        for defaults in (before, after)
    )
    return ConfigsAltered(of="topic defaults", changes=_changed_configs(was, is_now), cause=cause)


def _changed_configs(before: Mapping[str, str], after: Mapping[str, str]) -> dict[str, str | None]:
    changed: list[str] = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
    return {name: after.get(name) for name in changed}


def _topic(record: TopicCreated, records: Sequence[MetadataRecord], cause: str) -> Event:
    created = [r for r in records if isinstance(r, PartitionCreated) and r.partition[0] == record.id]
    replication = len(created[0].replicas) if created else 0
    return TopicCreatedEvent(
        name=record.name, topic_id=record.id, partitions=len(created), replication=replication, cause=cause
    )


def _partition(image: MetadataImage, record: PartitionChanged, cause: str) -> list[Event]:
    before = image.partitions[Partition(*record.partition)]
    name = image.name(before.partition)
    events = _reassignment_events(name, before, record, cause)
    if record.unclean:
        unclean = UncleanElection(partition=name, leader=record.leader, leader_epoch=record.leader_epoch, cause=cause)
        events.append(unclean)
    elif record.leader != before.leader:
        events.append(
            PartitionLeaderChanged(
                partition=name,
                before=before.leader,
                leader=record.leader,
                leader_epoch=record.leader_epoch,
                cause=cause,
            )
        )
    if (set(record.isr), set(record.elr)) != (set(before.isr), set(before.elr)):
        isr, elr = list(record.isr), list(record.elr)
        events.append(IsrChanged(partition=name, before=list(before.isr), isr=isr, elr=elr, cause=cause))
    return events


def _reassignment_events(name: str, before: PartitionState, record: PartitionChanged, cause: str) -> list[Event]:
    replicas, target = record.replicas or list(before.replicas), record.target
    original = list(before.original)
    if target:
        if tuple(target) == before.target:
            return []
        return [PartitionMoving(partition=name, replicas=original, target=target, cause=cause)]
    if before.moving and replicas == original != list(before.target):
        return [MoveCancelled(partition=name, replicas=replicas, target=list(before.target), cause=cause)]
    if before.moving or replicas != original:
        return [PartitionMoved(partition=name, before=original, replicas=replicas, cause=cause)]
    return []
