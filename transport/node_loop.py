"""The event loop of a node: it gives the node messages, timers and results, and does what the node requests.

A node does no I/O itself, so this loop does all of it. The loop is an asyncio event loop that works in turns. In each
turn it

- gives the node a few messages: at most 64, and for at most 5 ms
- lets expired timers fire
- carries out the effects of each input immediately: it sends messages and starts jobs
- tells the node that the turn is over, so that a leader answers each follower once for all messages of the turn
- at the end looks at the sockets again, starts a flush if there are unflushed writes, and sets one alarm for the next
  timer.

Flushes run in one other thread, and jobs in a few others. Their results return as inputs for the node.

The loop ends in one of two ways:

- Gracefully, after `close` or when the node asks for it: the loop completes a last flush, sends the messages that
  waited for this flush, and closes everything.
- Like a crash, after a disk error or any exception in a handler: the loop closes everything at once, and writes and
  sends nothing more. All protocols tolerate crashes.

The code catches no exceptions on the way. asyncio passes every exception of a callback to `_escaped`, so no exception
is lost.

A message that must wait for a flush leaves the node only after `synced`. The loop sends all messages of one input
before it gives the node the next input.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import traceback
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from math import inf
from typing import TYPE_CHECKING, NamedTuple, Protocol, cast

from ..actors.kernel import Address, Event, Incarnation, Message, Millis
from ..actors.messages.envelope import Envelope
from ..actors.node import Node
from ..storage.disk.interface import Flushable, Generation, JobId, StorageError
from .background_work import BackgroundWork
from .clock import monotonic, monotonic_ns, now_and_wall
from .codec import AnotherVersion, ProtocolError
from .zmq_sockets.handshakes import Refusal
from .zmq_sockets.options import SharedContext
from .zmq_sockets.send_budget import Counters
from .zmq_sockets.sockets import Sockets

if TYPE_CHECKING:  # only secure clusters load them
    from .zmq_sockets.admission import Doorkeeper
    from .zmq_sockets.curve import CurveKeys

TURN_MESSAGES = 64
TURN_SECONDS = 0.005
SLOW_SECONDS = 0.020
EARLY_MS = 100  # an alarm that is so early is set again, because it would wake an idle node for nothing
# After a graceful end, ZeroMQ may still have the last replies, and needs this time to pass them to the kernel.
LINGER_MS = 100

CLIENT = "client"
"""The endpoint of a node that does not listen on any port."""


class Ending(Enum):
    """The reasons for the end of a node's loop."""

    CLOSED = "closed"  # `close` was called
    STOPPED = "stopped"  # the node asked for it
    STORAGE = "storage"  # the disk has failed
    BUG = "bug"  # a handler raised an unexpected exception


class ClientListener(Protocol):
    """A second source of requests for the node, besides the ZeroMQ sockets: the listener for Kafka clients. Its
    requests have their own routes, and it gets the replies to them.
    """

    routes: str
    """The prefix of all routes of this listener."""

    async def bind(self, loop: asyncio.AbstractEventLoop, ready: Callable[[], None]) -> None:
        """Open the port, before any actor starts. The listener calls `ready` when `pending` becomes true. Raises
        TransportError.
        """
        ...

    @property
    def pending(self) -> bool:
        """Whether `step` has something to do."""
        ...

    def step(self, node: Node, now: Millis, wall: Millis) -> str:
        """Do one piece of work, with at most one input for the node. Return a word that describes the work, for the
        report if it was slow.
        """
        ...

    def reply(self, to: str, envelope: Envelope) -> None:
        """Take an actor's reply to one of this listener's routes. This method must not call the node."""
        ...

    def turned(self) -> None:
        """Called at the end of each turn."""
        ...

    def peer_dropped(self, endpoint: str) -> None:
        """Called when the connection to a watched peer has dropped. The peer may still be alive."""
        ...

    def peer_back(self, endpoint: str) -> None:
        """Called when the connection to a watched peer works again."""
        ...

    async def drain(self, seconds: float) -> None:
        """Before a graceful end, wait up to so many seconds until all replies are sent."""
        ...

    def close(self) -> None:
        """Close the port and all connections."""
        ...


