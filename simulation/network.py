"""A simulated network that is worse than real ones.

Each run uses one of two models. A *stream* behaves like TCP and ZeroMQ: the messages of a connection arrive in order,
or stop arriving at some point. No message in the middle is lost, except for broadcasts: ZeroMQ drops them without an
error when a subscriber's queue is full. *Datagrams* may be lost, duplicated and reordered, and copies may arrive many
seconds late. This is worse than any real network, and finds mistakes in handlers.

Streams have more properties of ZeroMQ:

- The first messages on a new connection may be lost, because ZeroMQ accepts them before the other side listens.
- When too many messages are waiting on a link, further ones are dropped without an error.
- After a reconnect, a subscriber may miss broadcasts for a while.
- When a connection breaks, some of the messages on it may still arrive.

Delays have an exponential distribution above a minimum. Some links are slower than others for the whole run. Links can
be cut until a given time, in one or both directions. They can also be clogged: then messages wait, and arrive together
later. A cut of a stream can *hold* the messages: TCP sends them again, so they arrive after the cut, much too late.

Delays, losses and the other properties use separate random numbers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from random import Random
from typing import NamedTuple, Protocol

import msgspec

Micros = int
Link = tuple[str, str]  # (source, target)

NEVER: Micros = 1 << 62


class NetworkRates(msgspec.Struct, frozen=True):
    """The properties of the network in one run. Probabilities are for each message."""

    stream: bool = True  # links behave like TCP connections; False: like datagrams
    min_us: int = 100
    mean_us: int = 400
    far_links: float = 0.0  # probability that a link is slower by a factor of up to `far_scale`
    far_scale: int = 10
    loss: float = 0.0  # datagrams only
    duplicate: float = 0.0  # datagrams only
    old_duplicate: float = 0.0  # datagrams only: a copy up to `old_us` later
    old_us: int = 10_000_000
    broadcast_loss: float = 0.0
    clog: float = 0.0  # probability that the link stalls, for `clog_us` on average
    clog_us: int = 500_000
    holds: float = 0.0  # probability that messages into a cut stream arrive after the cut
    connect_loss: float = 0.0  # only streams: probability that a new connection loses its first messages
    connect_us: int = 50_000  # for at most this time
    left_over: float = 0.0  # probability that some messages on a broken connection still arrive
    high_water: int = 0  # the most messages that may be waiting on a link; 0: no limit


class Streams(Protocol):
    """Provides independent random number generators. The `World` is one."""

    def random(self, label: str) -> Random: ...


class _Cut(NamedTuple):
    until: Micros
    hold: bool


class HostileNetwork:
    """An implementation of `world.connections.Network` with faults, which the nemesis controls with `cut`, `clog` and
    `heal`.
    """

    def __init__(self, rates: NetworkRates, streams: Streams) -> None:
        self.rates = rates
        self.calm = False  # everything is repaired: the network is fast and loses nothing
        self.sent = 0
        self.lost = 0
        self.duplicated = 0
        self.reordered = 0
        self.unconnected = 0  # messages that were lost before the connection was ready
        self.overflown = 0  # messages that were dropped because too many were waiting
        self.unheard = 0  # broadcasts that were lost because the subscription was missing
        self._newest: dict[Link, Micros] = {}
        self._delay = streams.random("network/delay")
        self._loss = streams.random("network/loss")
        self._copies = streams.random("network/copies")
        self._clogs = streams.random("network/clog")
        self._scales = streams.random("network/scale")
        self._scale: dict[Link, float] = {}  # the factor by which each link is slower
        self._cuts: dict[Link, _Cut] = {}
        self._clogged: dict[Link, Micros] = {}
        self._last_broadcast: dict[Link, Micros] = {}
        self._connecting: dict[Link, Micros] = {}
        self._deaf: dict[Link, Micros] = {}  # until when each link drops broadcasts
        self._under_way: dict[Link, deque[Micros]] = {}
        self._connects = streams.random("network/connects")
        self._rests = streams.random("network/rests")  # draws for `left_over`

    # --- The interface for the world ---

    def in_order(self, source: str, target: str) -> bool:
        return self.rates.stream

    def delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        link = (source, target)
        self.sent += 1
        wait = self._wait(link, now)
        if wait is None:
            self.lost += 1
            return ()
        first = wait + self._latency(link, size)
        rates = self.rates
        if self.calm:
            return (first,)
        if rates.high_water and self._full(link, now, now + first):
            self.overflown += 1
            return ()
        if rates.stream:
            if self._connecting and now < self._connecting.get(link, 0):
                self.unconnected += 1
                return ()
            return (first,)
        if rates.loss and self._loss.random() < rates.loss:
            self.lost += 1
            return ()
        copies = [first]
        newest = self._newest.get(link, 0)
        self._newest[link] = max(newest, now + first)
        self.reordered += now + first < newest
        if rates.duplicate and self._copies.random() < rates.duplicate:
            copies.append(wait + self._latency(link, size))
        if rates.old_duplicate and self._copies.random() < rates.old_duplicate:
            copies.append(first + self._copies.randrange(rates.old_us))
        self.duplicated += len(copies) - 1
        return copies

    def broadcast_delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        """Decide about one copy of a broadcast. PUB/SUB sockets drop messages under load, even if the connection is a
        stream.
        """
        if not self.calm and self.rates.broadcast_loss and self._loss.random() < self.rates.broadcast_loss:
            self.lost += 1
            return ()
        if self._deaf and now < self._deaf.get((source, target), 0):
            self.unheard += 1
            return ()
        delays = self.delays(source, target, size, now)
        if self.rates.stream and delays:
            arrival = max(now + delays[0], self._last_broadcast.get((source, target), 0))
            self._last_broadcast[source, target] = arrival
            return (arrival - now,)
        return delays

    def connected(self, source: str, target: str, now: Micros) -> None:
        rates = self.rates
        if not self.calm and rates.stream and rates.connect_loss and self._connects.random() < rates.connect_loss:
            self._connecting[source, target] = now + self._connects.randrange(rates.connect_us)

    def left_over(self, source: str, target: str) -> float:
        if self.calm or self._rests.random() >= self.rates.left_over:
            return 0.0
        return self._rests.random()

    def stream_delay(self, source: str, target: str, size: int) -> Micros:
        return self._latency((source, target), size)

    def stalled(self, link: Link, now: Micros) -> bool:
        return self.is_cut(link, now) or self._clogged.get(link, 0) > now

    # --- Controls for the nemesis ---

    def cut(self, links: Iterable[Link], until: Micros, *, hold: bool = False) -> None:
        """Stop all messages on these links until a given time. With `hold`, messages into a stream arrive
        afterwards.
        """
        for link in links:
            self._cuts[link] = _Cut(until, hold and self.rates.stream)

    def is_cut(self, link: Link, now: Micros) -> bool:
        """Return whether messages on this link are now lost, or delayed until the end of a cut."""
        return link in self._cuts and self._cuts[link].until > now

    def clog(self, links: Iterable[Link], until: Micros) -> None:
        """Delay all messages on these links until a given time."""
        for link in links:
            self._clogged[link] = max(until, self._clogged.get(link, 0))

    def deafen(self, links: Iterable[Link], until: Micros) -> None:
        """Drop the broadcasts on these links until a given time."""
        for link in links:
            self._deaf[link] = max(until, self._deaf.get(link, 0))

    def mend(self) -> None:
        """End all cuts and delays. Random losses continue."""
        self._cuts.clear()
        self._clogged.clear()
        self._deaf.clear()

    def heal(self) -> None:
        """Make the network fast and reliable from now on. Messages that are already delayed stay delayed: reset the
        connections to drop them.
        """
        self.mend()
        self._last_broadcast.clear()
        self.calm = True

    def counts(self) -> dict[str, int]:
        """Return the number of messages by what happened to them."""
        return {
            "sent": self.sent,
            "lost": self.lost,
            "duplicated": self.duplicated,
            "reordered": self.reordered,
            "unconnected": self.unconnected,
            "overflown": self.overflown,
            "unheard": self.unheard,
        }

    # --- Calculations ---

    def _wait(self, link: Link, now: Micros) -> Micros | None:
        """Return how long cuts and clogs delay a message, or None if it is lost."""
        wait = 0
        cut = self._cuts.get(link)
        if cut is not None:
            if now >= cut.until:
                del self._cuts[link]
            elif not cut.hold:
                return None
            else:
                wait = cut.until - now
        rates = self.rates
        if rates.clog and not self.calm and self._clogs.random() < rates.clog:
            self.clog([link], now + int(self._clogs.expovariate(1 / rates.clog_us)))
        until = self._clogged.get(link)
        if until is not None:
            if now >= until:
                del self._clogged[link]
            else:
                wait = max(wait, until - now)
        return wait

    def _full(self, link: Link, now: Micros, arrival: Micros) -> bool:
        """Return whether the queue of this link is full. If it has room, add a message that arrives at this time."""
        waiting = self._under_way.get(link)
        if waiting is None:
            waiting = self._under_way[link] = deque()
        while waiting and waiting[0] <= now:
            waiting.popleft()
        if len(waiting) >= self.rates.high_water:
            return True
        waiting.append(arrival)
        return False

    def _latency(self, link: Link, size: int) -> Micros:
        if self.calm:
            return 100 + size // 1000  # about a gigabyte a second
        scale = self._scale.get(link)
        if scale is None:
            far = self._scales.random() < self.rates.far_links
            scale = self._scale[link] = self._scales.uniform(2, self.rates.far_scale) if far else 1.0
        mean = self.rates.mean_us - self.rates.min_us
        delay = self.rates.min_us + (self._delay.expovariate(1 / mean) if mean > 0 else 0)
        return int(delay * scale) + size // 1000


def both_ways(left: Sequence[str], right: Sequence[str]) -> list[Link]:
    """Return all links between two groups, in both directions."""
    return [pair for a in left for b in right for pair in ((a, b), (b, a))]
