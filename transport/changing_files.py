"""Loads files of users again when they change, so that certificates and keys can be replaced without a restart."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

T = TypeVar("T")


class UnusableFile(Exception):
    """A file cannot be loaded. The message is a sentence without its full stop, and without a secret."""


def content_of(path: str) -> bytes:
    """Return the bytes of a file. Raises UnusableFile."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        raise UnusableFile(f"{path} cannot be read: {(error.strerror or 'unreadable').lower()}") from None


class Reloaded(Generic[T]):
    """The newest result of `load`, which reads the files at `paths`. Raises UnusableFile if the first call does.

    `what` names the result in the lines for `log`.
    """

    def __init__(self, what: str, paths: Sequence[str], load: Callable[[], T], log: Callable[[str], None]) -> None:
        self._what, self._paths, self._load, self._log = what, paths, load, log
        self._versions = [*map(_version, paths)]
        self._value = load()
        self.problem = ""  # why the present files are not in use

    def current(self) -> T:
        """Return the result for the present files, or the earlier one if they cannot be loaded."""
        if (versions := [*map(_version, self._paths)]) != self._versions:
            self._versions = versions
            try:
                self._value, self.problem = self._load(), ""
            except UnusableFile as error:
                self.problem = str(error)
                self._log(f"keeps using the old {self._what}: {error}")
            else:
                self._log(f"loaded the new {self._what}")
        return self._value


def _version(path: str) -> tuple[int, ...]:
    try:
        found = os.stat(path)
    except OSError:
        return ()
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns
