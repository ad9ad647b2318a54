"""Makes a file or a directory durable, also on macOS, where fsync does not flush the cache of the drive."""

from __future__ import annotations

import errno
import fcntl
import os
import sys

F_FULLFSYNC = 51  # only macOS has it
UNSUPPORTED = {errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY}


def full_sync(fd: int, *, data_only: bool = False) -> None:
    """Return when the content is durable. With `data_only`, times of the file may be left out. Raises OSError."""
    if sys.platform != "darwin":
        (os.fdatasync if data_only else os.fsync)(fd)
    else:
        try:
            fcntl.fcntl(fd, F_FULLFSYNC)
        except OSError as error:
            if error.errno not in UNSUPPORTED:  # after a real error, a second call could report a false success
                raise
            os.fsync(fd)  # network file systems and some others offer no more
