"""The options of `topic alter` and `topic configs`."""

from ..common.arguments import Commands, add_cluster, add_json, positive, seconds
from ..common.configs import add_all, add_changes
from . import on_demand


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
    alter.set_defaults(run=on_demand("topic_changes", "run_alter"))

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
    configs.set_defaults(run=on_demand("topic_changes", "run_configs"))

    for verb in (alter, configs):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")
