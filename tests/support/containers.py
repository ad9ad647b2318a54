"""Runs `barnabas container` as processes, each with its own variables and data directory."""

import subprocess
import sys
from contextlib import ExitStack, contextmanager

from support import loaded_python
from support.real_clusters import home


class Container(subprocess.Popen):
    """Standard error is part of `stdout`."""

    def __init__(self, data, env):
        self.data, self.env = data, env
        command = [sys.executable, "-m", "barnabas", "container", "--data", data]
        super().__init__(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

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
            container = stack.enter_context(Container(directory / f"data-{name}", place.env | given))
            stack.callback(container.kill)
            return container

        yield start
