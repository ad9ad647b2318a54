"""The options of `transaction`."""

from ..common.arguments import Commands, add_cluster, add_json, seconds
from . import on_demand


def register(commands: Commands) -> None:
    verbs = commands.add_group("transaction", help="list, describe and abort transactions")

    listing = verbs.add_parser(
        "list",
        help="list transactional ids",
        examples="""
            barnabas transaction list
            barnabas transaction list --state Ongoing --json
        """,
    )
    listing.add_argument(
        "--state",
        action="append",
        default=[],
        metavar="STATE",
        help="only ids in this state: Ongoing, CompleteCommit, ...; may be repeated",
    )
    add_json(listing)
    listing.set_defaults(run=on_demand("transactions", "run_list"))

    describe = verbs.add_parser(
        "describe",
        help="show transactions with their partitions and groups",
        examples="""
            barnabas transaction describe billing-1
            barnabas transaction describe                all open transactions
        """,
    )
    describe.add_argument("ids", nargs="*", metavar="ID", help="transactional ids (default: those with an open one)")
    add_json(describe)
    describe.set_defaults(run=on_demand("transactions", "run_describe"))

    abort = verbs.add_parser(
        "abort",
        help="abort an open transaction, as its timeout would",
        examples="""
            barnabas transaction abort billing-1
        """,
    )
    abort.add_argument("id", metavar="ID", help="the transactional id")
    abort.set_defaults(run=on_demand("transactions", "run_abort"))

    for verb in (listing, describe, abort):
        add_cluster(verb)
        verb.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")
