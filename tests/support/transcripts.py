"""Transcripts of the command line: recorded commands and their output.

A transcript begins with a comment. Then come commands, each with its recorded output:

    # A paragraph that begins with `#` is a comment.

    $ barnabas ps                               in a pipe: what a script sees
    (terminal)
    $ barnabas ps                               on a terminal: what a user sees
    (terminal: Ctrl-C after "hello")            the key is pressed when the terminal shows the text
    $ barnabas consume orders --from-beginning

`REWRITE=1 pytest tests/cli/test_transcripts.py` runs all of them with real clusters and records their output: read the
difference. Values that change from run to run are replaced by fixed ones (`_VOLATILE`): ports, process ids, cluster ids
and times.
"""

from __future__ import annotations

import fcntl
import os
import pty
import re
import select
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import termios
import time
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import NamedTuple, Self

TRANSCRIPTS = Path(__file__).parents[1] / "cli" / "transcripts"
COLUMNS, LINES = 110, 40
PATIENCE = 120.0
KEYS = {"Ctrl-C": b"\x03", "Ctrl-D": b"\x04", "Enter": b"\n", "q": b"q"}

_ANSI = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b[()][A-Z0-9]|\x1b[=>]|\x1b\][^\x07]*\x07")

CUT = "/home/me/barnabas-data/node-1"


class Turn(NamedTuple):
    """A command of a transcript, with its output."""

    above: str  # comments, and how the terminal is used
    line: str
    output: str  # ends with `(exit code N)` if that is not 0

    @property
    def terminal(self) -> re.Match[str] | None:
        """Set if the command runs on a terminal. Group 1 has the keys."""
        return re.search(r"^\(terminal(?:: (.*))?\)$", self.above, re.MULTILINE)

    @property
    def keys(self) -> list[tuple[str, str]]:
        """Return each key with the text that must appear before it is pressed."""
        written = self.terminal[1] if self.terminal is not None else None
        found = re.findall(r'(\S+) after "([^"]+)"', written or "")
        return [(key.replace("\\n", "\n"), seen) for key, seen in found]


def turns(text: str) -> list[Turn]:
    """Return all commands of a transcript in order."""
    found: list[Turn] = []
    for block in re.split(r"^(?=\$ )", text, flags=re.MULTILINE):
        if not block.startswith("$ "):
            above = block
            continue
        line, _, output = block[2:].partition("\n")
        cut = re.search(r"^\n# .*|^\(terminal.*", output, re.MULTILINE | re.DOTALL)
        found.append(Turn(above, line, output[: cut.start()] if cut else output))
        above = output[cut.start() :] if cut else ""
    return found


def record(text: str) -> str:
    """Run every command of a transcript. Return the transcript with the current output."""
    recorded = ""
    with Home() as home:
        for turn in turns(text):
            played = home.terminal(turn.line, turn.keys) if turn.terminal else home.shell(turn.line)
            recorded += f"{turn.above}{played}\n"
    return recorded


