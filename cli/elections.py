"""`elect-leaders`: elect preferred leaders, or elect a replica uncleanly where no complete replica is left."""

import argparse
import sys

from ..actors.errors import ErrorCode
from ..actors.messages.admin import LogDescription, PartitionOutcome
from ..actors.messages.describe_cluster import Described, PartitionDescription
from ..actors.messages.envelope import Partition, TopicId
from ..client import Admin
from ..client.errors import Refused, UnknownTopic
from .common.arguments import WrongUsage, admin_of
from .common.output import say
from .common.partition_arguments import Place, name, place


def run_elect(arguments: argparse.Namespace) -> int:
    chosen = [place(text) for text in arguments.partitions]
    if arguments.unclean and not chosen:
        raise WrongUsage("--unclean may lose records: name the partitions, as TOPIC:PARTITION")
    if arguments.yes and not arguments.unclean:
        raise WrongUsage("--yes needs --unclean")
    with admin_of(arguments) as admin:
        if arguments.unclean:
            return _unclean(admin, chosen, arguments)
        outcomes = admin.elect_leaders(chosen or None, timeout=arguments.timeout)
        unchanged = "no election was needed: the preferred leaders lead already"
        waiting = 0 if chosen or outcomes else _not_preferred(admin.describe_cluster(timeout=arguments.timeout))
    if waiting:
        partitions = "1 partition" if waiting == 1 else f"{waiting} partitions"
        unchanged = f"no leader was elected: the preferred leader of {partitions} is down or not in sync"
    return _print_outcomes(outcomes, "now led by the preferred leader", unchanged)


def _not_preferred(description: "Described") -> int:
    """Return the number of partitions that their preferred leader does not lead."""
    return sum(part.leader != part.replicas[0] for topic in description.topics for part in topic.partitions)


def _print_outcomes(outcomes: "list[PartitionOutcome]", what: str, unchanged: str) -> int:
    refused = [one for one in outcomes if one.error not in (ErrorCode.NONE, ErrorCode.ELECTION_NOT_NEEDED)]
    for one in refused:
        say(one.reason)
    elected = sum(one.error is ErrorCode.NONE for one in outcomes)
    if elected:
        print(f"{elected} {'partition is' if elected == 1 else 'partitions are'} {what}")
    elif not refused:
        print(unchanged)
    return 1 if refused else 0


def _unclean(admin: "Admin", chosen: list[Place], arguments: argparse.Namespace) -> int:
    """Print what each unclean election would lose. With --yes also elect."""
    description = admin.describe_cluster(timeout=arguments.timeout)
    leaders: dict[Place, int] = {}
    for of in chosen:
        topic_id, part = _found(description, of)
        logs = _logs(admin, description, topic_id, part, arguments.timeout)
        if part.leader >= 0:
            raise Refused(f"{name(of)} needs no unclean election: broker {part.leader} leads it")
        if not logs:
            raise Refused(f"{name(of)} has no replica that is up: start one of {', '.join(map(str, part.replicas))}")
        leader = max(logs, key=lambda broker: (logs[broker].last_epoch, logs[broker].end, -broker))
        leaders[of] = leader
        _report(of, part, logs, leader)
    if not arguments.yes:
        print("nothing was changed: repeat the command with --yes to elect these leaders", file=sys.stderr)
        return 1
    outcomes = admin.elect_unclean(leaders, timeout=arguments.timeout)
    return _print_outcomes(
        outcomes, "now led by an unclean election", "no election was needed: the partitions have leaders again"
    )


def _found(description: "Described", of: Place) -> "tuple[TopicId, PartitionDescription]":
    for topic in description.topics:
        if topic.name == of[0] and of[1] < len(topic.partitions):
            return topic.id, topic.partitions[of[1]]
    raise UnknownTopic(f"there is no partition {name(of)}: check its name with `barnabas topic describe`")


def _logs(
    admin: "Admin", description: "Described", topic_id: "TopicId", part: "PartitionDescription", timeout: float
) -> "dict[int, LogDescription]":
    """Return the state of the partition's log on each replica that is up."""
    up = {broker.broker for broker in description.brokers if not broker.fenced}
    found = {}
    for broker in part.replicas:
        if broker in up:
            for log in admin.describe_logs(broker, [Partition(topic_id, part.index)], timeout=timeout):
                found[broker] = log
    return found


def _report(of: Place, part: "PartitionDescription", logs: "dict[int, LogDescription]", leader: int) -> None:
    chosen = logs[leader]
    print(
        f"{name(of)}: broker {leader} would become the leader: its log ends at offset {chosen.end}, in leader epoch "
        f"{chosen.last_epoch}"
    )
    for broker, log in sorted(logs.items()):
        if broker != leader:
            print(f"  the log of broker {broker} ends at offset {log.end}, in leader epoch {log.last_epoch}")
    for broker in part.replicas:
        if broker not in logs:
            had = " had every committed record and" if broker in part.elr else ""
            print(f"  broker {broker}{had} is down: records that only it has are lost")
    committed = max(log.hw for log in logs.values())
    if committed > chosen.end:
        print(f"  known loss: offsets {chosen.end} to {committed - 1}, which were committed")
    else:
        print(f"  all records below offset {committed}, the known high watermark, are kept; others may be lost")
