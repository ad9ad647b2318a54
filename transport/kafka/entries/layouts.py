"""Where the requests of each API name groups, topics and partitions, and where its responses have their errors.

Most requests are nested lists, such as topics with their partitions, and the response has the same nesting under other
field names. `LEVELS` lists these names. An API that is not listed has one error for the whole response.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from typing import Literal, NamedTuple

from ..api_keys import Api
from ..wire import Schema

Kind = Literal["group", "topic", "partition", "transaction", "producer"]

KEYS: dict[Kind, tuple[str, ...]] = {  # the fields that identify an entry of a list
    "group": ("group_id", "key"),
    "topic": ("name", "topic", "resource_name"),
    "partition": ("index", "partition", "partition_index", "partition_id"),
    "transaction": ("transactional_id", "v3_and_below_transactional_id"),
    "producer": ("producer_id",),
}


class Level(NamedTuple):
    """One list in a request, and the list in the response that answers it."""

    kind: Kind
    asked: str
    answered: str


class Subject(NamedTuple):
    """What one entry of a request is about. None: the entry does not name it."""

    group: str | None = None
    topic: str | None = None
    partition: int | None = None


Levels = tuple[Level, ...]
TopicName = Callable[[bytes], str | None]
"""Returns the name of the topic with this id, or None if there is none."""

_TOPICS = Level("topic", "topics", "topics")
_RESPONSES = Level("topic", "topics", "responses")
_PARTITIONS = Level("partition", "partitions", "partitions")
_INDEXES = Level("partition", "partition_indexes", "partitions")
_GROUPS = Level("group", "groups", "groups")

LEVELS: dict[str, Levels] = {
    "Produce": (Level("topic", "topic_data", "responses"), Level("partition", "partition_data", "partition_responses")),
    "Fetch": (_RESPONSES, _PARTITIONS),
    "ListOffsets": (_TOPICS, _PARTITIONS),
    "Metadata": (_TOPICS,),
    "OffsetCommit": (_TOPICS, _PARTITIONS),
    "OffsetFetch": (_GROUPS, _TOPICS, _INDEXES),
    "OffsetDelete": (_TOPICS, _PARTITIONS),
    "FindCoordinator": (Level("group", "coordinator_keys", "coordinators"),),
    "DescribeGroups": (_GROUPS,),
    "ConsumerGroupDescribe": (Level("group", "group_ids", "groups"),),
    "DeleteGroups": (Level("group", "groups_names", "results"),),
    "CreateTopics": (_TOPICS,),
    "DeleteTopics": (_RESPONSES,),
    "CreatePartitions": (Level("topic", "topics", "results"),),
    "DescribeTopicPartitions": (_TOPICS,),
    "DescribeProducers": (_TOPICS, _INDEXES),
    "AddPartitionsToTxn": (
        Level("topic", "v3_and_below_topics", "results_by_topic_v3_and_below"),
        Level("partition", "partitions", "results_by_partition"),
    ),
    "TxnOffsetCommit": (_TOPICS, _PARTITIONS),
    "WriteTxnMarkers": (Level("producer", "markers", "markers"), _TOPICS, _INDEXES),
    "DescribeTransactions": (Level("transaction", "transactional_ids", "transaction_states"),),
    "DeleteRecords": (_TOPICS, _PARTITIONS),
    "OffsetForLeaderEpoch": (_TOPICS, _PARTITIONS),
    "DescribeConfigs": (Level("topic", "resources", "results"),),
    "AlterConfigs": (Level("topic", "resources", "responses"),),
    "IncrementalAlterConfigs": (Level("topic", "resources", "responses"),),
    "AlterPartitionReassignments": (_RESPONSES, _PARTITIONS),
    "ElectLeaders": (
        Level("topic", "topic_partitions", "replica_election_results"),
        Level("partition", "partitions", "partition_result"),
    ),
}

_BEFORE: dict[str, tuple[int, Levels]] = {  # the levels below this version
    "OffsetFetch": (8, (_TOPICS, _INDEXES)),
    "FindCoordinator": (4, ()),
    "DeleteTopics": (6, (Level("topic", "topic_names", "responses"),)),
}


def levels_of(api: Api, version: int) -> Levels:
    since, before = _BEFORE.get(api.name, (0, ()))
    return before if version < since else LEVELS.get(api.name, ())


@cache
def schema_of(api: Api, which: Literal["Request", "Response"]) -> type[Schema]:
    """Return the class of an API's requests or responses."""
    found: type[Schema] = getattr(import_module(f"..messages.{api.module}", __package__), api.name + which)
    return found


def kinds_of(api: Api) -> set[Kind]:
    """Return what the requests of an API can name."""
    kinds = {level.kind for level in levels_of(api, api.newest)}
    if "group_id" in schema_of(api, "Request").__struct_fields__:
        kinds.add("group")
    return kinds


def key_of(entry: object, kind: Kind) -> object:
    """Return the name or number in an entry, or None. Some lists have plain names or numbers as their entries."""
    if not isinstance(entry, Schema):
        return entry
    return next((getattr(entry, field) for field in KEYS[kind] if hasattr(entry, field)), None)


def narrowed(subject: Subject, entry: object, kind: Kind, topic_name: TopicName) -> Subject:
    """Add what an entry names to the subject of the entry around it."""
    if kind in ("transaction", "producer"):
        return subject
    key = key_of(entry, kind)
    if isinstance(key, int):
        return subject._replace(partition=key)
    name = str(key) if key else None
    if kind == "group":
        return subject._replace(group=name)
    return subject._replace(topic=name or topic_name(getattr(entry, "topic_id", bytes(16))))


def subjects(entry: object, levels: Levels, subject: Subject, topic_name: TopicName) -> Iterator[Subject]:
    """Yield the subjects of the innermost entries of a request."""
    inner = getattr(entry, levels[0].asked) if levels else None
    if not inner:
        yield subject
        return
    for each in inner:
        yield from subjects(each, levels[1:], narrowed(subject, each, levels[0].kind, topic_name), topic_name)
