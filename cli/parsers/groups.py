"""The options of `group`."""

from ..common.arguments import Commands, add_cluster, add_json, seconds
from . import on_demand

KINDS = ("consumer", "classic")


def register(commands: Commands) -> None:
    verbs = commands.add_group("group", help="list, describe, reset and delete consumer groups")

    listing = verbs.add_parser(
        "list",
        help="list groups",
        examples="""
            barnabas group list
            barnabas group list --state Stable --json
        """,
    )
    listing.add_argument(
        "--state",
        action="append",
        default=[],
        metavar="STATE",
        help="only groups in this state: Stable, Empty, ...; may be repeated",
    )
    listing.add_argument(
        "--kind", action="append", default=[], choices=KINDS, help="only groups of this protocol; may be repeated"
    )
    add_json(listing)
    listing.set_defaults(run=on_demand("groups", "run_list"))

    describe = verbs.add_parser(
        "describe",
        help="show the members of groups, their partitions and their lag",
        examples="""
            barnabas group describe billing
            barnabas group describe               all groups
            barnabas group describe billing --json
        """,
    )
    describe.add_argument("groups", nargs="*", metavar="GROUP", help="default: all")
    add_json(describe)
    describe.set_defaults(run=on_demand("groups", "run_describe"))

    reset = verbs.add_parser(
        "reset",
        help="change the committed offsets of a group without members",
        examples="""
            barnabas group reset billing --to earliest                 read everything again
            barnabas group reset billing --to latest --topic orders    only new records, of one topic
            barnabas group reset billing --to 2h                       the records of the last two hours
            barnabas group reset billing --to 2026-03-01T12:00:00Z
            barnabas group reset billing --topic orders:3 --to 1042    one partition
            barnabas group reset billing --to earliest --dry-run       only show the changes
        """,
    )
    reset.add_argument("group", metavar="GROUP", help="name of the group")
    reset.add_argument(
        "--to", required=True, metavar="WHERE", help="earliest, latest, an offset, a time ago (2h), or a date and time"
    )
    reset.add_argument(
        "--topic",
        action="append",
        metavar="TOPIC[:PARTITION]",
        help="may be repeated (default: all partitions with committed offsets)",
    )
    reset.add_argument("--dry-run", action="store_true", help="change nothing")
    add_json(reset)
    reset.set_defaults(run=on_demand("groups", "run_reset"))

    delete = verbs.add_parser(
        "delete",
        help="delete a group without members, or some of its offsets",
        examples="""
            barnabas group delete billing
            barnabas group delete billing --topic orders       only its offsets in this topic
        """,
    )
    delete.add_argument("group", metavar="GROUP", help="name of the group")
    delete.add_argument(
        "--topic", action="append", metavar="TOPIC[:PARTITION]", help="only offsets of this topic; may be repeated"
    )
    delete.set_defaults(run=on_demand("groups", "run_delete"))

    for verb in (listing, describe, reset, delete):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")
