"""Collects the metrics of one node, on its loop. Between two turns the actors are consistent, so it needs no lock."""

from __future__ import annotations

import asyncio
import shutil
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, get_args

import psutil  # type: ignore[import-untyped]
from msgspec.structs import asdict

from ... import __version__
from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Broker
from ...actors.controller.controller import Controller
from ...actors.events.admin import UncleanElection
from ...actors.events.controller import IsrChanged, PartitionLeaderChanged
from ...actors.events.security import RefusalKind
from ...actors.kernel import Event
from ...actors.messages.security import QUOTA_NAMES
from ...actors.node import Node
from ...actors.quorum.raft import Raft
from ...actors.quota_meter import QuotaMeter
from ...storage.disk.descriptors import descriptor_limit
from ...storage.disk.interface import StorageError
from ...transport.histogram import Histogram
from ...transport.kafka.faults.error_names import error_name
from ...transport.kafka.request_metrics import RequestMetrics
from ...transport.kafka.socket_listener import SocketListener
from ...transport.zmq_sockets.send_budget import Counters
from ..directory.layout import FormattedCluster
from .broker_metrics import BrokerMetrics
from .families import OfBroker, OfController, OfNode
from .health import why_not_ready
from .text import Family, Page, labels

if TYPE_CHECKING:
    from ...transport.tls_context import ServerContexts

_NOT_CLOSINGS = ("accepted", "requests", "responses", "bytes_in", "bytes_out")  # of `ListenerCounters`
_DIRECTIONS = ("sent", "received", "published", "broadcasts")  # of `Counters`; the others are reasons for a drop


class Counting(NamedTuple):
    """The parts of a node beside its actors that count something."""

    listeners: Sequence[SocketListener]
    refusals: AccessRefusals
    meter: QuotaMeter
    slow_inputs: Callable[[], int]
    certificates: Mapping[str, ServerContexts] = {}  # by the name of their port


