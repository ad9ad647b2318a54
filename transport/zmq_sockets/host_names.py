"""Looks up the host names in endpoints, again and again, without making the node wait.

ZeroMQ could connect to a name itself, but it asks the resolver in its only I/O thread at each attempt. A slow answer
for one stopped peer would halt the messages of all others. ZeroMQ also keeps a connection to an address that the name
has lost, and after a restart of containers that may be the address of another node.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress

from ..endpoints import host_and_port, host_name_in

KNOWN_SECONDS = 2.0  # between two look-ups of a name
UNKNOWN_SECONDS = 0.25  # the same, until the first one succeeds


class HostNames:
    """The addresses of the names in use. Each name has a thread. `changed` is called on the loop for a new address.

    A name keeps its address while look-ups fail, so a cluster outlives a failure of its name server.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, changed: Callable[[], None]) -> None:
        self._loop, self._changed = loop, changed
        self._addresses: dict[str, str] = {}
        self._ends: dict[str, threading.Event] = {}  # each ends the thread of a name

    def resolved(self, endpoint: str) -> str:
        """Return the endpoint with an IP address in place of a name, or "" while the address is unknown."""
        name = host_name_in(endpoint)
        if name is None:
            return endpoint
        if name not in self._ends:
            end = self._ends[name] = threading.Event()
            threading.Thread(target=self._follow, args=(name, end), name=f"look up {name}", daemon=True).start()
        return f"tcp://{self._addresses[name]}:{host_and_port(endpoint)[1]}" if name in self._addresses else ""

    def keep_only(self, endpoints: Iterable[str]) -> None:
        """Forget the names that these endpoints do not have."""
        if self._ends:
            for name in self._ends.keys() - set(map(host_name_in, endpoints)):
                self._ends.pop(name).set()
                self._addresses.pop(name, None)

    def _follow(self, name: str, end: threading.Event) -> None:
        address = None
        while not end.is_set():
            if (found := look_up(name)) and address not in found:
                address = found[0]
                with suppress(RuntimeError):  # the loop has closed
                    self._loop.call_soon_threadsafe(self._found, name, address, end)
            end.wait(UNKNOWN_SECONDS if address is None else KNOWN_SECONDS)

    def _found(self, name: str, address: str, end: threading.Event) -> None:
        if not end.is_set():
            self._addresses[name] = address
            self._changed()


def look_up(name: str) -> list[str]:
    """Return the addresses of a name, those of IPv4 first and those of IPv6 in brackets. This may take long."""
    try:
        found = [str(entry[4][0]) for entry in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)]
    except (OSError, UnicodeError):
        return []
    return [address for address in found if ":" not in address] + [f"[{each}]" for each in found if ":" in each]
