"""Ends runs that would not end by themselves, because of an endless loop or because they are much too slow.

If too many events happen at the same simulated time, the run ends with a *livelock*. This happens at the same event in
every run of the seed. A single event may also never end. For this case a thread watches how much processor time the
process uses. It interrupts the run if one simulated second takes many seconds of processor time. Only this limit
depends on the machine, so it is far above the time that any normal run needs.
"""

from __future__ import annotations

import ctypes
import threading
import time
from types import TracebackType

from .oracle import Violation
from .world import World

AT_ONE_INSTANT = 20_000
"""The most events at the same simulated time. After a pause, some hundreds of waiting events may happen at once."""

SLOWEST = 7.5
"""Processor seconds for one simulated second. Normal runs are eight times faster than real time, which is sixty times
faster than this limit.
"""


class TooSlow(BaseException):
    """The watchdog raises this exception in the thread of the run. It is a BaseException, so that no `except Exception`
    catches it.
    """


class BoundedWorld(World):
    """A world that ends with a violation if its time does not advance."""

    at_rest = False  # the run is over, and the checkers read the disks, which may take long
    _instant = -1
    _count = 0

    def step(self) -> bool:
        more = super().step()
        if self.now != self._instant:
            self._instant, self._count = self.now, 1
            return more
        self._count += 1
        if self._count > AT_ONE_INSTANT:
            sentence = f"{self._count} events, and time does not move"
            raise Violation("livelock", sentence, self.now, self.steps)
        return more


class Watchdog:
    """`with Watchdog(world, limit):` raises `TooSlow` in this thread if the simulated time advances too slowly."""

    def __init__(self, world: BoundedWorld, slowest: float = SLOWEST, look_s: float = 0.2) -> None:
        self._world = world
        self._slowest = slowest  # the most processor seconds that one simulated second may take
        self._look_s = look_s  # the time between two checks
        self._over = threading.Event()
        self._lock = threading.Lock()
        self._watched = threading.get_ident()
        self._thread = threading.Thread(target=self._watch, daemon=True, name="watchdog")

    def __enter__(self) -> None:
        self._thread.start()

    def __exit__(
        self, kind: type[BaseException] | None, raised: BaseException | None, trace: TracebackType | None
    ) -> None:
        with self._lock:
            self._over.set()
        self._thread.join()

    def _watch(self) -> None:
        marked, since = self._world.now, time.process_time()
        while not self._over.wait(self._look_s):
            now = time.process_time()
            if self._world.now >= marked + 1_000_000 or self._world.at_rest:
                marked, since = self._world.now, now
            elif now - since > self._slowest:
                with self._lock:
                    if not self._over.is_set():
                        ctypes.pythonapi.PyThreadState_SetAsyncExc(
                            ctypes.c_ulong(self._watched), ctypes.py_object(TooSlow)
                        )
                return
