"""Starts and stops a node, in the same way for a process and for a thread."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING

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
from ...transport.node_loop import GRACEFUL, Ended, NodeLoop
from ..config.link_ports import dialled
from ..directory.event_file import EventFile
from ..directory.format_migration import migrate
from ..directory.layout import FormattedCluster
from ..directory.moved_addresses import moved_addresses
from .added_nodes import AddedNodes
from .assembly import EVENTS, MakeNode, assemble, kafka_listener, node_endpoints
from .node_actors import BROKER
from .registry_libraries import need_libraries
from .reports import NodeReport
from .slow_inputs import SlowInputs
from .start_progress import StartProgress

if TYPE_CHECKING:
    from asyncio import Task

    from ..monitoring.server import MetricsServer
    from ..workloads.runner import WorkloadRunner
    from .registry_runner import RegistryRunner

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
    node = formatted.config.node(node_id)
    directory = formatted.config.data_of(node)
    budget = descriptor_budget(sharers)
    with ExitStack() as stack:
        disk = stack.enter_context(
            closing(make_disk(directory, reserve=RESERVE, open_files=budget.files, system=system, clock=monotonic))
        )
        disk.lock()
        migrate(disk)
        events = stack.enter_context(closing(EventFile(directory, node_id)))
        made = assemble(formatted, node_id, disk, make_node, events.newest(REMEMBERED))
        progress: list[StartProgress] = []
        workloads: list[WorkloadRunner] = []
        tasks: list[Task[None]] = []
        registry: RegistryRunner | None = None
        if node.is_registry:
            need_libraries()
            from . import registry_runner

            registry = stack.enter_context(closing(registry_runner.RegistryRunner(formatted, node, tell, log)))

        def begun(node_loop: NodeLoop) -> None:
            on_start(node_loop)
            tell(NodeReport("listening", node_id))
            progress.append(StartProgress(node_id, made, lambda: system.reads, tell))
            emit = partial(note, address(made.endpoint, node.actors[0]))
            if monitor is not None:
                monitor.start(node_loop.counters)
            if registry is not None:
                registry.start(emit, refusals)
            if certificates:
                from .certificate_watch import watch_certificates

                tasks.append(watch_certificates(formatted, certificates, partial(note, address(made.endpoint, "node"))))
            if node.has_workload:
                from ..workloads.runner import WorkloadRunner

                workloads.append(WorkloadRunner(formatted, node, emit))

        def over(ended: Ended) -> None:
            for task in tasks:
                task.cancel()
            for watching in progress:
                watching.close()
            if monitor is not None:
                monitor.stop()
            if registry is not None:
                registry.stop()
            for workload in workloads:
                workload.close(graceful=ended.how in GRACEFUL)

        def note(actor: Address, event: Event) -> None:
            added_nodes.note(event, node_loop)
            node_loop.tell(EVENTS, EventLogged(events.write(actor, event)))
            if monitor is not None:
                monitor.metrics.note(event)
            if on_event is not None:
                on_event(event)

        def refused(event: Event) -> None:
            log(f"{event.sentence()}: {event.cause}")
            note(address(made.endpoint, "node"), event)

        refusals = AccessRefusals(refused, lambda: monotonic_ns() / 1e9)
        meter = QuotaMeter(lambda: monotonic_ns() / 1e9)
        config = formatted.config
        place = node_endpoints(config, node)
        added_nodes = AddedNodes(place)
        keys, doorkeeper = None, None
        if config.cluster.secure:
            from .secure_node import secure_node

            keys, doorkeeper = secure_node(formatted, directory, made, refusals, meter)
        slow_inputs = SlowInputs(log, lambda: monotonic_ns() / 1e9)
        connections = max(LEAST_SHARE, budget.connections - (METRICS_DESCRIPTORS if node.metrics else 0))
        listener = kafka_listener(formatted, node_id, made, log, connections, refusals, meter)
        listeners = getattr(listener, "listeners", [listener] if listener else [])
        contexts = {
            each.state.view.listener: each.logins.settings.contexts for each in listeners if hasattr(each, "logins")
        }
        with_tls = {name: each for name, each in contexts.items() if each is not None}
        if with_tls and isinstance(broker := made.actors.get(BROKER), Broker):
            from .certificate_watch import invalid_certificates

            broker.queries.invalid_certificates = partial(invalid_certificates, with_tls)
        contexts |= {"registry": registry.contexts} if registry else {}
        certificates = {port: each for port, each in contexts.items() if each is not None}
        monitor: MetricsServer | None = None
        if node.metrics is not None:
            from ..monitoring import node_metrics, server

            counting = node_metrics.Counting(listeners, refusals, meter, lambda: slow_inputs.count, certificates)
            metrics = node_metrics.NodeMetrics(formatted, node_id, made, counting)
            monitor = stack.enter_context(
                closing(server.MetricsServer(formatted, node.metrics, made, metrics, log, refusals))
            )
            certificates |= {"metrics": monitor.contexts} if monitor.contexts else {}
        node_loop = NodeLoop(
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
            on_start=begun,
            on_stop=over,
            on_event=note,
            on_turn=_serving_reporter(node_id, made, tell),
            on_slow=slow_inputs.note,
            on_flushed=None if monitor is None else monitor.metrics.flushes.observe,
            log=log,
            signals=signals,
        )
        yield node_loop, note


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
