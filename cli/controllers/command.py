"""`controller list|add|remove|replace|recover`: show and change which controllers vote."""

import argparse
from contextlib import closing
from typing import TYPE_CHECKING

from ..common.arguments import Commands, add_cluster, add_data, add_json, admin_of, data_of, elsewhere, seconds, whole
from .recovery import run_recover

if TYPE_CHECKING:
    from ...actors.messages.admin import QuorumDescribed
    from ...client import Admin
    from ...cluster.config.settings import NodeConfig
    from ...cluster.directory.layout import FormattedCluster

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
    listing.set_defaults(run=run_list)
    add = verbs.add_parser(
        "add",
        help="let one more controller vote",
        examples="""
            barnabas controller add 4        broker 4 becomes a controller too, or a new node is both
        """,
        notes=f"In a cluster of `barnabas up`, the command starts or restarts the node if necessary.\n{ELSEWHERE}",
    )
    add.set_defaults(run=run_add)
    remove = verbs.add_parser(
        "remove",
        help="take the vote from a controller",
        examples="""
            barnabas controller remove 4
        """,
        notes="A broker on the same node stays. A node of the data directory without a broker is stopped.",
    )
    remove.set_defaults(run=run_remove)
    replace = verbs.add_parser(
        "replace",
        help="let a controller that has lost its disk vote with a new one",
        examples="""
            barnabas controller replace 2
        """,
        notes=f"In a cluster of `barnabas up`, the command starts the node with its empty directory.\n{ELSEWHERE}",
    )
    replace.set_defaults(run=run_replace)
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
    recover.set_defaults(run=run_recover)


def run_list(arguments: argparse.Namespace) -> int:
    from ...client.internals.quorum_core import observer_in, voter_in
    from ..common.output import as_json, table

    with admin_of(arguments) as admin:
        quorum = admin.describe_quorum(arguments.timeout)
    rows = _rows(quorum)
    if arguments.json:
        as_json(rows)
        return 0
    table(
        ("CONTROLLER", "ADDRESS", "ROLE", "STATE", "LOG END", "DIRECTORY"),
        [tuple("-" if value is None else value for value in row.values()) for row in rows],
    )
    for number in sorted({observer.id for observer in quorum.observers}):
        if (observer := observer_in(quorum, number)) is not None and observer.caught_up:
            verb = "add" if voter_in(quorum, number) is None else "replace"
            print(f"`barnabas controller {verb} {number}` lets the observer vote")
    return 0


def _rows(quorum: "QuorumDescribed") -> list[dict[str, object]]:
    from ...actors.messages.voters import RECENT_MS

    recently = max(voter.fetched_at for voter in quorum.voters) - RECENT_MS
    return [
        {
            "controller": replica.id,
            "address": replica.endpoint.removeprefix("tcp://") or None,
            "role": "observer" if replica in quorum.observers else "active" if replica.id == quorum.leader else "voter",
            "state": "caught up" if replica.caught_up else "silent" if replica.fetched_at < recently else "behind",
            "log_end": None if replica.log_end < 0 else replica.log_end,
            "directory_id": replica.directory_id,
        }
        for replica in sorted((*quorum.voters, *quorum.observers), key=lambda replica: replica.id)
    ]


def run_add(arguments: argparse.Namespace) -> int:
    from ...client.internals.quorum_core import observer_in, voter_in
    from ...cluster.config.held_ports import HeldPorts
    from ...cluster.directory.discovery import existing
    from ...cluster.launch.scaling import with_controller

    number: int = arguments.controller
    with admin_of(arguments) as admin:
        quorum, formatted = _before_a_change(arguments, admin)
        observer = observer_in(quorum, number)
        listed = formatted is not None and any(node.id == number for node in formatted.config.nodes)
        if formatted is not None and voter_in(quorum, number) is None and (listed or observer is None):
            _refuse_foreign_broker(admin, formatted, number)
            with closing(HeldPorts()) as ports:
                _start(formatted, number, changed=with_controller(formatted, number, ports))
        admin.add_controller(number, arguments.timeout)
        _done(arguments, admin, f"controller {number} votes")
    if formatted is not None and not arguments.json:
        replicas = existing(formatted.directory).config.replication
        if replicas > formatted.config.replication:
            print(f"`barnabas reassign replicate` gives topics {replicas} replicas")
    return 0


