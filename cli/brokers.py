"""`broker list|add|decommission|remove|configs|alter`: manage the brokers of a cluster."""

import argparse
import time
from contextlib import closing

from ..actors.messages.describe_cluster import BrokerDescription, Described
from ..client import Admin
from ..cluster.config.held_ports import HeldPorts
from ..cluster.directory.discovery import find
from ..cluster.directory.layout import ClusterRefused
from ..cluster.launch.fork_server import ForkServer
from .common.arguments import (
    WrongUsage,
    admin_of,
    data_of,
)
from .common.configs import given, show
from .common.majority import broker_state, lost_since, warn_if_lost
from .common.output import as_json, table
from .common.reassignment_progress import await_moves

FENCE_S = 30.0
"""Seconds that a broker may take to be fenced after its process ended."""


def run_list(arguments: argparse.Namespace) -> int:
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
    from ..cluster.config.loading import load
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
