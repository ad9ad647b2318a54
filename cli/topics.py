"""`topic create|list|describe|delete`. `alter` and `configs` are in `topic_changes`."""

import argparse
from collections.abc import Mapping

from msgspec.structs import replace

from ..actors.messages.describe_cluster import TopicDescription
from ..client.errors import TopicExists
from .common.arguments import WrongUsage, admin_of
from .common.configs import given
from .common.majority import lost_since, warn_if_lost
from .common.output import as_json, numbers, table, wrapped
from .topic_sizes import Extent, Place, extents, rate_text, size_text, total


def run_create(arguments: argparse.Namespace) -> int:
    first, *others = arguments.topics
    if not first.isdigit() and (number := next(filter(str.isdigit, others), None)):
        raise WrongUsage(f"`{number}` would be the name of a topic: did you mean --partitions {number}?")
    configs = given(arguments.config)
    with admin_of(arguments) as admin:
        for name in dict.fromkeys(arguments.topics):
            try:
                admin.create_topic(name, arguments.partitions, arguments.replication, configs, arguments.timeout)
            except TopicExists:
                if not arguments.if_not_exists:
                    raise
                print(f"topic {name} exists already")
            else:
                print(f"created topic {name}")
    return 0


def run_list(arguments: argparse.Namespace) -> int:
    if arguments.long:
        return _list_long(arguments)
    with admin_of(arguments) as admin:
        names = admin.list_topics(timeout=arguments.timeout)
    if arguments.json:
        as_json(names)
    else:
        for name in names:
            print(name)
    return 0


def _list_long(arguments: argparse.Namespace) -> int:
    descriptions, _, extents = _described(arguments, None)
    rows = []
    for topic in descriptions:
        own = [extents[topic.name, partition.index] for partition in topic.partitions]
        offsets = total(None if each.start is None or each.end is None else each.end - each.start for each in own)
        shape = (topic.name, len(own), max(len(each.replicas) - len(each.adding) for each in topic.partitions))
        rows.append((*shape, offsets, total(each.size for each in own), total(each.records_per_s for each in own)))
    if arguments.json:
        keys = ("name", "partitions", "replication", "offsets", "size", "records_per_s")
        as_json([dict(zip(keys, row, strict=True)) for row in rows])
    else:
        shown = [(*row[:3], _known(row[3]), size_text(row[4]), rate_text(row[5])) for row in rows]
        table(("TOPIC", "PARTITIONS", "REPLICAS", "OFFSETS", "SIZE", "RECORDS/S"), shown)
    return 0


def run_describe(arguments: argparse.Namespace) -> int:
    descriptions, since, extents = _described(arguments, arguments.topics or None)
    if arguments.json:
        as_json([{**_plain(description, extents), "no_majority_since": since} for description in descriptions])
        return 0
    for description in descriptions:
        _show(description, extents)
    return 0


def _described(
    arguments: argparse.Namespace, names: list[str] | None
) -> "tuple[list[TopicDescription], str | None, Mapping[Place, Extent]]":
    """Return the topics, since when the cluster has no majority, and the logs of the partitions."""
    with admin_of(arguments) as admin:
        descriptions = admin.describe_topics(names, timeout=arguments.timeout)
        cluster = admin.describe_cluster(timeout=arguments.timeout)
        if warn_if_lost(cluster):
            descriptions = [_without_leaders(description) for description in descriptions]
        return descriptions, lost_since(cluster), extents(admin, descriptions)


def _known(number: float | None) -> object:
    return "-" if number is None else number


def run_delete(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        admin.delete_topic(arguments.topic, timeout=arguments.timeout)
    print(f"deleted topic {arguments.topic}")
    return 0


def _without_leaders(description: "TopicDescription") -> "TopicDescription":
    return replace(description, partitions=[replace(partition, leader=-1) for partition in description.partitions])


def _plain(description: "TopicDescription", extents: "Mapping[Place, Extent]") -> dict[str, object]:
    return {
        "name": description.name,
        "id": description.id,
        "configs": dict(sorted(description.configs.items())),
        "partitions": [
            {
                "partition": partition.index,
                "leader": partition.leader,
                "leader_epoch": partition.leader_epoch,
                "partition_epoch": partition.partition_epoch,
                "replicas": partition.replicas,
                "isr": partition.isr,
                "elr": partition.elr,
                "offline": partition.offline,
                **extents[description.name, partition.index]._asdict(),
            }
            for partition in description.partitions
        ],
    }


def _show(description: "TopicDescription", extents: "Mapping[Place, Extent]") -> None:
    durability = description.configs.get("durability", "?")
    meaning = {"fsync": "acknowledged records are on disk", "os": "acknowledged records are in the page cache"}.get(
        durability, ""
    )
    if description.configs:
        print(f"topic {description.name}, id {description.id}, durability {durability} ({meaning})")
        configs = ", ".join(f"{name}={value}" for name, value in sorted(description.configs.items()))
        print(wrapped(configs, indent=2))
    else:
        print(f"topic {description.name}, id {description.id}; to see its configs, a user needs DESCRIBE_CONFIGS")
    for partition in description.partitions:
        for broker in partition.offline:
            where = f"broker {broker} cannot use its files of partition {partition.index}"
            advice = f"Remove the cause; restart node {broker} only if the replica stays offline."
            print(wrapped(f"{where}: its event ReplicaOffline says why. {advice}", indent=2))
    table(
        ("PARTITION", "LEADER", "EPOCH", "REPLICAS", "IN SYNC", "ELIGIBLE", "START", "END", "SIZE", "RECORDS/S"),
        [
            (
                partition.index,
                "none" if partition.leader < 0 else partition.leader,
                partition.leader_epoch,
                numbers(partition.replicas),
                numbers(partition.isr),
                numbers(partition.elr),
                _known(extent.start),
                _known(extent.end),
                size_text(extent.size),
                rate_text(extent.records_per_s),
            )
            for partition in description.partitions
            for extent in [extents[description.name, partition.index]]
        ],
    )
