"""Options that set configs, and the table that shows them with their sources."""

import argparse
from typing import TYPE_CHECKING

from ...cluster.config.units import without_unit
from .arguments import Parser, WrongUsage
from .output import as_json, table

if TYPE_CHECKING:
    from ...actors.messages.admin import ConfigEntry

SOURCES = {1: "topic", 2: "broker", 3: "all brokers", 4: "cluster file", 5: "default"}


def add_changes(parser: Parser) -> None:
    """Add the options that set and reset configs."""
    parser.add_argument(
        "--config", action="append", default=[], metavar="NAME=VALUE", help="set a config; may be repeated"
    )
    parser.add_argument(
        "--delete-config",
        action="append",
        default=[],
        metavar="NAME",
        help="reset a config to its default; may be repeated",
    )


def given(texts: list[str]) -> dict[str, str]:
    """Parse the `NAME=VALUE` arguments. Durations and sizes may have units. Raises WrongUsage."""
    configs: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise WrongUsage(f"--config takes NAME=VALUE, not `{text}`")
        if name in configs:
            raise WrongUsage(f"--config gives {name} twice")
        configs[name] = str(without_unit(name, value))
    return configs


def add_all(parser: Parser) -> None:
    parser.add_argument("--all", action="store_true", help="also show configs with default values")


def show(entries: "list[ConfigEntry]", arguments: argparse.Namespace) -> None:
    """Print configs as a table or as JSON."""
    if arguments.json:
        as_json(
            [
                {
                    "name": entry.name,
                    "value": entry.value,
                    "default": entry.default,
                    "source": SOURCES[entry.source],
                    "type": entry.type,
                    "read_only": entry.read_only,
                    "doc": entry.doc,
                    "synonyms": [
                        {"name": each.name, "value": each.value, "source": SOURCES[each.source]}
                        for each in entry.synonyms
                    ],
                }
                for entry in entries
            ]
        )
        return
    chosen = [entry for entry in entries if arguments.all or SOURCES[entry.source] != "default"]
    if not chosen:
        print("all configs have their default values; --all shows them")
        return
    table(
        ("CONFIG", "VALUE", "FROM", "DEFAULT", "TYPE"),
        [(entry.name, entry.value or "-", SOURCES[entry.source], entry.default or "-", entry.type) for entry in chosen],
    )
