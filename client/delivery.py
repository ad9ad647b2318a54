"""The outcomes of sent records: futures for the application, and the callback object that the I/O thread calls.

All futures of a producer share one condition. Waiting threads are woken once for each batch, not for each record.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from copy import copy
from functools import partial
from itertools import repeat
from typing import NamedTuple, cast

import msgspec

from ..actors.clients.commands import Failure, SendRows, Why
from ..actors.clients.record_columns import Odd
from ..actors.kernel import Millis
from .arguments import as_timeout, require_function
from .errors import BarnabasError, OperationTimeout, delivery_error
from .internals.core import Reply, call_back
from .internals.fork_guard import ForkGuard
from .internals.send_buffer import RUN, SendBuffer


class RecordMetadata(NamedTuple):
    """The position of a written record. The timestamp is in milliseconds since 1970.

    The offset is -1 with acks=0, and if the producer knows that the batch is written but not at which offset.
    """

    topic: str
    partition: int
    offset: int
    timestamp: int


class FailedRecord(NamedTuple):
    """A record that was not delivered, as the application passed it to `send`, and the reason. `partition` is -1 if the
    application chose none.

    If `error` is an UnknownOutcome, the record may have been written.
    """

    topic: str
    partition: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    timestamp: int
    error: BarnabasError


OnError = Callable[[FailedRecord], object]


class SendFuture(msgspec.Struct, gc=False, eq=False):
    """The outcome of one `send`.

    A producer may have hundreds of thousands of these at a time, so the garbage collector does not track them
    (`gc=False`). That cannot leak memory: a finished future is not part of a reference cycle.
    """

    _outcomes: DeliveryCallbacks
    _timestamp: int
    size: int
    _place: tuple[str, int, int] | None = None  # topic, partition, and the timestamp of the batch
    _base: int = -1
    _error: BarnabasError | None = None
    _callbacks: list[Callable[[SendFuture], object]] | None = None
    # the fields of the record, kept for `on_error`
    kept: tuple[str, int, bytes | None, bytes | None, Odd | None] | None = None

    def done(self) -> bool:
        """Return whether the outcome is known."""
        return self._place is not None or self._error is not None

    def result(self, timeout: float | None = None) -> RecordMetadata:
        """Wait for the outcome, up to `timeout` seconds (None: without limit).

        Raises the error that `exception` returns. Raises OperationTimeout if there is no outcome yet: the record may
        still be written.
        """
        error = self.exception(timeout)
        if error is not None:
            # Raise a copy: the traceback of a raised error refers to this future, and the future refers to its error.
            # The garbage collector would never free this cycle.
            raise copy(error)
        assert self._place is not None, "an outcome without an error has a partition and an offset"
        topic, partition, timestamp = self._place
        return RecordMetadata(topic, partition, self._base, self._timestamp if self._timestamp >= 0 else timestamp)

    def exception(self, timeout: float | None = None) -> BarnabasError | None:
        """Wait for the outcome. Returns None if the record is written. Raises OperationTimeout or ForkedClient."""
        if timeout is not None:
            timeout = as_timeout("timeout", timeout)
        if not self.done():
            self._outcomes.guard.check_process()  # in a child process the outcome would never arrive
            with self._outcomes.changed:
                if not self._outcomes.changed.wait_for(self.done, timeout):
                    raise OperationTimeout(f"the record has no answer after {timeout} s: it may still be written")
        return self._error

    def add_done_callback(self, call: Callable[[SendFuture], object]) -> None:
        """Call a function with this future when the outcome is known: immediately if it is known already, otherwise on
        the I/O thread.

        The function must not block or wait for other outcomes. If it raises, `concurrent.futures` logs the exception.
        """
        require_function("a callback", call)
        with self._outcomes.changed:
            if not self.done():
                self._callbacks = [*(self._callbacks or ()), call]
                return
        call_back([partial(call, self)])


class DeliveryCallbacks:
    """Receives the outcomes of a producer's records on the I/O thread. The condition `changed` guards all fields."""

    def __init__(self, guard: ForkGuard, send_buffer: SendBuffer, on_error: OnError | None) -> None:
        self.guard = guard
        self.changed = threading.Condition()
        self.end = Reply()  # set when the client has closed
        # called with the finished futures of each batch
        self.listener: Callable[[Sequence[object]], None] | None = None
        self._send_buffer = send_buffer
        self._on_error = on_error
        self._drained: list[SendFuture] = []  # all open futures that the actor has, and some finished ones
        self._prune_at = RUN  # the length at which `_drained` is pruned next

    def drain(self, *, again: bool) -> Sequence[SendRows]:
        """Give the actor the next records of the buffer, and remember their futures for `fail_all`."""
        if len(self._drained) >= self._prune_at:
            self._prune()
        commands = self._send_buffer.drain(again=again)
        for command in commands:
            self._drained += cast("Sequence[SendFuture]", command.rows.tokens)
        return commands

    def fail_all(self, sentence: str) -> None:
        """Fail all open futures after the end of the I/O thread. This does not ask the actor, whose state may be
        wrong.
        """
        self._send_buffer.close()
        self._prune()
        self.failed(self._drained, Failure(Why.UNKNOWN_OUTCOME, f"{sentence}; the record may have been written"))
        while commands := self._send_buffer.drain(again=False):
            for command in commands:
                self.failed(command.rows.tokens, Failure(Why.CLOSED, f"{sentence}; the record was not written"))

    def _prune(self) -> None:
        self._drained = [future for future in self._drained if future._place is None and future._error is None]
        self._prune_at = 2 * len(self._drained) + RUN

    def acknowledged(
        self,
        tokens: Sequence[object],
        topic: str,
        partition: int,
        base_offset: int,
        timestamp: Millis,
        append_time: int = -1,
    ) -> None:
        place = (topic, partition, timestamp)
        if append_time >= 0:
            for token in cast(Sequence[SendFuture], tokens):
                token._timestamp = append_time
        step = 1 if base_offset >= 0 else 0
        offset = base_offset
        freed = 0
        calls: list[Callable[[], object]] = []
        # `add_done_callback` takes this lock too: it either adds its function before this, or sees the outcome
        with self.changed:
            for token in cast(Sequence[SendFuture], tokens):
                token._base = offset
                offset += step
                token._place = place
                freed += token.size
                if token._callbacks is not None:
                    calls += map(partial, token._callbacks, repeat(token))
                    token._callbacks = None
            if self._on_error is not None:
                for token in cast(Sequence[SendFuture], tokens):
                    token.kept = None
            self._free(freed)
        self._run_callbacks(tokens, calls)

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        calls: list[Callable[[], object]] = []
        with self.changed:
            for token in cast(Sequence[SendFuture], tokens):
                token._error = error = delivery_error(failure)
                if self._on_error is not None and token.kept is not None:
                    topic, partition, key, value, odd = token.kept
                    what = FailedRecord(topic, partition, key, value, *(odd or ((), -1)), error)
                    calls.append(partial(self._on_error, what))
                token.kept = None
                if token._callbacks is not None:
                    calls += map(partial, token._callbacks, repeat(token))
                    token._callbacks = None
            self._free(sum(token.size for token in cast(Sequence[SendFuture], tokens)))
        self._run_callbacks(tokens, calls)

    def flushed(self, token: object) -> None:
        assert isinstance(token, Reply)
        token.set()

    def closed(self) -> None:
        self.end.set()

    def _free(self, size: int) -> None:
        self._send_buffer.freed += size
        if not self._send_buffer.pending:
            self._drained = []
        self.changed.notify_all()

    def _run_callbacks(self, tokens: Sequence[object], calls: Sequence[Callable[[], object]]) -> None:
        if calls:
            call_back(calls)
        if self.listener is not None:
            self.listener(tokens)
