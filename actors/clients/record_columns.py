"""The records in a producer, stored as columns: the same position in each column belongs to the same record.

A tuple per record would be simpler. But Python's garbage collector visits every tuple in each of its runs, and a
producer may hold hundreds of thousands of records. This took more time than all other work of `send`. The garbage
collector does not visit bytes and numbers.

Headers and timestamps are rare, so they have no column: `odd` has them by position.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from ...storage.records.batch import RawRecord


RECORD_OVERHEAD = 24  # an upper bound for lengths and deltas, for records below 1 MiB

RecordHeaders = tuple[tuple[str, bytes | None], ...]
Odd = tuple[RecordHeaders, int]
"""The headers of a record and its timestamp (-1: the timestamp of its batch)."""

_PLAIN: Odd = ((), -1)
_NONE: Mapping[int, Odd] = {}


def size_of(key: bytes | None, value: bytes | None, headers: RecordHeaders = ()) -> int:
    """Return an upper bound for the bytes that a record takes in a batch."""
    size = RECORD_OVERHEAD + (len(key) if key else 0) + (len(value) if value else 0)
    if headers:
        size += sum(10 + 4 * len(name) + (len(content) if content else 0) for name, content in headers)
    return size


class RecordColumns(NamedTuple):
    """Records in order, as columns of equal length. `tokens` has the application's token of each record, `sizes` the
    result of `size_of`.
    """

    keys: Sequence[bytes | None]
    values: Sequence[bytes | None]
    tokens: Sequence[object]
    sizes: Sequence[int]
    odd: Mapping[int, Odd] = _NONE

    def part(self, start: int, stop: int) -> RecordColumns:
        """Return the records from `start` to before `stop`."""
        keys, values, tokens, sizes, odd = self
        if not start and stop == len(keys):
            return self
        if odd:
            odd = {place - start: odd[place] for place in range(start, stop) if place in odd}
        return RecordColumns(keys[start:stop], values[start:stop], tokens[start:stop], sizes[start:stop], odd)

    def split_at_time(self, latest: int) -> list[tuple[bool, RecordColumns]]:
        """Split the records into runs, in order. True marks the runs with timestamps after `latest`.

        A leader refuses a whole batch for one timestamp that is too far in the future, such as microseconds. In batches
        of their own, these records fail alone.
        """
        ahead = {place for place, (_, timestamp) in self.odd.items() if timestamp > latest} if self.odd else None
        if not ahead:
            return [(False, self)]
        runs = [(late, list(places)) for late, places in groupby(range(len(self.sizes)), ahead.__contains__)]
        return [(late, self.part(places[0], places[-1] + 1)) for late, places in runs]

    def pick(self, places: Sequence[int]) -> RecordColumns:
        """Return the records at these positions; there must be at least one."""
        keys, values, tokens, sizes, odd = self
        if len(places) == 1:
            return self.part(places[0], places[0] + 1)
        if odd:
            odd = {place: odd[before] for place, before in enumerate(places) if before in odd}
        pick = itemgetter(*places)
        return RecordColumns(pick(keys), pick(values), pick(tokens), pick(sizes), odd)


def rows_of(records: Sequence[RawRecord], tokens: Sequence[object]) -> RecordColumns:
    """Convert records to columns, with one token per record."""
    assert len(records) == len(tokens), "one token per record"
    odd = {place: record[2:4] for place, record in enumerate(records) if record[2:4] != _PLAIN}
    sizes = [size_of(key, value, headers) for key, value, headers, _, _ in records]
    return RecordColumns([record[0] for record in records], [record[1] for record in records], tokens, sizes, odd)


def records_of(keys: Sequence[bytes | None], values: Sequence[bytes | None], odd: Mapping[int, Odd]) -> list[RawRecord]:
    """Convert columns back to records."""
    pairs = enumerate(zip(keys, values, strict=True))
    return [(key, value, *odd.get(place, _PLAIN), -1) for place, (key, value) in pairs]
