"""The options of `controller`."""

from ..common.arguments import Commands, add_cluster, add_data, add_json, seconds, whole
from . import on_demand

ELSEWHERE = (
    "On another machine, first run `barnabas node CONFIG --id N --format --cluster-id ID --join`, and start the node.\n"
    "You may repeat the command after an interruption."
)


def register(commands: Commands) -> None:
    verbs = commands.add_group("controller", help="list, add, remove and replace controllers")
    listing = verbs.add_parser(
        "list",
        help="list the controllers that vote, and those that only observe",
        examples="""
            barnabas controller list
            barnabas controller list --json
        """,
    )
    listing.set_defaults(run=on_demand("controllers.command", "run_list"))
    add = verbs.add_parser(
        "add",
        help="let one more controller vote",
        examples="""
            barnabas controller add 4        broker 4 becomes a controller too, or a new node is both
        """,
        notes=f"In a cluster of `barnabas up`, the command starts or restarts the node if necessary.\n{ELSEWHERE}",
    )
    add.set_defaults(run=on_demand("controllers.command", "run_add"))
    remove = verbs.add_parser(
        "remove",
        help="take the vote from a controller",
        examples="""
            barnabas controller remove 4
        """,
        notes="A broker on the same node stays. A node of the data directory without a broker is stopped.",
    )
    remove.set_defaults(run=on_demand("controllers.command", "run_remove"))
    replace = verbs.add_parser(
        "replace",
        help="let a controller that has lost its disk vote with a new one",
        examples="""
            barnabas controller replace 2
        """,
        notes=f"In a cluster of `barnabas up`, the command starts the node with its empty directory.\n{ELSEWHERE}",
    )
    replace.set_defaults(run=on_demand("controllers.command", "run_replace"))
    for verb in (add, remove, replace):
        verb.add_argument("controller", type=whole, metavar="N", help="id of the node")
    for verb in (listing, add, remove, replace):
        add_cluster(verb)
        add_json(verb)
        verb.add_argument("--timeout", type=seconds, default=30.0, metavar="SECONDS", help="of each step; default: 30")
    recover = verbs.add_parser(
        "recover",
        help="go on with a minority of the controllers, and accept losses",
        examples="""
            barnabas controller recover            show what may be lost, and change nothing
            barnabas controller recover --unsafe   make the controllers of this machine the only voters
        """,
        notes="Only for a majority that is lost for ever. Stop all nodes first. Without --unsafe the exit code is 1.",
    )
    recover.add_argument("--unsafe", action="store_true", help="do it")
    add_data(recover)
    add_json(recover)
    recover.set_defaults(run=on_demand("controllers.recovery", "run_recover"))
