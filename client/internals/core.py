"""The common part of all clients, blocking or for asyncio.

Each client has a core and a shell. The core checks the options, creates the actor, sends it commands, and stores the
results that come from the I/O thread. The core never waits. The shell only adds the waiting: the blocking shell waits
with conditions, the asyncio shell waits on the application's event loop. So both kinds of clients can do the same.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Generic, TypeVar
from weakref import ref

from ...actors.clients.commands import Close, Failure
from ...actors.kernel import Actor, Message
from ..access import Access
from ..errors import BarnabasError, OperationTimeout, UnknownOutcome, error_of
from ..runtime import Runtime, new_runtime
from .fork_guard import ForkGuard

# seconds that a call waits beyond its own timeout, so that the I/O thread can report the timeout with its reason
GRACE = 5.0

T = TypeVar("T")


class Reply:
    """One result that the I/O thread will deliver."""

    def __init__(self) -> None:
        self._future: Future[object] = Future()
        self._future.set_running_or_notify_cancel()  # after this the future cannot be cancelled

    def set(self, value: object = None, error: BarnabasError | None = None) -> None:
        """Deliver the result or the error. Only the first call counts, and all calls must come from the same thread."""
        if self._future.done():
            return
        if error is None:
            self._future.set_result(value)
        else:
            self._future.set_exception(error)

    def done(self) -> bool:
        """Return whether the result has arrived."""
        return self._future.done()

    def wait(self, timeout: float | None) -> bool:
        """Wait for the result, and return whether it arrived in time."""
        try:
            self._future.exception(timeout)
        except TimeoutError:
            return False
        return True

    def then(self, call: Callable[[], None]) -> None:
        """Register a callback for the result. It runs immediately if the result is there, and otherwise on the I/O
        thread.
        """
        self._future.add_done_callback(lambda _: call())

    def result(self) -> object:
        """Return the result, or raise its error. The result must have arrived."""
        assert self._future.done(), "the caller waits for the reply before it reads the result"
        return self._future.result()


class ReplyCallbacks:
    """Receives responses on the I/O thread, and passes them to the waiting callers."""

    def answered(self, token: object, answer: Message) -> None:
        assert isinstance(token, Reply)
        token.set(answer)

    def failed(self, token: object, failure: Failure) -> None:
        assert isinstance(token, Reply)
        token.set(error=error_of(failure))


def no_result(answer: object) -> None:
    """Read an answer that only says that the request has succeeded."""


class PendingRequest(Generic[T]):
    """A request to the actor without its response. Wait for `reply` up to `patience` seconds, then call `answer`."""

    def __init__(self, reply: Reply, timeout: float, guard: ForkGuard, read: Callable[[object], T]) -> None:
        self.reply = reply
        self.patience = timeout + GRACE
        self._timeout = timeout
        self._guard = guard
        self._read = read

    def answer(self) -> T:
        """Return the response. Raises the error of the request, or OperationTimeout if there is no response."""
        if self.reply.done():
            return self._read(self.reply.result())
        self._guard.check()
        raise OperationTimeout(f"no answer within {self._timeout:g} s")

    def wait(self) -> T:
        """Block until the response arrives, and return it."""
        self.reply.wait(self.patience)
        return self.answer()

    def __iter__(self) -> Steps[T]:
        """Let `yield from request` wait for the response in a call of several steps."""
        yield self
        return self.answer()


Steps = Generator[PendingRequest[Any], None, T]
"""A call that needs several requests, written once for both kinds of clients. The generator yields each request, and
continues when the caller has waited for it: with `wait_for_steps`, or with `Bridge.steps` on an event loop.
"""


def wait_for_steps(steps: Steps[T]) -> T:
    """Block until a call of several steps is complete, and return its result."""
    while True:
        try:
            request = next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        try:
            request.reply.wait(request.patience)
        except BaseException:
            steps.close()  # its `finally` must not wait for the garbage collector
            raise


def call_back(calls: Iterable[Callable[[], object]]) -> None:
    """Call functions of the application. An exception in one of them is logged, and does not stop the client or the
    other functions.

    `concurrent.futures` does the logging: it logs every exception in a callback of a future. So the functions run as
    the callback of a future. After an exception, a new future continues with the next function.
    """
    rest = iter(calls)
    left = True

    def call_rest(_: Future[None]) -> None:
        nonlocal left
        for call in rest:
            try:
                call()
            except (Exception, KeyboardInterrupt):
                raise
            except BaseException as error:  # `sys.exit` and `pytest.fail` would end the I/O thread
                raise RuntimeError(f"a callback raised {type(error).__name__}") from error
        left = False

    while left:
        finished: Future[None] = Future()
        finished.add_done_callback(call_rest)
        finished.set_result(None)


class ClientCore:
    """The base of all cores: a fork guard, a runtime that runs the actor, requests to the actor, and closing."""

    _guard: ForkGuard
    _runtime: Runtime
    _end: Reply  # set when the actor has finished

    def _open(
        self, guard: ForkGuard, access: Access, runtime: Runtime | None, end: Reply, make: Callable[[], Actor]
    ) -> None:
        self._guard = guard
        self._end = end
        self._awaited: set[ref[Reply]] = set()  # a reply leaves when its caller and the actor have dropped it
        self._runtime = runtime or new_runtime(self._thread_ended, access)
        self._runtime.start(make)

    def _ask(self, make: Callable[[Reply], Message], timeout: float, read: Callable[[object], T]) -> PendingRequest[T]:
        """Send the actor a command that has a response. Raises ForkedClient or Closed."""
        self._guard.check()
        if timeout < 0:
            raise ValueError(f"a timeout is 0 seconds or more, not {timeout:g}")
        reply = self._new_reply()
        self._runtime.tell(make(reply))
        return PendingRequest(reply, timeout, self._guard, read)

    def _new_reply(self) -> Reply:
        """Return a reply that fails if the I/O thread ends. Call this before sending the command."""
        reply = Reply()
        self._awaited.add(ref(reply, self._awaited.discard))
        return reply

    def _thread_ended(self, sentence: str) -> None:
        """Fail everything that waits for the I/O thread. This is the last call on that thread."""
        self._guard.failure = sentence
        self._fail_open_work(sentence)
        for awaited in self._awaited.copy():
            if (reply := awaited()) is not None:
                reply.set(error=UnknownOutcome(sentence))
        self._end.set()

    def _fail_open_work(self, sentence: str) -> None:
        """End the waits that have no `Reply`. Subclasses override this."""

    def _begin_close(self, timeout: float = 0.0) -> bool:
        """Tell the actor to finish within `timeout` seconds. Afterwards the caller must wait for `_end` and close the
        runtime.

        Returns False if the client was closed before, or if another process created it. Then there is nothing to wait
        for.
        """
        if self._guard.closed or self._guard.forked:
            return False
        self._guard.closed = True
        with suppress(BarnabasError):  # the I/O thread has ended, and its open work has failed
            self._before_close()
            self._runtime.tell(Close(max(0, int(timeout * 1000))))
        return True

    def _before_close(self) -> None:
        """Send the last commands before `Close`. Subclasses override this."""

    def _close_and_wait(self, timeout: float = 0.0) -> None:
        """Close the client, and block until the actor has finished."""
        if self._begin_close(timeout):
            self._end.wait(max(0, timeout) + GRACE)
            self._runtime.close()
