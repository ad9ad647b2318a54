"""Reads files without a disk object, and keeps the file descriptors that a disk has open.

The disk uses one descriptor of a file for appending and for reading. It may close any of them without losing data:
`unsynced.py` remembers the paths of files that need a flush, and the flush opens them again.
"""

from __future__ import annotations

import itertools
import os
from collections import OrderedDict
from collections.abc import Container
from pathlib import Path

from .flush import OUT_OF_DESCRIPTORS, System, sentence
from .interface import StorageError
from .path_tree import PathTree
from .unsynced import RESERVED, checked, checked_directory, moved

LOOKED_AT = 16  # the number of oldest files among which a clean one is searched


class FileReader:
    """Reads files without a cache. Any thread may use it, for files that do not change."""

    def __init__(self, root: Path, system: System | None = None) -> None:
        self._root = os.fspath(root)
        self._system = system or System()

    def read(self, path: str, offset: int, length: int) -> bytes:
        try:
            fd = os.open(self._full(path), os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise StorageError(sentence("read", path, error)) from error
        try:
            return self.read_open(fd, path, offset, length)
        finally:
            os.close(fd)

    def read_open(self, fd: int, path: str, offset: int, length: int) -> bytes:
        """As `read`, for an open file. The error message names `path`."""
        return self._read(fd, os.fstat(fd).st_size, path, offset, length)

    def size(self, path: str) -> int | None:
        try:
            found = os.stat(self._full(path))
        except (FileNotFoundError, NotADirectoryError):
            return None
        except OSError as error:
            raise StorageError(sentence("look at", path, error)) from error
        return None if os.path.isdir(self._full(path)) else found.st_size

    def list(self, directory: str) -> list[str]:
        directory = checked_directory(directory)
        try:
            with os.scandir(os.path.join(self._root, directory)) as found:
                entries = [entry for entry in found if directory or entry.name not in RESERVED]
                return sorted(entry.name + "/" * entry.is_dir(follow_symlinks=False) for entry in entries)
        except (FileNotFoundError, NotADirectoryError):
            return []
        except OSError as error:
            raise StorageError(sentence("list", directory or ".", error)) from error

    def _full(self, path: str) -> str:
        return f"{self._root}/{checked(path)}"

    def _read(self, fd: int, size: int, path: str, offset: int, length: int) -> bytes:
        assert min(offset, length) >= 0, f"read of {length} bytes at {offset}"
        length = min(length, size - offset)
        chunks: list[bytes] = []
        while length > 0:
            try:
                chunk = self._system.pread(fd, length, offset)
            except OSError as error:
                raise StorageError(sentence("read", path, error)) from error
            if not chunk:
                break
            if len(chunk) == length and not chunks:
                return chunk
            chunks.append(chunk)
            offset += len(chunk)
            length -= len(chunk)
        return b"".join(chunks)


class OpenFile:
    """An open descriptor and the size of its file. Only this process changes the size."""

    __slots__ = ("device", "fd", "linked", "size")

    def __init__(self, fd: int) -> None:
        self.fd = fd
        status = os.fstat(fd)
        self.size = status.st_size
        self.device = status.st_dev
        self.linked = status.st_nlink > 1  # the file has another name, for example in a snapshot


class OpenFiles:
    """The open files, least recently used first, at most `limit`. Files in `dirty` are closed last."""

    def __init__(self, root: str, limit: int, dirty: Container[str]) -> None:
        assert limit >= 1, "at least one file must be open"
        self.limit = limit
        self._root = root
        self._dirty = dirty
        self._files: OrderedDict[str, OpenFile] = OrderedDict()
        self.devices: set[int] = set()  # the file systems of all files that were ever open
        self._tree = PathTree()  # the same paths, to find all files of a directory

    def get(self, path: str) -> OpenFile | None:
        """Return the file if it is open, otherwise None."""
        return self._files.get(path)

    def use(self, path: str) -> OpenFile | None:
        """Like `get`, but the file becomes the most recently used one."""
        file = self._files.get(path)
        if file is not None:
            self._files.move_to_end(path)
        return file

    def open(self, path: str, flags: int = 0) -> OpenFile:
        """Return the file, and open it if necessary. Raises OSError."""
        if file := self.use(path):
            return file
        while len(self._files) >= self.limit:
            self._drop_one()
        flags |= os.O_RDWR | os.O_APPEND | os.O_CLOEXEC
        file = self._files[path] = OpenFile(self.descriptor(path, flags))
        self._tree.add(path)
        self.devices.add(file.device)
        return file

    def descriptor(self, path: str, flags: int) -> int:
        """Open a file for the caller. If no descriptor is left, close half of the open files first. Raises OSError."""
        try:
            return os.open(f"{self._root}/{path}", flags, 0o644)
        except OSError as error:
            if error.errno not in OUT_OF_DESCRIPTORS or not self._files:
                raise
        for _ in range((len(self._files) + 1) // 2):
            self._drop_one()
        return os.open(f"{self._root}/{path}", flags, 0o644)

    def move(self, old: str, new: str) -> None:
        """Note the new name of a file or directory. Open descriptors stay valid."""
        for path in self._tree.pop(old):
            if file := self._files.pop(path, None):
                name = moved(path, old, new)
                self._files[name] = file
                self._tree.add(name)

    def close(self, path: str) -> None:
        """Close a file if it is open."""
        if file := self._files.pop(path, None):
            self._tree.discard(path)
            os.close(file.fd)

    def close_below(self, path: str) -> None:
        """Close a file, or all files in a directory. "" closes all files."""
        for known in self._tree.pop(path):
            self.close(known)

    def _drop_one(self) -> None:
        oldest = itertools.islice(self._files, LOOKED_AT)
        path = next((path for path in oldest if path not in self._dirty), next(iter(self._files)))
        self.close(path)
