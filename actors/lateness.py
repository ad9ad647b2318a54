"""Measures how late the timers of a node fire, so that its timeouts grow on a busy machine.

A node cannot tell a silent peer from a peer that waits for the processor. But it sees how long it waits itself, and in
tests and CI its peers run on the same machine. So the node adds some slack to each timeout that declares a peer dead or
an answer lost. A killed process is detected by its closed connections, without any timeout.

One late timer says little about the next seconds: the process may have been paused. So the slack follows the second
worst of the recent seconds.
"""

from __future__ import annotations

from .stalls import NOTED_MS, Stalls

PUNCTUAL_MS = 20  # timers of an idle machine are no later than this
STALL_MS = 250  # a timer that is so late shows a stall; the node then gets as long to read the messages that waited
WINDOW_S = 30  # how long a late timer is remembered
WAITS = 4  # a request and its answer wait for the processor four times: for two threads in each of two processes
MAX_SLACK_MS = 6_000  # with this, the session of a broker is as long as Kafka's, 9 s


class Lateness:
    """The lateness of one node's timers. `slack_ms` is 0 while they are punctual."""

    def __init__(self) -> None:
        self.slack_ms = 0
        self.stalls = Stalls()
        self._worst: dict[int, int] = {}  # by second, oldest first: the lateness of its latest timer
        self._stalled_at: int | None = None  # the end of the last stall; None if there was none

    def timer_fired(self, due: int, now: int) -> None:
        """Record that a timer fires now."""
        late, second = now - due, now // 1000
        if late >= STALL_MS:
            self._stalled_at = now
        if late >= NOTED_MS:
            self.stalls.timer_was_late(due, now)
        if self._worst.get(second, PUNCTUAL_MS) < late <= MAX_SLACK_MS:  # beyond this it was a pause, and not load
            self._worst[second] = late
        elif not self._worst or second - next(iter(self._worst)) < WINDOW_S:
            return
        self._worst = {at: worst for at, worst in self._worst.items() if second - at < WINDOW_S}
        self.slack_ms = min(WAITS * sorted([0, 0, *self._worst.values()])[-2], MAX_SLACK_MS)

    def allowance_ms(self, now: int) -> int:
        """Return how much longer than its timeout a peer may have been silent at this moment.

        Right after a stall this is more than `slack_ms`, because the peer's messages may not have been read yet.
        """
        stalled = self._stalled_at is not None and now - self._stalled_at < STALL_MS
        return MAX_SLACK_MS if stalled else self.slack_ms
