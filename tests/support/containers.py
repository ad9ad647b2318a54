"""Runs `barnabas container` as processes, each with its own variables and data directory."""

import os
import signal
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property

from support import loaded_python
from support.real_clusters import home


class Container:
    """Standard error is part of `stdout`. `stack` ends the process."""

    def __init__(self, data, env, stack):
        self.data, self.env = data, env
        (out, stdout), words = os.pipe(), ["container", "--data", str(data)]
        streams = os.open(os.devnull, os.O_RDONLY), stdout, os.dup(stdout)
        self.stdout = stack.enter_context(os.fdopen(out))
        with loaded_python.start(words, data.parent, env, *streams) as channel:
            channel.settimeout(60)
            self._answers = stack.enter_context(channel.makefile())
        self._process = os.pidfd_open(int(self._answers.readline()))
        stack.callback(os.close, self._process)
        stack.callback(self.kill)

    def send_signal(self, number):
        with suppress(ProcessLookupError):
            signal.pidfd_send_signal(self._process, number)

    def kill(self):
        self.send_signal(signal.SIGKILL)
        return self.exit_code

    @cached_property
    def exit_code(self):
        """Waits for the end."""
        return int(self._answers.readline())

    def await_line(self, words):
        seen = []
        assert any(words in line or seen.append(line) for line in self.stdout), "".join(seen)

    def health(self):
        """Return what the check of the image prints."""
        _, out, err = loaded_python.run(["health", "--data", str(self.data)], "", self.data.parent, self.env, 60)
        return out + err


@contextmanager
def containers(directory):
    """Yield the function that starts one. It takes a name, and variables as words NAME=VALUE or as keywords."""
    with home(directory) as place, ExitStack() as stack:

        def start(name, *lines, **variables):
            given = dict(word.split("=", 1) for line in lines for word in line.split()) | variables
            return Container(directory / f"data-{name}", place.env | given, stack)

        yield start
