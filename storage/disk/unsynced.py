"""Remembers which writes of a disk are not durable yet. The real and the simulated disk share this code.

It remembers paths, not descriptors. When a flush starts, `real` turns them into descriptors, and `memory`
into nodes of its tree. These rules are easy to get wrong:

- A new file is durable only when its directory is durable, and each directory above that up to the root.
- A restarted process finds the files of the previous process in the page cache, and cannot know whether they were ever
  flushed. So the first write into a directory after a start makes this directory and its parents dirty. To make a
  recovered file durable, call `truncate(path, size(path))`, which flushes all of it.
- Lazy writes are remembered separately. A normal write to the same file includes them, because one fdatasync covers the
  whole file. A directory that a lazy write has created becomes urgent as soon as something urgent is below it.
- A lazy write has a generation but requests no flush, so no caller may wait for it. `wanted` is the newest generation
  for which a flush was requested. Callers wait for this one.
"""

from __future__ import annotations

from functools import lru_cache

from .interface import MAX_FILE_NAME, Generation, StorageError
from .path_tree import PathTree

LOCK = ".lock"
REPLACING = ".replacing"
KEPT = ".kept"
RESERVED = (LOCK, REPLACING, KEPT)


@lru_cache(maxsize=8192)
def checked(path: str) -> str:
    """Return the path if it is valid: relative, with forward slashes, without dots, and not one of the disk's own
    names. Raises StorageError.
    """
    parts = path.split("/")
    if "\0" in path or parts[0] in RESERVED or any(part in ("", ".", "..") for part in parts):
        raise StorageError(f"{path!r} is not a path below the data directory")
    if any(len(part) > MAX_FILE_NAME for part in parts):
        raise StorageError(f"{path}: File name too long")
    return path


def checked_directory(path: str) -> str:
    """Do the same for a directory: "" is the data directory itself, and a trailing slash is allowed."""
    return checked(path.removesuffix("/")) if path else path


@lru_cache(maxsize=8192)
def ancestors(path: str) -> tuple[str, ...]:
    """Return all directories above the path, the data directory ("") first."""
    parts = path.split("/")
    return tuple("/".join(parts[:depth]) for depth in range(len(parts)))


def inside(path: str, directory: str) -> bool:
    """Whether the path is the directory itself or below it."""
    return not directory or path == directory or path.startswith(directory + "/")


def moved(path: str, old: str, new: str) -> str:
    """Return the path after a rename of `old` to `new`."""
    return new + path[len(old) :] if inside(path, old) else path


class Unsynced:
    """The dirty files and directories of a disk, and the number of its writes. The dicts are used as ordered sets."""

    def __init__(self, written: int = 0) -> None:
        self.written = Generation(written)
        self.synced = Generation(written)
        self.wanted = Generation(written)
        self._taken = Generation(written)  # the newest generation that was handed to a flush
        self.files: dict[str, None] = {}
        self.directories: dict[str, None] = {}
        self.lazy_files: dict[str, None] = {}
        self.lazy_directories: dict[str, None] = {}
        self._adopted: set[str] = set()  # directories that were flushed or became dirty since the start
        self._tree = PathTree()  # all of these paths

    def __bool__(self) -> bool:
        return self._taken < self.wanted

    def count(self, *, lazy: bool = False) -> Generation:
        """Count a write and return its generation."""
        self.written = Generation(self.written + 1)
        if not lazy:
            self.wanted = self.written
        return self.written

    def file(self, path: str, *, lazy: bool = False) -> None:
        """Note that the content of a file has changed."""
        if path in self.files:
            return
        if lazy:
            if path in self.lazy_files:
                return
            self.lazy_files[path] = None
        else:
            self.lazy_files.pop(path, None)
            self.files[path] = None
        self._tree.add(path)
        self._above(path, lazy=lazy)

    def directory(self, path: str, *, lazy: bool = False) -> None:
        """Note that a name in a directory was added, removed or changed."""
        if lazy and path not in self.directories:
            self.lazy_directories[path] = None
        elif not lazy:
            self.lazy_directories.pop(path, None)
            self.directories[path] = None
        self._adopted.add(path)
        self._tree.add(path)
        self._above(path, lazy=lazy)

    def _above(self, path: str, *, lazy: bool) -> None:
        adopted, urgent = self._adopted, bool(self.lazy_directories) and not lazy
        above = ancestors(path) if path else ()
        if not urgent and adopted.issuperset(above):
            return  # each write but the first
        for directory in above:
            if directory in adopted and not (urgent and directory in self.lazy_directories):
                continue
            self._adopted.add(directory)
            if lazy:
                self.lazy_directories[directory] = None
            else:
                self.lazy_directories.pop(directory, None)
                self.directories[directory] = None

    def ask(self, prefix: str) -> Generation:
        """Make the lazy writes below a prefix urgent. Returns the generation to wait for, also if there were none."""
        prefix = checked_directory(prefix)
        below = self._tree.below(prefix) if prefix else [*self.lazy_files, *self.lazy_directories]
        files = [path for path in below if path in self.lazy_files]
        directories = [path for path in below if path in self.lazy_directories]
        for path in files:
            self.file(path)
        for path in directories:
            self.directory(path)
        return self.count() if files or directories else self.wanted

    def forget(self, path: str) -> None:
        """Forget the path and everything below it after a deletion."""
        if path in self._adopted:  # a directory; the caches would keep its paths until they are full
            checked.cache_clear()
            ancestors.cache_clear()
        for known in self._tree.pop(path):
            for paths in (self.files, self.directories, self.lazy_files, self.lazy_directories):
                paths.pop(known, None)
            self._adopted.discard(known)

    def move(self, old: str, new: str) -> None:
        """Note the new name of the path and of everything below it."""
        for known in self._tree.pop(old):
            name, kept = moved(known, old, new), False
            for paths in (self.files, self.directories, self.lazy_files, self.lazy_directories):
                if known in paths:
                    del paths[known]
                    paths[name], kept = None, True
            if known in self._adopted:
                self._adopted.remove(known)
                self._adopted.add(name)
                kept = True
            if kept:
                self._tree.add(name)

    def drain(self) -> tuple[list[str], list[str]]:
        """Begin a flush: return the dirty files and directories, and mark them as clean."""
        self._taken = self.written
        files, directories = list(self.files), list(self.directories)
        for path in files:
            self._tree.discard(path)
        self.files.clear()
        self.directories.clear()
        return files, directories
