"""Gives each client its share of the program's file descriptors.

ZeroMQ aborts the whole program if it cannot open a descriptor while it starts a context. So a client is refused before
that can happen.

While descriptors are scarce, new clients are *frugal*. They share one ZeroMQ context, and have neither monitors of
their connections nor a subscription to the broadcasts. So they learn of new leaders only by asking.
"""

from __future__ import annotations

import os
import threading

from ...storage.disk.descriptors import descriptor_limit, raise_descriptor_limit
from ...transport.zmq_sockets.options import SharedContext, started_context
from ..errors import BarnabasError

# The descriptors of one client of three brokers.
FULL = 26
FRUGAL = 9
MONITORS = 6  # more for a frugal client of a secure cluster, which must notice refused handshakes

PROGRAM = 32  # clients leave so many descriptors to the rest of the program
SCARCE = 200  # with fewer free descriptors, a new client is frugal


class _ProcessShare:
    """The state that the clients of this process share."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.promised = 0  # the descriptors of all open clients, which open most of them later
        self.context: SharedContext | None = None  # None: there is no frugal client
        self.frugal_clients = 0

    def free(self, limit: int) -> int:
        """Return how many descriptors new clients may take."""
        try:
            used = len(os.listdir("/dev/fd"))
        except FileNotFoundError:
            used = 0
        except OSError:  # the listing needs a descriptor too
            used = limit
        return limit - max(used + PROGRAM // 2, self.promised + PROGRAM)


_program = _ProcessShare()
os.register_at_fork(after_in_child=_program.__init__)  # type: ignore[misc]


class DescriptorShare:
    """The share of one client. Raises BarnabasError if there is none. `context` is None unless the client is frugal."""

    def __init__(self, *, secure: bool = False) -> None:
        frugal = FRUGAL + MONITORS * secure
        with _program.lock:
            free = _program.free(descriptor_limit())
            if free < SCARCE:
                free = _program.free(raise_descriptor_limit())
            if free < frugal:
                raise BarnabasError(
                    f"this program may have {descriptor_limit()} file descriptors, and too few are left for another "
                    "client: close clients, or raise the limit with `ulimit -n`"
                )
            self.context = _shared_context() if free < SCARCE else None
            self._size = FULL if self.context is None else frugal
            _program.promised += self._size

    def release(self) -> None:
        """Give the share back, after the client has closed its sockets."""
        with _program.lock:
            _program.promised -= self._size
            if self.context is not None:
                _program.frugal_clients -= 1
                if not _program.frugal_clients:
                    _program.context = None
                    self.context.term()


def _shared_context() -> SharedContext:
    if _program.context is None:
        _program.context = started_context()
    _program.frugal_clients += 1
    return _program.context
