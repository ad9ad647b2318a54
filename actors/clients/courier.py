"""A client that only carries requests to nodes, and their answers back. Its application decides everything else."""

from __future__ import annotations

from collections.abc import Callable

from ..kernel import Actor, Address, Context, Message, Timer, node_of
from ..messages.envelope import PeerGone
from .commands import ClientCommand

Answers = dict[int, Message]
"""By the id of the request. A request without an answer in time is missing."""


class Exchange(ClientCommand, frozen=True):
    """Send these requests, which are listed by their ids. Without a request, only wait."""

    requests: dict[int, tuple[Address, Message]]
    timeout_ms: int


class _Timeout(Timer, frozen=True):
    pass


class Courier(Actor):
    """Makes one exchange at a time, and calls `done` once for each."""

    def __init__(self, done: Callable[[Answers], None]) -> None:
        self._done = done
        self._open: dict[int, str] = {}  # the node of each request without an answer
        self._answers: Answers = {}

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if isinstance(message, Exchange):
            self._open = {number: node_of(to) for number, (to, _) in message.requests.items()}
            for to, request in message.requests.values():
                ctx.send(to, request)
            ctx.set_timer(_Timeout(), message.timeout_ms)
        elif self._open:
            if isinstance(message, PeerGone):
                self._open = {number: node for number, node in self._open.items() if node != message.node}
            elif self._open.pop(number := getattr(message, "id", -1), None) is not None:
                self._answers[number] = message
            if not self._open:
                ctx.cancel_timer(_Timeout())
                self.on_timer(_Timeout(), ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        answers, self._answers, self._open = self._answers, {}, {}
        self._done(answers)
