"""Refuses to run where gevent or eventlet has replaced threads by greenlets: an event loop in one would block all."""

import _thread
from queue import SimpleQueue
from types import BuiltinFunctionType

from ..errors import BarnabasError


def refuse_green_threads(what: str, *, with_queues: bool = False) -> None:
    """Raise BarnabasError if threads are patched, or `with_queues` the queues between them. `what` needs them."""
    if isinstance(_thread.get_ident, BuiltinFunctionType) and (not with_queues or SimpleQueue.__module__ == "_queue"):
        return
    raise BarnabasError(
        f"{what} needs real threads, but gevent or eventlet has patched them: call "
        "`monkey.patch_all(thread=False, queue=False)`, or start your program with `barnabas run -- COMMAND` and use "
        "only Kafka clients in it"
    )
