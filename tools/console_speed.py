"""Measures the console with a large topic: its first page in Chromium, a search that reads everything, and its memory.

python tools/console_speed.py [RECORDS]
"""

from __future__ import annotations

import json
import re
import statistics
import sys
import time
from itertools import cycle, islice
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import psutil  # type: ignore[import-untyped]

from barnabas import Cluster
from barnabas.cli.demo import flights

sys.path.append(str(Path(__file__).resolve().parent.parent / "tests"))
from support.browser import chromium
from support.consoles import console_process

# The time from the start of the navigation to the frame after the one that has the 50th row.
WATCH = """new MutationObserver((_, observer) => {
    if (!document.querySelector("#records details:nth-child(50)")) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => (window.shownAt = performance.now())));
}).observe(document, {childList: true, subtree: true})"""


def first_pages(url: str, console: psutil.Process) -> None:
    with chromium() as browser:
        browser.call("Page.enable")
        browser.call("Page.addScriptToEvaluateOnNewDocument", source=WATCH)
        browser.open(url + "topics")
        times, used = [], sum(console.cpu_times()[:2])
        for _ in range(7):
            browser.open(url + "records?topic=flights")
            browser.wait("window.shownAt")
            times.append(browser.run("window.shownAt"))
    print(f"first page: {(sum(console.cpu_times()[:2]) - used) / len(times) * 1000:.0f} ms of the console's processor")
    print(f"first page: median {statistics.median(times):.0f} ms, first {times[0]:.0f} ms, worst {max(times):.0f} ms")


def search(url: str, query: str, console: psutil.Process) -> None:
    began, used = time.monotonic(), sum(console.cpu_times()[:2])
    answer, slices, opener = {"search": "", "more": True, "total": 0}, 0, build_opener(ProxyHandler({}))
    while answer["more"]:
        with opener.open(f"{url}slice?topic=flights&{query}&search={answer['search']}") as response:
            answer, slices = json.load(response), slices + 1
    seconds, used, total = time.monotonic() - began, sum(console.cpu_times()[:2]) - used, int(str(answer["total"]))
    print(f"{query}: {total / seconds:,.0f} records/s, {total / used:,.0f} a processor second, {slices} slices")


def main(records: str = "5000000") -> None:
    """The first two searches can skip all batches. The last one finds its bytes in longer keys of many."""
    with Cluster(brokers=3, registry=True) as cluster:
        cluster.create_topic("flights", 6, configs={"durability": "os"})
        with cluster.producer() as producer:
            rows = islice(cycle(map(tuple, flights(20_000))), int(records))
            while part := [(key, value) for key, value in islice(rows, 20_000)]:
                producer.send_many("flights", part)
        with console_process("--data", cluster.directory) as (url, process):
            first_pages(url, psutil.Process(process.pid))
            for query in ("key=none", "text=none", "key=N1422"):
                search(url, query, psutil.Process(process.pid))
            [peak] = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
            print(f"most memory of the console: {int(peak) * 1024 / 1e6:.0f} MB")


if __name__ == "__main__":
    main(*sys.argv[1:])
