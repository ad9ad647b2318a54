"""Runs an admin client in a thread, beside a node that runs on its own."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ...client import Admin
from ..directory.layout import FormattedCluster
from ..directory.own_secrets import own_access


@contextmanager
def admin_thread(
    formatted: FormattedCluster, name: str, work: Callable[[Admin, threading.Event], None]
) -> Iterator[None]:
    """Run `work` in a thread. At the end of the `with` statement its event is set, and its client is closed."""
    ended = threading.Event()
    with Admin(own_access(formatted)) as admin:
        thread = threading.Thread(target=work, args=(admin, ended), name=name, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
    thread.join()
