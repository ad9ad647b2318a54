"""Lets a container with an empty volume find out whether its cluster exists, or may be founded.

An empty volume does not tell whether its node is new, or has lost its data. So every such node asks the voters for the
cluster, and joins if one of them knows it. Only the first voter founds a cluster, and only when **all** other voters
say that they are empty too. They say so at their broadcast ports while they wait. Silence proves nothing, so a first
voter that is cut off waits, and never starts a second cluster.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import zmq

from ...client import Admin
from ...client.access import Access
from ...client.errors import BarnabasError
from ...transport.clock import monotonic
from ...transport.endpoints import host_name_in
from ...transport.errors import TransportError
from ...transport.zmq_sockets.curve import CurveKeys, as_client
from ...transport.zmq_sockets.host_names import look_up
from ...transport.zmq_sockets.options import SharedContext, bind, new_context, new_socket
from ..config.settings import ClusterConfig, NodeConfig
from ..directory.layout import ClusterRefused, nodes_in_words
from ..directory.own_secrets import cluster_keys

EMPTY = b"empty "  # and the id of the node; no running controller has this topic
ASK_SECONDS = 0.5
LISTEN_SECONDS = 2 * ASK_SECONDS + 0.2
QUIET_SECONDS = 5.0  # before the first sentence about the wait
REMIND_SECONDS = 30.0


def await_cluster(config: ClusterConfig, own: NodeConfig, say: Callable[[str], None]) -> str | None:
    """Wait until the cluster answers, and return its id. None: this node must found it. Raises ClusterRefused."""
    others = [node for node in config.controllers if node.id != own.id]
    first = config.controllers[0]
    keys = cluster_keys(Path(config.cluster.data)) if config.cluster.secure else None
    access = Access(",".join(node.endpoint.plain for node in others), keys)
    remind_at = monotonic() + QUIET_SECONDS
    with new_context() as context, Admin(access) as admin, new_socket(context, zmq.PUB, own.broadcast) as publisher:
        if own.is_controller and own != first:
            _open(publisher, own, keys)
        while True:
            asked_at = monotonic()
            with suppress(BarnabasError):
                return admin.describe_cluster(timeout=ASK_SECONDS).cluster_id
            if own == first:
                silent = {node.id for node in others} - _empty_nodes(context, others, keys)
                if not silent:
                    return None
                awaited = f"for {nodes_in_words(silent)} to start with an empty volume too"
            else:
                publisher.send(b"%s%d" % (EMPTY, own.id))
                time.sleep(max(0, asked_at + ASK_SECONDS - monotonic()))  # a refusal comes at once
                awaited = f"for node {first.id} to found it when all voters have started"
            if monotonic() > remind_at:
                same = "the same voters and secrets" if keys else "the same voters, and no secrets"
                say(f"node {own.id} has no data, and waits for its cluster, or {awaited}; all need {same}")
                remind_at = monotonic() + REMIND_SECONDS


def _open(publisher: zmq.Socket[bytes], own: NodeConfig, keys: CurveKeys | None) -> None:
    if keys is not None:  # the subscriber needs the proof; the message is no secret
        publisher.setsockopt(zmq.CURVE_SERVER, 1)
        publisher.setsockopt(zmq.CURVE_SECRETKEY, keys.secret.encode())
    try:
        bind(publisher, own.broadcast, insecure=True)
    except TransportError as error:
        raise ClusterRefused(f"node {own.id} {error}.") from None


def _empty_nodes(context: SharedContext, nodes: Sequence[NodeConfig], keys: CurveKeys | None) -> set[int]:
    """Return the nodes that say now that they are empty. The socket is new, so no message is an old one."""
    messages = {b"%s%d" % (EMPTY, node.id): node.id for node in nodes}
    heard: set[int] = set()
    with new_socket(context, zmq.SUB, "") as subscriber:
        subscriber.setsockopt(zmq.SUBSCRIBE, EMPTY)
        if keys is not None:
            as_client(subscriber, keys)
        for node in nodes:
            name, at = host_name_in(node.broadcast), node.broadcast_endpoint
            for host in [at.host] if name is None else look_up(name)[:1]:
                subscriber.setsockopt(zmq.IPV6, ":" in host)
                subscriber.connect(f"tcp://{host}:{at.port}")
        deadline = monotonic() + LISTEN_SECONDS
        while len(heard) < len(nodes) and (left := deadline - monotonic()) > 0 and subscriber.poll(int(1000 * left)):
            if (message := subscriber.recv()) in messages:
                heard.add(messages[message])
    return heard
