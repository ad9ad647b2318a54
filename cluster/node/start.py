"""Starts and stops a node, in the same way for a process and for a thread."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import TYPE_CHECKING, NotRequired, TypedDict

from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Stop
from ...actors.broker.writes import RESERVE_BYTES
from ...actors.event_feed import REMEMBERED
from ...actors.kernel import Address, Event
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...storage.disk.descriptors import LEAST_SHARE, METRICS_DESCRIPTORS, descriptor_budget
from ...storage.disk.flush import System
from ...storage.disk.real import RealDisk
from ...transport.clock import monotonic, monotonic_ns
from ...transport.node_loop import NodeLoop
from ..config.link_ports import dialled
from ..config.settings import NodeConfig
from ..directory.event_file import EventFile
from ..directory.format_migration import migrate
from ..directory.layout import FormattedCluster
from ..directory.moved_addresses import moved_addresses
from .added_nodes import AddedNodes
from .assembly import MakeNode, assemble, kafka_listener, node_endpoints
from .node_actors import BROKER
from .node_events import NodeEvents
from .reports import NodeReport
from .services import Service, Services
from .slow_inputs import SlowInputs

if TYPE_CHECKING:  # only secure clusters load them
    from ...transport.zmq_sockets.admission import Doorkeeper
    from ...transport.zmq_sockets.curve import CurveKeys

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
        events = NodeEvents(file, made.endpoint, AddedNodes(node_endpoints(config, node)), log)
        refusals, meter = AccessRefusals(events.refused, _seconds), QuotaMeter(_seconds)
        sockets = _socket_options(formatted, node, made, refusals, meter)
        connections = max(LEAST_SHARE, budget.connections - (METRICS_DESCRIPTORS if node.metrics else 0))
        listener = kafka_listener(formatted, node_id, made, log, connections, refusals, meter)

        services = Services(formatted, node, made, events, refusals, SlowInputs(log, _seconds), log, stack)
        services.add(Service(on_start))
        services.add_progress(tell, lambda: system.reads)
        services.add_configured(tell, getattr(listener, "listeners", [listener] if listener else []), meter)
        if on_event is not None:
            events.observers.append(on_event)

        events.loop = NodeLoop(made, listener=listener, log=log, signals=signals, **sockets, **services.callbacks())
        yield events.loop, events.note


def _seconds() -> float:
    return monotonic_ns() / 1e9


class _SocketOptions(TypedDict):
    """The arguments of `NodeLoop` that describe its ZeroMQ sockets."""

    bind: str
    broadcast: str | None
    subscribe: Sequence[str]
    watch: Sequence[str]
    topics: Mapping[str, str]
    dial: Mapping[str, str]
    insecure: bool
    keys: NotRequired["CurveKeys"]
    doorkeeper: NotRequired["Doorkeeper"]


def _socket_options(
    formatted: FormattedCluster, node: NodeConfig, made: Node, refusals: AccessRefusals, meter: QuotaMeter
) -> _SocketOptions:
    """Say where the node listens and connects. In a secure cluster, it also gets its keys and its gate."""
    config = formatted.config
    place = node_endpoints(config, node)
    options = _SocketOptions(
        bind=place.bind,
        broadcast=place.broadcast,
        subscribe=place.subscribe,
        watch=place.watch,
        topics={"M": BROKER},
        dial=moved_addresses(formatted) | dialled(config, formatted.links, node.id),
        insecure=config.cluster.insecure,
    )
    if config.cluster.secure:
        from .secure_node import secure_node

        options["keys"], options["doorkeeper"] = secure_node(formatted, config.data_of(node), made, refusals, meter)
    return options


def finish(node_loop: NodeLoop, node_id: int, formatted: FormattedCluster) -> None:
    """Stop a node cleanly.

    After the first call, a broker hands over the leadership of its partitions before it ends. After a second call it
    ends at once.
    """
    if formatted.config.node(node_id).is_broker:
        node_loop.tell(BROKER, Stop())
    else:
        node_loop.close("it was told to")
