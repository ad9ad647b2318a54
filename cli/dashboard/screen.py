"""A full screen as lines of styled text, and a painter that writes only changed lines.

A line is a tuple of spans, and a span is a text with the name of a style. So equal lines can be compared cheaply and
need not be written again, which keeps a screen that changes ten times per second cheap. `Screen` is a rich renderable:
rich writes the snapshots and translates styles for the terminal.
"""

from __future__ import annotations

from collections.abc import Sequence

from rich.color import ColorSystem
from rich.console import Console, ConsoleOptions, RenderResult
from rich.segment import Segment
from rich.style import Style

Span = tuple[str, str]
Line = tuple[Span, ...]

STYLES = {
    "": Style.null(),
    "title": Style(bold=True),
    "head": Style(dim=True),
    "dim": Style(dim=True),
    "good": Style(color="green"),
    "bad": Style(color="red", bold=True),
    "warn": Style(color="yellow"),
    "new": Style(color="cyan", bold=True),
    "bars": Style(color="blue"),
    "chosen": Style(reverse=True),
    "bar": Style(reverse=True),
    "banner": Style(color="white", bgcolor="red", bold=True),
    "key": Style(bold=True, color="cyan"),
}


def length(line: Line) -> int:
    """Return the width of a line in columns."""
    return sum(len(text) for text, _ in line)


def cut(line: Line, width: int) -> Line:
    """Cut a line to this width after a whole word, and show the cut by an ellipsis."""
    if length(line) <= width:
        return line
    whole = "".join(text for text, _ in line)
    cut_text = bool(whole[width:].strip())
    left = len(whole[: whole.rfind(" ", 0, width - 1) + 1].rstrip()) if cut_text else width
    kept: list[Span] = []
    for text, style in line:
        if left <= 0:
            break
        kept.append((text[:left], style))
        left -= len(text)
    return (*kept, (" …", "dim")) if cut_text else tuple(kept)


class Screen:
    """A screen of `height` lines and `width` columns. It cuts longer lines."""

    def __init__(self, width: int, height: int, lines: Sequence[Line]) -> None:
        self.width = width
        self.height = height
        empty: Line = ()
        shown = [cut(line, width) for line in lines[:height]]
        self.lines = shown + [empty] * (height - len(shown))

    @property
    def text(self) -> str:
        """Return the text without styles and without blanks at the ends of lines."""
        return "\n".join("".join(text for text, _ in line).rstrip() for line in self.lines)

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for number, line in enumerate(self.lines):
            for text, style in line:
                yield Segment(text, STYLES[style])
            if number < len(self.lines) - 1:
                yield Segment.line()


class Painter:
    """Writes screens to a terminal: only the lines that differ from the previous screen."""

    def __init__(self, colors: ColorSystem | None) -> None:
        self._colors = colors
        self._shown: list[Line] = []
        self._size = (0, 0)
        self._painted: dict[Span, str] = {}

    def paint(self, screen: Screen) -> str:
        """Return the characters that change the terminal to this screen."""
        size = (screen.width, screen.height)
        whole = size != self._size
        parts = ["\x1b[2J"] if whole else []
        for number, line in enumerate(screen.lines):
            if whole or self._shown[number] != line:
                rest = "" if length(line) >= screen.width else "\x1b[K"
                parts.append(f"\x1b[{number + 1};1H{''.join(map(self._span, line))}{rest}")
        self._shown, self._size = screen.lines, size
        return "".join(parts)

    def forget(self) -> None:
        """Forget the previous screen, because another program wrote to the terminal."""
        self._size = (0, 0)

    def _span(self, span: Span) -> str:
        known = self._painted.get(span)
        if known is None:
            text, style = span
            if len(self._painted) > 4_000:
                self._painted.clear()
            known = self._painted[span] = STYLES[style].render(text, color_system=self._colors) if style else text
        return known
