"""The options of `topic dump` and `topic load`."""

from ..common.arguments import Commands, add_cluster, positive
from ..common.registry_options import add_registry
from . import on_demand


def register(verbs: Commands) -> None:
    """Add the commands below `topic`."""
    dump = verbs.add_parser(
        "dump",
        help="write the committed records of a topic, its configs and its schemas as JSON lines",
        examples="""
            barnabas topic dump orders orders.jsonl
            barnabas topic dump orders | gzip > orders.jsonl.gz
        """,
    )
    dump.add_argument("topic", metavar="TOPIC", help="name of the topic")
    dump.add_argument(
        "file", nargs="?", default="-", metavar="FILE", help="replaced by a complete dump (default: standard output)"
    )
    dump.set_defaults(run=on_demand("topic_dumps", "run_dump"))

    load = verbs.add_parser(
        "load",
        help="create a topic from a dump",
        examples="""
            barnabas topic load orders.jsonl
            barnabas topic load orders.jsonl --topic copy --config retention.ms=30d
            gunzip < orders.jsonl.gz | barnabas topic load - --append
        """,
    )
    load.add_argument("file", metavar="FILE", help="a dump; - is standard input")
    load.add_argument("--topic", metavar="TOPIC", help="name of the topic (default: the name in the dump)")
    load.add_argument("--append", action="store_true", help="if the topic exists, add the records to it")
    load.add_argument("--replication", type=positive, default=-1, metavar="N", help="default: that of the cluster")
    load.add_argument(
        "--config",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="replaces a config of the dump in a new topic",
    )
    load.set_defaults(run=on_demand("topic_dumps", "run_load"))

    for verb in (dump, load):
        add_cluster(verb)
        add_registry(verb)
