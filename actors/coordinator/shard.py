"""The state of one partition of a coordinator's topic, and the answers that wait for its log."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable

from ..errors import ErrorCode
from ..kernel import Context, Event, Millis
from ..messages.coordinator_logs import TermBegan
from .runtime import CoordinatorRuntime, DeferredReply, StateMachine

UNLEASED = "This broker has lost contact with the controllers."


class Shard(ABC):
    """One partition during one leader epoch. A subclass adds the state, its requests and its own deadlines."""

    def __init__(self, term: TermBegan, state: StateMachine) -> None:
        self.log = CoordinatorRuntime(term, state)
        self.unreadable = ""  # why its records cannot be read; empty if they can

    def when_writable(self, action: Callable[[Context], None], ctx: Context) -> None:
        """Run `action` as soon as no decision is being written, so that it sees the latest state."""
        if self.log.writing:
            self.log.when_writable(action)
        else:
            action(ctx)

    def committed(self, hw: int, leased: bool, ctx: Context) -> None:
        """The high watermark has moved: send the answers that waited for it, if this broker still has its lease."""
        for delayed in self.log.committed(hw):
            if isinstance(delayed.what, Event):
                ctx.emit(delayed.what)
            elif leased and delayed.to is not None:
                ctx.send(delayed.to, delayed.what)
            else:
                self._refuse(delayed, ErrorCode.NOT_COORDINATOR, UNLEASED, ctx)

    def next_deadline(self) -> Millis | None:
        """Return the time at which `on_deadline` must be called next."""
        return self.log.next_timeout

    def on_deadline(self, late: bool, ctx: Context) -> None:
        """Handle all timeouts that have expired. `late`: the process was paused, so requests may have queued up."""
        for delayed in self.log.take_timed_out(ctx.now):
            reason = "Too few replicas are in sync: the change may still be committed later."
            self._refuse(delayed, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason, ctx)

    def drop(self, reason: str, ctx: Context) -> int:
        """The leader epoch is over: answer all waiting requests with NOT_COORDINATOR. Return their number."""
        delayed = self.log.drop()
        for each in delayed:
            self._refuse(each, ErrorCode.NOT_COORDINATOR, reason, ctx)
        return len(delayed)

    @abstractmethod
    def _refuse(self, delayed: DeferredReply, error: ErrorCode, reason: str, ctx: Context) -> None:
        """Send an error in place of an answer that has waited."""
