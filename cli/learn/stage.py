"""The stage of a lesson: a cluster of real processes, and the output.

A lesson explains (`will`), acts, reports (`did`) and checks (`check`). If a check fails, the lesson continues, because
the next steps may show the reason, but it counts as failed.
"""

from __future__ import annotations

import textwrap
import time
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ...actors.messages.describe_cluster import TopicDescription
from ...client import Consumer, ConsumerRecord, Producer
from ...client.errors import BarnabasError
from ...cluster import Cluster
from ...cluster.config.loading import local
from ...cluster.config.settings import BrokerSettings

WIDTH = 96
PATIENCE = 20.0  # seconds for each step of a lesson


class LessonCheck(NamedTuple):
    """A check and its result."""

    text: str
    holds: bool
    found: str


def lesson_cluster() -> Cluster:
    """Return three brokers that let records expire within seconds, so that a lesson can show it."""
    return Cluster(config=replace(local(3), broker=BrokerSettings(log_retention_check_interval_ms=1000)))


class LessonStage:
    """The cluster and the output of a lesson; see the description of this module. `say` gets every line."""

    def __init__(self, cluster: Cluster, say: Callable[[str], None]) -> None:
        self.cluster = cluster
        self.claims: list[LessonCheck] = []
        self._say = say

    # --- Telling ---

    def will(self, text: str) -> None:
        """Explain what the lesson will do next."""
        self._say("")
        for line in textwrap.wrap(" ".join(text.split()), WIDTH):
            self._say(line)

    def did(self, text: str) -> None:
        """Report what happened."""
        lines = textwrap.wrap(" ".join(text.split()), WIDTH - 4)
        for number, line in enumerate(lines):
            self._say(f"  {'>' if number == 0 else ' '} {line}")

    def check(self, text: str, holds: bool, found: object = "") -> None:
        """Check a statement, and print it with the finding."""
        self.claims.append(LessonCheck(text, holds, str(found)))
        about = f" ({found})" if found != "" else ""
        self._say(f"  {'yes:' if holds else 'NO: '} {text}{about}")

    @property
    def holds(self) -> bool:
        """Whether there was at least one check and all passed."""
        return bool(self.claims) and all(claim.holds for claim in self.claims)

    # --- Doing ---

    def topic(self, name: str, partitions: int = 1, replication: int = 3, **configs: str) -> str:
        """Create a topic for this lesson."""
        given = {key.replace("_", "."): value for key, value in configs.items()}
        self.cluster.create_topic(name, partitions, replication, given)
        self.cluster.await_isr(name, PATIENCE)
        return name

    def write(
        self, topic: str, events: Iterable[tuple[str | None, str]], *, acks: int | str = "all"
    ) -> list[tuple[int, int]]:
        """Write records (key, value) one after the other, and wait for each acknowledgement. Return their partitions
        and offsets.
        """
        with Producer(self.cluster.access, acks=acks, linger_ms=0) as producer:
            places = []
            for key, value in events:
                sent = producer.send(topic, value, key).result(PATIENCE)
                places.append((sent.partition, sent.offset))
            return places

    def read(self, topic: str, count: int) -> list[ConsumerRecord]:
        """Read this many records of a topic from the beginning, or fewer if no more arrive in time."""
        with Consumer(self.cluster.access, topic) as consumer:
            return take(consumer, count)

    def describe(self, topic: str) -> TopicDescription:
        """Return the description of the topic."""
        with self.cluster.admin() as admin:
            return admin.describe_topics([topic])[0]

    def until(self, condition: Callable[[], bool], timeout: float = PATIENCE) -> float | None:
        """Wait until the condition holds. Return the seconds that it took, or None after the time limit."""
        began = time.monotonic()
        while True:
            try:
                if condition():
                    return time.monotonic() - began
            except BarnabasError:
                pass  # no broker answered
            if time.monotonic() - began > timeout:
                return None
            time.sleep(0.01)  # no request waits for this change


def take(consumer: Consumer, count: int, timeout: float = PATIENCE) -> list[ConsumerRecord]:
    """Return this many records of a consumer, or those that arrived in time."""
    found: list[ConsumerRecord] = []
    deadline = time.monotonic() + timeout
    while len(found) < count and (left := deadline - time.monotonic()) > 0:
        found += consumer.poll(min(left, 0.5), count - len(found))
    return found


def values(records: Sequence[ConsumerRecord]) -> list[str]:
    """Return the values as text."""
    return [(record.value or b"").decode() for record in records]


def seconds(took: float | None) -> str:
    """Format a duration."""
    return "not in time" if took is None else f"{took * 1000:.0f} ms" if took < 1 else f"{took:.1f} s"
