"""Reads a topic for the page of records in short slices: backwards for a search, forwards for a tail or an export.

The browser asks for each slice, so a search ends when the user stops it or leaves. A log can only be read forwards, so
going back means reading windows of offsets, each before the last one. Windows grow while they find little.
Records without the searched bytes are not parsed.
"""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Mapping
from functools import partial
from time import thread_time

from msgspec.structs import replace

from ...actors.clients.record_columns import size_of
from ...client import ConsumerRecord
from ...client.errors import UnknownTopic
from ...client.offset_ranges import RangeConsumer
from ...registry.framing import ID_HEADERS, id_size
from ...storage.disk.interface import Buffer
from ...storage.records.batch import InvalidBatch, parse_header, rebuild
from ...storage.records.keys import body_of
from ...storage.records.search import records_with
from ...transport.clock import monotonic
from ..common.framed_records import unframed
from ..common.record_search import Search
from ..common.time_arguments import as_datetime
from .forms import Form
from .sources import PATIENCE, Sources

PAGE = 50  # records
SLICE = 0.2  # seconds of reading, after which the browser gets the progress
SLICE_BYTES = 8 << 20  # of a window, and of the records that an export holds at once
KEPT_BYTES = 2 << 20  # of the records that wait for the next page, beyond one of each partition
WINDOW = 150_000  # offsets at most, because a compacted log may turn from sparse to dense
UNDECODED = "Records seem to have a schema. To decode and search them, give --registry, and install the extra registry."


class _Partition:
    """The part of a partition that a search has not shown yet."""

    def __init__(self, unread: range, window: int) -> None:
        self.unread, self.window = unread, window
        self.found: deque[ConsumerRecord] = deque()  # read and not shown; the newest is last
        self.reached = math.inf  # the timestamp of the oldest record that was read

    def newest(self) -> float:
        """The timestamp of the next record to show, or the latest one that it can have."""
        return self.found[-1].timestamp if self.found else self.reached


