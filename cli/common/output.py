"""Prints results: aligned columns, a table with lines on a terminal, or JSON; and errors as one sentence."""

import re
import sys
from collections.abc import Sequence
from contextlib import suppress

_NAMES = {"Barnabas", "Python"}


def as_json(value: object) -> None:
    """Format a value as a JSON document."""
    import msgspec

    print(msgspec.json.format(msgspec.json.encode(value)).decode())


def table(header: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print rows below a header."""
    cells = [[str(cell) for cell in row] for row in rows]
    if sys.stdout.isatty():
        from rich.console import Console
        from rich.markup import escape
        from rich.table import Table

        drawn = Table(*header)
        for row in cells:
            drawn.add_row(*map(escape, row))
        Console().print(drawn)
        return
    widths = [max(map(len, column)) for column in zip(header, *cells, strict=True)]
    for row in [list(header), *cells]:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def numbers(values: Sequence[int]) -> str:
    """Format several node ids for one cell."""
    return ",".join(map(str, values)) or "-"


def wrapped(text: str, indent: int) -> str:
    """Return an indented text: one line for programs, wrapped to the width of a terminal for people."""
    margin = " " * indent
    if not sys.stdout.isatty():
        return margin + text
    import shutil
    import textwrap

    width = shutil.get_terminal_size().columns
    return textwrap.fill(text, width, initial_indent=margin, subsequent_indent=margin, break_on_hyphens=False)


def counted(count: int, what: str) -> str:
    """Format a number with its noun: 1 node, 2 nodes."""
    return f"{count} {what}" if count == 1 else f"{count} {what}s"


def say(error: Exception | str) -> None:
    """Print one sentence on standard error."""
    text = " ".join(str(error).split()) or type(error).__name__
    text = re.sub(r"[\0-\x1f\x7f-\x9f]", lambda found: repr(found[0])[1:-1], text)  # a terminal would obey them
    first, blank, rest = text.partition(" ")
    # sentences of the cluster begin with a capital letter, but follow `barnabas: ` here
    if first.istitle() and first not in _NAMES:
        text = first.lower() + blank + rest
    with suppress(OSError):  # the end of the program reports an output that cannot be written
        sys.stdout.flush()
    print(f"barnabas: {text}{'' if text.endswith(('.', '?', '!')) else '.'}", file=sys.stderr)
