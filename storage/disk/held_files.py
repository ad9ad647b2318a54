"""Keeps files readable after they were renamed or deleted.

A slow client may take minutes to read a response. Meanwhile retention may delete the segment, the cleaner may replace
it, or its topic may be deleted. A held file stays readable through all of that. As long as the file has a name, it is
read through the disk's own descriptors. Only when the file is unlinked does it get its own descriptor. So there are as
many of these descriptors as deleted files that clients still read, at most `most`.

A file is held as long as a reference to its `FileHold` exists, so no explicit release can be forgotten. After that the
file system frees the space of a deleted file.
"""

from __future__ import annotations

import os
from weakref import WeakValueDictionary

from .files import FileReader
from .interface import StorageError
from .reaper import Reaper
from .unsynced import inside, moved


class FileHold:
    """One held file. All readers of the file share this object."""

    __slots__ = ("__weakref__", "_disk", "_fd", "_lost", "_reaper", "path")

    def __init__(self, disk: FileReader, reaper: Reaper, path: str) -> None:
        self.path = path  # the present path, or the last path of a deleted file
        self._disk = disk
        self._reaper = reaper
        self._fd: int | None = None  # None until the file is deleted
        self._lost = False

    def read(self, offset: int, length: int) -> bytes:
        """See `HeldFile`."""
        if self._lost:
            raise StorageError(f"read {self.path}: it was deleted, and too many deleted files are being read")
        if self._fd is None:
            return self._disk.read(self.path, offset, length)
        return self._disk.read_open(self._fd, self.path, offset, length)

    def outlive(self, full: str, *, may_open: bool) -> bool:
        """Open the file, because it will be unlinked now. Returns False if that fails: then the file cannot be read any
        more.
        """
        try:
            self._fd = os.open(full, os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW) if may_open else None
        except OSError:
            self._fd = None
        self._lost = self._fd is None
        return not self._lost

    @property
    def open(self) -> bool:
        """Whether this file has its own descriptor."""
        return self._fd is not None

    def __del__(self) -> None:
        if self._fd is not None:
            self._reaper.free(self._fd)


class FileHolds:
    """The held files of one disk, by their present paths."""

    def __init__(self, root: str, disk: FileReader, reaper: Reaper, most: int) -> None:
        self._root = root
        self._disk = disk
        self._reaper = reaper
        self._max_open = most
        self._by_path: WeakValueDictionary[str, FileHold] = WeakValueDictionary()
        self._deleted: WeakValueDictionary[int, FileHold] = WeakValueDictionary()

    def hold(self, path: str) -> FileHold:
        """Hold the file at this path. The file must exist."""
        held = self._by_path.get(path)
        if held is None:
            held = self._by_path[path] = FileHold(self._disk, self._reaper, path)
        return held

    def move(self, old: str, new: str) -> None:
        """Note the new name of a file, or of a directory with its content."""
        for held in [held for path, held in self._by_path.items() if inside(path, old)]:
            del self._by_path[held.path]
            held.path = moved(held.path, old, new)
            self._by_path[held.path] = held

    def outlive(self, path: str) -> set[str]:
        """Open the held files at or below `path`, which will be unlinked now. Returns the full paths of the opened
        files.
        """
        if not self._by_path:
            return set()
        kept = set()
        for held in [held for known, held in self._by_path.items() if inside(known, path)]:
            full = f"{self._root}/{held.path}"
            if held.outlive(full, may_open=len(self._deleted) < self._max_open):
                self._deleted[id(held)] = held
                kept.add(full)
            del self._by_path[held.path]
        return kept
