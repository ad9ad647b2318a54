"""Passes results from the client's I/O thread to the application's event loop.

The client's actor runs on an event loop in its own thread, not on the application's loop. An exception in any callback
stops the actor's loop, because a node process must end after an unexpected error. On the application's loop, a bug in a
callback of the application would then stop the client too. So the I/O thread posts its results to the application's
loop. It wakes that loop only once for many results that arrive together.
"""

# The methods need their own `timeout`, because they also send it to the cluster. `asyncio.timeout` around a call would
# not do that.
# ruff: noqa: ASYNC109

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable
from typing import TypeVar

from .core import GRACE, ClientCore, PendingRequest, Reply, Steps

T = TypeVar("T")


class Bridge:
    """Connects one client to one event loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._posted: deque[Callable[[], object]] = deque()
        self._woken = False  # a call of `_run_posted` is scheduled, and will see everything in `_posted`
        self._waiters: set[asyncio.Future[None]] = set()

    def post(self, call: Callable[[], object]) -> None:
        """Schedule a call on the event loop. The calls run in order, and must not raise. Any thread may post."""
        self._posted.append(call)
        if not self._woken:
            self._woken = True
            with contextlib.suppress(RuntimeError):  # the loop is closed, so no task waits for this
                self.loop.call_soon_threadsafe(self._run_posted)

    def wake(self) -> None:
        """Make the tasks that wait in `until` check their conditions again. Any thread may call this."""
        self.post(self.look)

    async def until(self, condition: Callable[[], bool], timeout: float | None) -> bool:
        """Wait until the condition is true, up to `timeout` seconds (None: without limit). Return whether it became
        true.
        """
        try:
            async with asyncio.timeout(timeout):
                while not condition():
                    waiter = self.loop.create_future()
                    self._waiters.add(waiter)
                    try:
                        await waiter
                    finally:
                        self._waiters.discard(waiter)
        except TimeoutError:
            return condition()
        return True

    async def arrival(self, reply: Reply, timeout: float | None) -> bool:
        """Wait for a reply, and return whether it came in time. The calls that were posted before it have then run."""
        reply.then(self.wake)
        arrived = await self.until(reply.done, timeout)
        self._run_posted()
        return arrived

    async def answer(self, request: PendingRequest[T]) -> T:
        """Wait for a response without blocking the loop: the counterpart of `PendingRequest.wait`."""
        await self.arrival(request.reply, request.patience)
        return request.answer()

    async def steps(self, steps: Steps[T]) -> T:
        """Run a call of several steps without blocking the loop: the counterpart of `wait_for_steps`."""
        while True:
            try:
                request = next(steps)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                await self.arrival(request.reply, request.patience)
            except BaseException:
                steps.close()  # its `finally` must not wait for the garbage collector
                raise

    def look(self) -> None:
        """Like `wake`, but immediately. Only for code that runs on the loop."""
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def _run_posted(self) -> None:
        self._woken = False  # reset this first, so that a call that is posted from now on schedules `_run_posted` again
        while self._posted:
            self._posted.popleft()()


class OnLoop(ClientCore):
    """The common part of all asyncio clients: the bridge to the loop that first used the client, and closing."""

    _bridge_made: Bridge | None = None  # None until the client is first used

    @property
    def _bridge(self) -> Bridge:
        loop = asyncio.get_running_loop()
        bridge = self._bridge_made
        if bridge is None:
            bridge = self._bridge_made = Bridge(loop)
            self._bridged(bridge)
        elif bridge.loop is not loop:
            raise RuntimeError("this client was first used on another event loop: make one for each loop")
        return bridge

    def _bridged(self, bridge: Bridge) -> None:
        """Called once, when the bridge is made. Subclasses connect their listeners to it here."""

    async def _close_and_await(self, timeout: float = 0.0) -> None:
        if not self._begin_close(timeout):
            return
        bridge = self._bridge
        try:
            await bridge.arrival(self._end, max(0, timeout) + GRACE)
        finally:
            await asyncio.to_thread(self._runtime.close)  # `close` blocks until the I/O thread has ended
