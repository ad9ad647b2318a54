"""Runs the proxy between the nodes as a process or as a thread, and receives its commands.

The proxy listens for commands (`commands`) at a port that only this machine can reach. It closes a connection after an
invalid command, so a program with another protocol gets no further than its first line. Faults last as long as the
proxy runs: after a restart of the proxy, no link has a fault.
"""

from __future__ import annotations

import asyncio
import errno
import signal
import threading
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import partial
from queue import SimpleQueue
from typing import Any

import msgspec

from ...transport.endpoints import host_and_port
from ...transport.node_loop import loop_factory
from ..config.addresses import share_ports
from ..config.held_ports import HeldPorts
from ..config.link_ports import LINKS
from ..directory.layout import LINKS_LOG, ClusterRefused, FormattedCluster, PortsTaken
from ..directory.rotating_log import RotatingLog, stamped
from ..faults.links.commands import Order, ProxyReply
from ..faults.links.proxy import Proxy
from .port_claims import claim_ports
from .reports import NodeReport, ReportChannel

MOST_OF_A_LINE = 1 << 20  # far above any command; input without line ends would fill the memory

_decode = msgspec.json.Decoder(Order).decode


async def _serve(
    formatted: FormattedCluster, over: asyncio.Event, listening: Callable[[], None], log: Callable[[str], None]
) -> None:
    """Run the proxy until `over` is set. Raises OSError if it cannot listen for commands."""
    assert formatted.links is not None, "only a cluster with proxied links has a proxy"
    proxy = Proxy(formatted.config, formatted.links, log)
    host, port = host_and_port(formatted.links.control)
    server = await asyncio.start_server(partial(_take_orders, proxy), host, port, limit=MOST_OF_A_LINE)
    async with server:
        proxy.start()
        listening()
        await over.wait()
        proxy.close()
        await asyncio.sleep(0)  # transports close in the next iteration of the loop


async def _take_orders(proxy: Proxy, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while line := await reader.readline():
            try:
                answer = proxy.obey(_decode(line))
            except msgspec.MsgspecError as error:
                answer = ProxyReply(f"this is no order: {error}")
            writer.write(msgspec.json.encode(answer) + b"\n")
            await writer.drain()
            if answer.error:
                break
    except (ConnectionError, ValueError):  # the client has disconnected, or its line is too long
        pass
    finally:
        writer.close()


def run_links(formatted: FormattedCluster, channel: ReportChannel, log: Callable[[str], None]) -> int:
    """Run the proxy until SIGTERM, and return its exit code. Call this function once, in a separate process."""

    async def main() -> None:
        over = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, over.set)
        await _serve(formatted, over, lambda: channel.tell(NodeReport("listening", LINKS)), log)

    assert formatted.links is not None, "only a cluster with proxied links has a proxy"
    with closing(HeldPorts()) as held:
        claim_ports(formatted, held)
        share_ports(formatted.links.endpoints, held)  # the proxy does not listen for a dead node
        return _run(formatted, main, channel, log)


def _run(
    formatted: FormattedCluster,
    main: Callable[[], Coroutine[Any, Any, None]],
    channel: ReportChannel,
    log: Callable[[str], None],
) -> int:
    log("the proxy of the links starts")
    try:
        with asyncio.Runner(loop_factory=loop_factory()) as runner:
            runner.run(main())
    except OSError as error:
        advice = ": stop what listens there, or choose another data directory" * (error.errno == errno.EADDRINUSE)
        sentence = f"the proxy of the links cannot start: {error.strerror or error}{advice}."
        log(sentence)
        taken = formatted.links.control if formatted.links is not None and error.errno == errno.EADDRINUSE else ""
        channel.tell(NodeReport("failed", LINKS, sentence, taken=taken))
        return 1
    log("the proxy of the links ends")
    return 0


class LinkThread:
    """The proxy as a thread of this process. The constructor returns when it listens, or raises ClusterRefused."""

    def __init__(self, formatted: FormattedCluster) -> None:
        self._formatted = formatted
        self._reports: SimpleQueue[NodeReport] = SimpleQueue()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._finished: asyncio.Event | None = None
        self._thread = threading.Thread(target=self._live, name="barnabas links", daemon=True)
        self._thread.start()
        told = self._reports.get()
        if told.kind == "failed":
            self._thread.join()
            raise PortsTaken(told.text) if told.taken else ClusterRefused(told.text)

    @property
    def alive(self) -> bool:
        return self._thread.is_alive()

    def tell(self, report: NodeReport) -> None:
        self._reports.put(report)

    def close(self) -> None:
        """End the proxy, and return when its thread has ended."""
        if self._loop is not None and self._finished is not None:
            with suppress(RuntimeError):  # the loop has ended already
                self._loop.call_soon_threadsafe(self._finished.set)
        self._thread.join()

    def _live(self) -> None:
        with closing(RotatingLog(self._formatted.directory / LINKS_LOG)) as log:

            def say(sentence: str) -> None:
                log.write(stamped(sentence))

            async def main() -> None:
                self._finished = asyncio.Event()
                self._loop = asyncio.get_running_loop()
                await _serve(self._formatted, self._finished, lambda: self.tell(NodeReport("listening", LINKS)), say)

            _run(self._formatted, main, self, say)
