"""One simulated machine: its disk, its clocks, and its process, if one is running.

Times are in microseconds. Actors get milliseconds.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from random import Random
from typing import NamedTuple, Protocol

import msgspec

from ...actors.gate.gate import Caller, NativeGate
from ...actors.kernel import Actor, Incarnation, Millis
from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.envelope import Envelope
from ...actors.node import Node
from ...storage.disk.interface import Flushable, FlushTask
from ...transport.kafka.event_loop import Transport

Micros = int


class Boot(NamedTuple):
    """The data that a process gets when it starts."""

    name: str
    incarnation: Incarnation
    disk: Flushable
    random: Random


class Clock(msgspec.Struct):
    """The clocks of a host. `rate_ppm` changes the speed of the monotonic clock, and `wall_offset_ms` shifts the wall
    clock.
    """

    rate_ppm: int = 0
    wall_offset_ms: int = 0

    def monotonic(self, now: Micros) -> Millis:
        return Millis((now + now * self.rate_ppm // 1_000_000) // 1000)

    def due(self, at: Millis) -> Micros:
        """Return the time of the world at which the monotonic clock reaches `at`."""
        time = at * 1000 * 1_000_000 // (1_000_000 + self.rate_ppm)
        while self.monotonic(time) < at:
            time += 1
        return time


EPOCH_WALL_MS = 1_700_000_000_000


class Receiver(Protocol):
    """The code at one end of a stream."""

    def data_received(self, data: bytes) -> None: ...

    def connection_lost(self) -> None: ...

    def pause_writing(self) -> None: ...

    def resume_writing(self) -> None: ...


class Listener(Protocol):
    """The listener for Kafka clients of a process. `KafkaListener` explains the methods."""

    routes: str

    @property
    def serving(self) -> bool: ...

    def accept(self, transport: Transport, client: str) -> Receiver: ...

    def reply(self, to: str, envelope: Envelope) -> None: ...

    def turned(self) -> None: ...

    def peer_dropped(self, endpoint: str) -> None: ...

    def peer_back(self, endpoint: str) -> None: ...


class Host:
    """A machine with at most one running process."""

    def __init__(self, name: str, factory: Callable[[Boot], dict[str, Actor]], disk: Flushable, topics: Sequence[str]):
        self.name = name
        self.factory = factory
        self.disk = disk
        self.subscriptions = tuple(topics)  # topics of broadcasts, which the actor `subscriber` gets
        self.subscriber = ""
        self.highest_level = HIGHEST_LEVEL  # the highest cluster level that the release on this machine knows
        self.clock = Clock()
        self.node: Node | None = None
        self.listen: Callable[[Node], Listener] | None = None  # makes the listener of a process; None: it has none
        self.listener: Listener | None = None
        self.guard: Callable[[Node], NativeGate] | None = None  # makes the gate of a process; None: it trusts all
        self.caller: Caller | None = None  # the user of its native clients; None: they have the cluster's key
        # changes with each start and end of the process, so that events for an earlier process are ignored
        self.life = 0
        self.paused_until: Micros = 0
        self.flushing: FlushTask | None = None  # the running flush
        self.alarm: Micros | None = None  # when the next timer is scheduled
        # the deadline of this timer, and the speed of the clock for which `alarm` was calculated
        self.alarm_for = (Millis(-1), 0)
        self.stopped: str | None = None  # why the process ended by itself
        self.slowness = 1  # a factor for the duration of flushes and jobs
        self.hung_until: Micros = 0  # no flush ends before this time
        self.cpu_us: Micros = 0  # the time that each input takes
        self.busy_until: Micros = 0
        self.turn_us: Micros = 0  # inputs that arrive within this time after the first one belong to its turn
        # waiting inputs, each with the value of `life` that it belongs to
        self.backlog: deque[tuple[int, Callable[[], None]]] = deque()
        self.turn_of: Node | None = None  # the node whose end of turn is scheduled
        self.draining = False  # the next waiting input is already scheduled

    def ready_at(self, now: Micros) -> Micros:
        """Return when the host can handle the next input: now, after a pause, or after the current input."""
        return max(now, self.paused_until, self.busy_until)
