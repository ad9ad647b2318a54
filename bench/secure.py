"""Compares a secure cluster with an open one: the start, and the throughput of confluent-kafka as in `bench kafka`.

Each measurement has a new cluster of three brokers, and each kind goes first in every second round. The start is the
command `up --detach`; the first one of a secure cluster also makes its keys. The secure client logs in with SCRAM over
TLS, as a user with ACLs and not as a super user.
"""

import argparse
import statistics
import tempfile
from pathlib import Path

import msgspec

from ..client import acls_for
from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..cluster.launch.supervisor import stop
from .kafka_clients import TOPIC, UNPAUSED, KafkaLoad, consume_all, produce_for
from .machine import Machine, machine, print_json, processes
from .start import barnabas

KINDS = ("open", "secure")
USER = "bench"


class SecureReport(msgspec.Struct, frozen=True):
    """The output of `bench secure --json`."""

    machine: Machine
    load: KafkaLoad
    rounds: dict[str, dict[str, list[float]]]  # by figure and by kind


def measure(rounds: int, load: KafkaLoad) -> SecureReport:
    report = SecureReport(machine(), load, {})
    for number in range(rounds):
        for kind in KINDS[:: -1 if number % 2 else 1]:
            secure = kind == "secure"
            for figure, value in (_starts(secure=secure) | _throughput(load, secure=secure)).items():
                report.rounds.setdefault(figure, {}).setdefault(kind, []).append(value)
    return report


def _starts(*, secure: bool) -> dict[str, float]:
    times = {}
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        data = Path(directory, "data")
        try:
            for figure in ("first start, s", "later start, s"):
                times[figure] = barnabas(["up", "--detach", "--data", str(data), *(["--secure"] if secure else [])])
                barnabas(["down", "--data", str(data)])
        finally:
            stop(data, 0.0)
    return times


def _throughput(load: KafkaLoad, *, secure: bool) -> dict[str, float]:
    with Cluster(brokers=3, secure=secure) as cluster:
        if secure:
            with cluster.admin() as admin:
                admin.create_acls(acls_for(USER, ["read", "write"], topic=TOPIC) + acls_for(USER, "read", group=TOPIC))
        cluster.create_topic(TOPIC, partitions=load.partitions)
        login = cluster.client_config("confluent-kafka", USER if secure else None)
        brokers = processes(cluster.process(node).pid for node in cluster.nodes)
        produced, failed = produce_for(cluster.kafka, load, brokers, login)
        if failed:
            raise BarnabasError(f"the cluster has refused {failed} records")
        consumed = consume_all(cluster.kafka, TOPIC, load.partitions, brokers, UNPAUSED | login)
    figures: dict[str, float] = {}
    for what, moved in (("produce", produced), ("consume", consumed)):
        figures[f"{what}, records/s"] = moved.records_per_s
        figures[f"{what}, brokers' CPU seconds per million"] = moved.broker_cpu_s_per_million or 0.0
    return figures


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench secure`. Returns the exit code."""
    report = measure(arguments.rounds, KafkaLoad(arguments.seconds, arguments.size))
    if arguments.json:
        print_json(report)
        return 0
    width = max(map(len, report.rounds))
    print(f"medians, records of {arguments.size} B".ljust(width), *(f"{kind:>12}" for kind in KINDS))
    for figure, values in report.rounds.items():
        print(figure.ljust(width), *(f"{round(statistics.median(values[kind]), 2):>12,}" for kind in KINDS))
    print(report.machine.sentence())
    return 0
