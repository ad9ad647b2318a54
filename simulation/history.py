"""The format of histories: all operations of clients, one JSON object per line. Simulated and real runs use the same
format.

    {"process":"p1","kind":"send","key":"orders-0","called":1000,"done":4200,"value":"p1-17","offset":16}
    {"process":"r1","kind":"poll","key":"orders-0","called":5000,"done":5100,"read":[[15,"p1-16"],[16,"p1-17"]]}

`key` is a partition. Times are in microseconds of one clock that all processes share. Fields with their default value
may be omitted. Lines may have any order, but the lines of one process must have the order of its calls.

    send       `value` is unique in its partition; `offset` is the offset that the producer got, or -1
    poll       `read` has the records of one partition in the order in which the consumer got them. `final` marks the
               last reads, which continued to the end of the partition
    latest     the process asked for the end of the partition, and got `offset` (if the outcome is "ok")
    assign     from now on the process reads this partition from a new position, which it chose or got from its group
    commit     the process committed `offset` for `group`
    committed  the process asked for the committed offset of `group`, and got `offset` (-1: none)
    crash      the process died and lost all its positions. A later process with the same name is a new one. `key` may
               be empty
    end        the end of a transaction: `ok` committed, `fail` aborted, `info` unknown. `key` is empty

`outcome` is "ok", "fail" if the operation certainly did not take effect, or "info" if that is unknown. A process that
may die before it knows the outcome writes two lines. The first has the outcome "invoked", and `done` is equal to
`called`. The second has the real outcome, and the same process, kind, key, call time and value. A first line without a
second one counts as an "info" operation that never ended.

`safe` sends use acks=all, and must not be lost after an acknowledgement. `once` sends are also idempotent: they must
not be duplicated, and keep the order of their calls. Sends, polls and commits with the same `txn` (unique in the
history) belong to one transaction: all of them take effect, or none.

`barnabas simulate --history FILE` checks a file (`analysis`). The exit code is 1 if no correct log can explain the
history.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Literal

import msgspec

from ..client.user_text import read_user_file

Kind = Literal["send", "poll", "latest", "assign", "commit", "committed", "crash", "end"]
Outcome = Literal["ok", "info", "fail"]

NEVER = 1 << 62
"""The end time of an operation whose outcome never became known."""


class Op(msgspec.Struct, frozen=True, omit_defaults=True):
    """One operation of one process. The module's docstring explains the fields."""

    process: str
    kind: Kind
    key: str
    called: int
    done: int
    outcome: Outcome = "ok"
    value: str = ""
    offset: int = -1
    read: list[tuple[int, str]] = []
    safe: bool = True
    final: bool = False
    once: bool = True
    group: str = ""
    txn: str = ""


class _Line(Op, frozen=True):
    """An operation as a line of a file, which may have the outcome "invoked"."""

    outcome: Literal["ok", "info", "fail", "invoked"] = "ok"  # type: ignore[assignment]


def dump(ops: Iterable[Op]) -> bytes:
    """Encode operations as JSON lines."""
    return b"".join(msgspec.json.encode(op) + b"\n" for op in ops)


def load(lines: bytes) -> list[Op]:
    """Decode the lines of a history. Raises ValueError with the number of an invalid line."""
    decoder = msgspec.json.Decoder(_Line)
    found: dict[tuple[str, ...], Op] = {}
    for number, line in enumerate(lines.splitlines(), 1):
        if not line.strip():
            continue
        try:
            read = decoder.decode(line)
        except msgspec.MsgspecError as error:
            raise ValueError(f"line {number} of the history: {error}") from None
        fields = msgspec.structs.asdict(read)
        place = (read.process, read.kind, read.key, str(read.called), read.value)
        if read.outcome == "invoked":
            found[place] = Op(**{**fields, "outcome": "info", "done": NEVER})
        elif place in found and found[place].done == NEVER:
            found[place] = Op(**fields)
        else:
            found[*place, str(number)] = Op(**fields)  # equal operations are separate operations
    return list(found.values())


def read(path: Path) -> list[Op]:
    """Read a history from a file. Raises OSError or ValueError."""
    return load(read_user_file(path).encode())
