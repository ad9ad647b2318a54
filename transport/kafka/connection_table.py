"""The connections of one listener: how many there may be, whose turn it is, and when one is closed."""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Callable

from .client_session import ClientSession
from .connection import Connection
from .event_loop import Transport
from .limits import SILENT_S
from .listener_state import ListenerState

LINES = 10
"""The number of closed connections that are logged between two sweeps, so that unknown clients cannot fill the disk."""

_ABORTED = ("over_budget", "refused", "stuck", "unreadable")  # these connections get no more responses


class ConnectionTable:
    """All connections, until their transports and their last requests have ended. At most `most` have a transport."""

    def __init__(self, state: ListenerState, most: int) -> None:
        self._state = state  # what all connections of the listener share
        self._most = most
        self.by_route: dict[str, Connection] = {}
        self.turns: deque[Connection] = deque()  # connections with work for the dispatcher, each at most once
        self.silent: dict[Connection, None] = {}  # connections that have never sent a request, the oldest first
        self.replying: dict[Connection, None] = {}  # connections with responses that leave at the end of this turn
        self._open: set[Connection] = set()
        self._log_lines_left = LINES

    def share_limit(self, other: ConnectionTable) -> None:
        """Count the connections of both tables together. Call this before the first `accept`."""
        self._open, self.silent = other._open, other.silent

    def accept(self, transport: Transport, session: ClientSession) -> Connection:
        """Return the connection of a new client. It is closed at once if there are too many."""
        connection = Connection(transport, session, self._state, self)
        self._state.counters.accepted += 1
        if len(self._open) >= self._most and not self._makes_room():
            self.cut(connection, "refused", f"there are {self._most} already, see max.connections")
        else:
            self.by_route[session.route] = connection
            self.silent[connection] = None
            self._open.add(connection)
        return connection

    def _makes_room(self) -> bool:
        """Close the oldest connection that has never sent a request, because normal clients send one at once. Returns
        False if there is none.
        """
        oldest = next(iter(self.silent), None)
        if oldest is None or self._state.now - oldest.active < SILENT_S:
            return False
        del self.silent[oldest]
        self.cut(oldest, "idle", "the client never sent a request, and other clients need the connection")
        oldest.close(abort=True)
        return True

    def lost(self, connection: Connection) -> None:
        """Give the place of a connection to other clients, because its transport has ended."""
        self.silent.pop(connection, None)
        self._open.discard(connection)

    def flush(self) -> None:
        """Send the responses of this turn."""
        replying, self.replying = self.replying, {}
        for connection in replying:
            self.guarded(connection, connection.flush)

    # --- Closing ---

    def cut(self, connection: Connection, count: str, why: str) -> None:
        """Close a connection, and count and log the first reason. `count` is a field of `ListenerCounters`."""
        if not connection.cut:
            connection.cut = True
            counters = self._state.counters
            setattr(counters, count, getattr(counters, count) + 1)
            self._log_lines_left -= 1
            if self._log_lines_left > 0:
                self._state.log(f"a Kafka client's connection was closed ({count}): {why}")
            elif self._log_lines_left == 0:
                self._state.log(f"more connections of Kafka clients are being closed; so far: {counters}")
        connection.close(abort=count in _ABORTED)

    def guarded(self, connection: Connection, action: Callable[[], None]) -> None:
        """Run code that concerns one connection. An exception ends only this connection."""
        try:
            action()
        except Exception:  # noqa: BLE001  # no client may cost more than its connection
            self.failed(connection)

    def failed(self, connection: Connection) -> None:
        """End a connection after the exception that is being handled."""
        self._state.log(f"{connection.session.route}: {traceback.format_exc().rstrip()}")
        connection.close(abort=True)
        self.cut(connection, "failed", "its bytes could not be read or written")

    def sweep(self, now: float) -> None:
        """Close the connections that are idle or stuck at this time, and allow new lines in the log."""
        self._log_lines_left = LINES
        limits = self._state.limits
        idle, stuck = limits.connections_max_idle_ms / 1000, limits.stuck_ms / 1000
        for connection in [*self.by_route.values()]:
            quiet = now - connection.active
            if connection.lost:
                if quiet > idle:
                    connection.give_up()
            elif quiet > stuck and connection.amid and not connection.blocked:
                self.cut(connection, "stuck", f"no progress for {quiet:.0f} s")
            elif quiet > idle and not connection.exchanges:
                self.cut(connection, "idle", f"no request for {quiet:.0f} s")
                if connection.blocked:
                    # The client has not read its responses either, so the rest of them would never leave.
                    connection.close(abort=True)
