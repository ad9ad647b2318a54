"""Finds every command through the parser, so that new ones are included."""

from collections.abc import Iterator

from barnabas.cli import main
from barnabas.cli.common.arguments import Commands, Parser


def commands(parser: Parser) -> Iterator[Parser]:
    """Return the commands, without the groups of commands."""
    inner = [action for action in parser._actions if isinstance(action, Commands)]
    for action in inner:
        for child in action.choices.values():
            yield from commands(child)
    if not inner:
        yield parser


COMMANDS = list(commands(main.parser()))
