"""A log that nobody reads does not stop the node."""

import json
import os
import sys

import pytest

from barnabas.cluster.monitoring.json_log import JsonLog


@pytest.mark.parametrize("size", [100, 10_000])
def test_unread_lines_are_dropped_whole_and_counted(monkeypatch, size):
    reader, writer = os.pipe()
    with os.fdopen(reader, "rb") as collector:
        with os.fdopen(writer, "w") as out:
            monkeypatch.setattr(sys, "stderr", out)
            log = JsonLog(1)
            for _ in range(2000):
                log.text("x" * size)
            early = os.read(reader, 1 << 20)
            log.text("read again")
            monkeypatch.undo()
        *written, notice, last = map(json.loads, (early + collector.read()).splitlines())
    assert len(written) + notice["dropped"] == 2000
    assert last["message"] == "read again"
