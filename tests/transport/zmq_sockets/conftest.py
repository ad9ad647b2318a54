"""Shared fixtures for the tests of ZeroMQ sockets."""

import pytest

from barnabas.transport.zmq_sockets import peers, socket_monitor
from support.shells import LIMIT


@pytest.fixture(autouse=True)
def _patient_sockets(monkeypatch: pytest.MonkeyPatch) -> None:
    """Actors repeat a message that has expired, and have timeouts for a death that no knock has proved. These tests
    have neither, so on a busy machine their connections need more time.
    """
    monkeypatch.setattr(peers, "MAX_AGE", LIMIT)
    monkeypatch.setattr(socket_monitor, "KNOCK_TIMEOUT", LIMIT)
