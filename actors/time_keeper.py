"""The actor that applies a test's changes of time to its node. Only nodes that allow faults have it."""

from __future__ import annotations

from typing import Literal, Protocol

from .events.node import TimeAdvanced, TimeoutsFrozen
from .kernel import Actor, Context, Message, Millis, Timer, address, node_of

LOOK_MS = 25
SETTLE_MS = 2_000
"""How long to wait for the commit of what has expired. Without enough replicas it is never committed."""


class TimeChange(Message, frozen=True):
    """Local message: a test has changed the time at `at`. `ctx.time` already includes the change."""

    kind: Literal["advance", "freeze", "thaw"]
    at: int
    ms: int = 0
    sessions: bool = False  # the sessions of all group members end


class TimeSource(Protocol):
    """Connects a node with the tests that control its time."""

    def take(self) -> list[TimeChange]:
        """Return the new changes, with times of the node's monotonic clock."""
        ...

    def settled(self) -> bool:
        """Whether everything that the changes have caused is committed."""
        ...

    def confirm(self) -> None:
        """Tell the tests that all changes so far are applied."""
        ...


class TimeKeeperTimer(Timer, frozen=True):
    """Look for changes of time."""


class TimeKeeper(Actor):
    """Keeps `ctx.time` up to date, and tells the node's coordinators and broker.

    The broker's turn comes when the coordinators' records are committed. Otherwise this commit would wait for the flush
    of all segments that the broker closes.
    """

    def __init__(self, node: int, source: TimeSource, *, has_broker: bool) -> None:
        self._node = node
        self._source = source
        self._has_broker = has_broker
        self._unconfirmed: list[TimeChange] = []
        self._confirm_by = Millis(0)

    def on_start(self, ctx: Context) -> None:
        for change in self._source.take():
            _apply(change, ctx)
        self._source.confirm()
        ctx.set_timer(TimeKeeperTimer(), LOOK_MS)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self._unconfirmed and (self._source.settled() or ctx.now >= self._confirm_by):
            for change in self._unconfirmed:
                self._tell("broker", change, ctx)  # it handles the change before any request
            self._unconfirmed.clear()
            self._source.confirm()
        for change in self._source.take():
            if change.kind == "advance":
                ctx.emit(TimeAdvanced(node=self._node, ms=change.ms, cause="a test asked for it"))
            else:
                ctx.emit(TimeoutsFrozen(node=self._node, frozen=change.kind == "freeze", cause="a test asked for it"))
            _apply(change, ctx)
            self._tell("groups", change, ctx)
            self._tell("transactions", change, ctx)
            self._unconfirmed.append(change)
            self._confirm_by = Millis(ctx.now + SETTLE_MS)
        ctx.set_timer(timer, 2 if self._unconfirmed else LOOK_MS)

    def _tell(self, actor: str, change: TimeChange, ctx: Context) -> None:
        if self._has_broker:
            ctx.send(address(node_of(ctx.me), actor), change)


def _apply(change: TimeChange, ctx: Context) -> None:
    if change.kind == "advance":
        ctx.time.skip(min(change.at, ctx.now), change.ms)
    elif change.kind == "freeze":
        ctx.time.frozen = True
    else:
        ctx.time.thaw(ctx.now)
