"""`broker list|add|decommission|remove|configs|alter`: manage the brokers of a cluster."""

import argparse
import time
from contextlib import closing
from typing import TYPE_CHECKING

from .common.arguments import (
    Commands,
    WrongUsage,
    add_cluster,
    add_data,
    add_json,
    admin_of,
    data_of,
    seconds,
    whole,
)
from .common.configs import add_all, add_changes, given, show
from .common.majority import broker_state, lost_since, warn_if_lost
from .common.reassignment_progress import await_moves

if TYPE_CHECKING:
    from ..actors.messages.describe_cluster import BrokerDescription, Described
    from ..client import Admin


FENCE_S = 30.0
"""Seconds that a broker may take to be fenced after its process ended."""


def register(commands: Commands) -> None:
    verbs = commands.add_group("broker", help="list, add, decommission and configure brokers")

    listing = verbs.add_parser(
        "list",
        help="list brokers, their replicas and how many partitions they lead",
        examples="""
            barnabas broker list
            barnabas broker list --json
        """,
    )
    add_json(listing)
    listing.set_defaults(run=run_list)

    add = verbs.add_parser(
        "add",
        help="add brokers to the cluster that runs from the data directory",
        examples="""
            barnabas broker add                       one more, on free ports of this machine
            barnabas broker add --rack r2
            barnabas broker add cluster.toml          the nodes of this file that are new
        """,
        notes="The new broker has no replicas until `barnabas reassign execute` moves some to it. On another machine, "
        "or in a container, format a node with `barnabas node CONFIG --id N --format --cluster-id ID`, and start it.",
    )
    add.add_argument("config", nargs="?", metavar="CONFIG", help="a cluster file with additional [[node]] tables")
    add.add_argument("--id", type=whole, metavar="N", help="id of the new broker (default: the next free one)")
    add.add_argument("--rack", metavar="RACK", help="rack of the new broker; replicas are spread over racks")
    add_data(add)
    add.set_defaults(run=run_add)

    decommission = verbs.add_parser(
        "decommission",
        help="move all replicas of a broker to other brokers, before you remove it",
        examples="""
            barnabas broker decommission 1            and wait until it has no replicas
            barnabas broker decommission 1 --no-wait
            barnabas broker decommission 1 --cancel
        """,
        notes="You may interrupt this command: the controller continues. Afterwards remove the broker with "
        "`barnabas broker remove`.",
    )
    decommission.add_argument("broker", type=whole, metavar="N", help="id of the broker")
    decommission.add_argument(
        "--cancel", action="store_true", help="keep the broker; replicas that have moved do not return"
    )
    decommission.add_argument("--no-wait", action="store_true", help="return at once")
    decommission.set_defaults(run=run_decommission)

    remove = verbs.add_parser(
        "remove",
        help="remove a broker that has no replicas from the cluster",
        examples="""
            barnabas broker remove 4
        """,
        notes="If the broker runs from the data directory, this command stops it first. Its files are kept.",
    )
    remove.add_argument("broker", type=whole, metavar="N", help="id of the broker")
    remove.set_defaults(run=run_remove)

    configs = verbs.add_parser(
        "configs",
        help="show the configs of a broker, or of all brokers",
        examples="""
            barnabas broker configs                   the configs of all brokers
            barnabas broker configs 2 --all
        """,
    )
    configs.add_argument("broker", nargs="?", type=whole, metavar="N", help="id of the broker (default: all brokers)")
    add_all(configs)
    add_json(configs)
    configs.set_defaults(run=run_configs)

    alter = verbs.add_parser(
        "alter",
        help="change configs of a broker, or of all brokers",
        examples="""
            barnabas broker alter --config log.retention.ms=86400000        for topics without a value of their own
            barnabas broker alter 2 --config follower.replication.throttled.rate=20000000
            barnabas broker alter --delete-config log.retention.ms
        """,
    )
    alter.add_argument("broker", nargs="?", type=whole, metavar="N", help="id of the broker (default: all brokers)")
    add_changes(alter)
    alter.set_defaults(run=run_alter)

    for verb in (listing, decommission, remove, configs, alter):
        add_cluster(verb)
        verb.add_argument(
            "--timeout", type=seconds, default=30.0, metavar="SECONDS", help="of one request; default: 30"
        )


def run_list(arguments: argparse.Namespace) -> int:
    from .common.output import as_json, table

    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
    lost = warn_if_lost(description)
    parts = [part for topic in description.topics for part in topic.partitions]
    rows = [
        {
            "broker": broker.broker,
            "address": broker.endpoint.removeprefix("tcp://"),
            "state": _state(broker, description),
            "rack": broker.rack or None,
            "replicas": sum(broker.broker in part.replicas for part in parts),
            "in_sync": sum(broker.broker in part.isr for part in parts),
            "leads": 0 if lost else sum(broker.broker == part.leader for part in parts),
        }
        for broker in description.brokers
    ]
    if arguments.json:
        as_json([{**row, "no_majority_since": lost_since(description)} for row in rows])
        return 0
    table(
        ("BROKER", "ADDRESS", "STATE", "RACK", "REPLICAS", "IN SYNC", "LEADS"),
        [tuple(value if value is not None else "-" for value in row.values()) for row in rows],
    )
    return 0


