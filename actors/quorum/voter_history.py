"""Follows the voters through the metadata log of one controller (KIP-853).

The last `VotersChanged` record in the log counts, committed or not (Ongaro's thesis, §4.1). Two neighbouring sets
differ by one voter, so their majorities overlap. A controller that waited for the commit might never hear of it, and
could then be two changes behind. If a truncation removes the record, the set before it counts again.

Without such a record in the log, the set in the snapshot counts; without that, the founders in the configuration.
"""

from __future__ import annotations

from collections.abc import Mapping

from ...storage.disk.interface import Buffer
from ...storage.log.log import Log
from ...storage.records.batch import iter_headers
from ..metadata.codec import decode_batches
from ..metadata.records import VotersChanged
from ..metadata.voter_addresses import locate
from .config import RaftConfig
from .voters import Voter, VoterSet

SCAN_BYTES = 1 << 20
_TAG = VotersChanged.__name__.encode()  # batches without these bytes are not decoded


class VoterHistory:
    """The sets of voters by offset. `voters` is the one that counts, and stays the same object."""

    def __init__(self, config: RaftConfig) -> None:
        self._config = config
        self.voters = VoterSet()
        self._sets: list[tuple[int, Mapping[int, Voter]]] = [(0, config.voters)]  # with the end of the record's batch
        self._settled: Mapping[int, Voter] | None = None  # the set from which `voters` was made
        self.settle()

    def begin_at(self, end: int, voters: Mapping[int, Voter]) -> None:
        """A snapshot with these voters replaces the log up to `end`."""
        self._sets = [(end, voters or self._config.voters)]

    def scan(self, log: Log) -> None:
        """Read the log behind the snapshot, at the start."""
        offset = self._sets[0][0]
        while offset < log.end:
            data = log.read(offset, SCAN_BYTES, limit=log.end)
            self.appended(data)
            offset = max(header.next_offset for _, header in iter_headers(data))

    def appended(self, data: Buffer) -> None:
        """The log has got these batches."""
        if _TAG not in bytes(data):
            return
        for offset, _, records in decode_batches(data):
            end = offset + len(records)
            if self._sets[-1][0] < end:
                self._sets += [(end, record.voters) for record in records if isinstance(record, VotersChanged)]

    def truncated(self, end: int) -> None:
        """The log may have been truncated, and ends here."""
        while len(self._sets) > 1 and self._sets[-1][0] > end:
            self._sets.pop()

    def settle(self) -> bool:
        """Let the last set count. Return whether it is another one."""
        if self._sets[-1][1] is self._settled:
            return False
        self._settled = self._sets[-1][1]
        newest = locate(self._settled, self._config.controllers, self._config.broadcasts)
        if newest == self.voters:
            return False
        self.voters.clear()
        self.voters.update(newest)
        return True
