"""Closes the connections of Kafka clients while the loop of a node is blocked, usually in a write or a read.

The controller fences such a broker after its session. But a Kafka client looks for the new leader only when its request
fails, and it would wait a minute for the answer. The loop cannot tell it, so another thread closes the connection.
"""

import os
import socket
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress

LOOK_S = 1.0


@contextmanager
def watching_loop(
    last_input: Callable[[], int | None], ports: Collection[int], session_ms: int, log: Callable[[str], None]
) -> Iterator[None]:
    """Watch a loop from another thread, if the node has Kafka ports. `last_input` returns None if no loop runs.

    The thread counts its looks, and not seconds. A pause of the whole process is then a single look.
    """
    patience = max(3, session_ms // 1000) + 1  # after the session, so that clients find the new leader at once
    over = threading.Event()

    def watch() -> None:
        seen, blocked = last_input(), 0
        while not over.wait(LOOK_S):
            before, seen = seen, last_input()
            blocked = blocked + 1 if seen == before and seen is not None else 0
            if blocked == patience and (count := _shut_down_connections(ports)):  # the log may be on the same disk
                log(
                    f"the node has been blocked for {blocked} s, probably by its disk: closed {count} Kafka connections"
                )

    if ports:
        threading.Thread(target=watch, name="blocked loop", daemon=True).start()
    try:
        yield
    finally:
        over.set()


def _shut_down_connections(ports: Collection[int]) -> int:
    """Shut down the connections that this process has accepted at these ports. Their descriptors stay open, so the loop
    later finds closed connections, and nothing else.
    """
    count = 0
    with suppress(OSError):
        for name in os.listdir("/dev/fd"):
            with suppress(OSError):  # it is no socket, or has just been closed
                count += _shut_down(int(name), ports)
    return count


def _shut_down(descriptor: int, ports: Collection[int]) -> bool:
    copy = os.dup(descriptor)  # if the loop goes on now, the number may soon belong to another file
    try:
        connection = socket.socket(fileno=copy)
    except OSError:
        os.close(copy)
        raise
    with connection:
        if connection.family not in (socket.AF_INET, socket.AF_INET6) or connection.getsockname()[1] not in ports:
            return False
        connection.getpeername()  # raises for the listening socket, which must stay
        connection.shutdown(socket.SHUT_RDWR)
        return True
