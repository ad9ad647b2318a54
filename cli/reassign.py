"""`reassign plan|execute|replicate|show|cancel|throttle`: partitions move to other brokers."""

import argparse

from ..actors.messages.describe_cluster import Described
from ..actors.metadata.broker_configs import MOVE_RATE
from ..client import Admin
from ..client.errors import UnknownTopic
from ..client.reassignment_plans import Plan, effect_of, plan_of, replication_plan
from .common.arguments import WrongUsage, admin_of
from .common.few_replicas import MIN_INSYNC, few_replicas, possible_replicas, some
from .common.majority import warn_if_lost
from .common.output import as_json, counted, numbers, say, table
from .common.partition_arguments import Place, as_file, name, place, target, targets_in
from .common.reassignment_progress import await_moves, moves, size
from .parsers.reassign import rate


def run_plan(arguments: argparse.Namespace) -> int:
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
    _check_topics(description, arguments)
    return plan_of(description, arguments.brokers, arguments.topic)


def _check_topics(description: "Described", arguments: argparse.Namespace) -> None:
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
    if wanted is None:
        admin.alter_broker_configs(delete=[MOVE_RATE], timeout=timeout)
    else:
        admin.alter_broker_configs(configs={MOVE_RATE: str(wanted)}, timeout=timeout)
