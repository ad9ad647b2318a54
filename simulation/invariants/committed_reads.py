"""Checks what consumers with `read_committed` get.

LSO      The last stable offset in a response is the first offset of the oldest transaction without a marker below
         the high watermark of this response, or else that high watermark. It is not below the start of the log.
             A new leader that does not know its high watermark yet may not know it either, and tells that start.
ABORTED  Each abort that a response lists is a real one.
READ     After its filter, a consumer has the plain records and those of committed transactions, and no others. In a
         compacted topic a record may be missing if it is a tombstone, or if a later visible record has its key.
"""

from __future__ import annotations

from typing import cast

from ...actors.clients.consumer_callbacks import Chunk
from ...actors.messages.consume import Consumed
from ...actors.messages.envelope import Envelope
from ...storage.log.log import Log
from ...storage.records.batch import Record
from ...transport.kafka.messages.fetch import PartitionData
from ..oracle import Checker
from ..transaction_history import TABLE, Place
from ..world import World
from .committed_batches import damage_ignored
from .log_contents import Batches
from .transaction_log import TransactionLog
from .transactions import TransactionsChecker


class CommittedReadsChecker(Checker):
    """The consumers of the workload `transactions` report to this checker. It skips a response with a high watermark
    that the checkers do not know yet, which happens while they cannot read the damaged disk of a leader.
    """

    says = (Consumed,)

    def __init__(self, transactions: TransactionsChecker) -> None:
        self._transactions = transactions
        self._run = transactions.run
        self._compacted = "compact" in str(self._run.swarm.workloads["transactions"]["policy"])
        self._provisional: set[tuple[Place, int]] = set()  # the high watermarks that such new leaders have told

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        for part in cast("Consumed", envelope.body).partitions:
            if part.hw < 0 <= part.last_stable:
                topic = self._run.metadata.topics[part.partition.topic]
                self._provisional.add(((topic, part.partition.index), part.served))

    def responded(self, place: Place, response: PartitionData) -> None:
        """Check a partition in the response to a fetch."""
        log, hw = self._transactions.log(place), response.high_watermark
        if hw > log.end:
            return
        expected = max(log.last_stable(hw), response.log_start_offset)
        self.premise("LSO" if expected == hw else "LSO behind")
        unknown = (place, hw) in self._provisional and response.last_stable_offset == response.log_start_offset
        if response.last_stable_offset != expected and not unknown:
            what = f"{log.name} has the last stable offset {expected} at the high watermark {hw}"
            self.violated("LSO", f"{what}, and a consumer was told {response.last_stable_offset}")
        for listed in response.aborted_transactions or ():
            self.premise("ABORTED")
            spans = log.aborted.get(listed.producer_id, ())
            if not any(span.first <= listed.first_offset <= span.marker_offset for span in spans):
                self.violated("ABORTED", f"a consumer of {log.name} was told {listed}, which is not aborted")

    def positioned(self, place: Place, offset: int) -> None:
        """Check the end offset that a consumer has got for a partition that loses no records."""
        log = self._transactions.log(place)
        if offset <= log.end and place[0] != TABLE:
            self.premise("LSO")
            if offset > log.last_stable(log.end):
                self.violated("LSO", f"a consumer was told that {log.name} ends at {offset}, in an open transaction")

    def read(self, chunk: Chunk, records: list[Record]) -> None:
        """Check the records that an application gets."""
        log = self._transactions.log((chunk.topic, chunk.partition))
        if chunk.hw > log.end:
            return
        if any(chunk.first <= record.offset < chunk.next for span in log.open.values() for record in span.records):
            copies = self._run.copies
            if any(copies.lossy(copy) for copy in copies.copies.values() if copy.directory == log.name):
                return  # a native consumer does not pass the high watermark on
            self.violated("READ", f"a consumer of {log.name} went to {chunk.next}, past an open transaction")
        for record in records:
            self.premise("READ")
            if log.visible.get(record.offset) != record:
                self.violated("READ", f"a consumer of {log.name} got {record}, which is not committed")
        compacted = self._compacted and chunk.topic == TABLE
        offsets = {record.offset for record in records}
        self._complete(f"a consumer of {log.name}", log, range(chunk.first, chunk.next), offsets, compacted=compacted)

    def _complete(self, who: str, log: TransactionLog, part: range, offsets: set[int], *, compacted: bool) -> None:
        for offset in part:
            record = log.visible.get(offset)
            if record is None or offset in offsets:
                continue
            self.premise("READ compacted")
            if not compacted or (record.value is not None and log.newest[record.key] == offset):
                self.violated("READ", f"{who} lacks the committed {record}")

    def at_rest(self, world: World) -> None:
        """Check that each replica of the compacted topic has the last value of each key, and no deleted key."""
        for (host, partition), copy in self._run.copies.copies.items() if self._compacted else ():
            if self._run.metadata.topics[partition.topic] != TABLE or copy.log is None or copy.blind:
                continue
            stored, log = cast("Log", copy.log), self._transactions.log((TABLE, partition.index))
            with damage_ignored(self._run, copy):
                offsets = _offsets(stored) & log.visible.keys()
                who = f"{log.name} on {host}"
                self._complete(who, log, range(stored.start, stored.end), offsets, compacted=True)
                for record in (log.visible[offset] for offset in sorted(offsets)):
                    if record.offset >= stored.start and log.newest[record.key] not in offsets:
                        self.violated("READ", f"{who} has {record}, and not the tombstone that deletes it")


def _offsets(log: Log) -> set[int]:
    """Return the offsets of all records in a log."""
    found: set[int] = set()
    position = log.start
    while position < log.end:
        for header, records in Batches().whole(bytes(log.read(position, 1 << 20, limit=log.end))):
            found.update(record.offset for record in records)
            position = header.next_offset
    return found
