"""`dashboard`: show the cluster live in a terminal, or write a picture of it."""

import argparse
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from ..common.arguments import Commands, WrongUsage, add_cluster, data_of, elsewhere, watching_access_of

if TYPE_CHECKING:
    from ...client.access import Access
    from ...cluster.directory.layout import FormattedCluster
    from .screen import Screen

SUFFIXES = (".svg", ".txt", ".html")
SNAPSHOT_SIZE = (120, 40)
VIEWS = ("partitions", "brokers", "groups", "events")


def register(commands: Commands) -> None:
    dashboard = commands.add_parser(
        "dashboard",
        help="watch the cluster live, and stop and start its nodes",
        examples="""
            barnabas dashboard                           the cluster in ./barnabas-data; press ? for the keys
            barnabas dashboard --bootstrap HOST:PORT     a cluster on another machine; its nodes cannot be stopped there
            barnabas dashboard --snapshot now.svg        a picture of the screen; also .txt and .html
        """,
    )
    dashboard.add_argument("--snapshot", metavar="FILE", help="write a picture (.svg, .txt or .html) and end")
    dashboard.add_argument(
        "--size", type=size, metavar="WxH", help="size of the picture (default: that of the terminal)"
    )
    dashboard.add_argument(
        "--view", choices=("partitions", "brokers", "groups", "events"), help="the view in the picture"
    )
    dashboard.add_argument(
        "--filter", metavar="TEXT", help="show only names with this text; `__` shows internal topics"
    )
    add_cluster(dashboard)
    dashboard.set_defaults(run=run_dashboard)


def size(text: str) -> tuple[int, int]:
    """Parse a size such as 160x50: columns and lines."""
    found = re.fullmatch(r"(\d{2,3})x(\d{2,3})", text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a size, expected columns and lines such as 160x50")
    return int(found[1]), int(found[2])


def run_dashboard(arguments: argparse.Namespace) -> int:
    if arguments.snapshot is None:
        if arguments.size or arguments.view or arguments.filter:
            raise WrongUsage("--size, --view and --filter need --snapshot; in the dashboard use its keys")
        bootstrap, formatted = _where(arguments)
        from .run import watch

        return watch(bootstrap, formatted)
    path = Path(arguments.snapshot)
    if path.suffix.lower() not in SUFFIXES:
        raise WrongUsage(f"`{path}` has no known picture format, expected a name that ends in {', '.join(SUFFIXES)}")
    bootstrap, formatted = _where(arguments)
    from .keys import ViewState
    from .run import snapshot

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
    from ...cluster.directory.discovery import existing
    from ...cluster.directory.own_secrets import own_access

    if elsewhere(arguments):
        return watching_access_of(arguments), None
    formatted = existing(data_of(arguments))
    return own_access(formatted), formatted


def write(screen: "Screen", path: Path) -> None:
    """Write a screen as a picture, as text or as HTML."""
    import io

    from rich.console import Console
    from rich.terminal_theme import SVG_EXPORT_THEME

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
