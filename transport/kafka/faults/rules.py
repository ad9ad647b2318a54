"""Protocol faults, and the directory in which all brokers of a cluster find them.

Each fault is a file that never changes. A broker lists the directory for each request. So a fault is in force when its
file is there, also at a broker that is paused now or starts later.

The count of a fault applies to the whole cluster. A broker appends one byte to the fault's second file, and the
position of this byte says whether the count was reached before. This needs no lock, which a paused broker could hold.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from ...clock import wall_ns
from .error_names import error_name

When = Literal["received", "handled", "answered"]
"""How far a request gets before the fault happens."""


class FaultRule(msgspec.Struct, frozen=True, omit_defaults=True):
    """A fault, and the requests that get it. A filter that is None lets every request match."""

    action: Literal["error", "disconnect", "delay"]
    api: str
    when: When
    error: int = 0
    delay_ms: int = 0
    count: int | None = 1  # None: no limit
    client_id: str | None = None
    topic: str | None = None
    partition: int | None = None
    group: str | None = None
    node: int | None = None
    skip: int = 0  # this many matching requests pass first
    stream: int | None = None  # chooses a client id with its group or topic by order of appearance, from 0

    @property
    def effect(self) -> str:
        """The name of the error, "disconnect" or "delay"."""
        return error_name(self.error) if self.action == "error" else self.action

    def sentence(self) -> str:
        """Describe the fault in words."""
        several = self.count not in (None, 1)
        which = "every" if self.count is None else f"the next {self.count}" if several else "the next"
        place = self.topic if self.partition is None else f"{self.topic}/{self.partition}"
        filters = {"of client": self.client_id, "of group": self.group, "for": place, "at node": self.node}
        chosen = "".join(f" {words} {value!r}" for words, value in filters.items() if value is not None)
        effect = {
            "error": f"fail with {self.effect}",
            "disconnect": "close the connection",
            "delay": f"wait {self.delay_ms} ms",
        }[self.action]
        later = f"after {self.skip} that pass, " if self.skip else ""
        return f"{later}{which} {self.api} request{'s' * several}{chosen} will {effect} when {self.when}"


class FaultRules:
    """The faults of one cluster. Any number of processes may use the same directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._known: dict[str, FaultRule] = {}
        self._spent: set[str] = set()  # the names of the rules that have used up their `count`

    def add(self, rule: FaultRule) -> str:
        """Put a fault in force, and return its name."""
        name = f"{wall_ns()}-{os.getpid()}"
        self._directory.mkdir(parents=True, exist_ok=True)
        self._path(name, "hits").touch()
        self._path(name, "new").write_bytes(msgspec.json.encode(rule))
        self._path(name, "new").replace(self._path(name, "json"))
        return name

    def remove(self, name: str) -> None:
        self._path(name, "json").unlink(missing_ok=True)
        self._path(name, "hits").unlink(missing_ok=True)
        self._path(name, "streams").unlink(missing_ok=True)

    def has(self, name: str) -> bool:
        return self._path(name, "json").exists()

    def read(self) -> dict[str, FaultRule]:
        """Return all faults by name, the oldest first."""
        try:
            files = os.listdir(self._directory)
        except FileNotFoundError:
            files = []
        found = {}
        for name in sorted(file.removesuffix(".json") for file in files if file.endswith(".json")):
            with suppress(FileNotFoundError, msgspec.MsgspecError):  # removed a moment ago, or not ours
                known = self._known.get(name)
                found[name] = known or msgspec.json.decode(self._path(name, "json").read_bytes(), type=FaultRule)
        self._known = found
        self._spent.intersection_update(found)
        return found

    def position(self, name: str, client_id: str, subject: str) -> int:
        """Return the number of other streams that the brokers have seen for this fault before this one."""
        line = msgspec.json.encode((client_id, subject)) + b"\n"
        with self._path(name, "streams").open("a+b", buffering=0) as file:
            while True:
                file.seek(0)
                seen = list(dict.fromkeys(file.read().splitlines(keepends=True)))
                if line in seen:
                    return seen.index(line)
                file.write(line)

    def claim(self, name: str, rule: FaultRule) -> bool:
        """Count a request that matches. Return False if the fault skips it, has reached its count, or was removed."""
        if name in self._spent:
            return False
        try:
            descriptor = os.open(self._path(name, "hits"), os.O_WRONLY | os.O_APPEND)
        except FileNotFoundError:
            return False
        try:
            os.write(descriptor, b".")
            number = os.lseek(descriptor, 0, os.SEEK_CUR) - rule.skip
        finally:
            os.close(descriptor)
        if rule.count is not None and number >= rule.count:
            self._spent.add(name)
        return number > 0 and (rule.count is None or number <= rule.count)

    def hits(self, name: str, rule: FaultRule) -> int:
        """Return the number of requests that got this fault; 0 if it was removed."""
        try:
            claims = max(0, self._path(name, "hits").stat().st_size - rule.skip)
        except FileNotFoundError:
            return 0
        return claims if rule.count is None else min(claims, rule.count)

    def _path(self, name: str, suffix: str) -> Path:
        return self._directory / f"{name}.{suffix}"
