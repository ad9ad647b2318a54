"""Starts and stops a node, in the same way for a process and for a thread."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial

from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Broker, Stop
from ...actors.broker.writes import RESERVE_BYTES
from ...actors.event_feed import REMEMBERED, EventLogged
from ...actors.kernel import Address, Event, address
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...storage.disk.descriptors import LEAST_SHARE, METRICS_DESCRIPTORS, descriptor_budget
from ...storage.disk.flush import System
from ...storage.disk.real import RealDisk
from ...transport.clock import monotonic, monotonic_ns
from ...transport.node_loop import NodeLoop
from ..config.link_ports import dialled
from ..directory.event_file import EventFile
from ..directory.format_migration import migrate
from ..directory.layout import FormattedCluster
from ..directory.moved_addresses import moved_addresses
from .added_nodes import AddedNodes
from .assembly import EVENTS, MakeNode, assemble, kafka_listener, node_endpoints
from .node_actors import BROKER
from .reports import NodeReport
from .services import Services
from .slow_inputs import SlowInputs

RESERVE = RESERVE_BYTES // 2
"""The part of the broker's reserve that followers leave free. They use the rest to copy what leaders have accepted."""


@contextmanager
def opened_node(
    formatted: FormattedCluster,
    node_id: int,
    *,
    system: System,
    tell: Callable[[NodeReport], None],
    log: Callable[[str], None],
    on_start: Callable[[NodeLoop], None],
    sharers: int = 1,
    make_disk: type[RealDisk] = RealDisk,
    make_node: MakeNode = Node,
    signals: Mapping[int, Callable[[], None]] | None = None,
    on_event: Callable[[Event], None] | None = None,
) -> Iterator[tuple[NodeLoop, Callable[[Address, Event], None]]]:
    """Lock the data directory, which the caller has claimed, and assemble the node. Yield its loop, and a function that
    writes an event. `tell` gets the reports for the launcher. `sharers` divide the descriptors of this process.
    """
    config = formatted.config
    node = config.node(node_id)
    directory = config.data_of(node)
    budget = descriptor_budget(sharers)
    with ExitStack() as stack:
        disk = stack.enter_context(
            closing(make_disk(directory, reserve=RESERVE, open_files=budget.files, system=system, clock=monotonic))
        )
        disk.lock()
        migrate(disk)
        file = stack.enter_context(closing(EventFile(directory, node_id)))
        made = assemble(formatted, node_id, disk, make_node, file.newest(REMEMBERED))
        place = node_endpoints(config, node)
        events = _Events(file, made.endpoint, AddedNodes(place), log)
        refusals, meter = AccessRefusals(events.refused, _seconds), QuotaMeter(_seconds)
        keys, doorkeeper = None, None
        if config.cluster.secure:
            from .secure_node import secure_node

            keys, doorkeeper = secure_node(formatted, directory, made, refusals, meter)
        connections = max(LEAST_SHARE, budget.connections - (METRICS_DESCRIPTORS if node.metrics else 0))
        listener = kafka_listener(formatted, node_id, made, log, connections, refusals, meter)
        slow_inputs = SlowInputs(log, _seconds)

        services = Services(formatted, node, made, events.of, refusals, log, stack)
        services.add(on_start)
        services.add_progress(tell, lambda: system.reads)
        if node.is_registry:
            services.add_registry(tell)
        listeners = getattr(listener, "listeners", [listener] if listener else [])
        services.note_certificates(listeners)
        metrics = services.add_metrics(node.metrics, listeners, meter, slow_inputs) if node.metrics else None
        if services.certificates:
            services.add_certificate_watch()
        if node.has_workload:
            services.add_workload()

        events.observers = [each for each in (metrics and metrics.note, on_event) if each]
        events.loop = NodeLoop(
            made,
            bind=place.bind,
            broadcast=place.broadcast,
            subscribe=place.subscribe,
            topics={"M": BROKER},
            listener=listener,
            watch=place.watch,
            insecure=config.cluster.insecure,
            keys=keys,
            doorkeeper=doorkeeper,
            dial=moved_addresses(formatted) | dialled(config, formatted.links, node_id),
            on_start=services.start,
            on_stop=services.stop,
            on_event=events.note,
            on_turn=_serving_reporter(node_id, made, tell),
            on_slow=slow_inputs.note,
            on_flushed=None if metrics is None else metrics.flushes.observe,
            log=log,
            signals=signals,
        )
        yield events.loop, events.note


def _seconds() -> float:
    return monotonic_ns() / 1e9


class _Events:
    """Takes each event of a node to its file, to its feed and to the observers."""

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


def _serving_reporter(
    node_id: int, node: Node, tell: Callable[[NodeReport], None]
) -> Callable[[NodeLoop], None] | None:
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


def finish(node_loop: NodeLoop, node_id: int, formatted: FormattedCluster) -> None:
    """Stop a node cleanly.

    After the first call, a broker hands over the leadership of its partitions before it ends. After a second call it
    ends at once.
    """
    if formatted.config.node(node_id).is_broker:
        node_loop.tell(BROKER, Stop())
    else:
        node_loop.close("it was told to")
