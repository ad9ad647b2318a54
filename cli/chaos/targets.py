"""Targets of faults: a node id, or a role that is resolved to a node when the fault is due.

    2                    node 2                          controller         the node of the active controller
    leader:orders/0      the leader of the partition     follower:orders/0  an in-sync follower
    replica:orders/0     any replica except the leader   broker             a node without a controller
    coordinator:billing  the coordinator of the group    transaction:pay-1  the coordinator of the transactional id
    producer, consumer   one of the cluster file         registry           the schema registry
    random               any running broker or controller

If several nodes fit, one of them is chosen at random.
"""

from __future__ import annotations

import time
from contextlib import suppress
from random import Random
from typing import NamedTuple

from ...actors.messages.describe_cluster import Described
from ...actors.metadata.internal_topics import GROUP_OFFSETS, TRANSACTIONS, partition_of
from ...client import Admin
from ...client.errors import BarnabasError
from ...cluster.directory.layout import ClusterRefused, local_node
from ...cluster.faults.injector import FaultInjector
from ..common.arguments import WrongUsage
from ..common.partition_arguments import place

KINDS = (
    "leader:, follower: or replica:TOPIC/PARTITION, coordinator:GROUP, transaction:ID, controller, broker, producer, "
    "consumer, registry or random"
)
EXPECTED = f"expected a node's id, {KINDS}"
_COORDINATED = {"coordinator": GROUP_OFFSETS, "transaction": TRANSACTIONS}
PATIENCE = 10.0  # seconds to wait for the election of a leader


class FaultTarget(NamedTuple):
    """A parsed target. `kind` is "node", or the name of a role."""

    kind: str
    node: int = 0
    topic: str = ""
    partition: int = 0
    group: str = ""  # or the transactional id


def parse(text: str) -> FaultTarget | str:
    """Return the target, or a sentence that says what is wrong."""
    if text.isascii() and text.isdecimal():
        return FaultTarget("node", int(text))
    if text in ("controller", "broker", "producer", "consumer", "registry", "random"):
        return FaultTarget(text)
    kind, _, rest = text.partition(":")
    if kind in _COORDINATED and rest:
        return FaultTarget(kind, group=rest)
    if kind in ("leader", "follower", "replica"):
        with suppress(WrongUsage):
            return FaultTarget(kind, 0, *place(rest))
    return f"`{text}` is not a target, {EXPECTED}"


def resolve(target: FaultTarget, injector: FaultInjector, admin: Admin, chance: Random) -> int:
    """Return the node that has this role now. Waits a while for a leader or a controller. Raises ClusterRefused."""
    if target.kind == "node":
        return local_node(injector.formatted, target.node).id
    alive = sorted(node for node, process in injector.alive().items() if process.state() == "running")
    if target.kind in ("broker", "producer", "consumer", "registry", "random"):
        fitting = sorted(
            node.id
            for node in injector.formatted.config.nodes
            if node.id in alive and (not node.is_client if target.kind == "random" else node.actors == (target.kind,))
        )
        if not fitting:
            raise ClusterRefused(f"there is no {'running node' if target.kind == 'random' else 'node of that kind'}.")
        return chance.choice(fitting)
    deadline = time.monotonic() + PATIENCE
    while True:
        holders = _fitting(target, admin)
        if holders and -1 not in holders and not any(map(injector.formatted.is_here, holders)):
            local_node(injector.formatted, holders[0])  # raises, and names the machine
        fitting = [node for node in holders if node in alive]
        if fitting:
            return chance.choice(fitting)
        if time.monotonic() > deadline:
            raise ClusterRefused(f"there is no {_words(target)} within {PATIENCE:g} s.")
        time.sleep(0.05)  # elections do not notify this client
        alive = sorted(injector.alive())


def _fitting(target: FaultTarget, admin: Admin) -> list[int]:
    try:
        description = admin.describe_cluster(timeout=2.0)
    except BarnabasError:
        return []
    if target.kind == "controller":
        return [description.controller]
    if target.kind in _COORDINATED:
        logs = [topic for topic in description.topics if topic.name == _COORDINATED[target.kind]]
        if not logs:
            return []  # there is no coordinator, because no client has asked for one
        target = FaultTarget("leader", 0, logs[0].name, partition_of(target.group, len(logs[0].partitions)))
    return _of_partition(target, description)


def _of_partition(target: FaultTarget, description: Described) -> list[int]:
    for topic in description.topics:
        for partition in topic.partitions:
            if (topic.name, partition.index) == (target.topic, target.partition):
                if target.kind == "leader":
                    return [partition.leader]
                among = partition.isr if target.kind == "follower" else partition.replicas
                return [node for node in among if node != partition.leader]
    raise ClusterRefused(f"there is no partition {target.topic}/{target.partition}: `barnabas topic list` has topics.")


def _words(target: FaultTarget) -> str:
    where = f" of {target.topic}/{target.partition}" if target.topic else f" of {target.group}" if target.group else ""
    role = {"controller": "active controller", "transaction": "transaction coordinator"}.get(target.kind, target.kind)
    return f"{role}{where}"