def _state(broker: "BrokerDescription", description: "Described") -> str:
    state = broker_state(broker, description)
    if not broker.draining:
        return state
    return f"{state}, {'draining' if _kept(description, broker.broker) else 'drained'}"


def _kept(description: "Described", broker: int) -> list[tuple[str, int]]:
    """Return the partitions of which a broker has a replica."""
    return [
        (topic.name, part.index) for topic in description.topics for part in topic.partitions if broker in part.replicas
    ]


def run_add(arguments: argparse.Namespace) -> int:
    from ..cluster.config.held_ports import HeldPorts
    from ..cluster.config.loading import load
    from ..cluster.directory.discovery import find
    from ..cluster.directory.layout import ClusterRefused
    from ..cluster.launch.fork_server import ForkServer
    from ..cluster.launch.scaling import added, another, newcomers
    from ..cluster.launch.startup import start
    from ..cluster.node.process import run_forked

    before = find(data_of(arguments))
    if arguments.config is not None:
        if arguments.id is not None or arguments.rack is not None:
            raise WrongUsage("--id and --rack cannot be used with a cluster file")
        nodes = newcomers(before, load(arguments.config, secure=before.config.cluster.secure))
    else:
        nodes = [another(before, arguments.id, arguments.rack)]
    with closing(HeldPorts()) as ports:
        formatted = added(before, nodes, ports)
        started = start(formatted, ForkServer(formatted, run_forked), [node.id for node in nodes])
    if started.troubles:
        raise ClusterRefused(" ".join(started.troubles))
    for node in nodes:
        address = formatted.config.node(node.id).address.removeprefix("tcp://")
        print(f"broker {node.id} serves at {address}" if node.is_broker else f"node {node.id} runs at {address}")
        if node.id in formatted.metrics:
            print(f"it has its metrics at {formatted.metrics[node.id]}/metrics")
        if node.is_controller:
            print(f"`barnabas controller add {node.id}` lets its controller vote")
    print("it has no replicas yet: `barnabas reassign execute` moves some to it")
    return 0


def run_decommission(arguments: argparse.Namespace) -> int:
    broker: int = arguments.broker
    with admin_of(arguments) as admin:
        admin.decommission(broker, arguments.cancel, timeout=arguments.timeout)
        if arguments.cancel:
            print(f"broker {broker} stays in the cluster")
            return 0
        if arguments.no_wait:
            print(f"broker {broker} is being decommissioned: `barnabas broker list` shows the progress")
            return 0
        await_moves(admin, lambda description: _kept(description, broker), arguments.timeout)
    print(f"broker {broker} has no replicas any more: remove it with `barnabas broker remove {broker}`")
    return 0


def run_remove(arguments: argparse.Namespace) -> int:
    from ..cluster.launch.scaling import removed, stopped

    broker: int = arguments.broker
    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=arguments.timeout)
        kept = _kept(description, broker)
        # otherwise the cluster refuses the removal and says why
        if not kept and stopped(data_of(arguments), broker, description.cluster_id):
            _await_fenced(admin, broker)
        admin.remove_broker(broker, timeout=arguments.timeout)
    removed(data_of(arguments), broker, description.cluster_id)
    print(f"removed broker {broker} from the cluster")
    return 0


def _await_fenced(admin: "Admin", broker: int) -> None:
    """Wait until a broker is fenced. After the time limit return anyway: the next request reports the problem."""
    deadline = time.monotonic() + FENCE_S
    while time.monotonic() < deadline:
        found = [one.fenced for one in admin.describe_cluster(timeout=FENCE_S).brokers if one.broker == broker]
        if found == [True]:
            return
        time.sleep(0.1)  # brokers do not notify clients of this change, so ask again


def run_configs(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        entries = admin.describe_broker_configs(arguments.broker, timeout=arguments.timeout)
    show(entries, arguments)
    return 0


def run_alter(arguments: argparse.Namespace) -> int:
    configs, taken_back = given(arguments.config), list(arguments.delete_config)
    if not configs and not taken_back:
        raise WrongUsage("give --config or --delete-config: there is nothing to alter")
    with admin_of(arguments) as admin:
        admin.alter_broker_configs(arguments.broker, configs, taken_back, timeout=arguments.timeout)
    whose = "all brokers" if arguments.broker is None else f"broker {arguments.broker}"
    print(f"altered the configs of {whose}")
    return 0
