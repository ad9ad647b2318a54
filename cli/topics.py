"""`topic create|list|describe|delete`. `alter` and `configs` are in `topic_changes`."""

import argparse
from typing import TYPE_CHECKING

from . import topic_changes
from .common.arguments import Commands, WrongUsage, add_cluster, add_json, admin_of, positive, seconds
from .common.configs import given
from .common.majority import lost_since, warn_if_lost

if TYPE_CHECKING:
    from ..actors.messages.describe_cluster import TopicDescription


def register(commands: Commands) -> None:
    verbs = commands.add_group("topic", help="create, list, describe, alter and delete topics")

    create = verbs.add_parser(
        "create",
        help="create topics",
        examples="""
            barnabas topic create orders --partitions 6
            barnabas topic create orders payments --if-not-exists
            barnabas topic create ledger --replication 3 --config min.insync.replicas=2 --config retention.ms=-1
            barnabas topic create clicks --config durability=os     acknowledged: in the page cache, as in Kafka
        """,
    )
    create.add_argument("topics", nargs="+", metavar="TOPIC", help="names of the topics")
    create.add_argument("--if-not-exists", action="store_true", help="leave a topic that exists as it is, and go on")
    create.add_argument("--partitions", type=positive, default=-1, metavar="N", help="default: that of the cluster")
    create.add_argument("--replication", type=positive, default=-1, metavar="N", help="default: that of the cluster")
    create.add_argument(
        "--config", action="append", default=[], metavar="NAME=VALUE", help="min.insync.replicas=2, durability=os, ..."
    )
    create.set_defaults(run=run_create)

    listing = verbs.add_parser(
        "list",
        help="list topics",
        examples="""
            barnabas topic list
            barnabas topic list --json
        """,
    )
    add_json(listing)
    listing.set_defaults(run=run_list)

    describe = verbs.add_parser(
        "describe",
        help="show leaders, replicas and configs of topics",
        examples="""
            barnabas topic describe                  all topics
            barnabas topic describe orders --json
        """,
    )
    describe.add_argument("topics", nargs="*", metavar="TOPIC", help="default: all")
    add_json(describe)
    describe.set_defaults(run=run_describe)

    delete = verbs.add_parser(
        "delete",
        help="delete a topic and all its records",
        examples="""
            barnabas topic delete orders
        """,
    )
    delete.add_argument("topic", metavar="TOPIC", help="name of the topic")
    delete.set_defaults(run=run_delete)

    topic_changes.register(verbs)
    for verb in (create, listing, describe, delete):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")


def run_create(arguments: argparse.Namespace) -> int:
    from ..client.errors import TopicExists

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
    from .common.output import as_json

    with admin_of(arguments) as admin:
        names = admin.list_topics(timeout=arguments.timeout)
    if arguments.json:
        as_json(names)
    else:
        for name in names:
            print(name)
    return 0


def run_describe(arguments: argparse.Namespace) -> int:
    from .common.output import as_json

    with admin_of(arguments) as admin:
        descriptions = admin.describe_topics(arguments.topics or None, timeout=arguments.timeout)
        cluster = admin.describe_cluster(timeout=arguments.timeout)
    if warn_if_lost(cluster):
        descriptions = [_without_leaders(description) for description in descriptions]
    if arguments.json:
        as_json([{**_plain(description), "no_majority_since": lost_since(cluster)} for description in descriptions])
        return 0
    for description in descriptions:
        _show(description)
    return 0


def run_delete(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        admin.delete_topic(arguments.topic, timeout=arguments.timeout)
    print(f"deleted topic {arguments.topic}")
    return 0


def _without_leaders(description: "TopicDescription") -> "TopicDescription":
    from msgspec.structs import replace

    return replace(description, partitions=[replace(partition, leader=-1) for partition in description.partitions])


def _plain(description: "TopicDescription") -> dict[str, object]:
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
            }
            for partition in description.partitions
        ],
    }


def _show(description: "TopicDescription") -> None:
    from .common.output import numbers, table, wrapped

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
        ("PARTITION", "LEADER", "EPOCH", "REPLICAS", "IN SYNC", "ELIGIBLE"),
        [
            (
                partition.index,
                "none" if partition.leader < 0 else partition.leader,
                partition.leader_epoch,
                numbers(partition.replicas),
                numbers(partition.isr),
                numbers(partition.elr),
            )
            for partition in description.partitions
        ],
    )
