"""The option of `node` and `container` for a log collector."""

import argparse
import os
from typing import TYPE_CHECKING

from .arguments import Parser, WrongUsage

if TYPE_CHECKING:
    from ...cluster.monitoring.json_log import JsonLog

LOG_FORMAT = "BARNABAS_LOG_FORMAT"
_FORMATS = ("text", "json")


def add_log_format(parser: Parser) -> None:
    parser.add_argument(
        "--log-format",
        choices=_FORMATS,
        help=f"with `json`, write the log and all events to standard error as JSON lines (default: ${LOG_FORMAT})",
    )


def json_log(arguments: argparse.Namespace, node: int) -> "JsonLog | None":
    """Return the log of this node, or None if it is text for people."""
    chosen = arguments.log_format or os.environ.get(LOG_FORMAT) or "text"
    if chosen not in _FORMATS:
        raise WrongUsage(f"{LOG_FORMAT} is {chosen!r}, expected text or json")
    if chosen == "text":
        return None
    from ...cluster.monitoring.json_log import JsonLog

    return JsonLog(node)
