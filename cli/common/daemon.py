"""Puts the supervisor of `up --detach` into the background. The command waits until the cluster is ready."""

import io
import os
import signal
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

    from ...cluster.directory.layout import FormattedCluster


class _Pipe(io.FileIO):
    """Drops what is written after the reader has gone."""

    def write(self, data: "ReadableBuffer", /) -> int:
        try:
            return super().write(data)
        except BrokenPipeError:
            return memoryview(data).nbytes


def outlive_the_reader() -> None:
    """Let this process go on when nobody reads its output any more, as in `barnabas up -d | head -1`."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is getattr(sys, f"__{name}__"):
            pipe = io.BufferedWriter(_Pipe(stream.fileno(), "w", closefd=False))
            setattr(sys, name, io.TextIOWrapper(pipe, stream.encoding, stream.errors, line_buffering=True))


def fork_supervisor() -> tuple[int, int]:
    """Fork the supervisor. The child gets 0 and a descriptor, to which it writes when the cluster is ready. The parent
    gets the exit code and -1.
    """
    from ...cluster.launch.fork_server import default_signals

    default_signals()
    reading, writing = os.pipe()
    sys.stdout.flush()
    child = os.fork()
    if child == 0:
        os.close(reading)
        os.setsid()
        return 0, writing
    os.close(writing)
    try:
        if code := os.read(reading, 1):
            return code[0], -1
    except KeyboardInterrupt:
        os.kill(child, signal.SIGTERM)
        os.waitpid(child, 0)
        raise
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), -1  # the child has printed the reason


def detach(formatted: "FormattedCluster", ready: int, code: int) -> Callable[[str], None]:
    """Let the waiting parent process end. From now on this process writes to `DATA/supervisor.log`, with the function
    that is returned.
    """
    from ...cluster.directory.rotating_log import RotatingLog

    path = formatted.directory / "supervisor.log"
    print(f"process {os.getpid()} restarts nodes that end, and logs it in {path}", flush=True)
    log = RotatingLog(path, standard_streams=True)
    nothing = os.open(os.devnull, os.O_RDONLY)
    os.dup2(nothing, 0)
    os.close(nothing)
    os.write(ready, bytes([code]))
    os.close(ready)
    return lambda line: log.write(f"{line}\n")
