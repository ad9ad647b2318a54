"""`reassign plan|execute|replicate|show|cancel|throttle`: partitions move to other brokers."""

import argparse
from typing import TYPE_CHECKING

from ..cluster.config.units import BYTES, amount
from .common.arguments import Commands, Parser, WrongUsage, add_cluster, add_json, admin_of, positive, seconds, whole
from .common.few_replicas import MIN_INSYNC, few_replicas, possible_replicas, some
from .common.partition_arguments import Place, as_file, name, place, target, targets_in
from .common.reassignment_progress import await_moves, moves, size

if TYPE_CHECKING:
    from ..actors.messages.describe_cluster import Described
    from ..client import Admin
    from ..client.reassignment_plans import Plan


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
    plan.set_defaults(run=run_plan)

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
    execute.set_defaults(run=run_execute)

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
    replicate.set_defaults(run=run_replicate)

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
    show.set_defaults(run=run_show)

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
    cancel.set_defaults(run=run_cancel)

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
    throttle.set_defaults(run=run_throttle)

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


def run_plan(arguments: argparse.Namespace) -> int:
    from .common.output import as_json

    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
    plan = _planned(description, arguments)
    if arguments.json:
        as_json(as_file(plan))
        return 0
    if not plan:
        print("nothing would move: the replicas are spread evenly")
        return 0
    _show_plan(description, plan)
    return 0


def _show_plan(description: "Described", plan: "Plan") -> None:
    from ..client.reassignment_plans import effect_of
    from .common.output import numbers, table

    now = {(topic.name, part.index): part for topic in description.topics for part in topic.partitions}
    table(
        ("PARTITION", "FROM", "TO", "COPIED TO"),
        [
            (name(of), numbers(now[of].replicas), numbers(replicas), numbers(sorted({*replicas} - {*now[of].replicas})))
            for of, replicas in plan.items()
        ],
    )
    effect = effect_of(description, plan)
    if sum(effect.after.values()) > effect.replicas:
        print(f"{effect.moved} replicas would be copied, beside the present {effect.replicas}")
    else:
        share = f"{100 * effect.share:.1f} %"
        print(f"{effect.moved} of {effect.replicas} replicas would be copied to another broker ({share})")
    table(
        ("BROKER", "REPLICAS NOW", "THEN"),
        [(broker, count, effect.after.get(broker, 0)) for broker, count in effect.before.items()],
    )


def _planned(description: "Described", arguments: argparse.Namespace) -> "Plan":
    from ..client.reassignment_plans import plan_of

    _check_topics(description, arguments)
    return plan_of(description, arguments.brokers, arguments.topic)


def _check_topics(description: "Described", arguments: argparse.Namespace) -> None:
    from ..client.errors import UnknownTopic

    known = {topic.name for topic in description.topics}
    for topic in arguments.topic or ():
        if topic not in known:
            raise UnknownTopic(f"there is no topic {topic}: check its name with `barnabas topic list`")


def run_execute(arguments: argparse.Namespace) -> int:
    given = [arguments.file is not None, bool(arguments.partition), bool(arguments.brokers or arguments.topic)]
    if sum(given) > 1:
        raise WrongUsage("give only one of: a file, --partition, or --brokers and --topic")
    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
        plan: Plan
        if arguments.partition:
            plan = dict(target(text) for text in arguments.partition)
        elif arguments.file is not None:
            plan = targets_in(arguments.file)
        else:
            plan = _planned(description, arguments)
        if not plan:
            print("nothing moves: the replicas are spread evenly")
            return 0
        return _carried_out(admin, plan, arguments)


def run_replicate(arguments: argparse.Namespace) -> int:
    from ..client.reassignment_plans import replication_plan
    from .common.majority import warn_if_lost
    from .common.output import counted

    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
        if warn_if_lost(description):
            return 1
        _check_topics(description, arguments)
        count = arguments.to or max(1, possible_replicas(description))
        few = few_replicas(admin, description, count, arguments.timeout)
        topics = {*(arguments.topic or few.by_accident)}
        plan = replication_plan(description, topics, count)
        for topic in (topic for topic in description.topics if topic.name in topics):  # of an interrupted command
            moving = {(topic.name, part.index): tuple(part.target) for part in topic.partitions if part.adding}
            plan = moving | plan
        if few.on_purpose and not arguments.topic:
            print(f"left out, for a {MIN_INSYNC} of their own: {some(few.on_purpose)}; --topic includes them")
        if not plan:
            print(f"nothing to do: each chosen partition has at least {counted(count, 'replica')}")
            return 0
        if arguments.dry_run:
            _show_plan(description, plan)
        code = 0 if arguments.dry_run else _carried_out(admin, plan, arguments)
    _advise_on_min_insync(description, {topic for topic, _ in plan}, count)
    return code


