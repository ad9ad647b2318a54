"""Runs `barnabas` in a fork of an interpreter that has loaded it before: the imports cost more than most commands.

A command is still a process of its own, with its directory, variables, pipes and exit code. Only its start differs, so
a test of the start uses `Home.begin`. The transcripts and the README start new interpreters too.

The interpreter runs this file as a script. For each command it forks a process, which forks the command and waits.
"""

import atexit
import ctypes
import gc
import json
import os
import runpy
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from threading import Thread
from time import monotonic

MARK = "BARNABAS_TEST"
"""A variable with 32 characters, by which a test recognizes its processes."""

_LOADED = (
    *("client.admin", "client.consumer", "client.producer", "cluster.cluster", "cluster.node.process"),
    *("cli.clusters", "cli.consume", "cli.nodes", "cli.produce", "cli.topics"),
)
_READ_AT_THE_START = ("PYTHON", "LANG", "LC_")


def start(words: list[str], cwd: Path, env: Mapping[str, str], *streams: int) -> socket.socket:
    """Start a command, which takes over the three descriptors. The result gets a line with its PID, and one with its
    exit code.
    """
    interpreter = _interpreter(frozenset(item for item in env.items() if item[0].startswith(_READ_AT_THE_START)))
    ours, theirs = socket.socketpair()
    with theirs:
        socket.send_fds(interpreter, [b"."], [theirs.fileno(), *streams])
    for descriptor in streams:
        os.close(descriptor)
    ours.sendall(json.dumps([words, str(cwd), dict(env)]).encode() + b"\n")
    return ours


def run(words: list[str], given: str, cwd: Path, env: Mapping[str, str], timeout: float) -> tuple[int, str, str]:
    """Return the exit code and both outputs of a command. Raises TimeoutExpired."""
    (stdin, source), (out, stdout), (err, stderr) = os.pipe(), os.pipe(), os.pipe()
    ours = start(words, cwd, env, stdin, stdout, stderr)
    found: dict[int, bytes] = {}

    def write() -> None:
        with suppress(BrokenPipeError), open(source, "wb") as file:
            file.write(given.encode())

    def read(descriptor: int) -> None:
        with open(descriptor, "rb") as file:
            found[descriptor] = file.read()

    with ours, ours.makefile() as answers:
        pid = int(answers.readline())
        deadline = monotonic() + timeout
        threads = [Thread(target=read, args=[pipe], daemon=True) for pipe in (out, err)]
        threads.append(Thread(target=write, daemon=True))
        for thread in threads:
            thread.start()
        ours.settimeout(timeout)
        try:
            code = int(answers.readline())
        except TimeoutError:
            os.kill(pid, signal.SIGKILL)
            raise subprocess.TimeoutExpired(words, timeout) from None
    for thread in threads:
        thread.join(max(deadline - monotonic(), 1))
        if thread.is_alive():  # a child of the command holds a pipe
            raise subprocess.TimeoutExpired(words, timeout)
    return code, found[out].decode(), found[err].decode()


@cache
def _interpreter(variables: frozenset[tuple[str, str]]) -> socket.socket:
    """Start an interpreter with these variables, which ends with this process. Return the way to it."""
    from support.leaks import kept_on_purpose  # the interpreter runs this file too, and must not load pytest

    env = {name: value for name, value in os.environ.items() if not name.startswith(_READ_AT_THE_START)}
    with kept_on_purpose():
        ours, theirs = socket.socketpair()
        with theirs:
            process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno())],
                env={**env, **dict(variables), MARK: "0" * 32},
                pass_fds=[theirs.fileno()],
                stdin=subprocess.PIPE,  # Python sets up its streams for the kind of file that they have at the start
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            )
    atexit.register(process.communicate)
    atexit.register(ours.close)
    return ours


def _await_command(requests: socket.socket) -> None:
    """Return only in the process of a command."""
    while True:
        _, descriptors, _, _ = socket.recv_fds(requests, 1, 4)
        with suppress(ChildProcessError):  # without a wait, `time pytest` would not count the commands
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        if not descriptors:
            os._exit(0)
        if os.fork() == 0:
            break
        for descriptor in descriptors:
            os.close(descriptor)
    requests.close()
    with socket.socket(fileno=descriptors.pop(0)) as test, test.makefile() as lines:
        words, cwd, env = json.loads(lines.readline())
        if pid := os.fork():
            try:
                for descriptor in descriptors:
                    os.close(descriptor)
                test.sendall(b"%d\n" % pid)
                test.sendall(b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
            finally:
                os._exit(0)
    for stream, descriptor in enumerate(descriptors):
        os.dup2(descriptor, stream)
        os.close(descriptor)
    _show_mark(env[MARK])
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    sys.argv[1:] = words


def _show_mark(mark: str) -> None:
    """Other processes see only the variables that a program had at its start, so overwrite the mark among those."""
    assert len(mark) == len(os.environ[MARK])
    getenv = ctypes.CDLL(None).getenv
    getenv.restype = ctypes.c_void_p
    ctypes.memmove(getenv(MARK.encode()), mark.encode(), len(mark))


if __name__ == "__main__":
    gc.disable()
    for name in _LOADED:
        import_module(f"barnabas.{name}")
    import_module("barnabas.cli.main").parser()
    gc.freeze()
    gc.enable()
    _await_command(socket.socket(fileno=int(sys.argv[1])))
    runpy.run_module("barnabas", run_name="__main__", alter_sys=True)
