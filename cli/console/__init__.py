"""`console`: show the cluster in a browser. It is a client with the caller's rights, and joins no group."""

import argparse
import asyncio
import gc
from contextlib import closing, suppress
from importlib.util import find_spec

from ...client.arguments import as_whole
from ...client.errors import BarnabasError, NotAuthorized
from ..common.arguments import access_of, watching_access_of
from ..common.ending_signals import interrupt_on_ending_signals
from ..common.registry_options import registry_if_any
from .server import ConsoleServer
from .sources import Sources


def run_console(arguments: argparse.Namespace) -> int:
    port = as_whole("--port", arguments.port, 0, 65_535)
    try:
        access, watches = watching_access_of(arguments), True
    except NotAuthorized:
        access, watches = access_of(arguments), False
    if find_spec("jinja2") is None:
        raise BarnabasError("the console needs Jinja2: install Barnabas with its extra `console`")
    from .site import Site

    interrupt_on_ending_signals()
    with closing(Sources(access, registry_if_any(arguments), watches=watches)) as sources:
        server = ConsoleServer(Site(sources, writes=arguments.write).answer)
        server.bind(f"127.0.0.1:{port}")
        gc.freeze()
        gc.set_threshold(50_000)  # a search makes millions of tuples, and no cycles
        with suppress(KeyboardInterrupt):
            asyncio.run(_serve(server))
    return 0


async def _serve(server: ConsoleServer) -> None:
    with closing(server):
        await server.start()
        print(server.url, flush=True)
        await asyncio.Event().wait()
