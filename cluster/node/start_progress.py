"""Reports the progress of a node's start to its launcher, once a second, as long as there is progress.

A broker with many partitions or a slow disk reads its logs for minutes before it serves. The launcher must be able to
tell this broker from one that hangs. The broker's event loop may be busy all the time, so a separate thread observes
the node. This thread only reads numbers, and its reports are only shown to people.
"""

import threading
from collections.abc import Callable

from ...actors.broker.broker import Broker
from ...actors.controller.controller import Controller
from ...actors.node import Node
from ...transport.node_loop import NodeLoop
from .node_actors import BROKER, CONTROLLER
from .reports import NodeReport

EVERY_SECONDS = 1.0


class StartProgress:
    """Observes one node until it serves. Call `close` when the node has ended."""

    def __init__(self, node_id: int, node: Node, reads: Callable[[], int], tell: Callable[[NodeReport], None]) -> None:
        """`reads` returns how many times the node has read from its disk."""
        self._node_id = node_id
        self._node = node
        self._reads = reads
        self._report = tell
        self._finished = threading.Event()
        self._thread = threading.Thread(target=self._watch, name=f"start of node {node_id}", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._finished.set()
        self._thread.join()

    def _watch(self) -> None:
        before: tuple[int, ...] = ()
        while not self._finished.wait(EVERY_SECONDS):
            text = starting(self._node)
            if text is None:
                return
            now = (self._reads(), *_counts(self._node))
            if now != before:
                before = now
                self._report(NodeReport("progress", self._node_id, text))


def serving_reporter(node_id: int, node: Node, tell: Callable[[NodeReport], None]) -> Callable[[NodeLoop], None] | None:
    """Return the function that reports, at the end of a turn, that the node's broker has begun to serve.

    The controller knows earlier that it has unfenced the broker, but the broker's port may still be closed then. The
    broker then refuses records until the answer to a heartbeat gives it a lease.
    """
    broker = node.actors.get(BROKER)
    if not isinstance(broker, Broker):
        return None
    told = False

    def report(_: NodeLoop) -> None:
        nonlocal told
        if not told and broker.serving and broker.image.may_lead(node_id) and not broker.lifecycle.fenced:
            told = True
            tell(NodeReport("serving", node_id))

    return report


def starting(node: Node) -> str | None:
    """Describe the present step of a node's start. None if the node serves."""
    broker = node.actors.get(BROKER)
    if not isinstance(broker, Broker):
        controller = node.actors.get(CONTROLLER)
        reading = isinstance(controller, Controller) and controller.raft.log_end == 0
        return "it reads the metadata log" if reading else None
    state = broker.lifecycle.state
    if state == "recovering":
        read, count = broker.replica_manager.progress
        return f"it has read {read:,} of {count:,} logs" if count else "it reads the metadata"
    if state == "registering":
        answer = broker.lifecycle.refused
        return f"it registers with the controllers{f', whose last answer was: {answer}' if answer else ''}"
    return "it applies the metadata of the cluster" if broker.lifecycle.fenced else None


def _counts(node: Node) -> tuple[int, ...]:
    """Return numbers that grow while a node starts."""
    broker, controller = node.actors.get(BROKER), node.actors.get(CONTROLLER)
    counts: list[int] = []
    if isinstance(broker, Broker):
        counts += [broker.replica_manager.progress[0], len(broker.replicas), broker.image.end, broker.broker_epoch]
    if isinstance(controller, Controller):
        counts += [controller.raft.log_end, controller.image.end]
    return tuple(counts)
