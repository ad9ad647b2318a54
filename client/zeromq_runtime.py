"""The runtime of a client of a real cluster: a thread with an event loop, sockets and one actor.

The thread is a daemon, so a program ends even if it does not close its producer; then records that still wait in a
batch are lost. The thread does not listen on a port. It monitors the connections to all brokers that it contacts, so
that the actor learns at once when a broker dies. It also subscribes to the metadata broadcasts in the actor's
`LeadershipCache`.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from math import inf
from random import Random

from ..actors.clients.leadership_cache import LeadershipCache
from ..actors.kernel import Actor, Incarnation, Message
from ..actors.messages.leadership import TOPIC_LEADERSHIP
from ..actors.node import Node
from ..storage.disk.memory import MemoryDisk
from ..transport.clock import monotonic, now_and_application_wall
from ..transport.codec import AnotherVersion
from ..transport.node_loop import CLIENT, Ending, NodeLoop
from ..transport.zmq_sockets.handshakes import Refusal
from .access import Access, refusal_sentence
from .errors import BarnabasError, ForkedClient
from .internals.descriptor_shares import DescriptorShare
from .internals.fork_guard import forks
from .internals.green_threads import refuse_green_threads

REFUSED_PATIENCE = 1.0  # seconds for which an impatient client waits for another node to accept it


class ZeroMqRuntime:
    """Runs the actor of one client in a thread with sockets. If anything but `close` ends the thread, the thread calls
    `on_failure` with a sentence.
    """

    def __init__(self, on_failure: Callable[[str], None] = lambda sentence: None, access: Access | None = None) -> None:
        self._access = access or Access("")
        self._refusals: dict[str, str] = {}  # a sentence for each endpoint that refuses this client
        self._on_failure = on_failure
        self._forks = forks()
        self._node_loop: NodeLoop | None = None
        self._thread: threading.Thread | None = None
        self._leadership: LeadershipCache | None = None
        self._followed: list[str] = []  # the endpoints of the metadata broadcasts that this client is subscribed to
        self._failure = ""
        self._refused_at = inf  # the time of the first refusal

    def start(self, make: Callable[[], Actor]) -> None:
        """Create the actor, and start to run it in a thread. Raises BarnabasError if descriptors are lacking."""
        assert self._node_loop is None, "a runtime starts once"
        refuse_green_threads("a client of Barnabas")
        actor = make()
        leadership = getattr(actor, "leadership", None)
        self._leadership = leadership if isinstance(leadership, LeadershipCache) else None
        random = Random()
        node = Node(CLIENT, Incarnation(random.getrandbits(62) | 1), MemoryDisk(random), random, {CLIENT: actor})
        share = DescriptorShare(secure=self._access.keys is not None)
        frugal = share.context is not None
        self._node_loop = NodeLoop(
            node,
            topics={TOPIC_LEADERSHIP: CLIENT},
            watch_all=not frugal,
            shared_context=share.context,
            clocks=now_and_application_wall,
            on_turn=None if frugal else self._follow,
            on_another_version=self._refused,
            on_redirected=self._redirected,
            on_refused=self._not_admitted,
            keys=self._access.keys,
        )
        self._thread = threading.Thread(
            target=self._run, args=(self._node_loop, share), name=f"barnabas {type(actor).__name__}", daemon=True
        )
        self._thread.start()

    def tell(self, message: Message) -> None:
        """Send a command to the actor. Raises ForkedClient, or BarnabasError if an unexpected error has ended the
        thread.
        """
        if forks() != self._forks:
            raise ForkedClient("this client was made before a fork: make a new one in the child process")
        if self._failure:
            raise BarnabasError(self._failure)
        assert self._node_loop is not None, "the runtime was started"
        self._node_loop.tell(CLIENT, message)

    def close(self) -> None:
        """End the thread, and wait until it has ended. If a callback calls this in the thread itself, the thread ends
        soon after.
        """
        if forks() != self._forks or self._node_loop is None or self._thread is None:
            return
        self._node_loop.close()
        if self._thread is not threading.current_thread():
            self._thread.join()

    def _follow(self, node_loop: NodeLoop) -> None:
        if self._leadership is None or self._leadership.broadcasts == self._followed:
            return
        broadcasts = list(self._leadership.broadcasts)
        for endpoint in self._followed:
            if endpoint not in broadcasts:
                node_loop.unsubscribe(endpoint)
        for endpoint in broadcasts:
            node_loop.subscribe(endpoint)
        self._followed = broadcasts

    def _redirected(self, endpoint: str, native: str) -> None:
        if self._leadership is not None:
            self._leadership.why_silent = (
                f"{endpoint} is a port for Kafka clients; this client needs {native}, and no broker answers there"
            )

    def _not_admitted(self, endpoint: str, refusal: Refusal | None) -> None:
        if refusal is None:
            self._refusals.pop(endpoint, None)
        else:
            self._refusals[endpoint] = refusal_sentence(self._access, endpoint, refusal)
        if self._leadership is not None:
            self._leadership.why_silent = next(iter(self._refusals.values()), "")
            if self._access.impatient and not self._leadership.answered and refusal not in (None, Refusal.NOT_LOADED):
                self._give_up(self._refusals[endpoint])

    def _give_up(self, sentence: str) -> None:
        self._refused_at = min(self._refused_at, monotonic())
        if monotonic() - self._refused_at >= REFUSED_PATIENCE and self._node_loop is not None:
            self._failure = sentence
            self._node_loop.close()

    def _refused(self, place: str, error: AnotherVersion) -> None:
        if self._leadership is not None:
            self._leadership.why_silent = (
                f"this client cannot talk to the node at {place}: {error}. Install the same version"
            )

    def _run(self, node_loop: NodeLoop, share: DescriptorShare) -> None:
        try:
            ended = node_loop.run()
        except BaseException as error:  # for example, no file descriptor is left for the event loop
            self._fail(f"{type(error).__name__}: {error}")
            raise
        finally:
            share.release()
        if ended.how is not Ending.CLOSED:
            self._fail(ended.reason)
        elif self._failure:
            self._on_failure(self._failure)

    def _fail(self, reason: str) -> None:
        self._failure = f"this client has failed: {reason}"
        self._on_failure(self._failure)
