"""A FastStream service that commits each record after its handler, and a check that it handles all of them.

It runs in an environment with FastStream, and needs `KAFKA_BOOTSTRAP_SERVERS` and the topic `orders`. A repeated record
is fine. The exit code is 1 if a record is not handled in time.
"""

import asyncio
import os
import sys
from contextlib import suppress

from faststream.kafka import KafkaBroker  # type: ignore[import-not-found]

ORDERS = 3
TIMEOUT_S = 20


async def main() -> int:
    broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), acks="all", enable_idempotence=True)
    handled: asyncio.Queue[int] = asyncio.Queue()

    async def handle(order: int) -> None:
        await handled.put(order)

    broker.subscriber("orders", group_id="billing", auto_commit=False, auto_offset_reset="earliest")(handle)
    missing = set(range(ORDERS))
    async with broker:
        for order in sorted(missing):
            await broker.publish(order, "orders")
        await broker.start()
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                while missing:
                    missing.discard(await handled.get())
        if missing:
            print(f"after {TIMEOUT_S} s, the orders {sorted(missing)} were not handled", flush=True)
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
