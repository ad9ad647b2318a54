"""Removes a temporary directory even if this process is killed with -9.

A shell waits for the end of a pipe from this process. The operating system closes the pipe however the process ends.
"""

import os
import shutil
import subprocess
import weakref
from pathlib import Path


class DirectoryRemover:
    """Removes a directory at `remove`, when this object is collected, or when this process ends.

    With `written_by_threads`, the shell also removes it after a normal exit, because only then have the threads ended.
    """

    def __init__(self, directory: Path, *, written_by_threads: bool = True) -> None:
        shell = subprocess.Popen(
            ["/bin/sh", "-c", 'read -r line; command -p rm -rf -- "$1"', "barnabas-remover", directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # a signal for our process group must not end it
        )
        self.remove = weakref.finalize(self, _remove, directory, shell, os.getpid())
        self.remove.atexit = not written_by_threads


def _remove(directory: Path, shell: "subprocess.Popen[bytes]", owner: int) -> None:
    if os.getpid() == owner:  # a forked child leaves the directory to its parent
        shutil.rmtree(directory, ignore_errors=True)
        shell.kill()
        shell.communicate()
