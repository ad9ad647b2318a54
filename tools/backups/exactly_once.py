"""Backs up a cluster while an exactly-once pipeline with confluent-kafka runs, and lets it go on in each restored one.

    python tools/backups/exactly_once.py [--backups 20]
    python tools/backups/exactly_once.py --weed PROGRAM     into SeaweedFS on loopback, which is killed in the middle

The second form needs the extra `s3`. conda-forge has the program, in its package seaweedfs.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from pathlib import Path
from unittest.mock import patch

from barnabas import Cluster, Producer
from barnabas.cli.chaos.scenario import PIPELINE_GROUP, PIPELINE_TOPIC, TOPIC
from barnabas.cluster.backup.create import create
from barnabas.cluster.backup.manifest import BackupError
from barnabas.cluster.backup.place import Place
from barnabas.cluster.backup.store import open_store
from barnabas.cluster.config.addresses import Endpoint, free_ports

HOST = "127.0.0.1"


@contextmanager
def pipeline(cluster: Cluster, members: int) -> Iterator[None]:
    """Its members abort a tenth of their transactions, and have the same transactional ids in each cluster."""
    with ExitStack() as stack:
        for name in (f"member-{number}" for number in range(members)):
            command = [sys.executable, "-m", "barnabas.cli.chaos.pipeline_program", name, name, os.devnull, "0.1"]
            process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            assert process.stdin is not None
            process.stdin.write(json.dumps({"bootstrap.servers": cluster.kafka}))
            process.stdin.close()
        yield


@contextmanager
def feeding(cluster: Cluster) -> Iterator[None]:
    """Write the inputs in transactions, so that the pipeline depends on transactions of another coordinator."""
    ended = threading.Event()

    def feed() -> None:
        with Producer(cluster.access, transactional_id="feeder") as producer:
            while not ended.wait(0.02):
                with producer.transaction():
                    for number in range(8):
                        producer.send(TOPIC, b"x" * 100, partition=number % 4)

    with ThreadPoolExecutor(1) as pool:
        feeder = pool.submit(feed)
        try:
            yield
        finally:
            ended.set()
        feeder.result()


def check(place: str, number: int) -> int:
    """Let the pipeline go on in a restored cluster. Return the number of inputs."""
    with Cluster.from_backup(place, number, brokers=1 + number % 3) as cluster:
        with cluster.producer() as producer:
            for index in range(4):
                producer.send(TOPIC, b"after the restore", partition=index)
        with pipeline(cluster, 1):
            cluster.wait_for_group(PIPELINE_GROUP, [TOPIC], timeout=60)
            inputs = sorted((record.partition, record.offset) for record in cluster.records(TOPIC))
            cluster.wait_for(PIPELINE_TOPIC, count=len(inputs))
        outputs = cluster.records(PIPELINE_TOPIC)
    answered = sorted(tuple(map(int, record.value.split()[2:])) for record in outputs)
    assert answered == inputs, f"backup {number}: {len(inputs)} inputs, {len(answered)} outputs"
    return len(inputs)


class Seaweed:
    """SeaweedFS on loopback, without telemetry, and with dummy credentials in the environment of this process."""

    def __init__(self, program: str, directory: Path) -> None:
        ports = [endpoint.port for endpoint in free_ports([Endpoint(HOST, 0)] * 8)]
        self._log = directory / "log"
        login = {"accessKey": "dummy", "secretKey": "dummy-secret"}
        identities = {"identities": [{"name": "test", "credentials": [login], "actions": ["Admin", "Read", "Write"]}]}
        (directory / "s3.json").write_text(json.dumps(identities))
        names = [f"{part}.port{grpc}" for part in ("master", "volume", "filer", "s3") for grpc in ("", ".grpc")]
        self._command = [
            *(program, "server", "-s3", f"-dir={directory}", f"-ip={HOST}", f"-ip.bind={HOST}"),
            *("-master.telemetry=false", "-s3.port.iceberg=0", f"-s3.config={directory}/s3.json"),
            *("-master.volumeSizeLimitMB=64", *(f"-{name}={port}" for name, port in zip(names, ports, strict=True))),
        ]
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            del os.environ[name]
        os.environ.update(AWS_ENDPOINT_URL=f"http://{HOST}:{ports[-2]}", AWS_REGION="us-east-1")
        os.environ.update(AWS_ACCESS_KEY_ID=login["accessKey"], AWS_SECRET_ACCESS_KEY=login["secretKey"])

    def start(self, place: Place) -> None:
        """Return when the server stores files. It creates the bucket with the first one."""
        with self._log.open("a") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log, cwd=self._log.parent)
        for _ in range(8):  # each attempt waits for the server
            with suppress(BackupError):
                place.store.put("probe", b"probe", replace=True)
                return
        raise SystemExit(f"SeaweedFS does not start:\n{self._log.read_text()[-2000:]}")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


def refused(what: str, action: Callable[[], object]) -> None:
    try:
        action()
    except BackupError as error:
        print(f"{what}: {error}", flush=True)
    else:
        raise AssertionError(f"{what}: there was no error")


def troubles(cluster: Cluster, place: Place, server: Seaweed) -> None:
    """Kill the server in the middle of a backup. Then try two backups at once, and a wrong secret."""
    before = place.numbers()

    def kill(size: int) -> None:
        if size:
            server.kill()

    @cache
    def overtake(size: int) -> None:
        if size == 0:
            create(cluster.access, place)

    refused("killed", lambda: create(cluster.access, place, full=True, rate=20_000, progress=kill))
    server.start(place)
    assert place.numbers() == before
    refused("two at once", lambda: create(cluster.access, place, progress=overtake))
    with patch.dict(os.environ, AWS_SECRET_ACCESS_KEY="wrong"):
        refused("wrong secret", lambda: create(cluster.access, Place(open_store(place.store.name))))


def run(directory: Path, backups: int, weed: str | None = None) -> None:
    with ExitStack() as stack:
        server = None if weed is None else Seaweed(weed, directory)
        place = Place(open_store(directory / "backups" if server is None else "s3://backups/barnabas"))
        if server is not None:
            stack.callback(server.kill)
            server.start(place)
        undone = 0
        with Cluster(topics={TOPIC: 4, PIPELINE_TOPIC: 4}) as cluster, feeding(cluster), pipeline(cluster, 2):
            while len(place.numbers()) < backups:
                cluster.wait_for(PIPELINE_TOPIC, count=len(cluster.records(PIPELINE_TOPIC)) + 20)
                undone += bool(create(cluster.access, place).manifest.undone)
                if server is not None and len(place.numbers()) == backups // 2:
                    troubles(cluster, place, server)
        for number in place.numbers():
            print(f"backup {number}: {check(place.store.name, number)} inputs, each with one output", flush=True)
        pruned = place.prune(keep=1)
        assert dict(place.verify(place.numbers(), lambda size: None)) == {number: []}
        print(f"{undone} backups have undone a transaction; the last is intact after {pruned}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--backups", type=int, default=20)
    parser.add_argument("--weed", metavar="PROGRAM")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        run(Path(temporary), arguments.backups, arguments.weed)
