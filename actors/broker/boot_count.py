"""Counts the starts of a broker on its data directory, so that the controller recognises a late message of an earlier
start.

The incarnation of a process is a random number, so it has no order. A registration may be queued while its sender
fails, and then reach the controller after that of the next process. The count shows that it is the older one. The count
is durable before the broker sends it. If a data directory returns with a smaller count than the registered one, it is
an older copy and proves nothing about its logs.
"""

from __future__ import annotations

from ...storage.disk.interface import Disk, Generation

PATH = "life"


def next_boot(disk: Disk) -> tuple[int, Generation]:
    """Return the number of this start, and the flush generation at which it is durable. If the file is damaged, the
    count starts again at 1, and the directory counts as an older copy.
    """
    size = disk.size(PATH)
    text = b"" if size is None else disk.read(PATH, 0, size)
    life = int(text) + 1 if text.isdigit() else 1
    return life, disk.replace(PATH, b"%d" % life)
