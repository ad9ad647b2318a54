"""`topic alter|configs`: change the partitions and configs of a topic."""

import argparse

from .common.arguments import Commands, WrongUsage, add_cluster, add_json, admin_of, positive, seconds
from .common.configs import add_all, add_changes, given, show


def register(verbs: Commands) -> None:
    """Add the commands below `topic`."""
    alter = verbs.add_parser(
        "alter",
        help="add partitions to a topic, or change its configs",
        examples="""
            barnabas topic alter orders --partitions 12
            barnabas topic alter orders --config retention.ms=7d --config retention.bytes=1GiB
            barnabas topic alter orders --delete-config retention.ms     reset to the default of the cluster
        """,
        notes="After partitions were added, new records with a key may go to another partition than older ones.",
    )
    alter.add_argument("topic", metavar="TOPIC", help="name of the topic")
    alter.add_argument("--partitions", type=positive, metavar="N", help="the new number of partitions, more than now")
    add_changes(alter)
    alter.set_defaults(run=run_alter)

    configs = verbs.add_parser(
        "configs",
        help="show the configs of a topic, and the source of each value",
        examples="""
            barnabas topic configs orders            only configs that were set
            barnabas topic configs orders --all
        """,
    )
    configs.add_argument("topic", metavar="TOPIC", help="name of the topic")
    add_all(configs)
    add_json(configs)
    configs.set_defaults(run=run_configs)

    for verb in (alter, configs):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")


def run_alter(arguments: argparse.Namespace) -> int:
    configs, taken_back = given(arguments.config), list(arguments.delete_config)
    if arguments.partitions is None and not configs and not taken_back:
        raise WrongUsage("give --partitions, --config or --delete-config: there is nothing to alter")
    topic: str = arguments.topic
    with admin_of(arguments) as admin:
        if configs or taken_back:
            admin.alter_configs(topic, configs, taken_back, timeout=arguments.timeout)
            print(f"altered the configs of topic {topic}")
        if arguments.partitions is not None:
            admin.add_partitions(topic, arguments.partitions, timeout=arguments.timeout)
            print(f"topic {topic} has {arguments.partitions} partitions")
    return 0


def run_configs(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        entries = admin.describe_configs(arguments.topic, timeout=arguments.timeout)
    show(entries, arguments)
    return 0