class Home:
    """A home directory in which `barnabas` is this version."""

    def __init__(self) -> None:
        self.path = Path(tempfile.mkdtemp(prefix="barnabas-cli-")).resolve()
        tools = self.path / ".tools"
        tools.mkdir()
        command = tools / "barnabas"
        command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m barnabas "$@"\n')
        command.chmod(0o755)
        self._env = {
            "HOME": str(self.path),
            "LANG": "C.UTF-8",
            "PATH": f"{tools}:{os.environ['PATH']}",
            "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
            "TERM": "xterm-256color",
            "COLUMNS": str(COLUMNS),
            "LINES": str(LINES),
            "TMPDIR": str(self.path / ".tools"),
        }
        self._names: dict[str, dict[str, str]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        for data in self.path.glob("*/cluster.json"):
            self._run(f"barnabas down --data {data.parent}")
        shutil.rmtree(self.path)

    # --- Running ---

    def shell(self, line: str) -> str:
        """Run a line of shell. Return its output in a pipe."""
        done = self._run(line)
        return self.written(line, done.stdout, done.returncode)

    def terminal(self, line: str, keys: Sequence[tuple[str, str]] = ()) -> str:
        """Run a line of shell on a terminal. Press each key when its text has appeared after the previous key."""
        pid, terminal = pty.fork()
        if pid == 0:
            os.chdir(self.path)
            os.execvpe("bash", ["bash", "--norc", "-c", line], self._env)
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", LINES, COLUMNS, 0, 0))
        seen, since, waiting = "", 0, list(keys)
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            if select.select([terminal], [], [], 0.2)[0]:
                try:
                    data = os.read(terminal, 4096)
                except OSError:  # the last process has ended
                    break
                if not data:
                    break
                seen += data.decode(errors="replace")
            if waiting and waiting[0][1] in seen[since:]:
                since = len(seen)
                os.write(terminal, KEYS.get(waiting[0][0], waiting[0][0].encode()))
                waiting.pop(0)
        else:
            os.kill(pid, signal.SIGKILL)
            raise TimeoutError(f"{line} did not end; seen so far:\n{seen}")
        os.close(terminal)
        _, status = os.waitpid(pid, 0)
        return self.written(line, _screen(seen), os.waitstatus_to_exitcode(status))

    def _run(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["bash", "--norc", "-c", line],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="backslashreplace",
            cwd=self.path,
            env={**self._env, "PYTHONUNBUFFERED": "1"},
            timeout=PATIENCE,
            check=False,
        )

    # --- Writing down ---

    def written(self, line: str, output: str, code: int) -> str:
        """Format a command and its output as in a transcript."""
        # these lines depend on the load of the machine
        output = re.sub(r"^.* slow: .*\n", "", output, flags=re.MULTILINE)
        text = f"{output.rstrip()}\n(exit code {code})".lstrip("\n") if code else output.rstrip()
        return f"$ {line}\n{self._same_every_time(text)}".rstrip()

    def _same_every_time(self, text: str) -> str:
        text = text.replace(str(self.path), "/home/me")
        text = re.sub(
            r"/tmp/barnabas-cli-[^ /]*…", lambda cut: f"{CUT[: len(cut[0]) - 1]}…", text
        )  # in a narrow column
        for pattern, name in _VOLATILE:
            text = re.sub(pattern, lambda match, name=name: self._name(name, match), text, flags=re.MULTILINE)
        return text

    def _name(self, name: str, match: re.Match[str]) -> str:
        """Replace the group `it` of the match. The same value always gets the same name."""
        found = match["it"]
        if "#" in name:
            known = self._names.setdefault(name, {})
            made = known.setdefault(found, name.replace("#", f"{len(known) + 1:02d}"))
        else:
            made = name
        whole = match[0]
        at = match.start("it") - match.start()
        made = made.ljust(len(found)) if whole[at + len(found) :].startswith("  ") else made  # keep the columns aligned
        return whole[:at] + made + whole[at + len(found) :]


# Patterns with a group `it` that changes from run to run, and its fixed value. `#` is a number. The order matters.
_VOLATILE: list[tuple[str, str]] = [
    (r"(?P<it>\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+Z)", "2026-03-01T09:00:00.000Z"),
    (r"(?P<it>\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+)", "2026-03-01 09:00:00.000"),
    (r"\"ms\":(?P<it>1[789]\d{11})", "1772355600000"),
    (r"-(?P<it>20\d{6}-\d{6})\b", "20260301-090000"),
    (r"\(seed (?P<it>\d+)\)", "7"),
    (r"\b(?P<it>0x[0-9a-f]{6,8})\b", "0x51a7c0de"),
    (r"\"timestamp\":(?P<it>1[789]\d{11})", "1772355600000"),
    (r"127\.0\.0\.1:(?P<it>[1-3]\d{4})", "100#"),
    (r"\b(?:process|PID|pid)[ =:]+(?P<it>\d+)", "40#"),
    (r"^\d +(?P<it>\d{3,7}) +(?:running|paused)", "40#"),
    (r"^│ \d +│ (?P<it>\d{3,7}) +│", "40#"),
    (r"\"pid\": (?P<it>\d+)", "40#"),
    (r"\b(?P<it>(?=[A-Za-z0-9_-]*[A-Z])(?=[A-Za-z0-9_-]*[a-z])[A-Za-z0-9_-]{22})\b", "id-number-#-of-transcript"),
    (r"^barnabas (?P<it>\d+\.\d+\.\d+)$", "1.0.0"),
    (r", Linux (?P<it>\S+)", "6.1"),
    (r"\b(?P<it>\d+\.\d+) s\b", "0.7"),
    (r"\b(?P<it>\d+\.\d+) (?:ms|µs)\b", "1.2"),
]


def _screen(seen: str) -> str:
    """Return the text that remains on the screen when a program writes a line several times."""
    lines = []
    for line in _ANSI.sub("", seen.replace("\x1b[K", "\x00")).replace("\r\n", "\n").split("\n"):
        last = line.rsplit("\r", 1)[-1].rsplit("\x00", 1)[-1]
        lines.append(last.replace("^C", "").replace("^D\b\b", "").rstrip())
    return "\n".join(lines)
