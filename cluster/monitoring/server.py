"""The HTTP port of a node for metrics and health checks. It runs on the node's loop, so an answer proves that the loop
lives.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING

from ...actors.access_refusals import AccessRefusals
from ...actors.node import Node
from ...client.errors import BarnabasError
from ...transport.clock import monotonic
from ...transport.http_server import HttpServer, Request, Response
from ...transport.zmq_sockets.send_budget import Counters
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.own_secrets import own_access
from ..directory.secret_files import SecretFiles
from .health import why_not_ready
from .node_metrics import NodeMetrics
from .text import CONTENT_TYPE

if TYPE_CHECKING:
    from ...registry.guard import Guard
    from ...transport.tls_context import ServerContexts

MAX_CONNECTIONS = 32  # a node has a few scrapers and probes, and its descriptors are for its clients
MAX_WAITING = 16  # for the metrics of the cluster, which may take seconds; the other connections are left for probes

CLUSTER_KEPT_S = 5.0
"""The metrics of the cluster ask every broker, so they are collected at most so often."""

PATHS = ("/metrics", "/metrics/cluster", "/health/live", "/health/ready")


class MetricsServer:
    """Binds the port when it is created, and raises TransportError if that fails. Call `start` and `stop` on the node's
    loop, and `close` in any case.
    """

    _messages: Counters

    def __init__(
        self,
        formatted: FormattedCluster,
        address: str,
        node: Node,
        metrics: NodeMetrics,
        log: Callable[[str], None],
        refusals: AccessRefusals | None = None,
    ) -> None:
        self.metrics = metrics
        self._node = node
        self._formatted = formatted
        self._one_scrape = asyncio.Lock()  # the slices of several scrapes would add up in one turn
        self._cluster: Future[Response] | None = None  # the last collection, which may still run
        self._cluster_at = 0.0  # its end
        self._waiting = 0  # requests for it
        self._starting: asyncio.Task[None] | None = None
        self._refusals = refusals or AccessRefusals(lambda event: log(event.sentence()), monotonic)
        self._guard: Guard | None = None  # None: the port needs no login
        self._guarding: asyncio.Task[None] | None = None
        self.contexts: ServerContexts | None = None
        plain = formatted.config.cluster.metrics_security == "none"
        self._server = HttpServer(self._handle, _text, 0, log, MAX_CONNECTIONS) if plain else self._with_tls(log)
        self._server.bind(address)

    def _with_tls(self, log: Callable[[str], None]) -> HttpServer:
        from ...transport.changing_files import UnusableFile
        from ...transport.https_server import HttpsServer
        from ...transport.tls_context import TlsSettings, server_contexts

        def refused(host: str, cause: str) -> None:
            self._refusals.report("handshake", "", host, f"metrics: {cause}")

        settings = TlsSettings(str(SecretFiles(self._formatted.directory).server))
        try:
            self.contexts = server_contexts(settings, "the port for metrics", log)
        except UnusableFile as error:
            raise ClusterRefused(f"the port for metrics cannot start: {error}.") from None
        return HttpsServer(self._handle, _text, 0, log, self.contexts.current, refused, MAX_CONNECTIONS)

    def start(self, messages: Counters) -> None:
        self._messages = messages
        if self._formatted.config.cluster.metrics_security == "login":
            from ...registry import guard

            self._guard = guard.Guard(own_access(self._formatted), self._refusals, "metrics")
            self._guarding = asyncio.create_task(self._guard.keep_open())
        self._starting = asyncio.create_task(self._server.start())

    def stop(self) -> None:
        for task in filter(None, (self._starting, self._guarding)):
            task.cancel()
        self.close()

    def close(self) -> None:
        self._server.close()

    async def _handle(self, request: Request) -> Response:
        path = request.target.partition("?")[0]
        if path not in PATHS:
            return _text(404, f"This port serves {', '.join(PATHS)}.")
        if request.method not in ("GET", "HEAD"):
            return _text(405, "This port serves GET and HEAD.")._replace(headers=(("Allow", "GET, HEAD"),))
        if path == "/health/live":
            return _text(200, "live")
        if path == "/health/ready":
            why = why_not_ready(self._node)
            return _text(503, f"not ready: {why}") if why else _text(200, "ready")
        if self._guard is not None and (refusal := await _refusal(self._guard, request)):
            return refusal
        if path == "/metrics/cluster":
            return await self._of_cluster()
        async with self._one_scrape:
            return Response(200, (await self.metrics.collect(self._messages)).encode(), CONTENT_TYPE)

    async def _of_cluster(self) -> Response:
        if self._waiting >= MAX_WAITING:
            return _text(503, f"{MAX_WAITING} requests wait for the metrics of the cluster already: try again.")
        self._waiting += 1
        try:
            return await asyncio.wrap_future(self._collection())
        finally:
            self._waiting -= 1

    def _collection(self) -> Future[Response]:
        if self._cluster is None or (self._cluster.done() and monotonic() - self._cluster_at > CLUSTER_KEPT_S):
            result: Future[Response] = Future()
            result.set_running_or_notify_cancel()  # a client that leaves must not cancel it for the others
            threading.Thread(target=self._collect, args=(result,), name="metrics", daemon=True).start()
            self._cluster = result  # only now: without a thread it would never be done
        return self._cluster

    def _collect(self, result: Future[Response]) -> None:
        try:
            from .cluster_metrics import ClusterMetrics  # most nodes are never asked

            with ClusterMetrics(own_access(self._formatted)) as client:
                response = Response(200, client.collect().encode(), CONTENT_TYPE)
        except BarnabasError as error:
            response = _text(503, f"The cluster cannot be described: {error}.")
        except Exception as error:  # noqa: BLE001  # the server logs it, and answers with 500
            result.set_exception(error)
            return
        self._cluster_at = monotonic()
        result.set_result(response)


async def _refusal(guard: Guard, request: Request) -> Response | None:
    from ...registry.errors import Code, RegistryError

    try:
        await guard.admit_observer(request)
    except RegistryError as error:
        if error.code is Code.UNAUTHORIZED:
            return _text(401, "Unauthorized")._replace(headers=(("WWW-Authenticate", 'Basic realm="metrics"'),))
        if error.code is Code.FORBIDDEN:
            return _text(403, str(error))
        return _text(503, "The login cannot be checked now: try again.")
    return None


def _text(status: int, sentence: str) -> Response:
    return Response(status, f"{sentence}\n".encode(), "text/plain; charset=utf-8")
