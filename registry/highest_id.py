"""The highest schema id that this registry has given in each context, as a file in its node's directory.

The topic has this number too. The file covers the times when the topic goes back: `Cluster.restore` keeps the file, and
so does the deletion of the topic. Clients remember schemas by id through both. A registry without a directory
has only the topic and its memory.
"""

from __future__ import annotations

from pathlib import Path

HIGHEST_ID_FILE = "highest-schema-id"


def read_highest_ids(directory: Path | None) -> dict[str, int]:
    """Return the number of each context, or none without a readable file. A line is a number and its context."""
    try:
        text = "" if directory is None else directory.joinpath(HIGHEST_ID_FILE).read_bytes().decode()
        lines = [line.partition(" ") for line in text.split("\n") if line]
        return {context: int(number) for number, _, context in lines}
    except (OSError, ValueError):
        return {}


def read_highest_id(directory: Path | None, context: str = "") -> int:
    return read_highest_ids(directory).get(context, 0)


def write_highest_id(directory: Path | None, number: int, context: str = "") -> None:
    """Replace the number. It needs no flush: after a power failure the topic has it."""
    if directory is None:
        return
    numbers = read_highest_ids(directory) | {context: number}
    new = directory / f"{HIGHEST_ID_FILE}.new"
    new.write_bytes("".join(f"{highest} {name}".rstrip() + "\n" for name, highest in numbers.items()).encode())
    new.replace(directory / HIGHEST_ID_FILE)
