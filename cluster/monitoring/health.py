"""Decides whether a node is ready: for `/health/ready`."""

from ...actors.broker.broker import Broker
from ...actors.controller.controller import Controller
from ...actors.node import Node
from ...transport.clock import now_and_wall


def why_not_ready(node: Node) -> str:
    """Return a sentence, or nothing if no flush hangs, the node's controller knows a leader, and its broker serves and
    has caught up. A rolling restart may then stop the next node.
    """
    if node.lateness.stalls.flush_hangs(now_and_wall()[0]):
        return "a flush of the disk hangs"
    for actor in node.actors.values():
        if isinstance(actor, Controller) and actor.raft.leader < 0:
            return "the controller knows no leader of the controllers"
        if not isinstance(actor, Broker):
            continue
        lifecycle = actor.lifecycle
        if lifecycle.state != "running":
            return f"the broker is {lifecycle.state}"
        if not actor.serving or lifecycle.fenced:
            return "the broker is fenced, or has not caught up with the metadata"
        if not lifecycle.holds_lease(now_and_wall()[0]):
            return "the broker has lost contact with the active controller"
        if behind := actor.catching_up():
            return f"the broker is still copying records since its start; replicas that are not in sync: {behind}"
    return ""
