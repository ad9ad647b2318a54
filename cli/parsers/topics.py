"""The options of `topic`."""

from ..common.arguments import Commands, add_cluster, add_json, positive, seconds
from . import on_demand, topic_changes, topic_dumps

_ABOUT_RATES = "SIZE is that of the leader's log. RECORDS/S is the mean of the last minute, by the records' timestamps."


def register(commands: Commands) -> None:
    verbs = commands.add_group("topic", help="create, list, describe, alter, dump, load and delete topics")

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
    create.set_defaults(run=on_demand("topics", "run_create"))

    listing = verbs.add_parser(
        "list",
        help="list topics",
        notes=_ABOUT_RATES,
        examples="""
            barnabas topic list
            barnabas topic list --long       with partitions, offsets, sizes and rates
            barnabas topic list --json
        """,
    )
    listing.add_argument("--long", "-l", action="store_true", help="show a table with sizes and rates")
    add_json(listing)
    listing.set_defaults(run=on_demand("topics", "run_list"))

    describe = verbs.add_parser(
        "describe",
        help="show leaders, replicas, offsets, sizes and configs of topics",
        notes=_ABOUT_RATES,
        examples="""
            barnabas topic describe                  all topics
            barnabas topic describe orders --json
        """,
    )
    describe.add_argument("topics", nargs="*", metavar="TOPIC", help="default: all")
    add_json(describe)
    describe.set_defaults(run=on_demand("topics", "run_describe"))

    delete = verbs.add_parser(
        "delete",
        help="delete a topic and all its records",
        examples="""
            barnabas topic delete orders
        """,
    )
    delete.add_argument("topic", metavar="TOPIC", help="name of the topic")
    delete.set_defaults(run=on_demand("topics", "run_delete"))

    topic_changes.register(verbs)
    topic_dumps.register(verbs)
    for verb in (create, listing, describe, delete):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")
