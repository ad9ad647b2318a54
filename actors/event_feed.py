"""Keeps the newest events of a node in memory, for clients that watch the node from outside.

Each node writes its events to a file beside its data. A client on another machine cannot read this file, so each node
also has this actor. It gets every line that is written to the file, and sends new lines to its watchers. A request
waits until there is a new event, so watchers learn of it almost at once. Nothing in the cluster reads events: they only
serve observation.

After a start, the actor loads the end of the file. So a watcher also gets events from before its first request, and the
last events of a process that was killed. A watcher that already knows some of these lines must recognise them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from itertools import islice

from .kernel import Actor, Address, Context, Message, Timer
from .messages.event_feed import EventsFetched, FetchEvents

REMEMBERED = 1_000  # events in memory
AT_ONCE = 200  # events in one answer: about 80 KB
MAX_WAIT_MS = 30_000  # the request of a watcher that has vanished is forgotten after this time
MAX_WAITING = 100  # watchers with waiting requests; beyond this, requests are answered at once and repeated


class EventLogged(Message, frozen=True, tag="Noted"):
    """Local message: this line was written to the event file."""

    line: bytes


class EventFeedTimer(Timer, frozen=True):
    """A request for events has waited long enough."""

    sender: Address


class EventFeed(Actor):
    """The event feed of one node. `earlier` has the last lines of the event file at the start, the oldest first."""

    def __init__(self, earlier: Iterable[bytes] = ()) -> None:
        self._lines: deque[bytes] = deque(earlier, REMEMBERED)
        self._end = len(self._lines)  # the number of the next event
        self._waiting: dict[Address, FetchEvents] = {}  # the newest request of each watcher

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case EventLogged(line=line):
                self._lines.append(line)
                self._end += 1
                for watcher in [*self._waiting]:
                    self._answer(watcher, ctx)
            case FetchEvents():
                self._waiting[sender] = message
                wait = min(message.max_wait_ms, MAX_WAIT_MS)
                if self._after(message, ctx) < self._end - 1 or wait <= 0 or len(self._waiting) > MAX_WAITING:
                    self._answer(sender, ctx)
                else:
                    ctx.set_timer(EventFeedTimer(sender), wait)
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if isinstance(timer, EventFeedTimer) and timer.sender in self._waiting:
            self._answer(timer.sender, ctx)

    def _after(self, request: FetchEvents, ctx: Context) -> int:
        """Return the number of the last event that the watcher knows; -1: none."""
        known = request.life == ctx.incarnation and -1 <= request.after < self._end
        return request.after if known else -1

    def _answer(self, watcher: Address, ctx: Context) -> None:
        request = self._waiting.pop(watcher)
        ctx.cancel_timer(EventFeedTimer(watcher))
        oldest = self._end - len(self._lines)
        first = max(oldest, self._after(request, ctx) + 1)
        lines = list(islice(self._lines, first - oldest, first - oldest + AT_ONCE))
        ctx.send(watcher, EventsFetched(request.id, ctx.incarnation, first, lines))
