"""Applies quotas to the requests of Kafka clients, as in KIP-219.

A request is always served. If its client is then over a quota, the response names a pause in `throttle_time_ms`, and
the connection begins no request during this pause. So a client that ignores the field is slowed down all the same.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from ...actors.messages.security import CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE, QUOTA_NAMES, REQUEST_PERCENTAGE
from ...actors.metadata.image import MetadataImage
from ...actors.quota_meter import Limit, limit_of
from .client_session import ClientSession
from .request_context import Handler, RequestContext
from .wire import Schema

_FREE = ("ApiVersions", "SaslHandshake", "SaslAuthenticate")  # they come before the login, so their user is not known


def limits_of(image: MetadataImage, session: ClientSession, client: str | None) -> dict[str, Limit]:
    """Return the quotas that apply to this client, by name."""
    found = {name: limit_of(image, name, session.identity.principal, client or "") for name in QUOTA_NAMES}
    return {name: limit for name, limit in found.items() if limit is not None}


def throttled(run: Handler, size: int, mute: Callable[[int, Callable[[], int]], None]) -> Handler:
    """Return a handler that runs a request of `size` bytes within its quotas. `mute` is that of the connection."""

    async def handle(request: Any, context: RequestContext) -> Schema | None:  # noqa: ANN401  any API
        session, meter, api = context.session, context.listener.quota_meter, context.header.api.name
        busy_s, session.busy_s = session.busy_s, 0.0
        limits = {} if api in _FREE else limits_of(context.view.image, session, context.client)

        def charge(name: str, amount: float) -> int:
            return meter.charge(limits[name], amount) if name in limits else 0

        view, client = context.view, context.client  # a pause must not keep the context and its records

        def owed_ms() -> int:
            return max((meter.charge(limit, 0) for limit in limits_of(view.image, session, client).values()), default=0)

        # Before the request runs, so that the Produce requests behind it wait too.
        pause_ms = charge(REQUEST_PERCENTAGE, 100 * busy_s)
        if api == "Produce":
            pause_ms = max(pause_ms, charge(PRODUCER_BYTE_RATE, size))
        elif api == "Fetch" and CONSUMER_BYTE_RATE in limits:
            request.max_bytes = min(request.max_bytes, int(limits[CONSUMER_BYTE_RATE].burst))
            request.min_bytes = min(request.min_bytes, request.max_bytes)
        if pause_ms:
            mute(pause_ms, owed_ms)
        response: Any = await run(request, context)
        if api == "Fetch":
            read = sum(len(part.records or ()) for topic in response.responses for part in topic.partitions)
            if (after_ms := charge(CONSUMER_BYTE_RATE, read)) > pause_ms:
                pause_ms = after_ms
                mute(pause_ms, owed_ms)
        if pause_ms and response is not None and "throttle_time_ms" in response.__struct_fields__:
            response.throttle_time_ms = pause_ms
        return cast("Schema | None", response)

    return handle
