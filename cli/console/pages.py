"""One function for each page of the console. It returns the values for the template of its name."""

from __future__ import annotations

import difflib
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple, TypeVar

import msgspec

from ...client import ConsumerRecord
from ...client.errors import BarnabasError, OffsetOutOfRange, Refused, UnknownGroup
from ...client.group_admin import total_lag
from ...client.offset_ranges import RangeConsumer
from ...registry.contexts import EVERY
from ...registry.rest_client import StoredVersion
from ..common.configs import SOURCES
from ..dashboard.groups import view
from ..dashboard.model import ClusterModel, PartitionView
from ..topic_sizes import extents, total
from .display import shown
from .forms import Form
from .sources import PATIENCE, Sources

T = TypeVar("T")
Values = dict[str, object]

ROWS = 50  # of a table; further ones are on the next page
GROUP_ROWS = 20  # each costs requests
PICTURED = 12  # topics in the picture of the cluster
EVENTS = 30
RECORD_LENGTH = 200_000  # characters of a key or value on the page of one record


class TopicRow(NamedTuple):
    """None: the leaders have not told."""

    name: str
    views: list[PartitionView]
    partitions: int
    health: int  # of its worst partition
    records: float | None
    size: float | None
    rate: float

    @property
    def rates(self) -> list[tuple[int, float]]:
        """The records of each second in the last minute."""
        sums: defaultdict[int, float] = defaultdict(float)
        for partition in self.views:
            for age, rate in enumerate(reversed([*partition.flow.history])):
                sums[-age] += rate.records_in
        return sorted(sums.items())


def _topic_rows(model: ClusterModel, *, internal: bool) -> list[TopicRow]:
    by_topic = defaultdict(list)
    for partition in model.partitions.values():
        if internal or not partition.internal:
            by_topic[partition.topic].append(partition)
    rows = []
    for name, views in by_topic.items():
        logs = [each.leading for each in views]
        records = total(log.hw - log.start if log else None for log in logs)
        size = total(log.size if log else None for log in logs)
        rate = sum(each.flow.rate.records_in for each in views)
        rows.append(TopicRow(name, views, len(views), min(each.health for each in views), records, size, rate))
    return rows


