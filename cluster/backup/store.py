"""The files of backups, in a directory or in another store. Names have slashes, and come from `place` only."""

from __future__ import annotations

import fcntl
import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Protocol

from ...storage.disk.full_sync import full_sync
from ...storage.disk.interface import Buffer
from .manifest import BackupError

_UNFINISHED = ".new-"


class Store(Protocol):
    """Each method raises BackupError or OSError, and may run in several threads."""

    name: str  # for people

    def put(self, name: str, data: Buffer, *, replace: bool = False) -> bool:
        """Write a whole file durably, or none. Return False if it exists and may not be replaced."""
        ...

    def get(self, name: str) -> bytes | None:
        """Return None if the file does not exist."""
        ...

    def sizes(self, folder: str) -> dict[str, int]:
        """List all files below a folder, with their full names."""
        ...

    def delete(self, name: str) -> None:
        """The file need not exist."""
        ...

    def writing(self) -> AbstractContextManager[object]:
        """Surround a backup. It may refuse a second one early, but safety does not depend on that."""
        ...


def open_store(place: str | os.PathLike[str]) -> Store:
    """Return the store for a path or an address with s3://."""
    text = os.fspath(place)
    if text.startswith("s3://"):
        from .s3 import S3Store

        return S3Store(text)
    if not text or re.match(r"[A-Za-z][A-Za-z0-9+.-]*://", text):
        raise BackupError(f"{text!r} is no place for backups: expected a directory, or s3://BUCKET/PREFIX.")
    return DirectoryStore(Path(text))


class DirectoryStore:
    """Only the owner can read its files: they have the records, and the keys of passwords."""

    def __init__(self, root: Path) -> None:
        self.name, self._root = str(root), root

    def put(self, name: str, data: Buffer, *, replace: bool = False) -> bool:
        path = self._root / name
        _make(path.parent)
        descriptor, temporary = tempfile.mkstemp(prefix=_UNFINISHED, dir=path.parent)
        try:
            with open(descriptor, "wb") as file:
                file.write(data)
                file.flush()
                full_sync(descriptor)
            (os.replace if replace else os.link)(temporary, path)
        except FileExistsError:
            return False
        except OSError as error:
            raise OSError(error.errno, error.strerror, self.name) from None
        finally:
            Path(temporary).unlink(missing_ok=True)
        _flush(path.parent)
        return True

    def get(self, name: str) -> bytes | None:
        try:
            return (self._root / name).read_bytes()
        except FileNotFoundError:
            return None

    def sizes(self, folder: str) -> dict[str, int]:
        found: dict[str, int] = {}
        with suppress(FileNotFoundError):
            for entry in list(os.scandir(self._root / folder)):
                with suppress(FileNotFoundError):  # another process renames or prunes it
                    name = f"{folder}/{entry.name}"
                    found |= self.sizes(name) if entry.is_dir(follow_symlinks=False) else {name: entry.stat().st_size}
        return found

    def delete(self, name: str) -> None:
        path = self._root / name
        path.unlink(missing_ok=True)
        if name.count("/") == 1:  # a manifest must not return after its chunks are gone
            _flush(path.parent)
        else:
            with suppress(OSError):  # it has other files
                path.parent.rmdir()

    @contextmanager
    def writing(self) -> Iterator[None]:
        _make(self._root)
        descriptor = os.open(self._root / "lock", os.O_CREAT | os.O_RDWR, 0o600)
        try:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise BackupError(f"another backup is writing to {self.name}: wait until it has ended.") from None
            yield
        finally:
            os.close(descriptor)


def _make(directory: Path) -> None:
    if not directory.exists():
        _make(directory.parent)
        directory.mkdir(0o700, exist_ok=True)
        _flush(directory.parent)


def _flush(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        full_sync(descriptor)
    finally:
        os.close(descriptor)
