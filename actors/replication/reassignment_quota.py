"""Limits how fast a broker copies partitions that are being moved to it, so that a reassignment does not slow down
clients.

The limit is a token bucket with the rate `follower.replication.throttled.rate`. Only records for replicas that are
being added take tokens. When the bucket is empty, the broker pauses these partitions. In-sync replicas are never slowed
down, since producers wait for them. If the rate is lower than the rate of writes to a partition, its new replica never
catches up.
"""

from __future__ import annotations

from ..kernel import Millis
from ..messages.envelope import Partition
from ..metadata.broker_configs import MOVE_RATE
from ..metadata.config_definition import LONG_MAX
from ..metadata.follower import MetadataFollower

BURST_MS = 1_000
"""The capacity of the bucket, as time at the full rate. It is larger than the interval at which paused replicas are
checked.
"""


class ReassignmentQuota:
    """Limits how fast one broker copies partitions that are being moved to it."""

    def __init__(self, me: int, metadata: MetadataFollower) -> None:
        self._me = me
        self._metadata = metadata
        self._tokens = 0  # in thousandths of a byte
        self._filled_at = Millis(0)

    def rest_ms(self, partition: Partition, size: int, now: Millis) -> int:
        """Record that this many bytes have arrived for a partition. Return how long to pause the partition."""
        state = self._metadata.image.partitions.get(partition)
        if state is None or self._me not in state.adding or self._me in state.isr:
            return 0
        rate = int(self._metadata.image.broker_config(MOVE_RATE, self._me))
        if rate == LONG_MAX:
            return 0
        passed = now - self._filled_at  # all of it: the pause after a large answer is longer than BURST_MS
        self._filled_at = now
        self._tokens = min(rate * BURST_MS, self._tokens + rate * passed) - size * 1_000
        return max(0, -self._tokens // rate)
