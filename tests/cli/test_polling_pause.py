"""The pause between two reads of a command that follows something."""

import os
import select
import sys

import pytest

from barnabas.cli.common.polling import pause


class PollOfMacOs:
    """Watches nothing without a requested event."""

    def __init__(self, real):
        self._real, self.poll = real, real.poll

    def register(self, descriptor, mask):
        if mask:
            self._real.register(descriptor, mask)


def test_a_pause_notices_a_reader_that_has_gone_where_poll_needs_a_requested_event(monkeypatch):
    reader, writer = os.pipe()
    watches = [PollOfMacOs(select.poll()) for _ in range(2)]
    with open(writer, "w") as out, monkeypatch.context() as patch:
        patch.setattr(select, "poll", watches.pop)
        patch.setattr(sys, "stdout", out)
        pause(0)
        os.close(reader)
        with pytest.raises(BrokenPipeError):
            pause(1)
