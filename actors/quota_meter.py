"""Measures the clients of one node against their quotas (KIP-13, KIP-124).

Each quota is a bucket that fills at the quota's rate, and holds the amount of one window. A request takes what it has
used, also more than there is. The client must then pause until the debt is paid. As in Kafka, all connections of a user
or client id to one broker share a bucket.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from math import ceil
from typing import NamedTuple

from .messages.security import DEFAULT_ENTITY, QuotaEntity
from .metadata.image import MetadataImage

WINDOWS = "quota.window.num"
WINDOW_SECONDS = "quota.window.size.seconds"

_FIRST_SWEEP = 1_000  # buckets; full ones are then forgotten, because clients can invent ids


class Limit(NamedTuple):
    """The quota that applies to a client."""

    bucket: tuple[str, str | None, str | None]  # the name of the quota, and the user and client id that share it
    rate: float  # in a second
    burst: float  # the content of a full bucket


def limit_of(image: MetadataImage, name: str, principal: str, client: str | None) -> Limit | None:
    """Return the quota with this name for a client, or None. None as `client`: it has no id, like a native one.

    The most specific quota applies. The order is Kafka's: the user counts more than the client id.
    """
    quotas, user = image.security.quotas, principal.removeprefix("User:")
    clients = (None,) if client is None else (client, DEFAULT_ENTITY, None)
    for of_user in (user, DEFAULT_ENTITY, None):
        for of_client in clients:
            rate = quotas.get(QuotaEntity(of_user, of_client), {}).get(name)
            if rate is not None:
                bucket = (name, None if of_user is None else user, None if of_client is None else client)
                windows = max(1, int(image.broker_config(WINDOWS)) - 1)
                return Limit(bucket, rate, rate * windows * int(image.broker_config(WINDOW_SECONDS)))
    return None


class _Bucket(NamedTuple):
    content: float
    at: float
    limit: Limit

    def content_at(self, now: float, limit: Limit) -> float:
        return min(limit.burst, self.content + (now - self.at) * limit.rate)


class QuotaMeter:
    """The buckets of one node. `clock` returns seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self.clock = clock
        self.throttled: Counter[str] = Counter()  # by quota: the charges that have caused a pause
        self._buckets: dict[tuple[str, str | None, str | None], _Bucket] = {}
        self._sweep_at = _FIRST_SWEEP

    def charge(self, limit: Limit, amount: float) -> int:
        """Count what a client has used, which may be 0. Return the milliseconds that it must pause now."""
        now, bucket = self.clock(), self._buckets.get(limit.bucket)
        content = (limit.burst if bucket is None else bucket.content_at(now, limit)) - amount
        self._buckets[limit.bucket] = _Bucket(content, now, limit)
        if len(self._buckets) > self._sweep_at:
            self._sweep(now)
        if amount and content < 0:
            self.throttled[limit.bucket[0]] += 1
        return 0 if content >= 0 else ceil(min(-content / limit.rate * 1000, 2**31 - 1))

    def _sweep(self, now: float) -> None:
        used = self._buckets.items()
        self._buckets = {key: one for key, one in used if one.content_at(now, one.limit) < one.limit.burst}
        self._sweep_at = max(_FIRST_SWEEP, 2 * len(self._buckets))
