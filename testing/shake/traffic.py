"""Reads from the requests of a run which clients are the application, and how much work they have done.

Names change between runs. So a stream, which is one client id with one topic or group, is known by its API and its
order of appearance.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from math import inf
from typing import Any, NamedTuple

from ...cluster.doctor.history import calls_itself_test
from ...transport.kafka.faults.request_log import Request

COMMITS = ("OffsetCommit", "TxnOffsetCommit")


@dataclass
class Stream:
    """The writes of a client id to a topic, or its commits for a group."""

    api: str
    position: int  # among the streams of this API
    client_id: str
    name: str  # of the topic or group
    requests: list[Request] = field(default_factory=list)


class Work(NamedTuple):
    """The application's writes and commits. Transactions count when they commit."""

    written: int  # records
    committed: int  # the sum of its groups' offsets


def streams(requests: Sequence[Request]) -> list[Stream]:
    """Return the streams in their order of appearance, which brokers count in the same way for `FaultRule.stream`."""
    found: dict[tuple[str, str, str], Stream] = {}
    for request in requests:
        if request.api in ("Produce", *COMMITS) and request.topics:
            for name in request.groups or request.topics:
                if (key := (request.api, request.client_id, name)) not in found:
                    found[key] = Stream(request.api, sum(api == request.api for api, _, _ in found), *key[1:])
                found[key].requests.append(request)
    return list(found.values())


def of_application(requests: Sequence[Request], spare: Sequence[str] | None) -> list[Stream]:
    """Return the streams without those of the client ids that match `spare`.

    With None, guess which streams feed and read for the test. It feeds a topic that is consumed and not made from
    another topic. It reads with a group whose topics are all made from others, and lead to no further one.
    """
    found = streams(requests)
    if spare is not None:
        return [each for each in found if not any(fnmatchcase(each.client_id, pattern) for pattern in spare)]
    first: dict[tuple[str, str], float] = {}
    groups: dict[str, set[str]] = defaultdict(set)  # that commit for each topic
    for request in requests:
        for topic in request.topics:
            first.setdefault((request.api, topic), request.time)
            if request.api in COMMITS:
                groups[topic].update(request.groups)
    written = {topic: time for (api, topic), time in first.items() if api == "Produce"}
    flows = [
        (source, target)
        for (api, source), fetched in first.items()
        if api == "Fetch"
        for target, time in written.items()
        if fetched < time
        and written.get(source, -inf if groups[source] else inf) < time  # the source had records by then
        and not groups[source] & groups[target]
    ]
    sources, made = {source for source, _ in flows}, {target for _, target in flows}

    def serves_the_test(stream: Stream) -> bool:
        if calls_itself_test(stream.requests[0]):
            return True
        if stream.api == "Produce":
            return stream.name not in made and (stream.name in sources or bool(groups[stream.name]))
        return {topic for request in stream.requests for topic in request.topics} <= made - sources

    return [each for each in found if not serves_the_test(each)]


def work_of(requests: Sequence[Request], spare: Sequence[str] | None) -> Work:
    own = {(each.api, each.client_id, each.name) for each in of_application(requests, spare)}
    written: dict[object, int] = {}
    committed: dict[object, int] = {}
    open_transactions: dict[str, list[tuple[dict[object, int], object, int]]] = defaultdict(list)
    for number, request in enumerate(requests):
        effects: list[tuple[dict[object, int], object, int]] = []
        if request.api == "Produce":
            for topic, index, batch in batches(request):
                # A broker stores the batch of an idempotent producer once.
                name = (topic, index, batch["producer_id"], batch["producer_epoch"], batch["base_sequence"])
                if (request.api, request.client_id, topic) in own:
                    effects.append((written, name if batch["producer_id"] >= 0 else (name, number), batch["count"]))
        elif request.api in COMMITS and succeeded(request):
            if any((request.api, request.client_id, group) in own for group in request.groups):
                effects = [(committed, (*request.groups, place), at) for place, at in offsets(request).items()]
        elif request.api != "InitProducerId" and (request.api != "EndTxn" or request.errors):
            continue
        if transaction := request.body.get("transactional_id"):
            if request.api in ("Produce", *COMMITS):
                open_transactions[transaction] += effects
                continue
            effects = open_transactions.pop(transaction, []) * bool(request.body.get("committed"))
        for totals, key, amount in effects:
            totals[key] = amount
    return Work(sum(written.values()), sum(committed.values()))


def succeeded(request: Request) -> bool:
    return request.answered is not None and not request.errors


def batches(produce: Request) -> Iterator[tuple[str, int, Any]]:
    """Yield the topic, the partition and the header of each batch that the broker has not refused."""
    refused = {(result.topic, result.partition) for result in produce.results if result.error}
    for topic in produce.body["topic_data"]:
        for data in topic["partition_data"]:
            if data["records"] and (topic["name"], data["index"]) not in refused:
                yield topic["name"], data["index"], data["records"]


def offsets(commit: Request) -> dict[tuple[str, int], int]:
    return {
        (topic["name"], partition["partition_index"]): partition["committed_offset"]
        for topic in commit.body["topics"]
        for partition in topic["partitions"]
    }
