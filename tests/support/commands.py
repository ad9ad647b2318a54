"""Finds every command through the parser, so that new ones are included, and runs commands in this process."""

from collections.abc import Iterator

import pytest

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


PARSER = main.parser()
COMMANDS = list(commands(PARSER))


class Shell:
    """Runs commands and keeps what they print."""

    def __init__(self, captured: pytest.CaptureFixture[str]) -> None:
        self._captured = captured
        self.said = ""

    def __call__(self, *words: object, code: int = 0) -> str:
        found = main.main([str(word) for word in words])
        out, self.said = self._captured.readouterr()
        assert (found, self.said.count("\n")) == (code, 0 if code == 0 else 1), self.said
        return out