class NodeMetrics:
    """Turns the counting in the node's listeners and broker on. The owner passes events and flushes."""

    def __init__(self, formatted: FormattedCluster, node_id: int, node: Node, counting: Counting) -> None:
        self.flushes = Histogram()
        self._info = labels(node=node_id, cluster_id=formatted.cluster_id, version=__version__)
        self._directory = formatted.config.data_of(formatted.config.node(node_id))
        self._node = node
        self._listeners, self._refusals, self._meter, self._slow_inputs, self._certificates = counting
        self._process = psutil.Process()
        self._events: Counter[str] = Counter()
        self._decisions: Counter[Family] = Counter()
        self._requests = RequestMetrics()
        for listener in self._listeners:
            listener.dispatcher.metrics = self._requests
        actors = node.actors.values()
        self._broker = next((BrokerMetrics(node, actor) for actor in actors if isinstance(actor, Broker)), None)
        self._controller = next((actor for actor in actors if isinstance(actor, Controller)), None)

    def note(self, event: Event) -> None:
        self._events[type(event).__name__] += 1
        if isinstance(event, IsrChanged):
            self._decisions[OfController.SHRINKS] += bool({*event.before} - {*event.isr})
            self._decisions[OfController.EXPANDS] += bool({*event.isr} - {*event.before})
        elif isinstance(event, PartitionLeaderChanged | UncleanElection):
            self._decisions[OfController.ELECTIONS] += event.leader >= 0
            self._decisions[OfController.UNCLEAN] += isinstance(event, UncleanElection)

    async def collect(self, messages: Counters) -> Page:
        page = Page()
        self._of_node(page, messages)
        self._of_process(page)
        self._of_listeners(page)
        if self._controller is not None:
            self._of_controller(page, self._controller)
        if self._broker is not None:
            await asyncio.sleep(0)
            await self._broker.collect(page)
        return page

    def _of_node(self, page: Page, messages: Counters) -> None:
        page.add(OfNode.READY, not why_not_ready(self._node))
        page.add(OfNode.INFO, 1, self._info)
        for name, count in self._events.items():
            page.add(OfNode.EVENTS, count, labels(event=name))
        page.add(OfNode.SLOW_INPUTS, self._slow_inputs())
        page.add(OfNode.TIMEOUT_SLACK, self._node.lateness.slack_ms / 1000)
        for name, count in (asdict(messages) | {"misaddressed": self._node.dropped}).items():
            if name in _DIRECTIONS:
                page.add(OfNode.MESSAGES, count, labels(direction=name))
            else:
                page.add(OfNode.DROPPED, count, labels(reason=name))
        for kind in get_args(RefusalKind):
            page.add(OfNode.REFUSALS, self._refusals.counts[kind], labels(kind=kind))
        for port, contexts in self._certificates.items():
            page.add(OfNode.CERTIFICATE_END, contexts.ends, labels(port=port))
        page.add_histogram(OfNode.FLUSH, self.flushes)

    def _of_process(self, page: Page) -> None:
        with suppress(OSError, psutil.Error):  # the process may have no descriptor left
            page.add(OfNode.FDS_ALLOWED, descriptor_limit())
            with self._process.oneshot():
                page.add(OfNode.CPU, sum(self._process.cpu_times()[:2]))
                page.add(OfNode.MEMORY, self._process.memory_info().rss)
                page.add(OfNode.STARTED, self._process.create_time())
                page.add(OfNode.OPEN_FDS, self._process.num_fds())
        with suppress(OSError, StorageError):
            page.add(OfNode.DISK_FREE, self._node.disk.free())
            page.add(OfNode.DISK_SIZE, shutil.disk_usage(self._directory).total)

    def _of_listeners(self, page: Page) -> None:
        if self._broker is not None:
            for name in QUOTA_NAMES:
                page.add(OfBroker.THROTTLED, self._meter.throttled[name], labels(quota=name))
        for api, histogram in self._requests.seconds.items():
            page.add_histogram(OfBroker.REQUESTS, histogram, labels(api=api))
        for (api, code), count in self._requests.errors.items():
            page.add(OfBroker.ERRORS, count, labels(request=api, error=error_name(code)))
        for listener in self._listeners:
            name = listener.state.view.listener
            page.add(OfBroker.CONNECTIONS, len(listener.connections.by_route), labels(listener=name))
            for reason, count in asdict(listener.state.counters).items():
                if reason not in _NOT_CLOSINGS:
                    page.add(OfBroker.CLOSED, count, labels(listener=name, reason=reason))
        for listener in self._listeners[:1]:  # they share their budget
            page.add(OfBroker.QUEUED_BYTES, listener.state.budget.buffered, labels(queue="requests"))
            page.add(OfBroker.QUEUED_BYTES, listener.state.budget.unread_bytes, labels(queue="responses"))

    def _of_controller(self, page: Page, controller: Controller) -> None:
        image, active, raft = controller.image, controller.active, controller.raft
        assert isinstance(raft, Raft), "a real node has a real quorum"
        page.add(OfController.ACTIVE, active)
        page.add(OfController.OFFLINE, sum(state.leader < 0 for state in image.partitions.values()) if active else 0)
        page.add(OfController.FENCED, sum(broker.fenced for broker in image.brokers.values()) if active else 0)
        for family in (OfController.ELECTIONS, OfController.UNCLEAN, OfController.SHRINKS, OfController.EXPANDS):
            page.add(family, self._decisions[family])
        page.add(OfBroker.WAITING, len(controller.write_queue), labels(queue="metadata"))
        for trouble in () if controller.troubles is None else controller.troubles.present.values():
            seconds = max(0, self._node.wall - trouble.since) / 1000
            page.add(OfNode.TROUBLE, seconds, labels(node=trouble.node, kind=trouble.kind))
        page.add(OfController.RAFT_LEADER, raft.leader)
        page.add(OfController.RAFT_EPOCH, raft.epoch)
        page.add(OfController.RAFT_VOTE, raft.voted_for)
        page.add(OfController.RAFT_STATE, 1, labels(current_state=raft.role))
        page.add(OfController.RAFT_HW, raft.hw)
        if raft.log is not None:
            page.add(OfController.RAFT_END, raft.log_end)
