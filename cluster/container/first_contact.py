"""Lets a container with an empty volume find out whether its cluster exists, or may be founded.

An empty volume does not tell whether its node is new, or has lost its data. So every such node asks the voters for the
cluster, and joins if one of them knows it. Only the first voter founds a cluster, and only when **all** other voters
say that they are empty too. They say so at their broadcast ports while they wait. Silence proves nothing, so a first
voter that is cut off waits, and never starts a second cluster.
"""

import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from ...client import Admin
from ...client.access import Access
from ...client.errors import BarnabasError
from ...transport.clock import monotonic
from ...transport.errors import TransportError
from ...transport.zmq_sockets import roll_call
from ..config.settings import ClusterConfig, NodeConfig
from ..directory.layout import ClusterRefused, nodes_in_words
from ..directory.own_secrets import cluster_keys

ASK_SECONDS = 0.5
LISTEN_SECONDS = 2 * ASK_SECONDS + 0.2
QUIET_SECONDS = 5.0  # before the first sentence about the wait
REMIND_SECONDS = 30.0


def await_cluster(config: ClusterConfig, own: NodeConfig, say: Callable[[str], None]) -> str | None:
    """Wait until the cluster answers, and return its id. None: this node must found it. Raises ClusterRefused."""
    others = [node for node in config.controllers if node.id != own.id]
    if not others:
        return None
    first = config.controllers[0]
    keys = cluster_keys(Path(config.cluster.data)) if config.cluster.secure else None
    access = Access(",".join(node.endpoint.plain for node in others), keys)
    remind_at = monotonic() + QUIET_SECONDS
    with Admin(access) as admin, ExitStack() as port:
        say_empty: Callable[[], object] | None = None  # None: no node asks this one
        if own.is_controller and own != first:
            try:
                say_empty = port.enter_context(roll_call.answering(own.broadcast, _empty(own), keys))
            except TransportError as error:
                raise ClusterRefused(f"node {own.id} {error}.") from None
        while True:
            asked_at = monotonic()
            with suppress(BarnabasError):
                return admin.describe_cluster(timeout=ASK_SECONDS).cluster_id
            if own == first:
                unsaid = roll_call.silent({node.broadcast: _empty(node) for node in others}, keys, LISTEN_SECONDS)
                silent = [node.id for node in others if _empty(node) in unsaid]
                if not silent:
                    return None
                awaited = f"for {nodes_in_words(silent)} to start with an empty volume too"
            else:
                if say_empty is not None:
                    say_empty()
                time.sleep(max(0, asked_at + ASK_SECONDS - monotonic()))  # a refusal comes at once
                awaited = f"for node {first.id} to found it when all voters have started"
                if len(config.controllers) == 1:
                    awaited = f"for node {first.id} to found it, which as the only voter must be only a controller"
            if monotonic() > remind_at:
                same = "the same voters and secrets" if keys else "the same voters, and no secrets"
                say(f"node {own.id} has no data, and waits for its cluster, or {awaited}; all need {same}")
                remind_at = monotonic() + REMIND_SECONDS


def _empty(node: NodeConfig) -> bytes:
    """Return what a waiting node says. No running controller has this topic."""
    return b"empty %d" % node.id
