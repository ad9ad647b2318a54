"""Errors when a node opens its sockets."""

from __future__ import annotations

import errno

_NOT_HERE = "this machine has no such address, so give the node one that it has"
_ADVICE: dict[int | None, str] = {
    errno.EADDRINUSE: "stop what listens there, or give the node another address",
    errno.EACCES: "ports below 1024 need privileges, so give the node a higher one",
    errno.EADDRNOTAVAIL: _NOT_HERE,
    errno.ENODEV: _NOT_HERE,
}


class TransportError(Exception):
    """A socket could not be opened. The message says which socket, why, and what to do."""


class PortTaken(TransportError):
    """Another socket already listens on `address` ("HOST:PORT")."""

    def __init__(self, message: str, address: str) -> None:
        super().__init__(message)
        self.address = address


def with_advice(error: Exception) -> str:
    """Return why a port cannot be opened, with the advice that fits the error of the system."""
    cause = error.__cause__ or error.__context__ or error
    number = errno.EADDRINUSE if isinstance(error, PortTaken) else getattr(cause, "errno", None)
    text = getattr(error, "strerror", None) or str(error)
    return f"{text}: {_ADVICE[number]}" if number in _ADVICE else text
