"""Keeps the leader epochs of one partition, each with its start offset.

A follower of a new leader asks where the epoch of the follower's last record ended. The follower's records beyond that
offset were never committed, so it truncates them (KIP-101, KIP-279). For that the list must match the log exactly.
Epochs and start offsets strictly increase, and each epoch with a record has an entry. Only the last entry may have no
records: a leader has just begun this epoch. The list is stored in Kafka's `leader-epoch-checkpoint` file and can be
rebuilt from the batch headers.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from typing import NamedTuple


class EpochEntry(NamedTuple):
    epoch: int
    start: int


class LeaderEpochCache:
    """The leader epochs of a log. Methods that change the list return whether it changed: then write the checkpoint
    again.
    """

    def __init__(self, entries: Iterable[EpochEntry] | None = None) -> None:
        self.entries: list[EpochEntry] = list(entries or ())
        self.latest = self.entries[-1].epoch if self.entries else -1  # the newest epoch; -1: the list is empty

    def assign(self, epoch: int, start: int) -> bool:
        """Begin `epoch` at offset `start`. Entries that began there or later have no records and are removed.

        The same epoch again changes nothing and keeps its first start offset. An older epoch is an error.
        """
        assert min(epoch, start) >= 0, f"epoch {epoch} at {start}"
        if epoch == self.latest:
            return False
        assert epoch > self.latest, f"epoch {epoch} assigned after {self.latest}"
        while self.entries and self.entries[-1].start >= start:
            self.entries.pop()
        self.entries.append(EpochEntry(epoch, start))
        self.latest = epoch
        return True

    def end_offset_for(self, epoch: int, log_end: int) -> tuple[int, int]:
        """Return (the largest known epoch not above `epoch`, its end offset), as Kafka's OffsetForLeaderEpoch does.

        The result is (-1, -1) for an epoch above the newest one. For an epoch below the oldest entry the result is
        (`epoch`, the start of the oldest entry), because no record of that epoch is left.
        """
        if epoch < 0 or epoch > self.latest:
            return -1, -1
        if epoch == self.latest:
            return epoch, log_end
        after = bisect_right(self.entries, epoch, key=_epoch_of)
        end = self.entries[after].start
        return (self.entries[after - 1].epoch if after else epoch), end

    def epoch_at(self, offset: int) -> int:
        """Return the epoch of the record at `offset`, or -1 if the offset is below the oldest entry."""
        entries = self.entries
        if entries and offset >= entries[-1].start:
            return entries[-1].epoch
        after = bisect_right(entries, offset, key=_start_of)
        return entries[after - 1].epoch if after else -1

    def truncate_from_end(self, offset: int) -> bool:
        """Follow a truncation of the log to `offset`. At the end of the log this also removes a last entry without
        records (KAFKA-10706).
        """
        before = len(self.entries)
        while self.entries and self.entries[-1].start >= offset:
            self.entries.pop()
        self.latest = self.entries[-1].epoch if self.entries else -1
        return len(self.entries) != before

    def truncate_from_start(self, offset: int) -> bool:
        """Follow a new log start offset: the epoch at `offset` now begins there, and older epochs are removed."""
        after = bisect_right(self.entries, offset, key=_start_of)
        if after == 0 or (after == 1 and self.entries[0].start == offset):
            return False
        self.entries[:after] = [EpochEntry(self.entries[after - 1].epoch, offset)]
        return True

    def encode(self) -> bytes:
        """Encode the list in Kafka's text format: version 0, the count, and one line for each entry."""
        lines = ["0", str(len(self.entries)), *(f"{epoch} {start}" for epoch, start in self.entries)]
        return ("\n".join(lines) + "\n").encode()

    @classmethod
    def decode(cls, data: bytes) -> LeaderEpochCache:
        """Parse the checkpoint. Raises ValueError with a sentence for anything that `encode` does not write."""
        if not data.isascii() or not data.endswith(b"\n"):
            raise ValueError("the epoch checkpoint is cut off or not text")
        lines = data.decode("ascii")[:-1].split("\n")
        if lines[0] != "0":
            raise ValueError(f"the epoch checkpoint has version {lines[0][:20]!r}, expected 0")
        if len(lines) < 2 or lines[1] != str(len(lines) - 2):
            raise ValueError("the epoch checkpoint does not have as many lines as it says")
        entries: list[EpochEntry] = []
        for line in lines[2:]:
            words = line.split(" ")
            if len(words) != 2 or not all(_is_number(word) for word in words):
                raise ValueError(f"the epoch checkpoint has the line {line[:60]!r}")
            entry = EpochEntry(int(words[0]), int(words[1]))
            if entries and not (entry.epoch > entries[-1].epoch and entry.start > entries[-1].start):
                raise ValueError(f"in the epoch checkpoint {line} comes after {entries[-1].epoch} {entries[-1].start}")
            entries.append(entry)
        return cls(entries)


def _is_number(word: str) -> bool:
    return word.isdecimal() and len(word) <= 19 and (word == "0" or not word.startswith("0"))


def _epoch_of(entry: EpochEntry) -> int:
    return entry.epoch


def _start_of(entry: EpochEntry) -> int:
    return entry.start
