"""Runs a secure cluster for a long time under churn, and shows whether its nodes grow.

    python tools/soak/soak.py [--minutes 45]

Three brokers and a schema registry serve confluent-kafka over TLS, with logins, ACLs, quotas and metrics. One producer
writes numbered records, and one consumer checks each of them (`ledger`). Meanwhile connections, topics, groups, users,
transactional ids and schemas come and go (`churn`). Every minute node 2 or node 3 is killed and started again.

The tool prints memory, descriptors and disk of each node twice a minute. The exit code is 1 if a record is lost or
doubled, if a kind of churn mostly fails, or if node 1 or the registry grows by 3 % in the last four ninths of the run.
A run of less than 6.5 minutes is too short to judge growth, and says so.
"""

from __future__ import annotations

import argparse
import os
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from statistics import median

import psutil  # type: ignore[import-untyped]
from churn import Churn
from ledger import Ledger

from barnabas import Cluster

SAMPLE_S = 30
KILLED = (2, 3)
MOST_GROWTH = 0.03
LAST_PART = 4 / 9  # 20 of 45 minutes
MIB = 1 << 20

FORGETFUL = {
    "transactional.id.expiration.ms": 120_000,
    "producer.id.expiration.ms": 120_000,
    "log.retention.check.interval.ms": 10_000,
}
"""With the defaults, a broker rightly remembers ids for days, and a soak of minutes would take that for a leak."""


def disk_bytes(directory: Path) -> int:
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):  # the node has just deleted it
                total += Path(folder, name).stat().st_blocks * 512
    return total


def sample(cluster: Cluster, minute: float) -> dict[int, int]:
    """Print one line about all nodes, and return their memory."""
    memory, columns = {}, []
    for node in cluster.formatted.config.nodes:
        process = psutil.Process(cluster.process(node.id).pid)
        memory[node.id] = process.memory_info().rss
        disk = disk_bytes(cluster.formatted.config.data_of(node))
        columns.append(
            f"{node.id}: {memory[node.id] / MIB:6.1f} MiB {process.num_fds():4} fds {disk / MIB:4.0f} MiB disk"
        )
    print(f"{minute:5.1f} min   " + "   ".join(columns), flush=True)
    return memory


def growth(sizes: list[int]) -> float | None:
    """Compare the medians of three samples at both ends of the last part, because single samples have the noise of a
    failover. Return None if the two ends would share a sample.
    """
    last = sizes[len(sizes) - round(len(sizes) * LAST_PART) :]
    return median(last[-3:]) / median(last[:3]) - 1 if len(last) >= 6 else None


def main() -> int:
    parser = argparse.ArgumentParser(description="Run a secure cluster under churn, and show whether it grows.")
    parser.add_argument("--minutes", type=float, default=45)
    samples = max(2, round(parser.parse_args().minutes * 60 / SAMPLE_S))
    over, memories = threading.Event(), []
    with Cluster(secure=True, registry=True, metrics=True, broker_configs=FORGETFUL) as cluster:
        ledger, churn = Ledger(cluster, over), Churn(cluster, over)
        threads = [threading.Thread(target=work, daemon=True) for work in (ledger.write, ledger.read, *churn.loops())]
        for thread in threads:
            thread.start()
        began = time.monotonic()
        for number in range(1, samples + 1):
            time.sleep(max(0.0, began + number * SAMPLE_S - time.monotonic()))
            memories.append(sample(cluster, number * SAMPLE_S / 60))
            if number % 2 == 1 and number < samples:
                victim = KILLED[number // 2 % len(KILLED)]
                cluster.kill(victim)
                time.sleep(5)  # clients work without it meanwhile
                cluster.restart(victim)
        over.set()
        for thread in threads:
            thread.join()
    failures = [*ledger.failures(), *churn.failures()]
    print(f"records: {sum(ledger.sent)} written, {sum(ledger.checked)} checked", *churn.summary(), sep="\n")
    verdict = "passed"
    for node in sorted(memories[0].keys() - set(KILLED)):
        grown = growth([memory[node] for memory in memories])
        if grown is None:
            verdict = "records and churn passed; the run was too short to judge growth"
            break
        print(f"node {node} grew by {grown:.1%} in the last {samples * SAMPLE_S * LAST_PART / 60:.0f} minutes")
        failures += [f"node {node} grows"] * (grown >= MOST_GROWTH)
    print(*failures or [verdict], sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
