"""Measures what a scrape of `/metrics` costs one broker with many partitions.

The processor time is that of the broker's process: with a scrape every second, less that of the same time without. A
turn is measured from outside. A second connection asks `/health/live` without a pause while scrapes follow each other,
and none of its answers can come during a turn.
"""

import argparse
import statistics
import threading
import time
from contextlib import closing
from http.client import HTTPConnection

import msgspec
import psutil  # type: ignore[import-untyped]

from ..cluster import Cluster
from .machine import Machine, machine, print_json

PROBED_SCRAPES = 50


class MetricsReport(msgspec.Struct, frozen=True):
    """The output of `bench metrics --json`."""

    machine: Machine
    partitions: int
    topics: int
    samples: int
    idle_core_share: float
    scrape_core_share: float  # in addition, with one scrape a second
    median_wait_ms: float  # of the longest wait of the second connection during each scrape
    longest_wait_ms: float


def measure(partitions: int, topics: int, seconds: float) -> MetricsReport:
    wanted = {f"topic-{number}": partitions // topics + (number < partitions % topics) for number in range(topics)}
    with Cluster(brokers=1, metrics=True, topics=wanted) as cluster:
        with cluster.producer() as producer:
            for topic, count in wanted.items():
                for partition in range(count):
                    producer.send(topic, b"record", partition=partition)
        address, process = cluster.metrics[1].removeprefix("http://"), psutil.Process(cluster.process(1).pid)
        with closing(HTTPConnection(address)) as scraper:
            samples = sum(not line.startswith(b"#") for line in _get(scraper, "/metrics").splitlines())
            _core_share(process, min(seconds, 10.0), None)  # the broker writes its checkpoints
            shares = [_core_share(process, seconds / 2, each) for each in (None, scraper, scraper, None)]
            waits = [_longest_wait(address, scraper) * 1000 for _ in range(PROBED_SCRAPES)]
    idle, scraped = (shares[0] + shares[3]) / 2, (shares[1] + shares[2]) / 2
    return MetricsReport(
        machine(), partitions, topics, samples, idle, scraped - idle, statistics.median(waits), max(waits)
    )


def _get(connection: HTTPConnection, path: str) -> bytes:
    connection.request("GET", path)
    return connection.getresponse().read()


def _core_share(process: psutil.Process, seconds: float, scraper: HTTPConnection | None) -> float:
    before, began = sum(process.cpu_times()[:2]), time.monotonic()
    for second in range(1, max(1, round(seconds)) + 1):
        if scraper is not None:
            _get(scraper, "/metrics")
        time.sleep(max(0.0, began + second - time.monotonic()))
    return float(sum(process.cpu_times()[:2]) - before) / (time.monotonic() - began)


def _longest_wait(address: str, scraper: HTTPConnection) -> float:
    scrape = threading.Thread(target=_get, args=(scraper, "/metrics"))
    with closing(HTTPConnection(address)) as probe:
        _get(probe, "/health/live")
        scrape.start()
        longest = 0.0
        while scrape.is_alive() or not longest:
            began = time.perf_counter()
            _get(probe, "/health/live")
            longest = max(longest, time.perf_counter() - began)
    return longest


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench metrics`. Returns the exit code."""
    report = measure(arguments.partitions, min(arguments.topics, arguments.partitions), arguments.seconds)
    if arguments.json:
        print_json(report)
        return 0
    print(f"{report.partitions} partitions in {report.topics} topics: {report.samples} samples")
    print(f"a scrape each second takes {report.scrape_core_share:.2%} of a core; idle: {report.idle_core_share:.2%}")
    print(
        f"another request waits up to {report.median_wait_ms:.1f} ms (median), at worst {report.longest_wait_ms:.1f} ms"
    )
    print(report.machine.sentence())
    return 0
