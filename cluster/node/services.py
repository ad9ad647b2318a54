"""The services that run beside the actors of a node, from the start of its loop to its end.

A service imports its modules when it is added, so a node pays only for those that it has.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypedDict, TypeVar

from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Broker
from ...actors.kernel import Address, Event
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...transport.node_loop import GRACEFUL, Ended, NodeLoop
from ..config.settings import NodeConfig
from ..directory.layout import FormattedCluster
from .node_actors import BROKER
from .node_events import NodeEvents
from .registry_libraries import need_libraries
from .reports import NodeReport
from .slow_inputs import SlowInputs
from .start_progress import StartProgress, serving_reporter

if TYPE_CHECKING:
    from ...transport.tls_context import ServerContexts

T = TypeVar("T")


class Service(NamedTuple):
    """The loop calls `stop` also if it has ended before `start`."""

    start: Callable[[NodeLoop], None]
    stop: Callable[[Ended], object] = lambda _: None


class LoopCallbacks(TypedDict):
    """The arguments with which a `NodeLoop` reports to its services."""

    on_start: Callable[[NodeLoop], None]
    on_stop: Callable[[Ended], None]
    on_event: Callable[[Address, Event], None]
    on_turn: Callable[[NodeLoop], None] | None
    on_slow: Callable[[str, float], None]
    on_flushed: Callable[[float], None] | None


def _from_start(begin: Callable[[], T], end: Callable[[T, Ended], object]) -> Service:
    """Return the service for something that exists only from the start of the loop on."""
    begun: list[T] = []
    return Service(lambda _: begun.append(begin()), lambda ended: begun and end(begun[0], ended))


class Services:
    """A list of services, which start and stop in its order. `stack` closes their ports, also if no loop ever ran."""

    def __init__(
        self,
        formatted: FormattedCluster,
        config: NodeConfig,
        node: Node,
        events: NodeEvents,
        refusals: AccessRefusals,
        slow_inputs: SlowInputs,
        log: Callable[[str], None],
        stack: ExitStack,
    ) -> None:
        self._formatted, self._config, self._node = formatted, config, node
        self._events, self._refusals, self._slow_inputs = events, refusals, slow_inputs
        self._log, self._stack = log, stack
        self._services: list[Service] = []
        self._certificates: dict[str, ServerContexts] = {}  # by the name of their port
        self._on_turn: Callable[[NodeLoop], None] | None = None  # None: the node has no broker
        self._on_flushed: Callable[[float], None] | None = None  # None: the node serves no metrics

    def callbacks(self) -> LoopCallbacks:
        """Call this after the last service was added."""
        return LoopCallbacks(
            on_start=self._start,
            on_stop=self._stop,
            on_event=self._events.note,
            on_turn=self._on_turn,
            on_slow=self._slow_inputs.note,
            on_flushed=self._on_flushed,
        )

    def _start(self, loop: NodeLoop) -> None:
        for service in self._services:
            service.start(loop)

    def _stop(self, ended: Ended) -> None:
        for service in self._services:
            service.stop(ended)

    def add(self, service: Service) -> None:
        self._services.append(service)

    def add_progress(self, tell: Callable[[NodeReport], None], reads: Callable[[], int]) -> None:
        """Tell the launcher that the node listens, how its start goes on, and that its broker serves."""
        node_id = self._config.id
        self.add(Service(lambda _: tell(NodeReport("listening", node_id))))
        self.add(_from_start(lambda: StartProgress(node_id, self._node, reads, tell), lambda each, _: each.close()))
        self._on_turn = serving_reporter(node_id, self._node, tell)

    def add_configured(self, tell: Callable[[NodeReport], None], listeners: Sequence[Any], meter: QuotaMeter) -> None:
        """Add the services that the cluster file gives this node. `listeners` are those for Kafka clients."""
        if self._config.is_registry:
            self._add_registry(tell)
        self._note_certificates(listeners)
        if self._config.metrics:
            self._add_metrics(self._config.metrics, listeners, meter)
        if self._certificates:
            self._add_certificate_watch()
        if self._config.has_workload:
            self._add_workload()

    def _add_registry(self, tell: Callable[[NodeReport], None]) -> None:
        need_libraries()
        from .registry_runner import RegistryRunner

        registry = self._stack.enter_context(closing(RegistryRunner(self._formatted, self._config, tell, self._log)))
        emit = self._events.of(self._config.actors[0])
        self.add(Service(lambda _: registry.start(emit, self._refusals), lambda _: registry.stop()))
        if registry.contexts is not None:
            self._certificates["registry"] = registry.contexts

    def _note_certificates(self, listeners: Sequence[Any]) -> None:
        """Note the certificates of the Kafka listeners, and let the broker answer questions about them."""
        found = {
            each.state.view.listener: each.logins.settings.contexts
            for each in listeners
            if hasattr(each, "logins") and each.logins.settings.contexts is not None
        }
        self._certificates |= found
        if found and isinstance(broker := self._node.actors.get(BROKER), Broker):
            from .certificate_watch import invalid_certificates

            broker.queries.invalid_certificates = partial(invalid_certificates, found)

    def _add_metrics(self, address: str, listeners: Sequence[Any], meter: QuotaMeter) -> None:
        from ..monitoring.node_metrics import Counting, NodeMetrics
        from ..monitoring.server import MetricsServer

        counting = Counting(listeners, self._refusals, meter, lambda: self._slow_inputs.count, self._certificates)
        metrics = NodeMetrics(self._formatted, self._config.id, self._node, counting)
        server = MetricsServer(self._formatted, address, self._node, metrics, self._log, self._refusals)
        self._stack.callback(server.close)
        self.add(Service(lambda loop: server.start(loop.counters), lambda _: server.stop()))
        self._events.observers.append(metrics.note)
        self._on_flushed = metrics.flushes.observe
        if server.contexts is not None:
            self._certificates["metrics"] = server.contexts

    def _add_certificate_watch(self) -> None:
        from .certificate_watch import watch_certificates

        watch = partial(watch_certificates, self._formatted, self._certificates, self._events.of("node"))
        self.add(_from_start(watch, lambda task, _: task.cancel()))

    def _add_workload(self) -> None:
        from ..workloads.runner import WorkloadRunner

        run = partial(WorkloadRunner, self._formatted, self._config, self._events.of(self._config.actors[0]))
        self.add(_from_start(run, lambda workload, ended: workload.close(graceful=ended.how in GRACEFUL)))
