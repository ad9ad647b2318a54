"""Takes out of an answer what its client may not see.

Lists are filtered and not refused, as in Kafka. An answer that has waited in an actor is checked again, because an ACL
may have been removed meanwhile.
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from ..errors import ErrorCode
from ..events.security import EventWithheld
from ..kernel import Message
from ..messages.acls import Operation, ResourceType
from ..messages.consume import Consumed, ConsumedPartition
from ..messages.describe_cluster import Described
from ..messages.event_feed import EventsFetched
from ..messages.group_admin import GroupDescribed, GroupDescription, GroupsListed
from ..messages.groups import TopicPartitions
from ..messages.leadership import Leadership
from ..messages.offsets import OffsetsFetched
from ..messages.transactions import TransactionsListed
from ..metadata.internal_topics import INTERNAL_TOPICS
from .rights import Rights

TOPIC, DESCRIBE = ResourceType.TOPIC, Operation.DESCRIBE


def filtered(answer: Message, rights: Rights) -> Message | None:
    """Return the answer that the client gets, or None if it gets none."""
    match answer:
        case Consumed():
            return replace(answer, partitions=[_readable(each, rights) for each in answer.partitions])
        case Leadership():
            return _leadership(answer, rights)
        case Described():
            return _description(answer, rights)
        case OffsetsFetched():
            visible = [each for each in answer.offsets if rights.may_on_topic_id(DESCRIBE, each.partition.topic)]
            return replace(answer, offsets=visible)
        case GroupsListed() if not rights.may_on_cluster(DESCRIBE):
            groups = [each for each in answer.groups if rights.may(DESCRIBE, ResourceType.GROUP, each.group)]
            return replace(answer, groups=groups)
        case GroupDescribed(description=GroupDescription() as group):
            return replace(answer, description=_group(group, rights))
        case TransactionsListed():
            return _transactions(answer, rights)
        case EventsFetched() if not rights.may_on_cluster(DESCRIBE):
            return None
        case EventsFetched():
            return replace(answer, lines=[_event(line, rights) for line in answer.lines])
        case _:
            return answer


def _readable(answer: ConsumedPartition, rights: Rights) -> ConsumedPartition:
    if answer.error is not ErrorCode.NONE or rights.may_on_topic_id(Operation.READ, answer.partition.topic):
        return answer
    return ConsumedPartition(answer.partition, ErrorCode.TOPIC_AUTHORIZATION_FAILED)


def _leadership(answer: Leadership, rights: Rights) -> Leadership:
    """Users get no broadcasts: these name all topics, and an open subscription cannot be ended."""
    topics = [each for each in answer.topics if each.name in INTERNAL_TOPICS or rights.may(DESCRIBE, TOPIC, each.name)]
    ids = {topic.id for topic in topics}
    leaders = [leader for leader in answer.leaders if leader.partition.topic in ids]
    return replace(answer, topics=topics, leaders=leaders, broadcasts=[])


def _description(answer: Described, rights: Rights) -> Described:
    topics = [
        topic if rights.may(Operation.DESCRIBE_CONFIGS, TOPIC, topic.name) else replace(topic, configs={})
        for topic in answer.topics
        if rights.may(DESCRIBE, TOPIC, topic.name)
    ]
    return replace(answer, topics=topics)


def _transactions(answer: TransactionsListed, rights: Rights) -> TransactionsListed:
    visible = [
        replace(
            each,
            partitions=[
                partition for partition in each.partitions if rights.may_on_topic_id(DESCRIBE, partition.topic)
            ],
            groups=[group for group in each.groups if rights.may(DESCRIBE, ResourceType.GROUP, group)],
        )
        for each in answer.transactions
        if rights.may(DESCRIBE, ResourceType.TRANSACTIONAL_ID, each.transactional_id)
    ]
    return replace(answer, transactions=visible)


def _group(group: GroupDescription, rights: Rights) -> GroupDescription:
    def visible(partitions: list[TopicPartitions]) -> list[TopicPartitions]:
        return [each for each in partitions if rights.may_on_topic_id(DESCRIBE, each.topic)]

    members = [
        replace(
            member,
            topics=[name for name in member.topics if rights.may(DESCRIBE, TOPIC, name)],
            assigned=visible(member.assigned),
            target=visible(member.target),
        )
        for member in group.members
    ]
    return replace(group, members=members)


def _event(line: bytes, rights: Rights) -> bytes:
    """Watchers count the lines, so a hidden event leaves a line in its place."""
    try:
        logged = msgspec.json.decode(line, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError):  # a full disk has torn the line
        return b""
    name, fields = logged.get("event"), logged.get("fields", {})
    if _may_see(name, fields, rights):
        if _may_see_cause(name, fields, rights):
            return line
        return msgspec.json.encode(logged | {"cause": "no ACL allows the user to see the cause"})
    event = EventWithheld(cause="no ACL allows the user to describe its subject")
    told = {"event": type(event).__name__, "fields": {}, "sentence": event.sentence(), "cause": event.cause}
    return msgspec.json.encode(logged | told)


def _may_see_cause(event: str | None, fields: dict[str, Any], rights: Rights) -> bool:
    """The cause of a refused topic may quote its configs. That of a refused operation may name any resource, so only
    the refused user sees it, and users who could grant themselves every right.
    """
    if event == "TopicRefused":
        return rights.may(Operation.DESCRIBE_CONFIGS, TOPIC, fields["name"])
    if event == "AccessRefused" and fields["kind"] == "operation":
        return fields["principal"] == rights.identity.principal or rights.may_on_cluster(Operation.ALTER)
    return True


def _may_see(event: str | None, fields: dict[str, Any], rights: Rights) -> bool:
    """An event needs the rights of the Kafka request that tells the same."""
    if event == "ConfigsAltered" and fields["of"].startswith("topic '"):
        return rights.may(Operation.DESCRIBE_CONFIGS, TOPIC, fields["of"].split("'")[1])
    if event in ("ConfigsAltered", "QuotaAltered"):
        return rights.may_on_cluster(Operation.DESCRIBE_CONFIGS)
    kinds = {"transactional_id": ResourceType.TRANSACTIONAL_ID, "group": ResourceType.GROUP}
    return all(rights.may(DESCRIBE, kind, fields[name]) for name, kind in kinds.items() if name in fields)
