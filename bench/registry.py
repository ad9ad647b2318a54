"""Measures the schema registry: what it adds to the start of a cluster, its start with many schemas, and its look-ups.

The schemas are written straight into `_schemas` while the registry is dead. Each is an Avro record of ten fields in a
subject of its own. Look-ups choose among all schemas, on a few connections that each wait for the last answer.
"""

import argparse
import asyncio
import statistics
import time
from itertools import count

import msgspec
import psutil  # type: ignore[import-untyped]

from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..transport.endpoints import host_and_port
from .machine import Machine, cpu_seconds, machine, print_json

CONNECTIONS = 4
STRIDE = 7_919  # a prime, so that the look-ups visit all schemas


class LookUps(msgspec.Struct, frozen=True):
    per_s: int
    registry_cpu_ms_each: float


class RegistryReport(msgspec.Struct, frozen=True):
    """The output of `bench registry --json`. Times are medians."""

    machine: Machine
    schemas: int
    cluster_start_s: float  # of a new cluster with three brokers
    cluster_start_with_registry_s: float
    registry_start_s: float  # after `kill -9`, until it serves all schemas
    by_id: LookUps
    by_schema: LookUps


def measure(schemas: int, seconds: float, times: int) -> RegistryReport:
    before = machine()
    without, with_it = zip(
        *((_cluster_start(registry=False), _cluster_start(registry=True)) for _ in range(times)), strict=True
    )
    with Cluster(registry=True) as cluster:
        node = cluster.nodes[-1]
        starts: list[float] = []
        for _ in range(times):
            cluster.kill(node)
            if not starts:
                _fill(cluster, schemas)
            began = time.monotonic()
            cluster.restart(node)
            starts.append(time.monotonic() - began)
        process = psutil.Process(cluster.process(node).pid)
        by_id, by_schema = (
            asyncio.run(_look_up(cluster.registry, process, [ask(n) for n in range(1, schemas + 1)], seconds))
            for ask in (_by_id, _by_schema)
        )
    medians = [round(statistics.median(each), 3) for each in (without, with_it, starts)]
    return RegistryReport(before, schemas, medians[0], medians[1], medians[2], by_id, by_schema)


def _cluster_start(*, registry: bool) -> float:
    began = time.monotonic()
    with Cluster(registry=registry):
        return time.monotonic() - began


def _schema(number: int) -> str:
    fields = [{"name": f"field{index}", "type": "string"} for index in range(10)]
    return msgspec.json.encode({"type": "record", "name": f"Record{number}", "fields": fields}).decode()


def _fill(cluster: Cluster, schemas: int) -> None:
    with cluster.producer() as producer:
        for number in range(1, schemas + 1):
            place = {"subject": f"subject-{number}", "version": 1}
            value = {**place, "id": number, "schema": _schema(number), "deleted": False}
            key = {"keytype": "SCHEMA", **place, "magic": 1}
            producer.send("_schemas", msgspec.json.encode(value), msgspec.json.encode(key))


def _by_id(number: int) -> bytes:
    return b"GET /schemas/ids/%d HTTP/1.1\r\nHost: bench\r\n\r\n" % number


def _by_schema(number: int) -> bytes:
    body = msgspec.json.encode({"schema": _schema(number)})
    return b"POST /subjects/subject-%d HTTP/1.1\r\nHost: bench\r\nContent-Length: %d\r\n\r\n%b" % (
        number,
        len(body),
        body,
    )


async def _look_up(url: str, process: psutil.Process, requests: list[bytes], seconds: float) -> LookUps:
    numbers = count()

    async def client() -> None:
        reader, writer = await asyncio.open_connection(*host_and_port(url.removeprefix("http://")))
        try:
            while time.monotonic() - began < seconds:
                index = next(numbers) * STRIDE % len(requests)
                writer.write(requests[index])
                head = await reader.readuntil(b"\r\n\r\n")
                body = await reader.readexactly(int(head.partition(b"Content-Length: ")[2].partition(b"\r")[0]))
                if b'Record%d\\"' % (index + 1) not in body:
                    raise BarnabasError(f"the look-up of schema {index + 1} was answered with {body.decode()}")
        finally:
            writer.close()

    began, spent = time.monotonic(), cpu_seconds([process])
    await asyncio.gather(*(client() for _ in range(CONNECTIONS)))
    passed, done = time.monotonic() - began, max(1, next(numbers))
    return LookUps(round(done / passed), round(1000 * (cpu_seconds([process]) - spent) / done, 3))


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench registry`. Returns the exit code."""
    report = measure(arguments.schemas, arguments.seconds, arguments.times)
    if arguments.json:
        print_json(report)
        return 0
    print(report.machine.sentence())
    print(
        f"a new cluster: {report.cluster_start_s:.2f} s, with a registry {report.cluster_start_with_registry_s:.2f} s"
    )
    print(f"the registry starts with {report.schemas:,} schemas in {report.registry_start_s:.2f} s")
    for kind, found in (("id", report.by_id), ("schema", report.by_schema)):
        print(f"look-ups by {kind}: {found.per_s:,} a second, {found.registry_cpu_ms_each} ms of processor time each")
    return 0
