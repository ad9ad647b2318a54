"""Passes the bytes from one node to another, and applies the faults of the link.

A `LinkBehaviour` has the faults of a link, and applies to all connections that use the link. A `ByteRelay` is one
direction of one connection. If the link has no fault, the relay writes bytes as soon as they arrive. Otherwise bytes
wait in its queue: while the link is held, until their delay is over, or until the rate limit lets them pass.

The order stays, and no bytes are lost. On a real network TCP sends lost bytes again, so the two ends see a bad network
only as a slow one. A connection ends only when a node closes it, or by a reset.

The end of a connection travels like its last byte, so a node does not notice that a node behind a held link has ended.

A relay stops reading while its queue is full or its sink accepts no bytes. Then the buffers of the kernel fill up, and
after them the buffers of the sender, which `transport.send_budget` limits.
"""

from __future__ import annotations

import asyncio
from collections import deque
from random import Random
from typing import NamedTuple

from msgspec.structs import replace

from .commands import ChangeLink, LinkState

MOST_WAITING = 4 << 20
"""The most bytes in the queue of a relay on a slow link: enough for 40 MB/s with a delay of 100 ms."""

MOST_HELD = 64 << 10
"""The most bytes in the queue of a relay on a held link. The other bytes stay with the sender."""

SLICES_PER_SECOND = 50
"""A link with a rate limit passes so many pieces per second. Otherwise a large piece would arrive all at once."""


class LinkBehaviour:
    """The faults of one link, and the relays of all connections that use it."""

    def __init__(self, source: int, target: int, random: Random) -> None:
        self.state = LinkState(source, target)
        self.random = random
        self.clear = True  # the link has no fault
        self.free_at = 0.0  # when the rate limit lets the next piece pass
        self.bytes = 0
        self.pumps: set[ByteRelay] = set()

    def change(self, order: ChangeLink) -> None:
        """Change the faults of the link. This also affects bytes that already wait."""
        given = {
            key: value
            for key in ("held", "delay_ms", "jitter_ms", "bytes_per_s")
            if (value := getattr(order, key)) is not None
        }
        self._become(replace(self.state, **given))

    def heal(self) -> None:
        """Remove all faults of the link."""
        self._become(LinkState(self.state.source, self.state.target))

    def show(self) -> LinkState:
        """Return the faults of the link, and its traffic."""
        return replace(self.state, connections=len(self.pumps), bytes=self.bytes)

    def _become(self, state: LinkState) -> None:
        self.state = state
        self.clear = not state.faulty
        self.free_at = 0.0
        for pump in list(self.pumps):
            pump.run()


class _Piece(NamedTuple):
    """Waiting bytes, with the time of their arrival. `luck` is their part of the jitter, from 0 to 1."""

    at: float
    luck: float
    data: bytes


class ByteRelay:
    """One direction of one connection. The caller reports new bytes (`feed`), the end of the source (`end`), and
    whether the sink accepts bytes (`block`, `lose`).
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, way: LinkBehaviour) -> None:
        self.finished = False  # the sink was closed, because the source had ended
        self._loop = loop
        self._behaviour = way
        self._source: asyncio.Transport | None = None
        self._sink: asyncio.Transport | None = None  # None: not connected yet
        self._queue: deque[_Piece] = deque()
        self._size = 0
        self._ended = False  # the source has closed
        self._lost = False  # the sink has closed, so new bytes are dropped
        self._blocked = False  # the sink's buffer is full
        self._stopped = False  # reading from the source is paused
        self._timer: asyncio.TimerHandle | None = None
        way.pumps.add(self)

    def connect(self, *, source: asyncio.Transport | None = None, sink: asyncio.Transport | None = None) -> None:
        """Set the source, the sink, or both, after they have connected."""
        self._source = source or self._source
        self._sink = sink or self._sink
        self.run()

    def feed(self, data: bytes) -> None:
        """Pass on bytes from the source, or keep them in the queue."""
        way = self._behaviour
        if self._lost:
            return
        if way.clear and not self._queue and self._sink is not None:
            way.bytes += len(data)
            self._sink.write(data)
            return
        self._queue.append(_Piece(self._loop.time(), way.random.random(), data))
        self._size += len(data)
        self.run()

    def end(self) -> None:
        """The source has closed. The relay closes the sink after it has written all bytes."""
        self._ended = True
        self._source = None
        self.run()

    def lose(self) -> None:
        """The sink has closed. The source may not know this yet and continue to send; the relay drops these bytes."""
        self._lost = True
        self._queue.clear()
        self._size = 0
        self.run()

    def block(self, blocked: bool) -> None:
        """The sink's buffer is full, or has room again."""
        self._blocked = blocked
        self.run()

    def close(self) -> None:
        """Both connections have ended: cancel the timer, and leave the link."""
        self._behaviour.pumps.discard(self)
        if self._timer is not None:
            self._timer.cancel()

    def run(self) -> None:
        """Write the bytes that may pass now, and set a timer for the next ones."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        sink = self._sink
        if sink is not None and not self._lost:
            wait = self._pass_on(sink)
            if wait is not None:
                self._timer = self._loop.call_at(wait, self.run)
            elif self._ended and not self._queue and not self._behaviour.state.held:
                self.finished = True
                sink.close()  # it closes after writing its buffer
        self._read_or_not()

    def _pass_on(self, sink: asyncio.Transport) -> float | None:
        """Write bytes until some must wait. Return when these may pass, or None if that does not depend on the time."""
        way, now = self._behaviour, self._loop.time()
        state = way.state
        while self._queue and not self._blocked and not state.held:
            piece = self._queue[0]
            due = piece.at + (state.delay_ms + state.jitter_ms * piece.luck) / 1000
            if due > now:
                return due
            data = piece.data
            if state.bytes_per_s:
                if way.free_at > now:
                    return way.free_at
                data = data[: max(1, state.bytes_per_s // SLICES_PER_SECOND)]
                way.free_at = now + len(data) / state.bytes_per_s
            rest = piece.data[len(data) :]
            if rest:
                self._queue[0] = piece._replace(data=rest)
            else:
                self._queue.popleft()
            self._size -= len(data)
            way.bytes += len(data)
            sink.write(data)
        return None

    def _read_or_not(self) -> None:
        most = MOST_HELD if self._sink is None or self._behaviour.state.held else MOST_WAITING
        stop = (self._blocked or self._size >= most) and not self._lost
        if self._source is None or self._source.is_closing() or stop == self._stopped:
            return
        self._stopped = stop
        if stop:
            self._source.pause_reading()
        else:
            self._source.resume_reading()
