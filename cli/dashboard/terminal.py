"""The terminal of the dashboard: reads single keys, uses the alternate screen, and restores both when the program ends.

with Terminal() as terminal:
    for key in terminal.keys(timeout): ...
    terminal.show(screen)
"""

from __future__ import annotations

import os
import select
import signal
import sys
import termios
import tty
from collections.abc import Callable, Iterator
from contextlib import suppress
from types import FrameType, TracebackType
from typing import Self

from rich.color import ColorSystem
from rich.console import Console

from ...cluster.directory.layout import ClusterRefused
from .screen import Painter, Screen

ENTER, LEAVE = "\x1b[?1049h\x1b[?25l", "\x1b[0m\x1b[?25h\x1b[?1049l"
SEQUENCES = {
    "\x1b[A": "up", "\x1b[B": "down", "\x1b[5~": "page up", "\x1b[6~": "page down",
    "\x1b[H": "home", "\x1b[1~": "home", "\x1bOA": "up", "\x1bOB": "down", "\x1bOH": "home",
}  # fmt: skip
KEYS = {"\r": "enter", "\n": "enter", "\t": "tab", "\x1b": "escape", "\x7f": "backspace", "\x08": "backspace",
        "\x03": "interrupt", "\x04": "end of input"}  # fmt: skip


def split(text: str) -> Iterator[str]:
    """Split the input of a terminal into keys: names of special keys, or letters."""
    while text:
        for sequence, name in SEQUENCES.items():
            if text.startswith(sequence):
                text = text[len(sequence) :]
                yield name
                break
        else:
            letter, text = text[0], text[1:]
            if letter == "\x1b" and text[:1] in ("[", "O"):  # an unknown special key
                while text and not (text[0].isalpha() and text[0] != "O") and text[0] != "~":
                    text = text[1:]
                text = text[1:]
                continue
            yield KEYS.get(letter, letter)


class Terminal:
    """The terminal; see the description of this module. Any thread may call `wake`, which ends the waiting in
    `keys`.
    """

    def __init__(self) -> None:
        if not (sys.stdin.isatty() and sys.stdout.isatty()):
            raise ClusterRefused(
                "the dashboard needs a terminal: use `--snapshot FILE` for a picture, or `barnabas events --follow`."
            )
        console = Console()
        name = console.color_system
        colors = {"standard": ColorSystem.STANDARD, "256": ColorSystem.EIGHT_BIT, "truecolor": ColorSystem.TRUECOLOR}
        self._painter = Painter(colors.get(name) if name is not None else None)
        self._input = sys.stdin.fileno()
        self._before = termios.tcgetattr(self._input)
        self._waking, self._waker = os.pipe()
        os.set_blocking(self._waking, False)
        os.set_blocking(self._waker, False)
        self._old_handlers: dict[signal.Signals, object] = {}

    def __enter__(self) -> Self:
        self._take()
        self._handle(signal.SIGWINCH, lambda number, frame: self.wake())
        self._handle(signal.SIGCONT, lambda number, frame: self._resumed())
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        for number, handler in self._old_handlers.items():
            signal.signal(number, handler)  # type: ignore[arg-type]
        termios.tcsetattr(self._input, termios.TCSADRAIN, self._before)
        self._write(LEAVE)
        os.close(self._waking)
        os.close(self._waker)

    def _handle(self, number: signal.Signals, action: Callable[[int, FrameType | None], None]) -> None:
        self._old_handlers[number] = signal.signal(number, action)

    def _take(self) -> None:
        tty.setcbreak(self._input)
        self._write(ENTER)
        self._painter.forget()

    def _resumed(self) -> None:
        """Restore the screen after Ctrl-Z and `fg`, because the shell has written to it."""
        self._take()
        self.wake()

    @property
    def size(self) -> tuple[int, int]:
        """Return the columns and lines of the terminal."""
        found = os.get_terminal_size(sys.stdout.fileno())
        return found.columns, found.lines

    def wake(self) -> None:
        """Let `keys` return."""
        with suppress(OSError):  # the pipe is full, so `keys` wakes up anyway, or the terminal is closed
            os.write(self._waker, b".")

    def keys(self, timeout: float) -> list[str]:
        """Return the pressed keys. Waits for one up to this many seconds, or until `wake`."""
        ready, _, _ = select.select([self._input, self._waking], [], [], max(0.0, timeout))
        if self._waking in ready:
            os.read(self._waking, 4096)
        if self._input not in ready:
            return []
        data = os.read(self._input, 1024)
        return list(split(data.decode("utf-8", "replace"))) if data else ["end of input"]

    def show(self, screen: Screen) -> None:
        """Write the lines that differ from the previous screen."""
        text = self._painter.paint(screen)
        if text:
            self._write(text)

    def _write(self, text: str) -> None:
        sys.stdout.write(text)
        sys.stdout.flush()
