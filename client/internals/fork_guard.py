"""Refuses calls of a client that is closed, has failed, or was created before a fork."""

import os

from ..errors import BarnabasError, Closed, ForkedClient


class _Forks:
    """Counts the forks between the first process and this one. Reading this number takes a tenth of the time of
    `os.getpid`.
    """

    count = 0

    @classmethod
    def one_more(cls) -> None:
        cls.count += 1


os.register_at_fork(after_in_child=_Forks.one_more)


def forks() -> int:
    """Return a number that differs between a process and its children (after `os.fork`)."""
    return _Forks.count


class ForkGuard:
    """Checks that a client is open, and that the process that created it uses it."""

    def __init__(self, what: str) -> None:
        self._what = what
        self._forks = _Forks.count
        self.closed = False
        self.failure = ""  # why the I/O thread has ended before the client was closed

    def check(self) -> None:
        """Raise `ForkedClient` after a fork, `BarnabasError` if the client has failed, or `Closed`."""
        if self.closed or self.failure or self._forks != _Forks.count:
            self.check_thread()
            raise Closed(f"this {self._what} is closed")

    def check_thread(self) -> None:
        """Raise `ForkedClient` after a fork, or `BarnabasError` if an error has ended the I/O thread."""
        self.check_process()
        if self.failure:
            raise BarnabasError(self.failure)

    def check_process(self) -> None:
        """Raise `ForkedClient` after a fork."""
        if self._forks != _Forks.count:
            raise ForkedClient(f"this {self._what} was made before a fork: make a new one in the child process")

    @property
    def forked(self) -> bool:
        """Return whether this process is a child of the process that created the client."""
        return self._forks != _Forks.count
