"""The options of `dashboard`."""

import argparse
import re

from ..common.arguments import Commands, add_cluster
from . import on_demand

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
    dashboard.add_argument("--view", choices=VIEWS, help="the view in the picture")
    dashboard.add_argument(
        "--filter", metavar="TEXT", help="show only names with this text; `__` shows internal topics"
    )
    add_cluster(dashboard)
    dashboard.set_defaults(run=on_demand("dashboard", "run_dashboard"))


def size(text: str) -> tuple[int, int]:
    """Parse a size such as 160x50: columns and lines."""
    found = re.fullmatch(r"(\d{2,3})x(\d{2,3})", text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a size, expected columns and lines such as 160x50")
    return int(found[1]), int(found[2])
