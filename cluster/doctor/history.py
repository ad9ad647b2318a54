"""The requests that the doctor examines, and what several rules must know about them.

The log does not say which client is the application, and which one only feeds it for a test. A finding about a feeder
would be a false alarm. So `is_application` is true only where the log leaves no other explanation.
"""

import re
from base64 import b64decode
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from ...actors.groups.consumer_protocol import subscribed_topics
from ...transport.kafka.faults.request_log import Request

# An application that is fed need not fetch: it may watch the lag, or be stopped before it has its partitions.
_READING = ("Fetch", "ListOffsets", "OffsetFetch", "OffsetCommit", "DeleteRecords")


class Run(NamedTuple):
    """One run of a test, from its setup to its teardown. The times are in seconds since 1970."""

    start: float
    end: float
    test: str
    topic: str  # its `kafka_topic`, or ""
    passed: bool


RunsOf = Callable[[Request], Sequence[Run]]
"""Returns the runs that may have sent a request."""


class History:
    """Requests, the oldest first. `clients` has patterns for the application's client ids, if the user gave any."""

    def __init__(self, requests: Sequence[Request], clients: Sequence[str] = (), runs_of: RunsOf = lambda _: ()):
        self.requests, self.clients, self.runs_of = requests, clients, runs_of
        self._read = {topic for request in self.of(*_READING) for topic in request.topics}
        self._read.update(topic for request in requests for topic in subscription(request))
        self._feeders: defaultdict[object, set[Run | None]] = defaultdict(set)  # the runs of each kind of producer
        for produce in self.of("Produce"):
            if self._read.intersection(produce.topics):
                self._feeders[_kind(produce)].add(self.run(produce))

    def of(self, *apis: str) -> Iterator[Request]:
        return (request for request in self.requests if request.api in apis)

    def run(self, request: Request) -> Run | None:
        """Return the run that has sent a request, or None if that is not known."""
        runs = self.runs_of(request)
        return runs[0] if len(runs) == 1 else None

    def is_named(self, request: Request) -> bool:
        """Whether the user has named this client as a part of the application."""
        return any(fnmatchcase(request.client_id, pattern) for pattern in self.clients)

    def is_application(self, produce: Request) -> bool:
        """Whether a Produce cannot be the input of a test: no Kafka client reads its topics.

        A test may also feed a topic that the application must ignore. So a producer does not count if it looks like
        a feeder of the same test.
        """
        if self.clients:
            return self.is_named(produce)
        run, feeds = self.run(produce), self._feeders[_kind(produce)]
        return not (calls_itself_test(produce) or (feeds and (run is None or run in feeds or None in feeds)))


def _kind(produce: Request) -> object:
    return client_of(produce), produce.body["acks"], is_idempotent(produce)


def client_of(request: Request) -> tuple[str, str]:
    """Return the client id and the library. The number that a library gives each new client becomes `*`."""
    return re.sub(r"(?<=producer-)[0-9]+$", "*", request.client_id), request.library


def calls_itself_test(request: Request) -> bool:
    return request.client_id.lower().startswith(("test", "pytest"))


def is_librdkafka(library: str) -> bool:
    return library in ("confluent-kafka", "librdkafka")


def connection_of(request: Request) -> tuple[int, str]:
    return request.node, request.connection


def batches(produce: Request) -> list[dict[str, Any]]:
    """Return the headers of the batches."""
    topics = produce.body["topic_data"]
    return [data["records"] for topic in topics for data in topic["partition_data"] if data["records"]]


def is_idempotent(produce: Request) -> bool:
    return all(batch["producer_id"] >= 0 for batch in batches(produce))


def offsets(request: Request, field: str) -> dict[tuple[str, int], int]:
    """Return a field of each partition in a fetch or a commit. Empty if the broker did not know the id of a topic."""
    values = [partition[field] for topic in request.body["topics"] for partition in topic["partitions"]]
    return dict(zip(request.partitions, values, strict=True)) if len(values) == len(request.partitions) else {}


def subscription(request: Request) -> list[str]:
    """Return the topics with which a member joins its group. Empty for other requests."""
    if request.api == "ConsumerGroupHeartbeat":
        return request.body["subscribed_topic_names"] or []
    if request.api == "JoinGroup" and request.body["protocol_type"] == "consumer" and request.body["protocols"]:
        return subscribed_topics(b64decode(request.body["protocols"][0]["metadata"])) or []
    return []
