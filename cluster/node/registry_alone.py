"""Runs a schema registry that is no node of a cluster. It has no directory, and reaches the brokers at Kafka's port."""

import asyncio
import signal
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from typing import Any

from ...actors.events.registry import RegistryServing
from ...actors.kernel import Event
from ...registry.service import MAX_BODY, RegistryService, refusal
from ...registry.shared_log import SharedLog, Store
from ...transport.cross_origin import CrossOrigin, CrossOriginServer
from ...transport.http_server import HttpServer
from ..config.addresses import Endpoint
from .registry_runner import REPORT_S, change_events, objection_events


async def serve_registry(
    listeners: Sequence[Endpoint],
    store: Store,
    cross_origin: CrossOrigin | None,
    like: str,
    emit: Callable[[Event], None],
    log: Callable[[str], None],
) -> None:
    """Serve until SIGTERM or SIGINT. Raises TransportError.

    The ports open when the schemas were read, because many health checks only connect.
    """
    loop, ended = asyncio.get_running_loop(), asyncio.Future[None]()

    def end(error: BaseException | None = None) -> None:
        if not ended.done():
            ended.set_exception(error) if error else ended.set_result(None)

    def failed(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        end(context["exception"]) if "exception" in context else log(context["message"])

    async def begin() -> None:
        await service.start()
        for listener in listeners:
            parts = (service.handle, refusal, MAX_BODY, log)
            server = HttpServer(*parts) if cross_origin is None else CrossOriginServer(*parts, cross_origin)
            stack.enter_context(closing(server)).bind(listener.plain)
            await server.start()
        url = f"http://{listeners[0].from_here.plain}"
        emit(RegistryServing(0, url, *service.counts, cause=f"it has read `{store.topic}`"))

    loop.set_exception_handler(failed)  # a bug ends the process
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, end)
    service = RegistryService(
        SharedLog(store, log), None, change_events(emit), like=like, on_objection=objection_events(emit)
    )
    with ExitStack() as stack, closing(service):
        beginning, said = asyncio.create_task(begin()), ""
        beginning.add_done_callback(lambda task: task.cancelled() or task.result())
        stack.callback(beginning.cancel)
        while not (await asyncio.wait([ended], timeout=REPORT_S))[0]:
            if service.obstacle not in ("", said):
                log(f"the registry waits: {service.obstacle}")
            said = service.obstacle
    ended.result()