def _refuse_foreign_broker(admin: "Admin", formatted: "FormattedCluster", number: int) -> None:
    from ...cluster.directory.layout import ClusterRefused

    known = any(node.id == number for node in formatted.config.nodes)
    if not known and any(broker.broker == number for broker in admin.describe_cluster().brokers):
        raise ClusterRefused(f"broker {number} is on another machine: make it a controller there, and restart it.")


def run_replace(arguments: argparse.Namespace) -> int:
    from ...actors.messages.voters import AddVoter
    from ...cluster.launch.readiness import wait_until
    from ...cluster.launch.scaling import renewed

    number: int = arguments.controller
    with admin_of(arguments) as admin:
        _, formatted = _before_a_change(arguments, admin, awaits_level=True)
        if formatted is not None and (node := _listed(formatted, number)) is not None:
            _start(formatted, number, changed=renewed(formatted, node))
            wait_until(
                lambda: admin.describe_cluster(arguments.timeout).level >= AddVoter.since_level,
                "the cluster level cannot rise until all nodes run, and is still 1",
                arguments.timeout,
            )
        if admin.replace_controller(number, arguments.timeout):
            _done(arguments, admin, f"controller {number} votes with its new data directory")
        else:
            _done(arguments, admin, f"controller {number} votes with its present data directory already")
    return 0


def run_remove(arguments: argparse.Namespace) -> int:
    from ...client.internals.quorum_core import voter_in
    from ...cluster.launch.scaling import without_controller

    number: int = arguments.controller
    with admin_of(arguments) as admin:
        quorum, formatted = _before_a_change(arguments, admin)
        node = None if formatted is None else _listed(formatted, number)
        if voter_in(quorum, number) is not None or node is None:  # otherwise an earlier command was interrupted
            admin.remove_controller(number, arguments.timeout)
        if formatted is not None and node is not None:
            without_controller(formatted, node)
        _done(arguments, admin, f"controller {number} no longer votes")
    return 0


def _listed(formatted: "FormattedCluster", number: int) -> "NodeConfig | None":
    return next((node for node in formatted.config.controllers if node.id == number), None)


def _before_a_change(
    arguments: argparse.Namespace, admin: "Admin", *, awaits_level: bool = False
) -> "tuple[QuorumDescribed, FormattedCluster | None]":
    """Refuse what the cluster would refuse only after a node was started. Also return the cluster of the data
    directory; None if the command must start and stop no node, because `barnabas up` has not started them.

    `awaits_level`: the level that `up` wants may be waiting for the very controller that the command starts.
    """
    from ...actors.messages.voters import AddVoter
    from ...cluster.directory.discovery import existing
    from ...cluster.directory.layout import ClusterRefused

    quorum, level = admin.describe_quorum(arguments.timeout), admin.describe_cluster(arguments.timeout).level
    found = None if elsewhere(arguments) else existing(data_of(arguments))
    formatted = found if found is not None and found.here is None else None
    coming = formatted.wanted_level if awaits_level and formatted is not None else level
    if max(level, coming) < AddVoter.since_level:
        raise ClusterRefused(f"the voters cannot change at cluster level {level}: run `barnabas cluster upgrade`.")
    return quorum, formatted


def _start(formatted: "FormattedCluster", number: int, *, changed: bool) -> None:
    from ...cluster.directory.process_registry import living
    from ..nodes import restart_in_a_child

    if changed or all(process.node != number for process in living(formatted.directory)):
        restart_in_a_child(formatted.directory, number)


def _done(arguments: argparse.Namespace, admin: "Admin", sentence: str) -> None:
    from ..common.output import as_json

    quorum = admin.describe_quorum(arguments.timeout)
    if arguments.json:
        as_json(_rows(quorum))
        return
    voters = sorted(voter.id for voter in quorum.voters)
    print(f"{sentence}; the voters are {', '.join(map(str, voters))}")
    if len(voters) % 2 == 0:
        print(f"{len(voters)} voters survive no more failures than {len(voters) - 1}: add or remove one more")
