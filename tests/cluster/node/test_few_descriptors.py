"""A node keeps to a low limit of descriptors."""

import selectors
import socket
import subprocess
import sys
from contextlib import ExitStack

import pytest

from barnabas import Admin, Producer
from support.real_clusters import eventually

HOST = """
import resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
from barnabas import Cluster
with Cluster(1) as cluster:
    print(cluster.bootstrap, cluster.kafka, flush=True)
    sys.stdin.read()
"""


@pytest.mark.long
def test_a_node_serves_with_more_partitions_and_idle_connections_than_descriptors():
    with ExitStack() as stack:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        host = stack.enter_context(subprocess.Popen([sys.executable, "-c", HOST], text=True, **pipes))
        bootstrap, kafka = host.stdout.readline().split()
        address, _, port = kafka.rpartition(":")
        idle = [stack.enter_context(socket.create_connection((address, int(port)), 20)) for _ in range(150)]
        closed = stack.enter_context(selectors.DefaultSelector())
        for connection in idle:
            closed.register(connection, selectors.EVENT_READ)
        assert eventually(lambda: len(closed.select(0)) >= 50, 20), "the share of connections is below 100"
        stack.enter_context(Admin(bootstrap)).create_topic("wide", 150, timeout=120)
        producer = stack.enter_context(Producer(bootstrap))
        for offset in range(2):
            futures = [producer.send("wide", b"x", partition=index) for index in range(150)]
            assert {future.result(60).offset for future in futures} == {offset}
