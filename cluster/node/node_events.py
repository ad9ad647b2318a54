"""Takes each event of a node to its file, to its feed and to the observers."""

from collections.abc import Callable
from functools import partial

from ...actors.event_feed import EventLogged
from ...actors.kernel import Address, Event, address
from ...transport.node_loop import NodeLoop
from ..directory.event_file import EventFile
from .added_nodes import AddedNodes
from .assembly import EVENTS


class NodeEvents:
    """Set `loop` before the first event."""

    loop: NodeLoop

    def __init__(self, file: EventFile, endpoint: str, added_nodes: AddedNodes, log: Callable[[str], None]) -> None:
        self._file, self._endpoint, self._added_nodes, self._log = file, endpoint, added_nodes, log
        self.observers: list[Callable[[Event], None]] = []

    def note(self, actor: Address, event: Event) -> None:
        self._added_nodes.note(event, self.loop)
        self.loop.tell(EVENTS, EventLogged(self._file.write(actor, event)))
        for observer in self.observers:
            observer(event)

    def of(self, actor: str) -> Callable[[Event], None]:
        """Return a function that writes events in the name of this actor."""
        return partial(self.note, address(self._endpoint, actor))

    def refused(self, event: Event) -> None:
        self._log(f"{event.sentence()}: {event.cause}")
        self.of("node")(event)