class Browsing:
    """One search, with the fields of its form. Callers hold `lock`. After an error, a call can be repeated."""

    def __init__(self, sources: Sources, form: Form) -> None:
        self.lock = threading.Lock()
        self.topic, self.text = form["topic"], form["text"]
        self._search = Search(form.get("key"), form.lines("header"), self.text)
        self._patterns = self._search.patterns()
        since, self._until, only = form.time("since"), form.time("until"), form.number("partition")
        self.decoder = None if form["raw"] else sources.decoder()
        self._lacks_decoder = self.decoder is None and not form["raw"]

        partitions = sources.admin.describe_topics([self.topic], PATIENCE)[0].partitions
        if only is not None and only >= len(partitions):
            raise UnknownTopic(f"{self.topic} has {len(partitions)} partitions, there is no partition {only}")
        chosen = [each for each in partitions if only in (None, each.index)]
        self.notes = [f"Partition {each.index} has no leader, and is left out." for each in chosen if each.leader < 0]
        self._places = [(self.topic, each.index) for each in chosen if each.leader >= 0]
        isolation = "uncommitted" if form["uncommitted"] else "committed"
        self._consumer = partial(RangeConsumer, sources.access, self.topic, len(partitions), isolation)

        written = sources.admin.list_offsets(self._places, "latest", PATIENCE)
        with self._consumer() as consumer:
            ends = self._ends(consumer)
            starts = self._offsets_at(consumer, since or 0, ends)
        if self._until is None and any(ends[index] < end for (_, index), end in written.items()):
            self.notes.append("An open transaction hides the newest records. “Uncommitted too” shows them.")
        ranges = {index: range(starts[index], end) for index, end in ends.items()}
        self.total = sum(map(len, ranges.values()))
        with sources.model() as model:  # a first window of a whole page saves a second one, if the records are small
            logs = [log for each in model.partitions.values() if each.topic == self.topic and (log := each.leading)]
        is_small = logs and sum(log.size / max(1, log.end - log.start) for log in logs) * PAGE < SLICE_BYTES / 16
        window = PAGE if is_small else PAGE // len(partitions) + 1
        self._backwards = {index: _Partition(offsets, window) for index, offsets in ranges.items()}
        self._ready: list[ConsumerRecord] = []
        self._exported = ranges
        self._tail = ends

    @property
    def unread(self) -> int:
        """The offsets that `older` has not searched."""
        return sum(len(partition.unread) for partition in self._backwards.values())

    @property
    def has_older(self) -> bool:
        return any(partition.found or partition.unread for partition in self._backwards.values())

    @property
    def unexported(self) -> int:
        return sum(map(len, self._exported.values()))

    def older(self, count: int = PAGE) -> list[ConsumerRecord]:
        """Return up to `count` further records. Partitions are merged by their timestamps, the newest first."""
        with self._consumer() as consumer:
            deadline, is_over = monotonic() + SLICE, False
            while len(self._ready) < count and self.has_older:
                left = {index: each for index, each in self._backwards.items() if each.found or each.unread}
                index = max(left, key=lambda index: left[index].newest())
                if left[index].found:
                    self._ready.append(left[index].found.pop())
                elif is_over:
                    break
                else:
                    fresh = {index: each for index, each in left.items() if each.newest() == math.inf}
                    self._read_windows(consumer, fresh or {index: left[index]})
                    is_over = monotonic() > deadline
        ready, self._ready = self._ready, []
        return ready

    def newer(self) -> list[ConsumerRecord]:
        """Return records that have arrived since the search began, or since the last call."""
        with self._consumer() as consumer:
            ranges = {index: range(self._tail[index], end) for index, end in self._ends(consumer).items()}
            found, left = self._forwards(consumer, ranges)
        self._tail = {index: offsets.start for index, offsets in left.items()}
        return found

    def exported(self) -> list[ConsumerRecord]:
        """Return further records, the oldest of each partition first."""
        with self._consumer() as consumer:
            found, self._exported = self._forwards(consumer, self._exported)
        return found

    def _ends(self, consumer: RangeConsumer) -> dict[int, int]:
        ends = {place.partition: end for place, end in consumer.end_offsets(self._places, PATIENCE).items()}
        return ends if self._until is None else self._offsets_at(consumer, self._until, ends)

    def _offsets_at(self, consumer: RangeConsumer, time: int, ends: Mapping[int, int]) -> dict[int, int]:
        if time > 0:
            found = consumer.offsets_for_times(dict.fromkeys(self._places, as_datetime(time)), PATIENCE)
        else:
            found = consumer.beginning_offsets(self._places, PATIENCE)
        return {index: offset if 0 <= offset < ends[index] else ends[index] for (_, index), offset in found.items()}

    def _found(self, records: list[ConsumerRecord]) -> list[ConsumerRecord]:
        return self._search.found(records, partial(unframed, self.decoder) if self.decoder else None)

    def _read_windows(self, consumer: RangeConsumer, partitions: Mapping[int, _Partition]) -> None:
        windows = {index: each.unread[-each.window :] for index, each in partitions.items()}
        found: dict[int, deque[ConsumerRecord]] = {index: deque() for index in windows}
        room = dict.fromkeys(windows, KEPT_BYTES // len(self._backwards))
        full = set()  # earlier records may have been dropped, so their offsets stay unread
        oldest: dict[int, float] = {}
        size, seconds = 1, 1e-6
        is_first = all(each.reached == math.inf for each in partitions.values())  # a sample, which is parsed

        def wants(index: int, batch: Buffer) -> Buffer | None:
            nonlocal size
            header = parse_header(batch)
            oldest[index] = min(oldest.get(index, math.inf), header.max_timestamp)
            try:
                body = body_of(batch, header)
                size += len(body) * min(header.count, len(windows[index])) // header.count
                decodes = self.decoder is not None and self._search.reads_content
                if is_first or not self._patterns or (decodes and b"_schema_id" in body):
                    return batch
                if not (records := records_with(body, self._patterns, or_frames=decodes)):
                    return None
            except InvalidBatch:
                return batch  # the consumer reports it
            if sum(map(len, records)) > len(batch) * 0.9:
                return batch
            plain = replace(header, attributes=header.attributes - header.compression)
            return rebuild(plain, b"".join(records), len(records))

        for records in consumer.read(windows, PATIENCE, wants):
            oldest[records[0].partition] = min(oldest.get(records[0].partition, math.inf), records[0].timestamp)
            if is_first and self._lacks_decoder and UNDECODED not in self.notes and any(map(_has_schema, records)):
                self.notes.append(UNDECODED)
            began = thread_time()
            for record in self._found(records):
                (kept := found[index := record.partition]).append(record)
                room[index] -= _size(record)
                if len(kept) >= PAGE or room[index] < 0:
                    full.add(index)
                while len(kept) > (1 if room[index] < 0 else PAGE):
                    room[index] += _size(kept.popleft())
            seconds += thread_time() - began  # only the search, which may decode: small windows make reading slower
        for index, each in partitions.items():
            each.found, width = found[index], each.window
            if index in full:
                first, each.reached, width = each.found[0].offset, each.found[0].timestamp, len(each.found)
            else:
                first, each.reached = windows[index].start, oldest.get(index, min(each.reached, 2.0**63))
                width = min(32 * width, max(2_000, int(width * SLICE / seconds)), WINDOW)
            each.unread = range(each.unread.start, first)
            each.window = max(1, min(width, each.window * SLICE_BYTES // size))

    def _forwards(
        self, consumer: RangeConsumer, ranges: dict[int, range]
    ) -> tuple[list[ConsumerRecord], dict[int, range]]:
        """Return the records of a slice, and the ranges that remain."""
        found, left, size, deadline = [], dict(ranges), 0, monotonic() + SLICE
        for records in consumer.read(ranges, PATIENCE):
            found += (fitting := self._found(records))
            size += sum(map(_size, fitting))
            for index, offset in {record.partition: record.offset for record in records}.items():
                left[index] = range(offset + 1, left[index].stop)
            if size > SLICE_BYTES or monotonic() > deadline:
                return found, left
        return found, {index: range(offsets.stop, offsets.stop) for index, offsets in left.items()}


def _has_schema(record: ConsumerRecord) -> bool:
    return any(id_size(getattr(record, part), dict(record.headers).get(name)) for part, name in ID_HEADERS.items())


def _size(record: ConsumerRecord) -> int:
    return size_of(record.key, record.value, record.headers)
