"""Writes all generated pages of the manual, and the generated tables of the other pages.

python tools/reference.py          # writes them
python tools/reference.py --check  # writes nothing, and exits with 1 if a page is out of date
"""

import argparse
import sys
from collections.abc import Callable
from pathlib import Path

import broker_configs
from reference_pages import cluster_file, commands, kafka_apis, metrics, python_api
from reference_pages.markdown import with_parts

from barnabas.cluster import catalogue

DOCS = Path(__file__).resolve().parent.parent / "docs"
# A function gets the present text, and returns the current one.
PAGES: dict[str, Callable[[str], str]] = {
    "concepts/kafka-compatibility.md": lambda page: with_parts(page, {"the table": kafka_apis.differences()}),
    "reference/broker-configs.md": lambda page: with_parts(page, broker_configs.lists()),
    "reference/cluster-file.md": lambda _: cluster_file.page(),
    "reference/commands.md": lambda _: commands.page(),
    "reference/events.md": lambda _: catalogue.page(),
    "reference/kafka-apis.md": lambda page: with_parts(page, {"the table": kafka_apis.table()}),
    "reference/metrics.md": lambda page: with_parts(page, {"the list": metrics.tables()}),
    "reference/python-api.md": lambda _: python_api.page(),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true", help="write nothing")
    parser.add_argument("--docs", type=Path, default=DOCS, help="the folder of the manual")
    arguments = parser.parse_args()
    stale = False
    for name, generate in PAGES.items():
        page = arguments.docs / name
        present = page.read_text("utf-8")
        if (current := generate(present)) == present:
            continue
        if arguments.check:
            stale = True
            print(f"{name} is out of date: run python tools/reference.py")
        else:
            page.write_text(current, "utf-8")
            print(f"wrote {name}")
    return int(stale)


if __name__ == "__main__":
    sys.exit(main())
