"""The options of `consume`."""

from ..common.arguments import Commands, add_cluster, positive, seconds, whole
from ..common.registry_options import add_registry
from ..common.templates import separator
from ..common.time_arguments import moment
from . import on_demand


def register(commands: Commands) -> None:
    consume = commands.add_parser(
        "consume",
        help="print the records of a topic, one per line",
        examples="""
            barnabas consume orders                                      new records, until Ctrl-C
            barnabas consume orders --from-beginning --to-end            all records that exist
            barnabas consume orders --offset -10 --to-end                the last ten of each partition
            barnabas consume orders --since 1h --until 30m               records of half an hour
            barnabas consume orders --format '{time} {key}: {value}'     see below
            barnabas consume orders --json | barnabas produce copy --json
            barnabas consume orders --group billing                      as a member of a group
            barnabas consume orders --decode                             Avro or Protobuf as JSON
            barnabas consume orders --from-beginning --to-end --key 4711
            barnabas consume orders --since 1d --header source=web --decode --grep ink
        """,
        notes="A FORMAT has {topic}, {partition}, {offset}, {timestamp} (milliseconds since 1970), {time}, {key},\n"
        "{value} and {headers} in it; \\t and \\n are a tab and a new line.",
    )
    consume.add_argument("topic", metavar="TOPIC", help="name of the topic")
    where = consume.add_argument_group("which records")
    where.add_argument(
        "--from-beginning", action="store_true", help="start at the first record (default: only new records)"
    )
    where.add_argument("--offset", metavar="WHERE", help="start there: a number, -N (the last N), earliest or latest")
    where.add_argument(
        "--since", type=moment, metavar="WHEN", help="start at this time: 10m ago, or 2026-03-01T12:00:00Z"
    )
    where.add_argument("--until", type=moment, metavar="WHEN", help="end at the first record of this time or later")
    where.add_argument(
        "--partition",
        type=whole,
        action="append",
        metavar="N",
        help="only this partition; may be repeated (default: all)",
    )
    where.add_argument(
        "--isolation",
        choices=("uncommitted", "committed"),
        default="uncommitted",
        help="committed: skip aborted transactions, and stop at open ones (default: uncommitted)",
    )
    consume.add_argument(
        "--group",
        metavar="GROUP",
        help="join this group and continue at its committed offsets (a new group starts with new records)",
    )
    search = consume.add_argument_group("search (a record must fit all that is given)")
    search.add_argument("--key", metavar="TEXT", help="only records with this key")
    search.add_argument(
        "--header", action="append", default=[], metavar="NAME[=VALUE]", help="only with this header; may be repeated"
    )
    search.add_argument("--grep", metavar="TEXT", help="only with this text in the value; with --decode, in its JSON")
    end = consume.add_argument_group("when to end")
    end.add_argument("--to-end", action="store_true", help="end after the last record that exists at the start")
    end.add_argument("--max-messages", "-n", type=positive, metavar="N", help="end after this many records")
    end.add_argument("--timeout", type=seconds, metavar="SECONDS", help="end when no record arrives for this long")
    output = consume.add_argument_group("output format")
    output.add_argument("--decode", action="store_true", help="show keys and values that have a schema id as JSON")
    shape = output.add_mutually_exclusive_group()
    shape.add_argument(
        "--key-separator",
        type=separator,
        metavar="TEXT",
        help="print the key, this text and the value (default: only the value)",
    )
    shape.add_argument("--format", metavar="FORMAT", help="see below")
    shape.add_argument("--json", action="store_true", help="print a JSON object with all fields for each record")
    add_cluster(consume)
    add_registry(consume)
    consume.set_defaults(run=on_demand("consume", "run_consume"))
