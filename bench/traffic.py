"""The shapes of traffic that `bench versus` measures: JSON events of varying length, as applications write them.

The events are made beforehand, so that the client costs little.
"""

import json
import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from itertools import cycle
from typing import NamedTuple

from confluent_kafka import Producer

EVENTS = 10_000
EVENT_BYTES = range(80, 146)
HEADERS: list[tuple[str, str | bytes | None]] = [("content-type", b"application/json"), ("source", b"shop-eu-1")]
_ACTIONS = ("view", "search", "add_to_cart", "checkout", "sign_in")
_WORDS = ("red", "shoes", "lamp", "garden", "books", "tea", "winter", "coat", "desk", "chair", "bike", "sale")


class Shape(NamedTuple):
    """One kind of traffic. All other options have the defaults of confluent-kafka, among them `acks=all`."""

    name: str
    partitions: int = 6
    compression: str = "none"
    headers: bool = False
    waiting_producers: int = 0  # each has `linger.ms=0` and one record in flight; 0: one producer that never waits


JSON = Shape("JSON")
SHAPES = (
    JSON,
    Shape("JSON with lz4 and two headers", compression="lz4", headers=True),
    Shape("JSON in 100 partitions", partitions=100),
    Shape("JSON of 20 waiting producers", waiting_producers=20),
)


@cache
def events() -> list[tuple[bytes, bytes]]:
    """Return the keys and values to send. They are the same in each run."""
    draw = random.Random(0)
    made = []
    for _ in range(EVENTS):
        user = draw.randrange(1_000_000)
        event = {"user": user, "action": draw.choice(_ACTIONS), "time": 1_800_000_000_000 + draw.randrange(10**9)}
        missing = draw.choice(EVENT_BYTES) - len(json.dumps({**event, "page": ""}))
        page = "/".join(draw.choices(_WORDS, k=missing))[:missing]
        made.append((b"user-%d" % user, json.dumps({**event, "page": page}).encode()))
    return made


def send_singly(producers: Sequence[Producer], topic: str, seconds: float) -> int:
    """Let each producer send one event after the other, in a thread of its own. Return the number of all events."""
    end = time.monotonic() + seconds

    def send(number: int) -> int:
        producer, sent = producers[number], 0
        for key, value in cycle(events()[number :: len(producers)]):
            producer.produce(topic, value, key)
            sent += 1
            if producer.flush(seconds + 1) or time.monotonic() >= end:
                break
        return sent

    with ThreadPoolExecutor(len(producers)) as threads:
        return sum(threads.map(send, range(len(producers))))
