"""Connects a node to the brokers and voters that its cluster file does not have."""

from collections.abc import Callable, Iterable

from ...actors.broker.broker import Broker
from ...actors.controller.controller import Controller
from ...actors.events.admin import BrokerRemovedEvent
from ...actors.events.controller import BrokerRegisteredEvent, ControllerElected, ControllersChanged, VoterSetChanged
from ...actors.kernel import Event
from ...transport.node_loop import NodeLoop
from .assembly import NodeEndpoints
from .node_actors import BROKER, CONTROLLER


class AddedNodes:
    """A controller watches these nodes, to notice their death at once, and a broker subscribes to the broadcasts of
    these voters. The node has the `listed` connections from its start, and keeps them.
    """

    def __init__(self, listed: NodeEndpoints) -> None:
        self._listed = listed
        self._watched: set[str] = set()
        self._subscribed: set[str] = set()

    def note(self, event: Event, node_loop: NodeLoop) -> None:
        """Look at the brokers and voters again if this event of the node may have changed them."""
        if isinstance(event, BrokerRegisteredEvent | BrokerRemovedEvent | ControllerElected | VoterSetChanged):
            controller = node_loop.node.actors[CONTROLLER]
            assert isinstance(controller, Controller), "only a controller has these events"
            peers = [broker.endpoint for broker in controller.image.brokers.values()]
            peers += controller.raft.voters.endpoints.values()
            _follow(self._watched, peers, self._listed.watch, node_loop.watch, node_loop.unwatch)
        elif isinstance(event, ControllersChanged):
            broker = node_loop.node.actors[BROKER]
            assert isinstance(broker, Broker), "only a broker has this event"
            broadcasts = broker.controllers.broadcasts.values()
            _follow(self._subscribed, broadcasts, self._listed.subscribe, node_loop.subscribe, node_loop.unsubscribe)


def _follow(
    present: set[str],
    wanted: Iterable[str],
    listed: Iterable[str],
    begin: Callable[[str], None],
    end: Callable[[str], None],
) -> None:
    added = set(wanted).difference(listed, [""])  # a voter has no address if only the original of a copy knows it
    for endpoint in present - added:
        end(endpoint)
    for endpoint in added:
        begin(endpoint)
    present.clear()
    present |= added
