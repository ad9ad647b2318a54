"""Removes the state of producers that have not written for a long time. Without this, the state would only grow,
because each program that writes has its own producer id.

Every replica does this independently, by its own clock. `storage/log/producer_state.py` explains what happens when such
a producer writes again.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..kernel import Context
from ..messages.envelope import Partition
from ..metadata.broker_configs import PRODUCER_EXPIRATION
from ..metadata.follower import MetadataFollower
from ..replication.replica import Replica
from ..replication.round_robin import RoundRobin

PARTITIONS_PER_TICK = 1000


class ProducerExpiration:
    """Expires the producer states in all replicas of one broker."""

    def __init__(self, me: int, replicas: Mapping[Partition, Replica], metadata: MetadataFollower) -> None:
        self._me = me
        self._replicas = replicas
        self._metadata = metadata
        self._round_robin = RoundRobin(replicas, PARTITIONS_PER_TICK)

    def tick(self, ctx: Context) -> None:
        """Check the next replicas. The broker calls this once a second."""
        expiration_ms = int(self._metadata.image.broker_config(PRODUCER_EXPIRATION, self._me))
        for replica in self._round_robin.next()[0]:
            replica.log.producers.expire(ctx.now, ctx.wall, expiration_ms)
            replica.log.last_stable(replica.hw)  # forgets the committed markers, also where no client reads

    def time_skipped(self, ms: int, ctx: Context) -> None:
        """A test has skipped time: check all replicas at once."""
        expiration_ms = int(self._metadata.image.broker_config(PRODUCER_EXPIRATION, self._me))
        for replica in self._replicas.values():
            producers = replica.log.producers
            producers.expire(ctx.now, ctx.wall, expiration_ms)  # notes the writes since the last tick
            producers.age(ms)
            producers.expire(ctx.now, ctx.wall, expiration_ms)
