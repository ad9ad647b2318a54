"""Nodes in processes and in threads report undecodable messages to the file that fails a test."""

import os
from pathlib import Path

import msgspec
import pytest
import zmq

from barnabas import Cluster
from barnabas.actors.messages.envelope import VERSION
from barnabas.transport.node_loop import UNDECODABLE_FILE
from support.real_clusters import eventually


@pytest.mark.undecodable
@pytest.mark.parametrize("isolation", ["process", "thread"])
def test_a_node_reports_a_message_of_an_unknown_kind(isolation: str) -> None:
    reports = Path(os.environ[UNDECODABLE_FILE])
    with (
        Cluster(brokers=1, isolation=isolation) as cluster,
        zmq.Context() as context,
        context.socket(zmq.DEALER) as peer,
    ):
        peer.linger = 0
        peer.connect(f"tcp://{cluster.bootstrap}")
        peer.send(msgspec.msgpack.encode([VERSION, "client/client", 5, "broker", 0, ["Unheard"]]))
        assert eventually(lambda: reports.exists() and "Unheard" in reports.read_text())
        assert "Unheard" in (cluster.directory / "node-1" / "node.log").read_text()
