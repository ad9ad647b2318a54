"""The base classes of actors, and the context that gives them access to time, network and disk.

An actor is a deterministic state machine. It gets inputs: a message, a timer that has fired, a completed flush, or the
result of a job. It then changes its own state, and asks its context for effects, such as sending a message. An actor
never waits, never reads a clock, and takes random numbers only from `ctx.random`. Each handler runs to its end before
the next one starts. For this reason the same classes run in three ways: as processes that communicate over ZeroMQ,
embedded in one process, and in a simulator that loses, delays and duplicates messages.

Addresses have the form `"<node>/<actor>"`. The node is an endpoint (`tcp://127.0.0.1:4711`, or `b1` in a simulation).
The sender of a *request* appears as `"@<route>/<actor>"`. The route is the connection on which the request arrived, not
a name that the sender has given. The receiver sends its answer to exactly this address. When the connection closes, the
route ends, and later answers to it are lost.

Messages may be lost, duplicated and reordered. The protocols handle this with retries, deduplication and sequence
numbers.
"""

from __future__ import annotations

from enum import Flag, auto
from random import Random
from typing import ClassVar, NewType, Protocol

import msgspec

from ..storage.disk.interface import Disk, Generation, JobId
from ..storage.disk.jobs import Job
from .controlled_time import ControlledTime
from .lateness import Lateness
from .levels import Levels

Address = NewType("Address", str)
Millis = NewType("Millis", int)
Incarnation = NewType("Incarnation", int)


def address(node: str, actor: str) -> Address:
    """Return the address of an actor on a node."""
    return Address(f"{node}/{actor}")


def node_of(of: Address) -> str:
    """Return the node of an address: an endpoint, or `@route`."""
    return of.rpartition("/")[0]


def actor_of(of: Address) -> str:
    """Return the name of the actor in an address."""
    return of.rpartition("/")[2]


class Sender(Flag):
    """The kinds of peer that may send a message over the network. A node may also send all that a client may."""

    LOCAL = 0  # no peer: the message never leaves its process
    CLIENT = auto()
    BROKER = auto()
    CONTROLLER = auto()
    NODE = BROKER | CONTROLLER


class Message(msgspec.Struct, frozen=True, array_like=True, tag=True):
    """Base class of all messages. New fields come last, with defaults (msgspec's rule for compatible changes).

    A message arrives from the network only if its own class, not a base class, sets `sent_by`.
    """

    sent_by: ClassVar[Sender] = Sender.LOCAL
    since_level: ClassVar[int] = 1  # only a peer that knows this cluster level can decode the message (`levels`)


class Payload:
    """Bytes that are sent as a separate frame beside the message, such as record batches. They are never copied or
    parsed.
    """

    __slots__ = ("data",)

    def __init__(self, data: bytes | bytearray | memoryview) -> None:
        self.data = data

    def __len__(self) -> int:
        return len(self.data)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Payload) and bytes(self.data) == bytes(other.data)

    def __hash__(self) -> int:
        return hash(bytes(self.data))

    def __repr__(self) -> str:
        return f"<{len(self.data)} B>"


class Timer(msgspec.Struct, frozen=True):
    """Base class of timers: small frozen structs, compared by value. Setting an equal timer again replaces it."""

    periodic: ClassVar[bool] = False


TICK_MS = 250
IDLE_TICK_MS = 2 * TICK_MS


def idle_interval_ms(interval_ms: int, most_ms: int = IDLE_TICK_MS) -> int:
    """Return the interval of a heartbeat while nothing changes: up to twice as long, if `most_ms` allows it."""
    return max(interval_ms, min(2 * interval_ms, most_ms, IDLE_TICK_MS))


class PeriodicTimer(Timer, frozen=True):
    """Base class of timers that run again and again in an idle cluster, and may fire after half of their delay.

    If the delay is a multiple of `IDLE_TICK_MS` or `TICK_MS`, the node shortens it until the timer fires at such
    multiples of the clock. So the idle nodes of a machine wake up together, twice a second. Waking up costs more than a
    heartbeat does.
    """

    periodic: ClassVar[bool] = True


class Event(msgspec.Struct, frozen=True, tag=True, kw_only=True):
    """Base class of events, which `events.py` lists. Every change of state emits an event with its cause."""

    cause: str

    def sentence(self) -> str:
        """Return the event as a sentence for people, without the cause."""
        raise NotImplementedError


class JobDone(msgspec.Struct, frozen=True):
    """A job has ended. `error` is None if it has succeeded; otherwise it is a sentence, and `result` has no meaning."""

    id: JobId
    job: Job
    result: object
    error: str | None = None


class Context(Protocol):
    """The environment of an actor. It is the same object during the actor's whole life, but may be used only while a
    handler runs.
    """

    @property
    def me(self) -> Address:
        """The actor's own address."""
        ...

    @property
    def incarnation(self) -> Incarnation:
        """A random number for the running process of this node, chosen at its start."""
        ...

    @property
    def now(self) -> Millis:
        """Monotonic time in milliseconds. Times of different nodes cannot be compared."""
        ...

    @property
    def wall(self) -> Millis:
        """The wall clock in milliseconds since 1970. Use it only for timestamps, because it may jump."""
        ...

    @property
    def lateness(self) -> Lateness:
        """How late the node's timers fire. Timeouts for silent peers grow with it."""
        ...

    @property
    def levels(self) -> Levels:
        """The cluster levels that this node and its peers know."""
        ...

    @property
    def random(self) -> Random:
        """The node's only source of random numbers."""
        ...

    @property
    def time(self) -> ControlledTime:
        """The time that a test has skipped, and whether it has frozen the timeouts."""
        ...

    @property
    def disk(self) -> Disk:
        """The node's data directory."""
        ...

    def send(self, to: Address, message: Message, after: Generation | None = None) -> None:
        """Send a message when `after` is durable (at once if it is None or already durable). If the node fails before,
        the message is lost.
        """
        ...

    def publish(self, topic: str, message: Message) -> None:
        """Broadcast a message to all subscribers of `topic`. Slow or disconnected ones miss it without notice."""
        ...

    def set_timer(self, timer: Timer, delay_ms: int) -> None:
        """Start a timer that fires once after the delay. Setting it again replaces it."""
        ...

    def cancel_timer(self, timer: Timer) -> None:
        """Cancel a timer. This has no effect if it is not set."""
        ...

    def submit(self, job: Job) -> JobId:
        """Run a pure function over immutable files in the background. `on_job` gets the result."""
        ...

    def emit(self, event: Event) -> None:
        """Report a change of state to observers. Nothing in the cluster reads events."""
        ...

    def stop(self, reason: str) -> None:
        """Ask for an orderly end of this node's process after this turn. The reason is a sentence for people."""
        ...


class Actor:
    """A deterministic state machine. `on_start` always recovers the state from the disk, since there is no other way to
    start.
    """

    def on_start(self, ctx: Context) -> None:
        """The node has just started. Of an earlier process, only the disk is left."""

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        """A message has arrived. Answers must go to `sender`."""

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        """A timer has fired. It is not set any more."""

    def on_synced(self, generation: Generation, ctx: Context) -> None:
        """Everything that was written up to `generation` is durable."""

    def on_job(self, done: JobDone, ctx: Context) -> None:
        """A job that this actor has submitted has ended."""

    def on_turn_end(self, ctx: Context) -> None:
        """The node has handled all inputs that arrived together. One message can now answer several of them."""
