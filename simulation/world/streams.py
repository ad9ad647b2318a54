"""Simulated TCP connections, for Kafka clients.

The bytes of a stream arrive in order, but in other pieces than they were written. They wait while their link is cut or
clogged, because TCP sends them again. A reader that pauses makes the writer's buffer fill. After `close` the other end
gets the remaining bytes and then the end. After a reset it gets only some of them. When a process dies, the other ends
of its streams may learn that only when they write.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from random import Random
from typing import Protocol

import msgspec

from .connections import Network
from .host import Host, Micros, Receiver

RESEND: Micros = 100_000
"""How often TCP tries a link that is cut."""


class StreamRates(msgspec.Struct, frozen=True):
    """The properties of the streams in one run."""

    split: float = 0.0  # probability that a write arrives in two pieces, and the same again for the second piece
    stall: float = 0.0  # probability that a piece waits up to `stall_us`
    stall_us: Micros = 1_000_000
    window: int = 1 << 20  # the bytes that may be on their way before the writer is told to pause


class Surroundings(Protocol):
    """The parts of `World` that streams use."""

    network: Network
    hosts: dict[str, Host]
    now: Micros

    def at(self, delay: Micros, action: Callable[[], None]) -> None: ...

    def later(self, host: Host, delay: Micros, action: Callable[[], None]) -> None: ...

    def when_ready(self, host: Host, action: Callable[[], None]) -> None: ...

    def random(self, label: str) -> Random: ...

    def note(self, what: str, data: bytes = b"") -> None: ...


class Streams:
    """All streams of a world."""

    def __init__(self, world: Surroundings) -> None:
        self.world = world
        self.rates = StreamRates()
        self.chance = world.random("streams")
        self.open: dict[StreamEnd, None] = {}

    def connect(self, source: str, target: str, receiver: Receiver) -> StreamEnd:
        """Open a stream to the listener of `target`. The caller may write at once. A refusal ends the stream."""
        near, far = StreamEnd(self, self.world.hosts[source]), StreamEnd(self, self.world.hosts[target])
        near.peer, far.peer = far, near
        near.receiver = receiver
        near.send(b"")  # the handshake
        return near

    def reset(self, source: str, target: str) -> None:
        """Break the streams between two hosts."""
        for end in [*self.open]:
            if (end.host.name, end.peer.host.name) in ((source, target), (target, source)):
                end.abort()

    def crashed(self, host: Host, noticed: Callable[[str], bool]) -> None:
        """End the streams of a process that has died. `noticed` decides whether the host at the other end is told."""
        for end in [*self.open]:
            if end.host is host and end.receiver is not None:
                end.receiver = None
                end.close(quietly=not noticed(end.peer.host.name))

    def pieces(self, data: bytes) -> Iterator[bytes]:
        """Split the bytes of one write."""
        while len(data) > 1 and self.chance.random() < self.rates.split:
            # Half of the cuts are near the start, where a frame has its length.
            at = self.chance.randrange(1, min(len(data), self.chance.choice((8, len(data)))))
            yield data[:at]
            data = data[at:]
        yield data


class StreamEnd:
    """One end of a stream: a `Transport` for its receiver. In the queues, None is the end of the stream."""

    peer: StreamEnd

    def __init__(self, streams: Streams, host: Host) -> None:
        self._streams, self._world = streams, streams.world
        self.host = host
        self.receiver: Receiver | None = None  # None before the listener has accepted, and after the end
        self._under_way: deque[tuple[Micros, bytes | None]] = deque()  # to the peer, with the times of their arrival
        self._arrived: deque[bytes | None] = deque()  # from the peer
        self.detour: Micros = 0  # how much longer the next pieces are on their way
        self._unread = 0  # bytes that this end has written and the peer has not read
        self._reading, self._writing, self._closed = True, True, False
        streams.open[self] = None

    # --- For the receiver ---

    def write(self, data: bytes | memoryview, /) -> None:
        if self._closed:
            return
        for piece in self._streams.pieces(bytes(data)):
            self.send(piece)
        self._unread += len(data)
        if self._writing and self.get_write_buffer_size() and self.receiver is not None:
            self._writing = False
            self.receiver.pause_writing()

    def get_write_buffer_size(self) -> int:
        return max(0, self._unread - self._streams.rates.window)

    def pause_reading(self) -> None:
        self._reading = False

    def resume_reading(self) -> None:
        self._reading = True
        self._world.later(self.host, 0, self._read)

    def is_closing(self) -> bool:
        return self._closed

    def close(self, *, quietly: bool = False) -> None:
        if self._closed:
            return
        self._closed = True
        del self._streams.open[self]
        self._arrived.clear()
        if not quietly:
            self.send(None)
        if self.receiver is not None:
            self._world.later(self.host, 0, self.receiver.connection_lost)

    def abort(self) -> None:
        if not self._closed:
            # The first piece stays, because an event waits for it.
            for _ in range(self._streams.chance.randrange(len(self._under_way) or 1)):
                self._under_way.pop()
            self.close()

    # --- The way to the peer ---

    def send(self, piece: bytes | None) -> None:
        """Put a piece on its way."""
        world, rates, chance = self._world, self._streams.rates, self._streams.chance
        delay = world.network.stream_delay(self.host.name, self.peer.host.name, len(piece or b"")) + self.detour
        if rates.stall and chance.random() < rates.stall:
            delay += chance.randrange(rates.stall_us)
        self._under_way.append((world.now + delay, piece))
        if len(self._under_way) == 1:
            world.at(delay, self._carry)

    def _carry(self) -> None:
        world, under_way = self._world, self._under_way
        if world.network.stalled((self.host.name, self.peer.host.name), world.now):
            world.at(RESEND, self._carry)
            return
        pieces = []
        while under_way and under_way[0][0] <= world.now:
            pieces.append(under_way.popleft()[1])
        if under_way:
            world.at(under_way[0][0] - world.now, self._carry)
        self.peer._arrive(pieces)

    def _arrive(self, pieces: list[bytes | None]) -> None:
        if self._closed:
            if not self.peer._closed:
                self.send(None)  # the machine answers with a reset
            return
        if self.receiver is None:
            listener = self.host.listener
            if listener is None or not listener.serving:
                self.close()
                return
            self.receiver = listener.accept(self, self.peer.host.name)
        self._arrived += pieces
        self._world.when_ready(self.host, self._read)

    def _read(self) -> None:
        while self._arrived and self._reading and self.receiver is not None:
            piece = self._arrived.popleft()
            self._world.note(f"stream {self.peer.host.name} {self.host.name}", b"end" if piece is None else piece)
            if piece is None:
                receiver, self.receiver = self.receiver, None
                self.close()
                receiver.connection_lost()
            elif piece:
                self.peer._taken(len(piece))
                self.receiver.data_received(piece)

    def _taken(self, size: int) -> None:
        self._unread -= size
        if not self._writing and not self.get_write_buffer_size() and self.receiver is not None:
            self._world.later(self.host, 0, self._resume_writing)

    def _resume_writing(self) -> None:
        if not self._writing and not self._closed and self.receiver is not None:
            self._writing = True
            self.receiver.resume_writing()
