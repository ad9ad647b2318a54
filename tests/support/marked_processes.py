"""Finds processes by a variable of their environment, which children inherit even after their parent has ended."""

from collections.abc import Iterator
from contextlib import suppress

import psutil


def marked(name: str, value: str) -> Iterator[psutil.Process]:
    """Yield the running processes whose program has started with this variable, as far as this user may see them."""
    for process in psutil.process_iter():
        with suppress(psutil.Error, OSError):
            if process.environ().get(name) == value and process.status() != psutil.STATUS_ZOMBIE:
                yield process
