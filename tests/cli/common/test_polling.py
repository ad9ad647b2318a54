"""A command that waits for new events ends when the reader of its output has gone."""

import os
import sys
import time
from pathlib import Path

import pytest

from barnabas.cli.common.polling import pause


def test_a_pause_ends_when_the_reader_has_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "w") as out:
        monkeypatch.setattr(sys, "stdout", out)
        with pytest.raises(BrokenPipeError):
            pause(3600)  # longer than a test may take


def test_a_pause_lasts_while_somebody_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, writer = os.pipe()
    with os.fdopen(reader), os.fdopen(writer, "w") as out:
        monkeypatch.setattr(sys, "stdout", out)
        before = time.monotonic()
        pause(0.05)
    assert time.monotonic() - before >= 0.05


@pytest.mark.parametrize("closed", [False, True])
def test_a_pause_lasts_when_the_output_is_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, closed: bool) -> None:
    with (tmp_path / "out").open("w") as out:
        monkeypatch.setattr(sys, "stdout", out)
        if closed:
            out.close()
        before = time.monotonic()
        pause(0.05)
    assert time.monotonic() - before >= 0.05
