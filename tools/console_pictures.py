"""Creates `docs/console.png`, or pictures of all pages of the console. It needs Chromium.

    python tools/console_pictures.py                        the picture of the README
    python tools/console_pictures.py DIRECTORY [TOPICS]     each page, wide and narrow, light and dark

The cluster is empty at first. Then it gets the flights of the demo, and at last TOPICS more topics.
"""

from __future__ import annotations

import json
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import cycle, product
from pathlib import Path

from barnabas import Cluster
from barnabas.cli.demo import flights
from barnabas.registry.framing import encoder
from barnabas.registry.rest_client import RestClient

ROOT = Path(__file__).resolve().parent.parent
sys.path.append(str(ROOT / "tests"))
from support.browser import Browser, chromium  # noqa: E402
from support.consoles import console_process  # noqa: E402

FIELDS = [{"name": name, "type": "string"} for name in ("carrier", "flight", "origin", "dest")]
MILES = {"name": "miles", "type": "int", "default": 0}
LISTS = {name: name for name in ("cluster", "topics", "groups", "schemas")}
PAGES = LISTS | {
    "records": "records?topic=flights",
    "search": "records?topic=departures&text=LAX&header=source%3Dtower",
    "record": "record?topic=departures&partition=0&offset=3",
    "partitions": "partitions?topic=flights",
    "configs": "configs?topic=departures",
    "send": "send?topic=departures",
    "group": "group?group=billing",
    "schema": "schema?subject=departures-value",
    "error": "records?topic=missing",
}


@contextmanager
def traffic(cluster: Cluster) -> Iterator[None]:
    """Write flights as CSV and as Avro, and let a group catch up with them."""
    registry, rows, over = RestClient(cluster.registry), flights(20_000), threading.Event()
    for fields in (FIELDS, [*FIELDS, MILES]):
        schema = json.dumps({"type": "record", "name": "Departure", "fields": fields})
        registry.call("POST", ["subjects", "departures-value", "versions"], dict[str, object], {"schema": schema})
    framed = encoder(registry, "departures-value", None)
    cluster.create_topic("flights", 6)
    cluster.create_topic("departures", 3, configs={"retention.ms": 86_400_000})
    cluster.create_topic("aircraft", 12, configs={"cleanup.policy": "compact"})

    def work() -> None:
        with (
            cluster.producer() as producer,
            cluster.consumer("flights", group="billing", client_id="billing-1") as group,
        ):
            producer.send_many("flights", rows)
            for number, (key, row) in enumerate(cycle(rows)):
                *_, carrier, flight, _, origin, dest, miles = row.decode().split(",")
                departure = {"carrier": carrier, "flight": flight, "origin": origin, "dest": dest, "miles": int(miles)}
                producer.send("flights", row, key)
                producer.send("departures", framed(json.dumps(departure).encode()), key, headers={"source": b"tower"})
                if number % 50 == 0:
                    if group.poll(0.0, 130):
                        group.commit()
                    if over.wait(0.5):
                        return

    thread = threading.Thread(target=work)
    thread.start()
    try:
        cluster.wait_for("departures", count=500, timeout=120)
        yield
    finally:
        over.set()
        thread.join()


def show(browser: Browser, url: str) -> None:
    browser.open(url)
    if "records?" in url:
        browser.wait("document.querySelector('#error, #records details:nth-child(9)')")
    if "text=" in url:
        browser.click("#records details:nth-child(3) summary")
    if "group=" in url:
        time.sleep(5)  # the plot needs points


def pictures(browser: Browser, url: str, pages: dict[str, str], prefix: Path) -> None:
    for name, page in pages.items():
        show(browser, url + page)
        for width, scheme in product((1440, 800), ("light", "dark")):
            browser.look(width, scheme)
            Path(f"{prefix}-{name}-{width}-{scheme}.png").write_bytes(browser.picture())


def main(directory: str | None = None, topics: str = "0") -> None:
    with (
        Cluster(brokers=3, registry=True) as cluster,
        console_process("--data", cluster.directory, "--write") as (url, _),
        chromium() as browser,
    ):
        if directory is None:
            with traffic(cluster):
                browser.look(1280, height=760)
                show(browser, url + PAGES["search"])
                (ROOT / "docs" / "console.png").write_bytes(browser.picture())
            return
        pictures(browser, url, LISTS, Path(directory, "empty"))
        with traffic(cluster):
            pictures(browser, url, PAGES, Path(directory, "flights"))
            cluster.kill(2)
            show(browser, url)
            browser.sees("2 of 3")
            pictures(browser, url, {name: PAGES[name] for name in ("cluster", "partitions")}, Path(directory, "killed"))
        cluster.restart(2)
        cluster.await_isr("flights")
        if int(topics):
            with cluster.admin() as admin, ThreadPoolExecutor(50) as pool:
                names = (f"tenant-{number:04}.orders.events" for number in range(int(topics)))
                list(pool.map(lambda name: admin.create_topic(name, 1, 1, {"durability": "os"}, 120), names))
            pictures(browser, url, LISTS | {"records": PAGES["records"]}, Path(directory, "many"))
        show(browser, url)
        cluster.stop()
        browser.sees("The cluster does not answer")
        pictures(browser, url, {"cluster": ""}, Path(directory, "gone"))
        assert not browser.problems, browser.problems


if __name__ == "__main__":
    main(*sys.argv[1:])
