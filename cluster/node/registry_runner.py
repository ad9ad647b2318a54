"""Runs the schema registry on the event loop of its node, so that it pauses and ends with the node."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from ...actors.access_refusals import AccessRefusals
from ...actors.events.registry import RegistryServing, SchemaDeleted, SchemaOnlyAcceptedHere, SchemaRegistered
from ...actors.kernel import Event
from ...registry.changes import OnChange, OnObjection
from ...registry.service import MAX_BODY, RegistryService, refusal
from ...transport.http_server import HttpServer, Request, Response
from ..config.settings import NodeConfig
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.own_secrets import own_access
from ..directory.registry_status import RegistryStatus, write_registry_status
from ..directory.secret_files import SecretFiles
from .reports import NodeReport

if TYPE_CHECKING:
    from ...registry.guard import Guard
    from ...transport.tls_context import ServerContexts

REPORT_S = 1.0
START_PATIENCE_S = 5.0  # a request waits so long for the start, so that a restart usually costs clients no error


def change_events(emit: Callable[[Event], None]) -> OnChange:
    def changed(what: str, subject: str, version: int, schema_id: int) -> None:
        kind = SchemaRegistered if what == "registered" else SchemaDeleted
        emit(kind(subject, version, schema_id, cause="a client asked for it"))

    return changed


def objection_events(emit: Callable[[Event], None]) -> OnObjection:
    return lambda subject, version, number, why: emit(SchemaOnlyAcceptedHere(subject, version, number, cause=why[:500]))


class RegistryRunner:
    """Binds the port when it is created, and raises TransportError or ClusterRefused if that fails. Call `start` and
    `stop` on the node's loop, and `close` in any case.
    """

    _service: RegistryService
    _refusals: AccessRefusals

    def __init__(
        self,
        formatted: FormattedCluster,
        node: NodeConfig,
        tell: Callable[[NodeReport], None],
        log: Callable[[str], None],
    ) -> None:
        self._formatted = formatted
        self._node = node
        self._tell = tell
        self._log = log
        self._status = RegistryStatus(formatted.registry or "")
        self._serving = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._guard: Guard | None = None  # None: the cluster is not secure
        self.contexts: ServerContexts | None = None
        secure = formatted.config.cluster.secure
        self._server = self._https_server() if secure else HttpServer(self._handle, refusal, MAX_BODY, log)
        self._server.bind(node.http)
        write_registry_status(formatted, self._status)

    def _https_server(self) -> HttpServer:
        from ...transport.changing_files import UnusableFile
        from ...transport.https_server import HttpsServer
        from ...transport.tls_context import TlsSettings, server_contexts

        def refused(host: str, cause: str) -> None:
            self._refusals.report("handshake", "", host, f"schema registry: {cause}")

        settings = TlsSettings(str(SecretFiles(self._formatted.directory).server))
        try:
            self.contexts = contexts = server_contexts(settings, "the registry", self._log)
        except UnusableFile as error:
            raise ClusterRefused(f"the registry cannot start: {error}.") from None
        return HttpsServer(self._handle, refusal, MAX_BODY, self._log, contexts.current, refused)

    def start(self, emit: Callable[[Event], None], refusals: AccessRefusals) -> None:
        directory = self._formatted.config.data_of(self._node)
        replicas = min(3, len(self._formatted.config.brokers))  # even if other topics have fewer
        access, self._refusals = own_access(self._formatted), refusals
        self._service = RegistryService(
            access,
            directory,
            change_events(emit),
            replicas,
            like=self._formatted.config.cluster.like,
            cluster_id=self._formatted.cluster_id,
            on_objection=objection_events(emit),
        )
        self._tasks = [asyncio.create_task(self._begin(emit)), asyncio.create_task(self._keep_reporting())]
        if self._formatted.config.cluster.secure:
            from ...registry import guard

            self._guard = guard.Guard(access, refusals)
            self._tasks.append(asyncio.create_task(self._guard.keep_open()))
        for task in self._tasks:  # an exception in a callback ends the node; one in a task would only be logged
            task.add_done_callback(lambda done: done.cancelled() or done.result())

    def stop(self) -> None:
        self.close()
        if self._tasks:
            for task in self._tasks:
                task.cancel()
            self._service.close()

    def close(self) -> None:
        self._server.close()

    async def _begin(self, emit: Callable[[Event], None]) -> None:
        await self._server.start()
        await self._service.start()
        self._serving.set()
        self._report()
        emit(RegistryServing(self._node.id, self._status.url, *self._service.counts, cause="it has read `_schemas`"))
        self._tell(NodeReport("serving", self._node.id))

    async def _handle(self, request: Request) -> Response:
        if not self._serving.is_set():
            with suppress(TimeoutError):
                await asyncio.wait_for(self._serving.wait(), START_PATIENCE_S)
        return await self._service.handle(request, self._guard)

    async def _keep_reporting(self) -> None:
        while True:
            await asyncio.sleep(REPORT_S)
            self._report()

    def _report(self) -> None:
        before, serving, obstacle = self._status, self._serving.is_set(), self._service.obstacle
        self._status = RegistryStatus(before.url, "serving" if serving else "waiting", *self._service.counts, obstacle)
        if self._status == before:
            return
        write_registry_status(self._formatted, self._status)
        if obstacle and obstacle != before.obstacle:
            self._log(f"the registry waits: {obstacle}")
        if not serving:
            self._tell(
                NodeReport("progress", self._node.id, obstacle or f"it has read {self._status.schemas:,} schemas")
            )
