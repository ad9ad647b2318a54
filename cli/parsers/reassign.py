"""The options of `reassign`."""

import argparse

from ...cluster.config.units import BYTES, amount
from ..common.arguments import Commands, Parser, add_cluster, add_json, positive, seconds, whole
from . import on_demand


def register(commands: Commands) -> None:
    verbs = commands.add_group("reassign", help="move partitions to other brokers, and watch them move")

    plan = verbs.add_parser(
        "plan",
        help="show what would move, and change nothing",
        examples="""
            barnabas reassign plan                         spread replicas evenly over all brokers
            barnabas reassign plan --brokers 2,3,4         move everything to these brokers
            barnabas reassign plan --json > plan.json      a file to check, and to execute later
        """,
    )
    add_choice(plan)
    add_json(plan)
    plan.set_defaults(run=on_demand("reassign", "run_plan"))

    execute = verbs.add_parser(
        "execute",
        help="move partitions, and wait until the moves are complete",
        examples="""
            barnabas reassign execute                                  the plan that `reassign plan` shows now
            barnabas reassign execute plan.json --throttle 20MB        at most 20 MB per second to each broker
            barnabas reassign execute --partition orders:0=4,2,3       one partition, broker 4 is preferred leader
        """,
        notes="You may interrupt this command: moves that have started continue. Run it again for the rest.",
    )
    execute.add_argument("file", nargs="?", metavar="PLAN", help="a plan from `plan --json` (default: a new plan)")
    add_choice(execute)
    execute.add_argument(
        "--partition",
        action="append",
        default=[],
        metavar="TOPIC:N=BROKER,...",
        help="move this partition to these brokers; may be repeated",
    )
    execute.set_defaults(run=on_demand("reassign", "run_execute"))

    replicate = verbs.add_parser(
        "replicate",
        help="give topics more replicas, after the cluster has grown",
        examples="""
            barnabas reassign replicate                          all topics, internal ones too
            barnabas reassign replicate --topic orders --to 5
        """,
        notes="It never removes a replica, and you may interrupt and repeat it. Without --topic it leaves out each\n"
        "topic that has a min.insync.replicas of its own, and so many replicas.",
    )
    replicate.add_argument("--topic", action="append", metavar="TOPIC", help="only this topic; may be repeated")
    replicate.add_argument(
        "--to", type=positive, metavar="N", help="replicas of each partition (default: 3, or all brokers that serve)"
    )
    replicate.add_argument("--dry-run", action="store_true", help="show what would be copied, and change nothing")
    replicate.set_defaults(run=on_demand("reassign", "run_replicate"))

    for verb in (execute, replicate):
        verb.add_argument(
            "--throttle", type=rate, metavar="RATE", help="limit in bytes per second to each broker: 20MB"
        )
        verb.add_argument(
            "--no-wait", action="store_true", help="return when the moves have started; a --throttle stays set"
        )

    show = verbs.add_parser(
        "show",
        help="show which partitions move, and their progress",
        examples="""
            barnabas reassign show
            barnabas reassign show --json
        """,
    )
    add_json(show)
    show.set_defaults(run=on_demand("reassign", "run_show"))

    cancel = verbs.add_parser(
        "cancel",
        help="cancel moves: the partitions stay on their old brokers",
        examples="""
            barnabas reassign cancel                  all partitions that move
            barnabas reassign cancel orders:0
        """,
    )
    cancel.add_argument(
        "partitions", nargs="*", metavar="TOPIC:PARTITION", help="the partitions (default: all that move)"
    )
    cancel.set_defaults(run=on_demand("reassign", "run_cancel"))

    throttle = verbs.add_parser(
        "throttle",
        help="limit how fast partitions move",
        examples="""
            barnabas reassign throttle 20MB           bytes per second, to each broker
            barnabas reassign throttle off
        """,
        notes="The limit applies only to replicas that move, until they are in sync.",
    )
    throttle.add_argument("rate", metavar="RATE", help="bytes per second, with kB, MB or GB; or off")
    throttle.set_defaults(run=on_demand("reassign", "run_throttle"))

    for verb in (plan, execute, replicate, show, cancel, throttle):
        add_cluster(verb)
        verb.add_argument(
            "--timeout", type=seconds, default=30.0, metavar="SECONDS", help="of one request; default: 30"
        )


def add_choice(parser: Parser) -> None:
    """Add the options that choose the partitions and brokers of a plan."""
    parser.add_argument(
        "--brokers", type=brokers, metavar="N,N,...", help="the brokers that get all replicas (default: all brokers)"
    )
    parser.add_argument(
        "--topic", action="append", metavar="TOPIC", help="only this topic; may be repeated (default: all topics)"
    )


def brokers(text: str) -> list[int]:
    """Parse ids of brokers: `1,2,3`."""
    return [whole(word) for word in text.split(",")]


def rate(text: str) -> int:
    """Parse a number of bytes per second: `20MB`."""
    given = text.lower().removesuffix("/s")
    count = amount(f"{given}b" if given.isdigit() else given, BYTES)
    if not count:
        raise argparse.ArgumentTypeError(f"{text!r} is not a rate, expected a number of bytes such as 500kB or 20MB")
    return count
