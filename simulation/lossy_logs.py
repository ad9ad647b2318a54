"""Knows which logs may have lost flushed data, because a fault has damaged or replaced their files.

The checkers excuse only these logs, and only for a time:

    fault                             touches                       until
    a damaged or unreadable file      the log in its directory      an empty log has replaced it, and is in sync
    the same in a checkpoint          the present logs of the host  the same, for each log
    flushes that do nothing           all logs of the host          the same, for each log
    an empty or older disk            all logs of the host          the log is in sync again

A broker may never read a damaged byte, so a damaged log is not sound just because it is in sync.
"""

from __future__ import annotations

from enum import Enum, auto

from .world import Micros

_OTHERS = ""
"""Stands for all directories of a host that have no entry of their own."""


class _State(Enum):
    SOUND = auto()
    DAMAGED = auto()
    REPLACED = auto()  # an empty log has replaced the damaged one; a power failure may still undo that
    BEHIND = auto()  # the files are good, but may lack records


class LossyLogs:
    """Faults report what they have touched. The checker of the replicas reports the repairs."""

    def __init__(self) -> None:
        self._states: dict[str, dict[str, _State]] = {}  # by host and directory
        self._ever_damaged: dict[str, set[str]] = {}  # directories by host
        self._lasts_until: dict[str, Micros] = {}  # by host: until then, a fault may damage a new log too

    def covers(self, host: str, directory: str) -> bool:
        """Return whether the log in this directory may have lost flushed data."""
        return host in self._states and self._state(host, directory) is not _State.SOUND

    def is_damaged(self, host: str, directory: str) -> bool:
        """Return whether files in this directory may have wrong bytes. Those of an empty or older disk have none."""
        return self._state(host, directory) is _State.DAMAGED

    def add(self, host: str, directory: str = _OTHERS, until: Micros = 0) -> None:
        """Note damage in a directory, or else anywhere on the disk. The fault lasts until the given time."""
        if directory == _OTHERS:
            self._states[host] = {}
        self._states.setdefault(host, {})[directory] = _State.DAMAGED
        self._ever_damaged.setdefault(host, set()).add(directory)
        self._lasts_until[host] = max(until, self._lasts_until.get(host, 0))

    def disk_replaced(self, host: str) -> None:
        """Note that a host has an empty or older disk. An older one may bring repaired damage back."""
        self._states[host] = {_OTHERS: _State.BEHIND} | dict.fromkeys(self._ever_damaged.get(host, ()), _State.DAMAGED)

    def opened(self, host: str, directory: str, now: Micros, *, empty: bool) -> None:
        """Note that a broker has opened a log."""
        state = self._state(host, directory)
        if state in (_State.DAMAGED, _State.REPLACED):
            new = empty and now > self._lasts_until[host]
            self._states[host][directory] = _State.REPLACED if new else _State.DAMAGED

    def in_sync(self, host: str, directory: str) -> None:
        """Note that the running process of a host is in the ISR with this log."""
        if self._state(host, directory) in (_State.REPLACED, _State.BEHIND):
            self._states[host][directory] = _State.SOUND

    def _state(self, host: str, directory: str) -> _State:
        states = self._states.get(host, {})
        return states.get(directory, states.get(_OTHERS, _State.SOUND))