def _paged(form: Form, items: Sequence[T], rows: int = ROWS) -> tuple[Sequence[T], Values]:
    pages = max(1, -(-len(items) // rows))
    page = min(form.number("page") or 1, pages)
    return items[(page - 1) * rows : page * rows], {"page": page, "pages": pages, "count": len(items)}


def _named(form: Form, items: Sequence[T], name: Callable[[T], str]) -> list[T]:
    return [item for item in items if form["filter"].strip().casefold() in name(item).casefold()]


def cluster(sources: Sources, form: Form) -> Values:
    with sources.model() as model:
        rows = sorted(
            _topic_rows(model, internal=False), key=lambda row: (row.health, not any(r for _, r in row.rates))
        )
        return {
            "brokers": [_broker(model, number) for number in sorted(model.brokers)],
            "controllers": [node for number, node in model.nodes.items() if number not in model.brokers],
            "controller": model.controller,
            "leads": Counter(partition.leader for row in rows for partition in row.views),
            "rows": rows[:PICTURED],
            "topics": len(rows),
            "partitions": sum(row.partitions for row in rows),
            "rate": sum(row.rate for row in rows),
            "problems": model.trouble(internal=False),
            "sick": model.node_troubles,
            "events": model.story(internal=False)[: -EVENTS - 1 : -1],
        }


def _broker(model: ClusterModel, number: int) -> Values:
    broker, node = model.brokers[number], model.nodes.get(number)
    state = node.state if node and node.state not in ("", "unknown") else "fenced" if broker.fenced else "serving"
    return {"id": number, "endpoint": broker.endpoint, "rack": broker.rack, "state": state, "node": node}


def topics(sources: Sources, form: Form) -> Values:
    with sources.model() as model:
        rows = _named(form, _topic_rows(model, internal=bool(form["internal"])), lambda row: row.name)
        configs = {topic.name: topic.configs for topic in model.description.topics} if model.description else {}
    if form["sort"] in ("partitions", "records", "size", "rate"):
        rows.sort(key=lambda row: -(getattr(row, form["sort"]) or 0))
    shown_rows, paging = _paged(form, rows)
    return {"rows": shown_rows, "paging": paging, "configs": configs}


def records(sources: Sources, form: Form) -> Values:
    """The script asks for the records themselves."""
    return {"topic": sources.admin.describe_topics([form["topic"]], PATIENCE)[0]}


def partitions(sources: Sources, form: Form) -> Values:
    [topic] = sources.admin.describe_topics([form["topic"]], PATIENCE)
    rows, paging = _paged(form, topic.partitions)
    return {"topic": topic, "rows": rows, "paging": paging, "extents": extents(sources.admin, [topic])}


def configs(sources: Sources, form: Form) -> Values:
    entries = sources.admin.describe_configs(form["topic"], PATIENCE)
    return {"entries": sorted(entries, key=lambda entry: entry.source), "sources": SOURCES}


def send(sources: Sources, form: Form) -> Values:
    subjects: list[str] = []
    with suppress(BarnabasError):  # plain records need no registry
        subjects = sources.needed_registry().call("GET", ["subjects"], list[str])
    return {"subjects": subjects} | records(sources, form)


def record(sources: Sources, form: Form) -> Values:
    return {"item": shown(stored_record(sources, form), sources.decoder(), RECORD_LENGTH)}


def stored_record(sources: Sources, form: Form) -> ConsumerRecord:
    topic, index, offset = form["topic"], form.number("partition") or 0, form.number("offset") or 0
    end = sources.admin.list_offsets([(topic, index)], "latest", PATIENCE).popitem()[1]
    with RangeConsumer(sources.access, topic, index + 1, "uncommitted") as consumer:
        for found in consumer.read({index: range(offset, min(offset + 1, end))}, PATIENCE):
            return found[0]
    raise OffsetOutOfRange(f"{topic}-{index} has no record at offset {offset}")


def groups(sources: Sources, form: Form) -> Values:
    listed = sorted(sources.admin.list_groups(timeout=PATIENCE), key=lambda listing: listing.group)
    listings, paging = _paged(form, _named(form, listed, lambda listing: listing.group), GROUP_ROWS)
    rows = []
    for listing in listings:
        lags = []
        with suppress(Refused, UnknownGroup):  # a user may list more groups than it may describe
            lags = sources.admin.group_lags(listing.group, PATIENCE)
        rows.append((listing, lags, total_lag(lags), sources.lag_history(listing.group, total_lag(lags))))
    return {"rows": rows, "paging": paging}


def group(sources: Sources, form: Form) -> Values:
    lags = sources.admin.group_lags(form["group"], PATIENCE)
    found = view(sources.admin.describe_group(form["group"], PATIENCE), lags)
    rows, paging = _paged(form, lags)
    history = sources.lag_history(found.group, found.lag)
    return {"group": found, "rows": rows, "paging": paging, "history": history, "topics": {lag.topic for lag in lags}}


def schemas(sources: Sources, form: Form) -> Values:
    latest = []
    if sources.registry is not None:
        latest = sources.registry.call("GET", ["schemas"], list[StoredVersion], latestOnly=True, subjectPrefix=EVERY)
    rows, paging = _paged(form, _named(form, latest, lambda version: version.subject))
    return {"rows": rows, "paging": paging, "has_registry": sources.registry is not None}


def schema(sources: Sources, form: Form) -> Values:
    """With `id`, the subject only names the context."""
    registry, subject, number = sources.needed_registry(), form["subject"], form.number("version")
    if schema_id := form.number("id"):
        subject, number = min(registry.uses(schema_id, subject), key=lambda use: use[0] != subject)
    version, numbers = registry.version(subject, number, deleted=number is not None), registry.versions(subject)
    against = form.number("against") or max((each for each in numbers if each < version.version), default=None)
    new = _lines(version)
    old = new if against is None else _lines(registry.version(subject, against))
    lines = []
    for change, old_from, old_to, new_from, new_to in difflib.SequenceMatcher(None, old, new).get_opcodes():
        lines += [("del", line) for line in old[old_from:old_to] if change != "equal"]
        lines += [("" if change == "equal" else "ins", line) for line in new[new_from:new_to]]
    config = registry.call("GET", ["config", subject], dict[str, object], defaultToGlobal=True)
    level = config.get("compatibilityLevel")
    return {"version": version, "numbers": numbers, "against": against, "lines": lines, "level": level}


def _lines(version: StoredVersion) -> list[str]:
    with suppress(msgspec.MsgspecError):  # Protobuf, or Avro with comments
        return msgspec.json.format(version.schema).split("\n")
    return version.schema.rstrip().split("\n")


def state(sources: Sources, form: Form) -> Values:
    """Only the frame of all pages. A page without live parts asks for it, to learn whether the cluster answers."""
    return {}


PAGES = {
    page.__name__: page
    for page in (cluster, topics, records, partitions, configs, send, record, groups, group, schemas, schema, state)
}
