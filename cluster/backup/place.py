"""The backups in one place: numbers them, reads them, checks them, and prunes them.

    backups/00000007.json        the manifest of a finished backup; it is written last, and never replaced
    backups/00000008.partial     the progress of the next one
    chunks/00000007/NAME         a chunk that backup 7 has written; later backups may use it too

No lock and no clock protects a running backup from `prune`, only its number: that of the newest manifest plus one. It
uses the chunks of that manifest, which `prune` always keeps, and writes below its own number, which `prune` spares. If
two backups have the same number, only the first one gets its manifest.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import NamedTuple

from crc32c import crc32c

from .manifest import BackupError, Chunk, Manifest, SavedLog, decode, encode
from .store import Store

_OWN_FILE = re.compile(r"(?:backups|chunks)/([0-9]{8})(?:\.partial|/[0-9a-f]{32}|/\.new-\w+)")


class Pruned(NamedTuple):
    backups: list[int]
    chunks: int
    bytes: int


def _path(number: int, suffix: str = "json") -> str:
    return f"backups/{number:08}.{suffix}"


def _are_stored(chunks: list[Chunk], sizes: dict[str, int]) -> bool:
    return all(sizes.get(chunk.name) == chunk.size for chunk in chunks)


class Place:
    def __init__(self, store: Store) -> None:
        self.store = store

    def numbers(self) -> list[int]:
        """Return the numbers of the finished backups, the newest last."""
        found = (re.fullmatch(r"backups/([0-9]{8})\.json", name) for name in self.store.sizes("backups"))
        return sorted(int(match[1]) for match in found if match)

    def existing(self) -> list[int]:
        """Like `numbers`, but raises BackupError if there is none."""
        if numbers := self.numbers():
            return numbers
        raise BackupError(f"there is no finished backup in {self.store.name}: check the name of the place.")

    def manifest(self, number: int | None = None) -> Manifest:
        """Return a backup (None: the newest). Raises BackupError."""
        number = self.existing()[-1] if number is None else number
        data = self.store.get(_path(number))
        if data is None:
            raise BackupError(f"there is no backup {number} in {self.store.name}: `barnabas backup list` shows them.")
        try:
            manifest = decode(data)
            if manifest.number != number:
                raise ValueError(f"is that of backup {manifest.number}")
        except ValueError as error:
            raise BackupError(f"the manifest of backup {number} in {self.store.name} {error}") from None
        return manifest

    def chunk(self, chunk: Chunk) -> bytes:
        """Return the checked content of a chunk. Raises BackupError."""
        data, fault = self._examine(chunk)
        if fault:
            raise BackupError(f"{fault}: `barnabas backup verify` shows which backups are intact.")
        return data

    def _examine(self, chunk: Chunk) -> tuple[bytes, str]:
        data, name = self.store.get(chunk.name), f"{chunk.name} in {self.store.name}"
        if data is None:
            return b"", f"{name} is missing"
        if len(data) != chunk.size:
            return data, f"{name} has {len(data)} bytes instead of {chunk.size}"
        return data, "" if crc32c(data) == chunk.crc32c else f"{name} has changed"

    def verify(self, numbers: list[int], progress: Callable[[int], None]) -> Iterator[tuple[int, list[str]]]:
        """Yield each backup with a sentence for each of its faults. A chunk of several backups is read once."""
        faults: dict[Chunk, str] = {}
        for number in numbers:
            try:
                chunks = list(self.manifest(number).chunks())
            except BackupError as error:
                yield number, [str(error)]
                continue
            for chunk in (chunk for chunk in chunks if chunk not in faults):
                faults[chunk] = self._examine(chunk)[1]
                progress(chunk.size)
            yield number, [faults[chunk] for chunk in chunks if faults[chunk]]

    # --- For a running backup ---

    def begin(self, *, full: bool = False) -> tuple[int, list[Manifest]]:
        """Return the number of a new backup, and the manifests whose chunks it may use, the best last. A
        partition with a missing or short chunk is empty in them. With `full`, only chunks of the new number count.
        """
        newest, bases = max(self.numbers(), default=0), []
        for number, suffix in ((newest, "json"), (newest + 1, "partial")):
            with suppress(ValueError):  # a damaged one must not prevent the next backup
                bases.append(decode(self.store.get(_path(number, suffix)) or b""))
        sizes = self.store.sizes(f"chunks/{newest + 1:08}" if full else "chunks") if bases else {}
        for topic in (topic for base in bases for topic in base.topics):
            for index, log in enumerate(topic.partitions):
                if not _are_stored(log.chunks, sizes):
                    topic.partitions[index] = SavedLog()
        return newest + 1, bases

    def note_progress(self, manifest: Manifest) -> None:
        """All its chunks must be stored."""
        self.store.put(_path(manifest.number, "partial"), encode(manifest), replace=True)

    def finish(self, manifest: Manifest) -> None:
        """All its chunks must be stored. Raises BackupError if another backup was faster, or this one is invalid."""
        number, data = manifest.number, encode(manifest)
        try:
            decode(data)
        except ValueError as error:
            raise BackupError(f"the backup is not stored, because its manifest {error}") from None
        # The manifest of the faster one may be pruned already, and with it the chunks of this one.
        if max(self.numbers(), default=0) >= number or not self.store.put(_path(number), data):
            raise BackupError(f"another backup to {self.store.name} has finished first: this one is not needed.")
        self.store.delete(_path(number, "partial"))

    # --- Pruning ---

    def prune(self, keep: int) -> Pruned:
        """Delete all but the newest backups, and the chunks that no backup needs. Raises BackupError before it deletes
        anything if a manifest that stays cannot be read, or if each backup that stays has lost a chunk.
        """
        assert keep > 0, "a running backup uses the newest one"
        numbers = self.existing()
        sizes, complete = self.store.sizes("chunks"), False
        needed: set[str] = set()
        for number in numbers[-keep:]:
            chunks = list(self.manifest(number).chunks())
            needed.update(chunk.name for chunk in chunks)
            complete = complete or _are_stored(chunks, sizes)
        if not complete:
            raise BackupError(
                f"each backup that would stay in {self.store.name} has a missing or short file: make a new one first."
            )
        for number in numbers[:-keep]:
            self.store.delete(_path(number))
        count = size = 0
        for name, length in (self.store.sizes("backups") | sizes).items():
            own = _OWN_FILE.fullmatch(name)
            if own and int(own[1]) <= numbers[-1] and name not in needed:
                self.store.delete(name)
                count, size = count + name.startswith("chunks"), size + length
        return Pruned(numbers[:-keep], count, size)
