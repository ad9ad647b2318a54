"""Writes Prometheus's text format 0.0.4. `prometheus_client` needs 30 times as long, and blocks the node meanwhile."""

from __future__ import annotations

from collections import defaultdict
from itertools import accumulate
from typing import Literal, NamedTuple

from ...transport.histogram import BOUNDS, Histogram

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


class Family(NamedTuple):
    """A metric. `labels` are the names of its labels, with commas."""

    name: str
    kind: Literal["counter", "gauge", "histogram"]
    labels: str
    meaning: str


def labels(**values: object) -> str:
    """Return the labels of a sample, with their braces. The values may be any text."""
    return "{" + ",".join(f'{name}="{str(value).translate(_ESCAPES)}"' for name, value in values.items()) + "}"


class Page:
    """The samples of one scrape. Those of a family are written together, in whatever order they were added."""

    def __init__(self) -> None:
        self.lines: defaultdict[Family, list[str]] = defaultdict(list)

    def add(self, family: Family, value: float, of: str = "") -> None:
        """Add a sample. `of` comes from `labels`."""
        self.lines[family].append(f"{family.name}{of} {+value}\n")  # the sign turns a bool into a number

    def add_histogram(self, family: Family, histogram: Histogram, of: str = "") -> None:
        others, name = f"{of[1:-1]}," if of else "", family.name
        counts = list(accumulate(histogram.counts))
        buckets = zip((*BOUNDS, "+Inf"), counts, strict=True)
        self.lines[family] += [f'{name}_bucket{{{others}le="{bound}"}} {count}\n' for bound, count in buckets]
        self.lines[family] += [f"{name}_sum{of} {histogram.seconds}\n", f"{name}_count{of} {counts[-1]}\n"]

    def encode(self) -> bytes:
        parts = [
            f"# HELP {family.name} {family.meaning}\n# TYPE {family.name} {family.kind}\n{''.join(lines)}"
            for family, lines in self.lines.items()
        ]
        return "".join(parts).encode("utf-8", "backslashreplace")
