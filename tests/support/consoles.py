"""Runs `barnabas console` as a process."""

import subprocess
import sys
from contextlib import contextmanager


@contextmanager
def console_process(*options):
    """Yield the URL and the process."""
    command = [sys.executable, "-m", "barnabas", "console", *map(str, options)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip(), process
        finally:
            process.terminate()
    assert process.returncode == 0
