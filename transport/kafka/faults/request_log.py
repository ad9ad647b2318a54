"""The requests that Kafka clients have sent, in one file of JSON lines for each broker.

A broker writes the line before it handles the request. So a test finds every request for which its client has a
response, even after the broker was killed. A second line has the answer, and readers join the two. A full file replaces
the one before it.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, BinaryIO

import msgspec
from msgspec.structs import asdict, replace

LIMIT_BYTES = 16 << 20  # per file, so that a long test does not fill the disk


class Result(msgspec.Struct, frozen=True, omit_defaults=True):
    """The part of an answer for one partition."""

    topic: str
    partition: int
    error: str | None = None  # None: success
    # The first offset and the one after the last, of the records that a Produce has written or a Fetch has delivered.
    # None: there are none, or they are too many for the broker's memory.
    offsets: tuple[int, int] | None = None
    aborts: bool = False  # a Fetch has delivered the marker of an aborted transaction


class Request(msgspec.Struct, frozen=True):
    """One request of a Kafka client."""

    time: float  # seconds since 1970
    node: int
    connection: str  # the client's end: "HOST:PORT"
    api: str
    version: int
    client_id: str
    groups: list[str]
    topics: list[str]
    partitions: list[tuple[str, int]]
    fault: str | None  # the name of an injected error, "disconnect" or "delay"; None: the request got no fault
    body: Any  # a dict of all fields; bytes are in base64, and a record batch is a dict of its header's fields
    number: int = 0  # tells the requests of one connection apart
    library: str = ""  # see `library_of`
    partition_counts: dict[str, int] = {}  # of those `topics` that the broker knew when the request arrived
    keys: list[tuple[str, int, list[bytes]]] = []  # some keys of each batch of a Produce, after its topic and partition
    answered: float | None = None  # like `time`; None: not yet, or the connection was closed instead, or acks is 0
    errors: list[str] = []  # the names of all errors in the answer
    results: list[Result] = []  # only for Produce, Fetch, OffsetCommit and TxnOffsetCommit
    answer: Any = None  # like `body`; None except for the APIs that tell a client its ids, partitions and offsets


class Answer(msgspec.Struct, frozen=True, omit_defaults=True):
    """The fields of a `Request` that are known only after it was handled."""

    node: int
    connection: str
    number: int
    answered: float
    errors: list[str] = []
    results: list[Result] = []
    answer: Any = None


class RequestLog:
    """Writes the requests of one broker."""

    def __init__(self, directory: Path, node: int, limit: int = LIMIT_BYTES) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._path = directory / f"node-{node}.jsonl"
        self._limit = limit

    def write(self, line: Request | Answer) -> None:
        """Append a line. The file is opened each time, because any process may remove it."""
        with suppress(OSError), self._path.open("ab", buffering=0) as file:  # a full disk must not fail the request
            file.write(msgspec.json.encode(line) + b"\n")
            if file.tell() > self._limit:
                os.replace(self._path, self._path.with_suffix(".1.jsonl"))


class RequestTail:
    """Follows the logs of all brokers, and reads each line once."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._files: dict[int, BinaryIO] = {}  # by inode: a full file changes its name, and an open one keeps its inode

    def poll(self) -> list[Request | Answer]:
        """Return the new lines, for `with_answers`."""
        for path in sorted(self._directory.glob("*.jsonl")):
            with suppress(FileNotFoundError):
                file: BinaryIO = path.open("rb")
                if self._files.setdefault(os.fstat(file.fileno()).st_ino, file) is not file:
                    file.close()
        found: list[Request | Answer] = []
        for inode, file in list(self._files.items()):
            removed = not os.fstat(file.fileno()).st_nlink
            for line in file:
                if not line.endswith(b"\n"):  # it is being written
                    file.seek(-len(line), os.SEEK_CUR)
                    break
                with suppress(msgspec.DecodeError):  # a full disk has torn it
                    found.append(msgspec.json.decode(line, type=Request if line.startswith(b'{"time"') else Answer))
            if removed:
                self._files.pop(inode).close()
        return found

    def close(self) -> None:
        while self._files:
            self._files.popitem()[1].close()


def with_answers(lines: Iterable[Request | Answer]) -> list[Request]:
    """Return the requests among these lines, each with its answer, the oldest first."""
    requests: list[Request] = []
    latest: dict[tuple[int, str, int], int] = {}  # positions in `requests`
    for line in sorted(lines, key=lambda line: line.time if isinstance(line, Request) else line.answered):
        key = (line.node, line.connection, line.number)
        if isinstance(line, Request):
            latest[key] = len(requests)
            requests.append(line)
        elif key in latest:
            requests[latest[key]] = replace(requests[latest[key]], **asdict(line))
    return requests


def read_requests(directory: Path) -> list[Request]:
    """Return the requests of all brokers, the oldest first."""
    with closing(RequestTail(directory)) as tail:
        return with_answers(tail.poll())


def clear_requests(directory: Path) -> None:
    for path in directory.glob("*.jsonl"):
        path.unlink(missing_ok=True)
