"""Writes a file that only its owner can read."""

import os
from pathlib import Path

from ...storage.disk.full_sync import full_sync


def write_private(path: Path, data: bytes) -> None:
    """Replace a file atomically. No other user can ever read the new one. Raises OSError."""
    import tempfile

    descriptor, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            full_sync(descriptor)
        os.replace(temporary, path)
    except BaseException:
        os.unlink(temporary)
        raise
