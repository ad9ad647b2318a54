"""Lets a controller notice at once the death of a broker that its cluster file does not have."""

from collections.abc import Collection

from ...actors.controller.controller import Controller
from ...actors.events.admin import BrokerRemovedEvent
from ...actors.events.controller import BrokerRegisteredEvent, ControllerElected
from ...actors.kernel import Event
from ...transport.node_loop import NodeLoop
from .node_actors import CONTROLLER


class AddedBrokers:
    """Watches the registered brokers, except those at the `listed` endpoints, which the node watches from its start."""

    def __init__(self, listed: Collection[str]) -> None:
        self._listed = listed
        self._watched: set[str] = set()

    def note(self, event: Event, node_loop: NodeLoop) -> None:
        """Look at the brokers again if this event of the node may have changed them."""
        if not isinstance(event, BrokerRegisteredEvent | BrokerRemovedEvent | ControllerElected):
            return
        controller = node_loop.node.actors[CONTROLLER]
        assert isinstance(controller, Controller), "only a controller has these events"
        added = {broker.endpoint for broker in controller.image.brokers.values()}.difference(self._listed)
        for endpoint in self._watched - added:
            node_loop.unwatch(endpoint)
        for endpoint in added:
            node_loop.watch(endpoint)
        self._watched = added
