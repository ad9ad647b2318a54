"""`dashboard`: show the cluster live in a terminal, or write a picture of it."""

import argparse
import io
import shutil
from pathlib import Path

from rich.console import Console
from rich.terminal_theme import SVG_EXPORT_THEME

from ...client.access import Access
from ...cluster.directory.discovery import existing
from ...cluster.directory.layout import FormattedCluster
from ...cluster.directory.own_secrets import own_access
from ..common.arguments import WrongUsage, data_of, elsewhere, watching_access_of
from .keys import ViewState
from .run import snapshot, watch
from .screen import Screen

SUFFIXES = (".svg", ".txt", ".html")
SNAPSHOT_SIZE = (120, 40)


def run_dashboard(arguments: argparse.Namespace) -> int:
    if arguments.snapshot is None:
        if arguments.size or arguments.view or arguments.filter:
            raise WrongUsage("--size, --view and --filter need --snapshot; in the dashboard use its keys")
        bootstrap, formatted = _where(arguments)
        return watch(bootstrap, formatted)
    path = Path(arguments.snapshot)
    if path.suffix.lower() not in SUFFIXES:
        raise WrongUsage(f"`{path}` has no known picture format, expected a name that ends in {', '.join(SUFFIXES)}")
    bootstrap, formatted = _where(arguments)
    chosen = arguments.size or (
        shutil.get_terminal_size(SNAPSHOT_SIZE) if path.suffix.lower() == ".txt" else SNAPSHOT_SIZE
    )
    looking = ViewState(view=arguments.view or "partitions", filter=arguments.filter or "")
    columns, lines = chosen
    write(snapshot(bootstrap, formatted, looking, (columns, lines)), path)
    print(f"wrote {path}")
    return 0


def _where(arguments: argparse.Namespace) -> "tuple[Access, FormattedCluster | None]":
    """Return the bootstrap address, and the cluster if it is on this machine. A local cluster need not run: the user
    can start it from the dashboard.
    """
    if elsewhere(arguments):
        return watching_access_of(arguments), None
    formatted = existing(data_of(arguments))
    return own_access(formatted), formatted


def write(screen: "Screen", path: Path) -> None:
    """Write a screen as a picture, as text or as HTML."""
    if path.suffix.lower() == ".txt":
        path.write_text(screen.text + "\n", encoding="utf-8")
        return
    console = Console(
        record=True, width=screen.width, height=screen.height, file=io.StringIO(), force_terminal=True,
        color_system="truecolor", legacy_windows=False,
    )  # fmt: skip
    console.print(screen)
    if path.suffix.lower() == ".svg":
        console.save_svg(str(path), title="barnabas dashboard", theme=SVG_EXPORT_THEME)
    else:
        console.save_html(str(path), theme=SVG_EXPORT_THEME)