def _advise_on_min_insync(description: "Described", topics: set[str], count: int) -> None:
    """More replicas do not change the config, but it counts only up to the number of replicas."""
    least = {each.name: int(each.configs.get(MIN_INSYNC, 0)) for each in description.topics if each.name in topics}
    if strict := sorted(topic for topic in least if least[topic] >= count):
        print(f"acks=all needs all {count} replicas of {some(strict)}: a broker that fails stops these writes")
    if count > 2 and (lax := sorted(topic for topic in least if least[topic] == 1)):
        print(
            f"one replica may still acknowledge a write to {some(lax)}: "
            f"`barnabas broker alter --config {MIN_INSYNC}=2` changes the default"
        )


def _carried_out(admin: "Admin", plan: "Plan", arguments: argparse.Namespace) -> int:
    from .common.output import say

    if arguments.throttle is not None:
        _throttle(admin, arguments.throttle, arguments.timeout)
    refused = admin.reassign(plan, timeout=arguments.timeout)
    begun = {*plan} - {(one.topic, one.index) for one in refused}
    for one in refused[:5]:
        say(one.reason)
    if len(refused) > 5:
        say(f"{len(refused) - 5} more were refused")
    if not arguments.no_wait:
        await_moves(admin, lambda description: _left(description, begun), arguments.timeout)
        if arguments.throttle is not None:
            _throttle(admin, None, arguments.timeout)
    verb = "moves" if len(begun) == 1 else "move"
    verb = verb if arguments.no_wait else "is" if len(begun) == 1 else "are"
    where = "" if arguments.no_wait else " where the plan says"
    if begun:
        print(f"{len(begun)} {'partition' if len(begun) == 1 else 'partitions'} {verb}{where}")
    return 1 if refused else 0


def _left(description: "Described", of: set[Place]) -> list[Place]:
    return [
        (topic.name, part.index)
        for topic in description.topics
        for part in topic.partitions
        if part.target and (topic.name, part.index) in of
    ]


def run_show(arguments: argparse.Namespace) -> int:
    from .common.output import as_json, numbers, table

    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
        found = moves(admin, description, arguments.timeout)
    if arguments.json:
        as_json(
            [
                {
                    "topic": move.topic,
                    "partition": move.partition,
                    "from": list(move.before),
                    "to": list(move.target),
                    "bytes": move.size,
                    "copied": move.copied,
                }
                for move in found
            ]
        )
    elif not found:
        print("no partition is moving")
    else:
        table(
            ("PARTITION", "FROM", "TO", "COPIED", "OF"),
            [
                (
                    name((move.topic, move.partition)),
                    numbers(move.before),
                    numbers(move.target),
                    f"{move.percent} %",
                    size(move.size),
                )
                for move in found
            ],
        )
    return 0


def run_cancel(arguments: argparse.Namespace) -> int:
    from .common.output import say

    named = [place(text) for text in arguments.partitions]
    with admin_of(arguments) as admin:
        moving = [(one.topic, one.index) for one in admin.reassignments(timeout=arguments.timeout)]
        chosen = named or moving
        if not chosen:
            print("no partition is moving: there is nothing to cancel")
            return 0
        refused = admin.reassign(dict.fromkeys(chosen), timeout=arguments.timeout)
    for one in refused:
        say(one.reason)
    stay = len(chosen) - len(refused)
    print(f"{stay} {'partition stays where it was' if stay == 1 else 'partitions stay where they were'}")
    return 1 if refused else 0


def run_throttle(arguments: argparse.Namespace) -> int:
    given: str = arguments.rate
    try:
        wanted = None if given.lower() == "off" else rate(given)
    except argparse.ArgumentTypeError as error:
        raise WrongUsage(f"{error}, or off") from None
    with admin_of(arguments) as admin:
        _throttle(admin, wanted, arguments.timeout)
    print(
        "partitions move without a limit"
        if wanted is None
        else f"at most {size(wanted)} per second move to each broker"
    )
    return 0


def _throttle(admin: "Admin", wanted: int | None, timeout: float) -> None:
    from ..actors.metadata.broker_configs import MOVE_RATE

    if wanted is None:
        admin.alter_broker_configs(delete=[MOVE_RATE], timeout=timeout)
    else:
        admin.alter_broker_configs(configs={MOVE_RATE: str(wanted)}, timeout=timeout)
