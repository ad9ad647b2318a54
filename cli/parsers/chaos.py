"""The options of `chaos`."""

from ..common.arguments import Commands, Parser, add_data, add_json, positive, seconds, whole
from . import on_demand, protocol_faults

RUNS = "barnabas-chaos"

EXAMPLES = """
    barnabas chaos kill leader:orders/0       kill -9 of the node that leads partition 0 of orders
    barnabas chaos stop controller            SIGSTOP: it does nothing, but its connections stay open
    barnabas chaos cut 1 2                    messages from node 1 no longer reach node 2
    barnabas chaos heal                       undo all faults
    barnabas chaos list                       the scenarios that come with Barnabas
    barnabas chaos run kill-leader            run one of them in a new cluster, and judge the result
    barnabas chaos run random --seconds 120 --seed 7 --json    random faults, the same ones for each seed
"""
NOTES = """A target is a node's id, leader:TOPIC/PARTITION, follower:TOPIC/PARTITION (in sync), replica:TOPIC/PARTITION
(any replica that is not the leader), coordinator:GROUP, transaction:ID (its coordinator), controller, broker (one that
is not a controller), producer, consumer, registry or random."""

VERBS = {
    "kill": "kill a node (kill -9)",
    "stop": "pause a node (SIGSTOP): it does nothing, but its connections stay open",
    "continue": "continue a paused node (SIGCONT)",
    "restart": "shut down a node, and start it again",
    "isolate": "drop all messages between a node and the others",
    "cut": "drop messages from one node to another",
    "slow": "delay all messages to and from a node",
    "reset": "close a node's connections to the others; it may reconnect",
    "fill-disk": "simulate a nearly full disk at a node",
    "slow-disk": "make each flush of a node slower",
    "hang-disk": "let a node's flushes never end",
    "fail-disk": "make a node's next flush fail, which ends the node",
    "clock": "make a node's wall clock wrong",
    "corrupt": "flip two bits in a log on a node's disk",
    "wipe": "kill a node and remove its data",
}

AT = {  # targets for the examples
    "stop": "controller",
    "continue": "2",
    "restart": "2",
    "cut": "1 2 --both",
    "slow": "2 --delay-ms 100 --jitter-ms 50",
    "reset": "random",
    "fill-disk": "follower:orders/0 --left-mb 10",
    "slow-disk": "2 --delay-ms 500",
    "clock": "2 --offset 3600",
    "corrupt": "follower:orders/0 orders/0",
    "wipe": "broker",
}


def register(commands: Commands) -> None:
    chaos = commands.add_parser(
        "chaos",
        help="inject faults into a cluster, and check that it keeps its promises",
        examples=EXAMPLES,
        notes=NOTES,
    )
    verbs = chaos.add_subparsers(metavar="COMMAND", required=True, title="commands")
    assert isinstance(verbs, Commands), "argparse returns our subclass"
    for verb, told in VERBS.items():
        example = f"barnabas chaos {verb} {AT.get(verb, 'leader:orders/0')}"
        _blow(verbs.add_parser(verb, help=told, examples=example, notes=NOTES), verb)
    protocol_faults.register(verbs)
    heal = verbs.add_parser(
        "heal", help="undo all faults: continue, reconnect and restart nodes", examples="barnabas chaos heal"
    )
    add_data(heal)
    heal.set_defaults(run=on_demand("chaos.command", "run_heal"))
    listing = verbs.add_parser(
        "list", help="list the scenarios that come with Barnabas", examples="barnabas chaos list --json"
    )
    add_json(listing)
    listing.set_defaults(run=on_demand("chaos.command", "run_list"))
    run = verbs.add_parser(
        "run",
        help="run a scenario in a new cluster, and judge the result",
        examples="""
            barnabas chaos run kill-leader
            barnabas chaos run random --seconds 120 --seed 7 --json    random faults, the same ones for each seed
        """,
    )
    run.add_argument("scenario", metavar="SCENARIO", help="a name (`barnabas chaos list`) or a TOML file")
    run.add_argument("--seed", type=whole, metavar="N", help="seed that chooses the faults (default: random)")
    run.add_argument(
        "--seconds", type=seconds, metavar="S", help="how long to inject faults (default: as in the scenario)"
    )
    run.add_argument("--out", metavar="DIR", help=f"directory for history, events and verdict (default: {RUNS}/...)")
    run.add_argument("--keep", action="store_true", help="keep the nodes' data directories even after a good run")
    add_json(run)
    run.set_defaults(run=on_demand("chaos.command", "run_scenario"))


def _blow(parser: Parser, verb: str) -> None:
    parser.add_argument("target", metavar="TARGET", help="a node's id, leader:TOPIC/P, controller, random ...")
    if verb == "cut":
        parser.add_argument(
            "other", metavar="OTHER", nargs="?", help="the node that gets no messages (default: all others)"
        )
        parser.add_argument("--both", action="store_true", help="also drop messages in the other direction")
        parser.add_argument("--deaf", action="store_true", help="drop only messages to the target, not from it")
    elif verb == "slow":
        parser.add_argument("--delay-ms", type=positive, default=100, metavar="N", help="default: 100")
        parser.add_argument(
            "--jitter-ms", type=whole, default=0, metavar="N", help="random additional delay up to this (default: 0)"
        )
        parser.add_argument(
            "--bytes-per-s", type=whole, default=0, metavar="N", help="limit of bytes per second (default: none)"
        )
    elif verb == "fill-disk":
        parser.add_argument("--left-mb", type=whole, default=32, metavar="N", help="free megabytes (default: 32)")
    elif verb == "slow-disk":
        parser.add_argument(
            "--delay-ms", type=positive, default=200, metavar="N", help="additional time per file (default: 200)"
        )
    elif verb == "hang-disk":
        parser.add_argument("--all-calls", action="store_true", help="also writes and reads, which block the node")
    elif verb == "clock":
        parser.add_argument("--offset", type=float, required=True, metavar="SECONDS", help="for example 3600 or -2.5")
    elif verb == "corrupt":
        parser.add_argument("partition", metavar="TOPIC:PARTITION", help="the partition, for example orders:0")
    parser.add_argument("--seed", type=whole, default=None, metavar="N", help="seed for random targets")
    add_data(parser)
    parser.set_defaults(run=on_demand("chaos.command", "run_blow"), verb=verb)
