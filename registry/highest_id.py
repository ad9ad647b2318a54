"""The highest schema id that this registry has given, as a file in its node's directory.

The topic has this number too. The file covers the times when the topic goes back: `Cluster.restore` keeps the file, and
so does the deletion of the topic. Clients remember schemas by id through both. A registry without a directory
has only the topic and its memory.
"""

from __future__ import annotations

from pathlib import Path

HIGHEST_ID_FILE = "highest-schema-id"


def read_highest_id(directory: Path | None) -> int:
    """Return the number, or 0 without a readable file."""
    try:
        return 0 if directory is None else int(directory.joinpath(HIGHEST_ID_FILE).read_bytes())
    except (OSError, ValueError):
        return 0


def write_highest_id(directory: Path | None, number: int) -> None:
    """Replace the number. It needs no flush: after a power failure the topic has it."""
    if directory is None:
        return
    new = directory / f"{HIGHEST_ID_FILE}.new"
    new.write_bytes(b"%d\n" % number)
    new.replace(directory / HIGHEST_ID_FILE)
