"""Asks the leaders for the offsets, sizes and rates that `topic describe` and `topic list --long` show."""

import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

from ..actors.messages.describe_cluster import TopicDescription
from ..client import Admin
from ..client.errors import BarnabasError

WINDOW_S = 60
PATIENCE_S = 2.0  # for each question to a leader: the description of a topic must not wait for a silent one

Place = tuple[str, int]


class Extent(NamedTuple):
    """The log of a partition at its leader. None: the leader did not tell, or the user may not know."""

    start: int | None = None
    end: int | None = None
    size: int | None = None  # bytes on disk
    records_per_s: float | None = None  # in the last minute, by the timestamps of the records


def extents(admin: Admin, topics: Sequence[TopicDescription]) -> defaultdict[Place, Extent]:
    found: defaultdict[Place, Extent] = defaultdict(Extent)
    led: defaultdict[int, list[Place]] = defaultdict(list)
    for topic in topics:
        for partition in topic.partitions:
            led[partition.leader].append((topic.name, partition.index))
    led.pop(-1, None)
    names = {topic.id: topic.name for topic in topics}
    for leader, places in led.items():
        with suppress(BarnabasError):
            starts, ends = (admin.list_offsets(places, at, PATIENCE_S) for at in ("earliest", "latest"))
            found |= {at: Extent(start, ends[at]) for at, start in starts.items()}
            for at, first in admin.list_offsets(places, _a_minute_ago(), PATIENCE_S).items():
                found[at] = found[at]._replace(records_per_s=0.0 if first < 0 else max(0, ends[at] - first) / WINDOW_S)
            own = set(places)
            for log in admin.describe_logs(leader, timeout=PATIENCE_S):  # last, because it needs more rights
                if (place := (names.get(log.partition.topic, ""), log.partition.index)) in own:
                    found[place] = found[place]._replace(size=log.size)
    return found


def _a_minute_ago() -> datetime:
    return datetime.fromtimestamp(time.time() - WINDOW_S, UTC)


def total(values: Iterable[float | None]) -> float | None:
    """Return the sum, or None if a part of it is not known."""
    listed = list(values)
    return None if None in listed else sum(value or 0 for value in listed)


def size_text(size: float | None) -> str:
    if size is None:
        return "-"
    power = min(4, max(0, int(size).bit_length() - 1) // 10)
    return f"{size / 1024**power:.1f} {' KMGT'[power]}iB" if power else f"{size:.0f} B"


def rate_text(rate: float | None) -> str:
    return "-" if rate is None else f"{rate:.2f}" if 0 < rate < 10 else f"{rate:.0f}"
