"""Takes the disk of the active controller away under load, replaces it, and measures the pauses of a producer.

    python tools/lost_disk.py [ROUNDS]

The exit code is 1 if a write fails, or if the topic does not have exactly the acknowledged records.
"""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from threading import Event

from barnabas import Cluster

PARTITIONS = 6
AT_ONCE = 60  # records


def write(cluster: Cluster, stop: Event, waits: list[float]) -> int:
    """Write numbers until `stop`, and return how many. `waits` gets the seconds until each group is acknowledged."""
    count = 0
    with cluster.producer() as producer:
        while not stop.wait(0.01):
            began, numbers = time.monotonic(), range(count, count + AT_ONCE)
            for sent in [producer.send("orders", b"%d" % number, partition=number % PARTITIONS) for number in numbers]:
                sent.result(60)
            waits.append(time.monotonic() - began)
            count += AT_ONCE
    return count


def main() -> int:
    stop, waits, pauses = Event(), list[float](), list[float]()
    with Cluster(topics={"orders": PARTITIONS}) as cluster, cluster.admin() as admin, ThreadPoolExecutor() as pool:
        writer = pool.submit(write, cluster, stop, waits)
        try:
            for _ in range(int(sys.argv[1]) if sys.argv[1:] else 10):
                time.sleep(2)
                first, active = len(waits), cluster.controller()
                cluster.replace_controller(active)
                cluster.await_isr("orders")
                pauses.append(max(waits[first:]) * 1000)
                admin.elect_leaders()
        finally:
            stop.set()
        count, found = writer.result(), list[int]()
        with cluster.consumer("orders", start="earliest") as consumer:
            while records := consumer.poll(3):
                found += [int(record.value or b"") for record in records]
    print(f"longest pause of a round: median {median(pauses):.0f} ms, worst {max(pauses):.0f} ms")
    print(f"{count} records acknowledged, {len(found)} read")
    return int(sorted(found) != list(range(count)))


if __name__ == "__main__":
    sys.exit(main())
