"""The advice for a port that cannot be opened fits the reason."""

import errno
import os

import pytest

from barnabas import Cluster
from barnabas.cluster.directory.layout import ClusterRefused


@pytest.mark.parametrize(
    ("number", "advice"),
    [(errno.EACCES, "need privileges"), (errno.EADDRNOTAVAIL, "no such address"), (errno.ENOBUFS, "space available.$")],
)
def test_only_a_port_in_use_is_blamed_on_another_program(monkeypatch, number, advice):
    def refuse(*_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr("barnabas.transport.kafka.socket_listener.reserve_port", refuse)
    with pytest.raises(ClusterRefused, match=advice) as caught:
        Cluster(1, isolation="thread").start()
    assert "stop what listens" not in str(caught.value)
