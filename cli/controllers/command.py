"""`controller list|add|remove|replace|recover`: show and change which controllers vote."""

import argparse
from contextlib import closing

from ...actors.messages.admin import QuorumDescribed
from ...actors.messages.voters import RECENT_MS, AddVoter
from ...client import Admin
from ...client.internals.quorum_core import observer_in, voter_in
from ...cluster.config.held_ports import HeldPorts
from ...cluster.config.settings import NodeConfig
from ...cluster.directory.discovery import existing
from ...cluster.directory.layout import ClusterRefused, FormattedCluster
from ...cluster.directory.process_registry import living
from ..common.arguments import admin_of, data_of, elsewhere
from ..common.output import as_json, table


def run_list(arguments: argparse.Namespace) -> int:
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
    known = any(node.id == number for node in formatted.config.nodes)
    if not known and any(broker.broker == number for broker in admin.describe_cluster().brokers):
        raise ClusterRefused(f"broker {number} is on another machine: make it a controller there, and restart it.")


def run_replace(arguments: argparse.Namespace) -> int:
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
    quorum, level = admin.describe_quorum(arguments.timeout), admin.describe_cluster(arguments.timeout).level
    found = None if elsewhere(arguments) else existing(data_of(arguments))
    formatted = found if found is not None and found.here is None else None
    coming = formatted.wanted_level if awaits_level and formatted is not None else level
    if max(level, coming) < AddVoter.since_level:
        raise ClusterRefused(f"the voters cannot change at cluster level {level}: run `barnabas cluster upgrade`.")
    return quorum, formatted


def _start(formatted: "FormattedCluster", number: int, *, changed: bool) -> None:
    from ..nodes import restart_in_a_child

    if changed or all(process.node != number for process in living(formatted.directory)):
        restart_in_a_child(formatted.directory, number)


def _done(arguments: argparse.Namespace, admin: "Admin", sentence: str) -> None:
    quorum = admin.describe_quorum(arguments.timeout)
    if arguments.json:
        as_json(_rows(quorum))
        return
    voters = sorted(voter.id for voter in quorum.voters)
    print(f"{sentence}; the voters are {', '.join(map(str, voters))}")
    if len(voters) % 2 == 0:
        print(f"{len(voters)} voters survive no more failures than {len(voters) - 1}: add or remove one more")
