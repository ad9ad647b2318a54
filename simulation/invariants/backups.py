"""Restores each finished backup into logs in memory, and compares them with the account of `transactions`.

B1   Each record that was committed before the backup began, and is still retained, is restored at its offset. No other
     record is restored than a committed one.
B2   No key of a compacted topic vanishes, and none returns to a value from before the backup began.
B3   No transaction is torn or stays open. The pipeline has one output for each input below its offsets, and no other.
B4   No group is ahead of its log, and each record's schema is there.
B5   Pruning spares every chunk of a finished or running backup.
"""

from __future__ import annotations

from random import Random

import msgspec

from ...cluster.backup.copier import SCHEMAS
from ...cluster.backup.logs import fill, pieces
from ...cluster.backup.manifest import Manifest, SavedLog
from ...cluster.backup.place import Place as Backups
from ...storage.compaction.jobs import AbortedBatches
from ...storage.disk.memory import MemoryDisk
from ...storage.log.log import Log, LogSettings
from ...storage.records.batch import Record, decode_batch, iter_headers
from ..oracle import Checker
from ..transaction_history import INPUT, OUTPUT, PIPELINE, TABLE, Place
from .transactions import TransactionsChecker

NEEDS_SCHEMA = b"schema"
"""The key of a record whose value is the number of schemas that were committed before it was written."""

Committed = dict[Place, set[int]]


class RestoredLog(msgspec.Struct):
    start: int = 0
    end: int = 0
    visible: dict[int, Record] = {}  # for a reader of committed records
    open: bool = False


class Restored(msgspec.Struct):
    logs: dict[Place, RestoredLog]
    offsets: dict[Place, int]  # of the pipeline


def restored(backups: Backups, manifest: Manifest) -> Restored:
    logs = {
        (topic.name, index): _read(backups, manifest, saved)
        for topic in manifest.topics
        for index, saved in enumerate(topic.partitions)
    }
    names = {topic.id: topic.name for topic in manifest.topics}
    of_pipeline = (each for each in manifest.offsets if each.group == PIPELINE)
    return Restored(logs, {(names[each.topic_id], each.partition): each.offset for each in of_pipeline})


def _read(backups: Backups, manifest: Manifest, saved: SavedLog) -> RestoredLog:
    log = Log.open(MemoryDisk(Random(0)), "restored-0", bytes(16), LogSettings(), None)
    fill([log], saved, pieces(backups, manifest, saved))
    data, aborted = memoryview(log.read(log.start, 1 << 30, limit=log.end)), AbortedBatches(log.aborts)
    shown = (data[at : at + one.size] for at, one in iter_headers(data) if not one.is_control and one not in aborted)
    visible = {each.offset: each for batch in shown for each in decode_batch(batch) if each.offset >= log.start}
    return RestoredLog(log.start, saved.end, visible, bool(log.producers.open))


class BackupsChecker(Checker):
    """The workload `backups` calls it."""

    def __init__(self, account: TransactionsChecker) -> None:
        self._account = account

    def committed(self) -> Committed:
        """Return the offsets of the records that a backup must have if it begins now."""
        return {place: set(log.visible) for place, log in self._account.logs.items()}

    def spared(self, backups: Backups) -> None:
        """Check the finished backups, after a new one or a prune."""
        sizes = backups.store.sizes("chunks")
        for number in backups.numbers():
            self.premise("B5")
            if lost := [chunk.name for chunk in backups.manifest(number).chunks() if chunk.name not in sizes]:
                self.violated("B5", f"backup {number} has lost {lost[0]}")

    def judge(self, before: Committed, found: Restored, compacted: bool, starts: dict[Place, int]) -> None:
        """`compacted` is about `TABLE`, and `starts` has the highest log starts of now."""
        for place, account in self._account.logs.items():
            log = found.logs.get(place, RestoredLog())
            if log.open:
                self.violated("B3", f"{account.name} is restored with an open transaction")
            if log.start > starts.get(place, 0):
                self.violated("B1", f"{account.name} is restored from {log.start}, and has earlier records")
            for offset, record in log.visible.items():
                if account.visible.get(offset) != record:
                    self.violated("B1", f"{account.name} is restored with {record}, which is not committed")
            for offset in sorted(before.get(place, ())):
                self.premise("B1")
                if compacted and place[0] == TABLE:
                    self.premise("B2")
                    if not self._has(found, place, offset, compacted):
                        self.violated("B2", f"{account.name} is restored without the key of {account.visible[offset]}")
                elif not self._has(found, place, offset, compacted):
                    self.violated("B1", f"{account.name} is restored without {account.visible[offset]}")
        self._groups_and_schemas(found)
        self._transactions(found, compacted)
        self._pipeline(found)

    def _has(self, found: Restored, place: Place, offset: int, compacted: bool) -> bool:
        """Whether a record is restored, or was rightly deleted or replaced."""
        log, account = found.logs.get(place, RestoredLog()), self._account.log(place)
        if offset < log.start or offset in log.visible:
            return True
        if not compacted or place[0] != TABLE:
            return False
        key = account.records[offset].key
        if same := [at for at, record in log.visible.items() if record.key == key]:
            return max(same) > offset
        later = (record for at, record in account.visible.items() if offset <= at < log.end)
        return any((record.key, record.value) == (key, None) for record in later)

    def _groups_and_schemas(self, found: Restored) -> None:
        for place, offset in found.offsets.items():
            self.premise("B4")
            if offset > found.logs[place].end:
                self.violated("B4", f"the group is restored at {offset} of {place}, beyond {found.logs[place].end}")
        schemas = found.logs.get((SCHEMAS, 0), RestoredLog()).end
        for record in found.logs.get((INPUT, 0), RestoredLog()).visible.values():
            if record.key == NEEDS_SCHEMA:
                self.premise("B4 schema")
                if int(record.value or 0) > schemas:
                    self.violated("B4", f"{record} is restored with only {schemas} schemas")

    def _transactions(self, found: Restored, compacted: bool) -> None:
        names = {each.headers[0][0] for log in found.logs.values() for each in log.visible.values() if each.headers}
        for place, account in self._account.logs.items():
            for offset, record in account.records.items():
                name = record.headers[0][0] if record.headers else ""
                if name in names and not self._account.transactions[name].torn:
                    self.premise("B3")
                    if not self._has(found, place, offset, compacted):
                        self.violated("B3", f"{name} is restored without {offset} of {account.name}")

    def _pipeline(self, found: Restored) -> None:
        outputs = (each for place, log in found.logs.items() if place[0] == OUTPUT for each in log.visible.values())
        done = [(int(index), int(offset)) for index, offset in ((each.value or b"").split() for each in outputs)]
        for place, log in found.logs.items():
            excused = any(index == place[1] for index, _ in self._account.excused) or self._account.has_expired(place)
            if place[0] != INPUT or excused:
                continue
            position = found.offsets.get(place, 0)
            answered = sorted(offset for index, offset in done if index == place[1])
            if answered:
                self.premise("B3 offsets")
            if answered != (read := [offset for offset in log.visible if offset < position]):
                self.violated(
                    "B3", f"the group is restored at {position} of {place}: inputs {read}, outputs {answered}"
                )
