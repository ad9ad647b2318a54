"""Detects brokers that do not receive the answers to their heartbeats.

A heartbeat proves only that the connection works in one direction. If the other direction is broken, no answer renews
the broker's lease, so the broker stops serving. But its heartbeats would keep its session alive, and no other broker
would become leader as long as the fault lasts. So each heartbeat names the newest heartbeat for which the broker has
received an answer. If a broker has received no answer for a while, its heartbeats do not renew its session. The session
ends, and the broker stays fenced until it receives answers again.

Only answers that this controller has sent since its election count: a broker that could not receive answers from the
previous controller may well receive those of the new one. Brokers of older releases do not send the field; they count
as reachable.
"""

from __future__ import annotations

from ..kernel import Incarnation, Millis
from ..messages.brokers import BrokerHeartbeat

NOT_REPORTED = -1


class BrokerReachability:
    """For one controller epoch: which brokers receive the answers of the active controller."""

    def __init__(self, patience_ms: int) -> None:
        self._patience_ms = patience_ms
        self._unreachable: set[int] = set()  # brokers that did not receive answers, as of their last heartbeats
        # By broker: the first heartbeat whose answer is not confirmed yet.
        self._owed: dict[int, tuple[Incarnation, int, Millis]] = {}

    def misses_replies(self, beat: BrokerHeartbeat, now: Millis, slack_ms: int = 0) -> bool:
        """Handle a heartbeat before it is answered. Return True if this start of the broker has received no answer for
        too long.
        """
        self._unreachable.discard(beat.broker)
        if beat.answered == NOT_REPORTED:
            return False
        life, sequence, since = self._owed.get(beat.broker, (beat.incarnation, NOT_REPORTED, now))
        if life != beat.incarnation or sequence <= beat.answered:
            self._owed[beat.broker] = (beat.incarnation, beat.sequence, now)
            return False
        if now - since <= self._patience_ms + slack_ms:
            return False
        self._unreachable.add(beat.broker)
        return True

    def is_cut_off(self, broker: int) -> bool:
        """Whether the broker's last heartbeat showed that it receives no answers."""
        return broker in self._unreachable
