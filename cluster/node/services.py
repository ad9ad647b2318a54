"""The services that run beside the actors of a node, from the start of its loop to its end.

A service imports its modules when it is added, so a node pays only for those that it has.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from typing import TYPE_CHECKING, Any

from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Broker
from ...actors.kernel import Event
from ...actors.node import Node
from ...actors.quota_meter import QuotaMeter
from ...transport.node_loop import GRACEFUL, Ended, NodeLoop
from ..config.settings import NodeConfig
from ..directory.layout import FormattedCluster
from .node_actors import BROKER
from .registry_libraries import need_libraries
from .reports import NodeReport
from .slow_inputs import SlowInputs
from .start_progress import StartProgress

if TYPE_CHECKING:
    from ...transport.tls_context import ServerContexts
    from ..monitoring.node_metrics import NodeMetrics


class Services:
    """Starts services in the order in which they were added. `stack` closes their ports, also if no loop ever ran."""

    def __init__(
        self,
        formatted: FormattedCluster,
        config: NodeConfig,
        node: Node,
        emitter: Callable[[str], Callable[[Event], None]],
        refusals: AccessRefusals,
        log: Callable[[str], None],
        stack: ExitStack,
    ) -> None:
        self._formatted, self._config, self._node = formatted, config, node
        self._emitter, self._refusals, self._log, self._stack = emitter, refusals, log, stack
        self._starts: list[Callable[[NodeLoop], None]] = []
        self._stops: list[Callable[[Ended], object]] = []
        self.certificates: dict[str, ServerContexts] = {}  # by the name of their port

    def add(self, start: Callable[[NodeLoop], None], stop: Callable[[], None] | None = None) -> None:
        self._starts.append(start)
        if stop is not None:
            self._stops.append(lambda _: stop())

    def start(self, loop: NodeLoop) -> None:
        for start in self._starts:
            start(loop)

    def stop(self, ended: Ended) -> None:
        for stop in self._stops:
            stop(ended)

    def add_progress(self, tell: Callable[[NodeReport], None], reads: Callable[[], int]) -> None:
        def start(_: NodeLoop) -> None:
            tell(NodeReport("listening", self._config.id))
            progress = StartProgress(self._config.id, self._node, reads, tell)
            self._stops.append(lambda _: progress.close())

        self.add(start)

    def add_registry(self, tell: Callable[[NodeReport], None]) -> None:
        need_libraries()
        from .registry_runner import RegistryRunner

        registry = self._stack.enter_context(closing(RegistryRunner(self._formatted, self._config, tell, self._log)))
        self.add(lambda _: registry.start(self._emitter(self._config.actors[0]), self._refusals), registry.stop)
        if registry.contexts is not None:
            self.certificates["registry"] = registry.contexts

    def note_certificates(self, listeners: Sequence[Any]) -> None:
        """Note the certificates of the Kafka listeners, and let the broker answer questions about them."""
        found = {
            each.state.view.listener: each.logins.settings.contexts
            for each in listeners
            if hasattr(each, "logins") and each.logins.settings.contexts is not None
        }
        self.certificates |= found
        if found and isinstance(broker := self._node.actors.get(BROKER), Broker):
            from .certificate_watch import invalid_certificates

            broker.queries.invalid_certificates = partial(invalid_certificates, found)

    def add_metrics(self, address: str, listeners: Sequence[Any], meter: QuotaMeter, slow: SlowInputs) -> NodeMetrics:
        from ..monitoring.node_metrics import Counting, NodeMetrics
        from ..monitoring.server import MetricsServer

        counting = Counting(listeners, self._refusals, meter, lambda: slow.count, self.certificates)
        metrics = NodeMetrics(self._formatted, self._config.id, self._node, counting)
        server = MetricsServer(self._formatted, address, self._node, metrics, self._log, self._refusals)
        self._stack.callback(server.close)
        self.add(lambda loop: server.start(loop.counters), server.stop)
        if server.contexts is not None:
            self.certificates["metrics"] = server.contexts
        return metrics

    def add_certificate_watch(self) -> None:
        from .certificate_watch import watch_certificates

        def start(_: NodeLoop) -> None:
            task = watch_certificates(self._formatted, self.certificates, self._emitter("node"))
            self._stops.append(lambda _: task.cancel())

        self.add(start)

    def add_workload(self) -> None:
        from ..workloads.runner import WorkloadRunner

        def start(_: NodeLoop) -> None:
            workload = WorkloadRunner(self._formatted, self._config, self._emitter(self._config.actors[0]))
            self._stops.append(lambda ended: workload.close(graceful=ended.how in GRACEFUL))

        self.add(start)
