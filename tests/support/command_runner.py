"""Runs commands in the process of the test."""

import pytest

from barnabas.cli.main import main


class Shell:
    """Runs commands and keeps what they print."""

    def __init__(self, captured: pytest.CaptureFixture[str]) -> None:
        self._captured = captured
        self.said = ""

    def __call__(self, *words: object, code: int = 0) -> str:
        found = main([str(word) for word in words])
        out, self.said = self._captured.readouterr()
        assert (found, self.said.count("\n")) == (code, 0 if code == 0 else 1), self.said
        return out