GRACEFUL = (Ending.CLOSED, Ending.STOPPED)


MOST_REFUSALS = 100
"""The most peers that are reported for another release or an undecodable message. More could fill the disk."""

UNDECODABLE_FILE = "BARNABAS_UNDECODABLE"
"""If this environment variable names a file, reports of undecodable messages are also appended to that file."""


class Ended(NamedTuple):
    """Why a node's loop ended, with a sentence for people."""

    how: Ending
    reason: str


def _nothing(*_: object) -> None:
    """Do nothing. This is the default of all callbacks."""


def _to_stderr(text: str) -> None:
    sys.stderr.write(text + "\n")


class NodeLoop:
    """Runs the node of one process. Call `run` or `serve` once. Any thread may call `tell` and `close` at any time.

    node                 the node, or a function that creates it. The function gets the node's endpoint with its real
                         port, or `CLIENT`
    disk                 the node's disk, if it is not `node.disk`; it is closed at the end
    bind                 the endpoint of the ROUTER socket for requests; None for clients, which do not listen
    broadcast            the endpoint of the PUB socket; None if this node publishes nothing
    subscribe            PUB endpoints to subscribe to; `subscribe()` adds more
    topics               broadcast topic -> the actor that gets its messages
    dial                 endpoint -> the address to connect to instead, for a proxy in between
    watch                endpoints of peers whose death must be detected; `watch()` adds more
    watch_all            detect the death of every peer that this node sends requests to
    shared_context       a ZeroMQ context that the caller ends. Descriptors are scarce then, so uvloop is not used
    keys                 the keys for a secure cluster; None if the cluster is not secure
    doorkeeper           knows the keys of users, and gets refused handshakes; needed for `bind` with `keys`
    listener             the listener for Kafka clients
    clocks               reads the monotonic clock and the wall clock for each input
    on_turn              called on the loop after each turn. It can read what the actors have learned, and subscribe or
                         watch
    on_slow              called when a handler was slow, with its input and the seconds that it took
    on_flushed           called with the seconds that a flush took
    on_another_version   called when a peer runs another release, with its endpoint and the error; by default this is
                         logged
    on_redirected        called when an endpoint is a Kafka port, with the endpoint and the one that replaces it
    on_refused           called when a peer refuses a handshake, with its endpoint and the reason, and with None when it
                         accepts one again; by default each reason is logged once
    log                  writes text for people, such as tracebacks
    signals              signal number -> function to call on the loop; only if `run` is called in the main thread
    """

    def __init__(
        self,
        node: Node | Callable[[str], Node],
        *,
        disk: Flushable | None = None,
        bind: str | None = None,
        broadcast: str | None = None,
        subscribe: Sequence[str] = (),
        topics: Mapping[str, str] | None = None,
        watch: Sequence[str] = (),
        watch_all: bool = False,
        shared_context: SharedContext | None = None,
        insecure: bool = False,
        dial: Mapping[str, str] | None = None,
        keys: CurveKeys | None = None,
        doorkeeper: Doorkeeper | None = None,
        listener: ClientListener | None = None,
        clocks: Callable[[], tuple[Millis, Millis]] = now_and_wall,
        on_start: Callable[[NodeLoop], None] = _nothing,
        on_event: Callable[[Address, Event], None] = _nothing,
        on_turn: Callable[[NodeLoop], None] | None = None,
        on_slow: Callable[[str, float], None] = _nothing,
        on_stop: Callable[[Ended], None] = _nothing,
        on_another_version: Callable[[str, AnotherVersion], None] | None = None,
        on_redirected: Callable[[str, str], None] = _nothing,
        on_refused: Callable[[str, Refusal | None], None] | None = None,
        log: Callable[[str], None] = _to_stderr,
        signals: Mapping[int, Callable[[], None]] | None = None,
        on_flushed: Callable[[float], None] | None = None,
    ) -> None:
        self.endpoint = ""  # set before `on_start` is called
        self.broadcast_endpoint: str | None = None
        self.ended: Ended | None = None
        self._make_node = (lambda _: node) if isinstance(node, Node) else node
        self._disk = disk
        self._bind = bind
        self._broadcast = broadcast
        self._first_subscriptions = tuple(subscribe)
        self._topics = dict(topics or {})
        self._first_watched = tuple(watch)
        self._watch_all = watch_all
        self._shared_context = shared_context
        self._insecure = insecure
        self._dial = dict(dial or {})
        self._keys = keys
        self._doorkeeper = doorkeeper
        self._listener = listener
        self._clocks = clocks
        self._on_start = on_start
        self._on_event = on_event
        self._on_turn = on_turn
        self._on_slow = on_slow
        self._on_flushed = on_flushed
        self._on_stop = on_stop
        self._on_another_version = on_another_version or self._log_another_version
        self._on_redirected = on_redirected
        self._on_refused = on_refused or self._log_refusal
        self._refused: set[tuple[str, str]] = (
            set()
        )  # endpoints with the versions or refusals that were already reported
        self._undecodable: set[str] = set()  # origins that were already reported
        self._log = log
        self._signals = dict(signals or {})
        self._posted: deque[tuple[str, Message]] = deque()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._woken = True  # a call of `_listen` is scheduled, and will see everything in `_posted`
        self._finished: asyncio.Future[None] | None = None
        self._node: Node | None = None
        self._sockets: Sockets | None = None
        self._background: BackgroundWork | None = None
        self._scheduled = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = inf

    # --- Any thread may call these ---

    def tell(self, actor: str, message: Message) -> None:
        """Send a message to one of the node's actors. Messages keep their order. The call does not wait; after the end
        the message is dropped.
        """
        self._posted.append((actor, message))
        if not self._woken:
            self._woken = True
            self._post(self._listen)

    def close(self, reason: str = "it was closed") -> None:
        """End the loop gracefully. `run` or `serve` returns when this is done."""
        if self._loop is None:
            self._finish(Ended(Ending.CLOSED, reason))
        else:
            self._post(partial(self._finish, Ended(Ending.CLOSED, reason)))

    # --- Only for the loop's thread ---

    def subscribe(self, endpoint: str) -> None:
        """Subscribe to the broadcasts of one more endpoint. A second call does nothing."""
        self._open_sockets.subscribe(endpoint)

    def unsubscribe(self, endpoint: str) -> None:
        """End the subscription to an endpoint."""
        self._open_sockets.unsubscribe(endpoint)

    def watch(self, endpoint: str) -> None:
        """Keep a connection to a peer, and send `PeerGone` to all actors when the peer has died. A second call does
        nothing.
        """
        if endpoint not in (self.endpoint, self.node.endpoint):
            self._open_sockets.watch(endpoint)

    def unwatch(self, endpoint: str) -> None:
        """Stop watching a peer."""
        self._open_sockets.unwatch(endpoint)

    @property
    def node(self) -> Node:
        """The node. Only available from `on_start` on."""
        assert self._node is not None, "the node loop was started"
        return self._node

    @property
    def last_input_at(self) -> Millis | None:
        """When the node got its last input; None before its start and after its end. Any thread may read this."""
        return None if self._node is None or self.ended is not None else self._node.now

    @property
    def counters(self) -> Counters:
        """The counters of sent, received and dropped messages."""
        return self._open_sockets.counters

    # --- Running ---

    def run(self) -> Ended:
        """Run the node until its end, in a new event loop (uvloop's, if it is installed). Raises TransportError."""
        with asyncio.Runner(loop_factory=loop_factory() if self._shared_context is None else PlainLoop) as runner:
            return runner.run(self.serve())

    async def serve(self) -> Ended:
        """Run the node until its end, in the current event loop. Raises TransportError before any actor starts."""
        assert self._loop is None, "a node loop runs once"
        loop = self._loop = asyncio.get_running_loop()
        before = loop.get_exception_handler()
        loop.set_exception_handler(self._escaped)
        over = self._finished = loop.create_future()
        self._sockets = Sockets(
            loop,
            self,
            self._topics,
            watch_all=self._watch_all,
            insecure=self._insecure,
            dial=self._dial,
            shared_context=self._shared_context,
            keys=self._keys,
            doorkeeper=self._doorkeeper,
        )
        try:
            if self.ended is None:
                self._listen_at(self._sockets)
                if self._listener is not None:
                    await self._listener.bind(loop, self.ready)
                for number, action in self._signals.items():
                    loop.add_signal_handler(number, action)
                loop.call_soon(self._begin)
                await over
            assert self.ended is not None, "a node loop that has ended has a reason"
            if self._listener is not None and self.ended.how in GRACEFUL:
                await self._listener.drain(LINGER_MS / 1000)
            return self.ended
        finally:
            self._close()
            if self.ended is not None:
                self._on_stop(self.ended)  # while a repeated SIGTERM still cannot end the process
            for number in self._signals:
                loop.remove_signal_handler(number)
            loop.set_exception_handler(before)

    def _listen_at(self, sockets: Sockets) -> None:
        """Bind the sockets before the actors start, so that other nodes can reach the actors as soon as
        they know them.
        """
        self.endpoint = CLIENT if self._bind is None else sockets.bind(self._bind)
        if self._broadcast is not None:
            self.broadcast_endpoint = sockets.bind_broadcast(self._broadcast)

    def _begin(self) -> None:
        node = self._node = self._make_node(self.endpoint)
        # every disk has the methods for flushing; the type of `node.disk` hides them from actors
        disk = self._disk or cast(Flushable, node.disk)
        self._background = BackgroundWork(disk, self._post, self._synced, self._job_done, self._on_flushed)
        for endpoint in self._first_subscriptions:
            self.subscribe(endpoint)
        for endpoint in self._first_watched:
            self.watch(endpoint)
        self._on_start(self)
        node.start(*self._clocks())
        self._carry_out(node)
        self._listen()
        self._turn()

    # --- Turns ---

    def ready(self) -> None:
        """Schedule a turn, because there is something to receive. It takes the inputs of all sockets together."""
        if not self._scheduled and self._loop is not None:
            self._scheduled = True
            self._loop.call_soon(self._turn)

    def _listen(self) -> None:
        self._woken = False  # reset this first, so that a message that is added from now on schedules `_listen` again
        if self._posted:
            self.ready()

    def _turn(self) -> None:
        self._scheduled = False
        node, sockets, ended = self._node, self._sockets, self.ended
        if node is None or sockets is None or ended:
            return
        began = at = monotonic()
        listener = self._listener
        for _ in range(TURN_MESSAGES):
            idle = True
            if self._posted:
                actor, message = self._posted.popleft()
                node.tell(actor, message, *self._clocks())
                at, idle = self._handled(node, at, message), False
            if listener is not None and listener.pending and not self.ended:
                at, idle = self._handled(node, at, listener.step(node, *self._clocks())), False
            if (sockets.readable or (idle and sockets.touched and sockets.settle())) and not self.ended:
                idle = False
                if received := sockets.receive():
                    envelope, origin, caller = received
                    now, wall = self._clocks()
                    node.deliver(envelope, origin, now, wall, caller)
                    at = self._handled(node, at, envelope.body)
            if idle or self.ended or at - began > TURN_SECONDS:
                break
        deadline = node.deadline
        if deadline is not None and not self.ended and deadline <= monotonic_ns() // 1_000_000:
            node.advance(*self._clocks())
            at = self._handled(node, at, "timers")
        self._settle(node, sockets, at)

    def _settle(self, node: Node, sockets: Sockets, at: float) -> None:
        """Finish a turn: tell the node and `on_turn`, check the sockets again, start a flush, and set the alarm."""
        node.end_turn()
        if node.has_effects:
            self._handled(node, at, "the end of a turn")
        listener = self._listener
        if listener is not None:
            listener.turned()  # first, because `on_turn` may report that the port is open
        if self._on_turn is not None and self.ended is None:
            self._on_turn(self)
        if sockets.touched:
            sockets.settle()
        if sockets.readable or self._posted or (listener is not None and listener.pending):
            self.ready()
        if self._background is not None and self._background.flush():
            node.flush_began(Millis(monotonic_ns() // 1_000_000))
        deadline = node.deadline
        if deadline is not None and not self._timer_at <= deadline < self._timer_at + EARLY_MS:
            self._set_alarm(deadline)

    def _carry_out(self, node: Node) -> None:
        effects = node.flush()
        assert self._sockets is not None and self._background is not None, (
            "sockets and background threads exist before the node starts"
        )
        for actor, event in effects.events:
            self._on_event(actor, event)
        listener = self._listener
        for to, envelope in effects.outgoing:
            if listener is not None and to.startswith(listener.routes):
                listener.reply(to, envelope)
            else:
                self._sockets.send(to, envelope)
        for topic, envelope in effects.published:
            self._sockets.publish(topic, envelope)
        for job_id, job in effects.jobs:
            self._background.submit(job_id, job)
        if effects.stop is not None:
            self._finish(Ended(Ending.STOPPED, effects.stop))

    def _input(self, what: str, give: Callable[[Millis, Millis], None]) -> None:
        """Give the node an input that is not a message or a timer. It joins the next turn if one is scheduled."""
        node, sockets = self._node, self._sockets
        if node is None or sockets is None or self._finished is None or self._finished.done():
            return
        began = monotonic()
        give(*self._clocks())
        at = self._handled(node, began, what)
        if not self._scheduled or self.ended is not None:
            self._settle(node, sockets, at)

    def _handled(self, node: Node, began: float, what: object) -> float:
        """Carry out the effects of an input, and report it if it was slow. Return the time."""
        if node.has_effects:
            self._carry_out(node)
        now = monotonic()
        if now - began > SLOW_SECONDS:
            self._on_slow(what if isinstance(what, str) else type(what).__name__, now - began)
        return now

    # --- Timers ---

    def _set_alarm(self, deadline: Millis) -> None:
        """Set one alarm for the next timer. The alarm is never late. If a timer is cancelled, the old alarm stays
        unless it is `EARLY_MS` too early.
        """
        if self._loop is None or self.ended is not None:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = deadline
        # Round up: uvloop counts whole milliseconds, and an alarm that is early would be set again and again.
        delay = (deadline - monotonic_ns() // 1_000_000) / 1000
        self._timer = self._loop.call_later(max(0.0, delay), self._ring)

    def _ring(self) -> None:
        self._timer, self._timer_at = None, inf
        self._turn()

    # --- Results of other threads ---

    def _synced(self, generation: Generation) -> None:
        self._input("synced", partial(self.node.synced, generation))
        self._finish_if_flushed()

    def _job_done(self, job_id: JobId, result: object, failure: str | None) -> None:
        if self.ended is None:
            self._input("a job's result", partial(self.node.job_done, job_id, result, failure))

    # --- Called by the sockets ---

    def peer_disconnected(self, endpoint: str) -> Callable[[], None]:
        """The connection to a watched peer has dropped. Return the function to call if the peer is dead."""
        if self._listener is not None:
            self._listener.peer_dropped(endpoint)
        return partial(self._peer_gone, endpoint)

    def peer_back(self, endpoint: str) -> None:
        """The connection to a watched peer works again."""
        if self._listener is not None:
            self._listener.peer_back(endpoint)
        if self._node is not None and self.ended is None:
            self._input("a peer's return", partial(self._node.peer_back, endpoint))

    def redirected(self, endpoint: str, native: str) -> None:
        """An endpoint has turned out to be a Kafka port."""
        self._on_redirected(endpoint, native)

    def refused_by(self, endpoint: str, refusal: Refusal | None) -> None:
        """A peer has refused a handshake, or accepts them again (None)."""
        self._on_refused(endpoint, refusal)

    def another_version(self, endpoint: str, error: AnotherVersion) -> None:
        """A peer runs another release. Report it once."""
        if (endpoint, error.version) not in self._refused and len(self._refused) < MOST_REFUSALS:
            self._refused.add((endpoint, error.version))
            self._on_another_version(endpoint or "a node or client that asked this one", error)

    def undecodable(self, origin: str, error: ProtocolError) -> None:
        """A message was dropped. Report the first one of each origin."""
        if origin in self._undecodable or len(self._undecodable) >= MOST_REFUSALS:
            return
        self._undecodable.add(origin)
        # The error may quote the peer's bytes, so it is shortened and escaped.
        report = f"{self.endpoint} dropped an undecodable message from {origin}: {str(error)[:200]!a}"
        self._log(report)
        if path := os.environ.get(UNDECODABLE_FILE):
            with contextlib.suppress(OSError), open(path, "a", encoding="utf-8") as file:  # the log has the report
                file.write(report + "\n")

    def route_gone(self, route: str) -> None:
        """The connection of a route has closed. The sockets may report this in the middle of a send, so the node gets
        it as a separate input later.
        """
        if self._loop is not None:
            self._loop.call_soon(self._route_gone, route)

    def _route_gone(self, route: str) -> None:
        if self.ended is None and self._node is not None:
            self._input("a connection's end", partial(self._node.route_gone, route))

    def _log_another_version(self, place: str, error: AnotherVersion) -> None:
        self._log(f"refused {place}: {error}. These releases speak different protocols.")

    def _log_refusal(self, endpoint: str, refusal: Refusal | None) -> None:
        if refusal is None or refusal is Refusal.NO_NODE:
            return  # a proxy also closes connections while its node is down
        if (endpoint, refusal.name) not in self._refused and len(self._refused) < MOST_REFUSALS:
            self._refused.add((endpoint, refusal.name))
            self._log(f"the node at {endpoint} {refusal.value}. All nodes need the same `secure` and the same secrets.")

    def _peer_gone(self, endpoint: str) -> None:
        if self.ended is None:
            self._input("a peer's death", partial(self.node.peer_gone, endpoint, Incarnation(0)))

    # --- The end ---

    def _finish(self, ended: Ended) -> None:
        """Begin a graceful end: from now on the node gets no inputs except the end of the last flush."""
        if self.ended is None:
            self.ended = ended
            if self._loop is not None:
                self._loop.call_soon(self._finish_if_flushed)

    def _finish_if_flushed(self) -> None:
        if self.ended is None or self._finished is None or self._finished.done():
            return
        if self._background is not None:
            self._background.flush()
        if self._background is None or not self._background.flushing:
            self._finished.set_result(None)

    def _escaped(self, loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        """End the loop after an exception in a callback, because the state of the node or its disk may be wrong."""
        error = context.get("exception")
        if not isinstance(error, Exception) or "handle" not in context:
            loop.default_exception_handler(context)
            return
        if isinstance(error, StorageError):
            self.ended = Ended(Ending.STORAGE, str(error))
        else:
            self._log("".join(traceback.format_exception(error)).rstrip())
            self.ended = Ended(Ending.BUG, f"{type(error).__name__}: {error}")
        if self._finished is not None and not self._finished.done():
            self._finished.set_result(None)

    def _close(self) -> None:
        graceful = self.ended is not None and self.ended.how in GRACEFUL
        if self._timer is not None:
            self._timer.cancel()
        if self._listener is not None:
            self._listener.close()
        if self._sockets is not None:
            self._sockets.close(LINGER_MS if graceful else 0)
        if self._background is not None:
            self._background.close(wait=graceful)

    def _post(self, action: Callable[[], None]) -> None:
        """Run a function on the event loop. Any thread may call this."""
        if self._loop is not None:
            with contextlib.suppress(RuntimeError):  # the loop is closed, so this is not needed any more
                self._loop.call_soon_threadsafe(action)

    @property
    def _open_sockets(self) -> Sockets:
        assert self._sockets is not None, "the node loop was started"
        return self._sockets


class PlainLoop(asyncio.SelectorEventLoop):
    """asyncio's own event loop, with a clock that no test replaces."""

    def time(self) -> float:
        return monotonic()


def loop_factory() -> Callable[[], asyncio.AbstractEventLoop]:
    """Return the function that creates event loops: uvloop's, if it is installed."""
    if find_spec("uvloop") is None:
        return PlainLoop
    factory: Callable[[], asyncio.AbstractEventLoop] = import_module("uvloop").new_event_loop
    return factory
