"""Lets a real Prometheus watch a cluster with the files in configs/monitoring. It takes about four minutes.

    python tools/prometheus/check.py [DIRECTORY]     # with `prometheus` and `promtool`; default: the PATH

On Debian, `apt-get download prometheus && dpkg -x prometheus_*.deb x` puts both into x/usr/bin, without a service.

Three nodes are under the load of confluent-kafka. A broker dies and returns, then the majority. Each time the right
alerts must fire and clear. Then each query of the dashboard must return data.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import quote

from confluent_kafka import Consumer, Producer

from barnabas import Cluster
from barnabas.cluster.config.addresses import Endpoint, free_ports
from barnabas.cluster.config.shipped import CONFIGS

MONITORING = CONFIGS / "monitoring"
OF_THE_MACHINE = {"BarnabasDiskAlmostFull"}  # may be true whatever the cluster does
PATIENCE_S = 120


def get(address: str, path: str) -> bytes:
    connection = HTTPConnection(address, timeout=15)
    try:
        connection.request("GET", path)
        return connection.getresponse().read()
    finally:
        connection.close()


def query(server: str, expression: str) -> list[Any]:
    answer = json.loads(get(server, f"/api/v1/query?query={quote(expression)}"))
    assert answer["status"] == "success", answer
    return list(answer["data"]["result"])


def wait_for(what: str, condition: Callable[[], object]) -> None:
    began = time.monotonic()
    while time.monotonic() - began < PATIENCE_S:
        with suppress(OSError, ValueError):  # Prometheus is starting
            if condition():
                print(f"{what}: after {time.monotonic() - began:.0f} s", flush=True)
                return
        time.sleep(1)
    sys.exit(f"FAILED: {what}: not within {PATIENCE_S} s")


@contextmanager
def prometheus(program: str, cluster: Cluster) -> Iterator[str]:
    config = (MONITORING / "prometheus.yml").read_text("utf-8")
    for node, url in cluster.metrics.items():
        config = config.replace(f"127.0.0.1:{9643 + node}", url.removeprefix("http://"))
    [place] = free_ports([Endpoint("127.0.0.1", 0)])
    with tempfile.TemporaryDirectory(prefix="barnabas-prometheus-") as directory:
        Path(directory, "prometheus.yml").write_text(config, "utf-8")
        shutil.copy(MONITORING / "alerts.yml", directory)
        words = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={place.plain}"]
        with subprocess.Popen([program, *words, "--log.level=error"], cwd=directory) as server:
            try:
                yield place.plain
            finally:
                server.terminate()


@contextmanager
def load(cluster: Cluster) -> Iterator[None]:
    over = threading.Event()

    def run() -> None:
        common = {"bootstrap.servers": cluster.kafka, "log_level": 0}
        producer, consumer = Producer(common), Consumer(common | {"group.id": "billing"})
        consumer.subscribe(["orders"])
        while not over.is_set():
            for _ in range(20):
                producer.produce("orders", bytes(100))
            producer.poll(0)
            consumer.consume(1_000, 0.1)
        consumer.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def check_text(promtool: str, cluster: Cluster) -> None:
    """promtool dislikes some of the usual names of Kafka's metrics. Nothing else may be wrong."""
    for path in ("/metrics", "/metrics/cluster"):
        text = get(cluster.metrics[1].removeprefix("http://"), path)
        done = subprocess.run([promtool, "check", "metrics"], input=text, capture_output=True, check=False)
        own = [line for line in (done.stdout + done.stderr).decode().splitlines() if not line.startswith("kafka_")]
        if done.returncode not in (0, 3) or own:
            sys.exit(f"FAILED: promtool about {path}: {own}")


def check_alerts(server: str, cluster: Cluster) -> None:
    def firing() -> set[str]:
        found = query(server, 'ALERTS{alertstate="firing"}')
        return {each["metric"]["alertname"] for each in found} - OF_THE_MACHINE

    def fire(alerts: set[str]) -> bool:
        return firing() >= alerts

    wait_for("three nodes are scraped", lambda: query(server, "sum(barnabas_ready) == 3"))
    for dead, alerts in (
        ([3], {"BarnabasNodeDown", "BarnabasUnderReplicated"}),
        ([2, 3], {"BarnabasNodeDown", "BarnabasNoActiveController", "BarnabasNodeNotReady"}),
    ):
        wait_for("no alert fires", lambda: not firing())
        for node in dead:
            cluster.kill(node)
        wait_for(f"without the nodes {dead}, {', '.join(sorted(alerts))} fire", partial(fire, alerts))
        cluster.restart(*dead)
    wait_for("no alert fires", lambda: not firing())


def check_dashboard(server: str) -> None:
    panels = json.loads((MONITORING / "grafana-dashboard.json").read_text("utf-8"))["panels"]
    expressions = [target["expr"].replace("$__rate_interval", "5m") for panel in panels for target in panel["targets"]]
    if empty := [each for each in expressions if all(one["value"][1] == "NaN" for one in query(server, each))]:
        sys.exit(f"FAILED: no data for {empty}")
    print(f"all {len(expressions)} queries of the dashboard return data")


def main(directory: str | None = None) -> None:
    program, promtool = (shutil.which(name, path=directory) for name in ("prometheus", "promtool"))
    if program is None or promtool is None:
        sys.exit("skipped: prometheus or promtool is not installed; the first lines of this file say how to get them")
    subprocess.run([promtool, "test", "rules", str(Path(__file__).with_name("alerts_test.yml"))], check=True)
    cluster = Cluster(brokers=3, metrics=True, topics={"orders": 6})
    with cluster, prometheus(str(Path(program).absolute()), cluster) as server, load(cluster):
        check_alerts(server, cluster)
        check_dashboard(server)
        check_text(promtool, cluster)
    print("all checks passed")


if __name__ == "__main__":
    main(*sys.argv[1:2])
