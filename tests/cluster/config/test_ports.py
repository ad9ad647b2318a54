"""The ports of a cluster: the configured ones, the previous ones, or free ones, even if other programs search for ports
at the same time.
"""

import os
import random
import shutil
import socket
import sys
import textwrap
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from barnabas import Cluster
from barnabas.cluster.config import addresses
from barnabas.cluster.config.addresses import PORTS, Endpoint, free_ports, is_taken
from barnabas.cluster.config.held_ports import HeldPorts
from barnabas.cluster.config.loading import ClusterConfig, local, parse
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.directory.layout import PortsTaken, read_formatted
from barnabas.cluster.directory.process_registry import kill, living
from barnabas.cluster.launch.startup import start
from barnabas.cluster.launch.supervisor import choosing_ports
from barnabas.cluster.node.threads import EmbeddedCluster
from support.real_clusters import Home, home, own_ports


@pytest.fixture
def place(tmp_path: Path) -> Iterator[Home]:
    with home(tmp_path) as made:
        yield made


def listener(endpoint: Endpoint) -> socket.socket:
    """Another program that listens on this port."""
    return socket.create_server((endpoint.host, endpoint.port))


def ports(config: ClusterConfig) -> set[int]:
    return {endpoint.port for node in config.nodes for endpoint in node.endpoints}


def only_own_ports(monkeypatch) -> None:
    """Let clusters choose ports that no other test takes while they are stopped."""
    monkeypatch.setattr(addresses._random, "randint", lambda first, last: own_ports(1)[0].port)


def can_be_chosen(endpoint: Endpoint) -> bool:
    with closing(HeldPorts()) as other:
        return other.take_again([endpoint])


def test_free_ports_do_not_depend_on_the_seed_of_the_program() -> None:
    found = []
    for _ in range(2):
        random.seed(42)
        found.append(free_ports([Endpoint("127.0.0.1", 0)] * 20))
    assert found[0] != found[1]
    assert all(PORTS[0] <= endpoint.port <= PORTS[1] for endpoint in found[0])


@pytest.mark.heavy
def test_four_test_workers_with_one_seed_each_have_a_cluster(place: Home) -> None:
    """`pytest -n 4` does this if a session fixture calls `random.seed(42)`."""
    code = """
    import random, sys
    from barnabas import Cluster

    random.seed(42)
    with Cluster(brokers=1) as cluster:
        cluster.create_topic("orders")
        print("serves", flush=True)
        sys.stdin.readline()
    """
    with ExitStack() as stack:
        workers = [stack.enter_context(place.python(textwrap.dedent(code))) for _ in range(4)]
        ended = [worker.communicate(timeout=90) for worker in workers]
    assert ended == [("serves\n", "")] * 4


def test_a_port_that_another_program_takes_before_the_node_has_it_is_replaced(tmp_path: Path) -> None:
    config = local(1, data=str(tmp_path))
    seen: list[ClusterConfig] = []

    def attempt() -> None:
        formatted = format_cluster(config, held)
        seen.append(formatted.config)
        cluster = EmbeddedCluster(formatted)
        try:
            if len(seen) == 1:
                other.enter_context(closing(listener(formatted.config.node(1).endpoint)))
            start(formatted, cluster)
        finally:
            cluster.kill_all()

    with ExitStack() as other, closing(HeldPorts()) as held:
        choosing_ports(attempt)
    assert len(seen) == 2
    assert not ports(seen[0]) & ports(seen[1])


def test_up_announces_one_start_although_it_replaces_a_port(place: Home) -> None:
    code = """
    import socket
    from barnabas.cli.main import main
    from barnabas.cluster.launch import supervisor

    prepare, others = supervisor.prepare, []

    def contested(*arguments, **options):
        formatted = prepare(*arguments, **options)
        if not others:
            others.append(socket.create_server(formatted.config.node(1).endpoint))
        return formatted

    supervisor.prepare = contested
    raise SystemExit(main(["up", "--detach", "--brokers", "1", "--data", "data"]))
    """
    try:
        with place.python(textwrap.dedent(code)) as program:
            out, err = program.communicate(timeout=90)
    finally:
        place.barnabas("down", "--data", "data")
    assert (err, program.returncode) == ("", 0)
    assert "Address already in use" in (place.directory / "data/node-1/node.log").read_text()
    assert [line.split()[0] for line in out.splitlines()] == ["starting", "node", "ready", "for"]


def test_a_port_that_the_file_asks_for_is_not_replaced(tmp_path: Path) -> None:
    [asked] = own_ports(1)
    config = parse(f'[[node]]\nid = 1\naddress = "{asked}"\n').with_data(str(tmp_path))
    first = format_cluster(config)
    with closing(listener(asked)):
        assert is_taken(asked)
        second = format_cluster(config)
        assert second == first
        with pytest.raises(Exception, match="stop what listens there") as caught:
            start(second, EmbeddedCluster(second))
    assert not isinstance(caught.value, PortsTaken)
    assert not is_taken(asked)


def test_free_ports_are_kept_until_another_program_has_one_of_them(tmp_path: Path, monkeypatch) -> None:
    only_own_ports(monkeypatch)
    first = format_cluster(local(3, data=str(tmp_path)))
    assert format_cluster(first.asked) == first
    with closing(listener(first.config.node(2).endpoint)):
        second = format_cluster(first.asked)
    assert not ports(first.config) & ports(second.config)
    assert (second.cluster_id, second.directories) == (first.cluster_id, first.directories)


def test_a_copy_of_a_running_cluster_starts_beside_it(place: Home) -> None:
    (place.directory / "c.toml").write_text("[[node]]\nid = 1\n")
    assert place.barnabas("up", "--detach", "c.toml", "--data", "data").code == 0
    try:
        [original] = living(place.directory / "data")
        shutil.copytree(place.directory / "data", place.directory / "copy")
        assert living(place.directory / "copy") == []
        begun = place.barnabas("up", "--detach", "--data", "copy")
        assert (begun.code, begun.err) == (0, "")
        down = place.barnabas("down", "--data", "copy")
        assert (down.code, down.out) == (0, f"stopped 1 node in {place.directory}/copy\n")
        assert original.alive()
    finally:
        place.barnabas("down", "--data", "data")


@pytest.mark.parametrize("isolation", ["process", "thread"])
def test_a_cluster_holds_the_ports_of_a_dead_node_until_it_ends(isolation, monkeypatch) -> None:
    only_own_ports(monkeypatch)
    with Cluster(brokers=1, isolation=isolation, metrics=True) as cluster:
        endpoints = cluster.formatted.config.node(1).endpoints
        cluster.kill(1)
        for endpoint in endpoints:
            assert not can_be_chosen(endpoint)
            with pytest.raises(ConnectionRefusedError):  # by which other nodes notice a death
                socket.create_connection(endpoint)
        cluster.restart(1)
        cluster.create_topic("orders")
    assert all(map(can_be_chosen, endpoints))


@pytest.mark.skipif(sys.platform != "linux", reason="BSD lets no node bind beside a socket that holds its port")
def test_a_bind_without_reuse_fails_at_a_port_that_is_held() -> None:
    with closing(HeldPorts()) as held, socket.socket() as other:
        [endpoint] = free_ports([Endpoint("127.0.0.1", 0)], held)
        with pytest.raises(OSError, match="in use"):
            other.bind(endpoint)


def test_a_cluster_does_not_return_to_ports_that_a_copy_without_a_living_node_holds(tmp_path: Path) -> None:
    config = parse('[cluster]\nlinks = "proxied"\n[[node]]\nid = 1\n[[node]]\nid = 2\n').with_data(str(tmp_path))
    with closing(HeldPorts()) as held:
        first = format_cluster(config, held)
        second = format_cluster(config)
    assert not ports(first.config) & ports(second.config)
    assert not {way.address for way in first.links.ways} & {way.address for way in second.links.ways}


def test_a_forked_child_does_not_keep_the_ports() -> None:
    [endpoint] = own_ports(1)
    with closing(HeldPorts()) as held:
        held.take(*endpoint)
        if (child := os.fork()) == 0:
            os._exit(len(held._claims) + len(held._bound))
        assert os.waitpid(child, 0)[1] == 0
        assert not can_be_chosen(endpoint)


def test_detached_nodes_hold_the_ports_of_a_dead_one(place: Home) -> None:
    assert place.barnabas("up", "--detach", "--brokers", "2", "--data", "data").code == 0
    try:
        first, _ = living(place.directory / "data")
        kill([first])
        config = read_formatted(place.directory / "data").config
        assert not any(map(can_be_chosen, config.node(first.node).endpoints))
    finally:
        place.barnabas("down", "--data", "data")


@pytest.mark.parametrize("command", ["broker add", "controller add 2"])
def test_detached_nodes_hold_the_ports_of_a_dead_one_that_was_added_later(place: Home, command: str) -> None:
    assert place.barnabas("up", "--detach", "--brokers", "1", "--data", "data").code == 0
    try:
        assert place.barnabas(*command.split(), "--data", "data").code == 0
        _, added = living(place.directory / "data")
        kill([added])
        config = read_formatted(place.directory / "data").config
        assert not any(map(can_be_chosen, config.node(added.node).endpoints))
    finally:
        kill(living(place.directory / "data"))


def test_a_detached_proxy_holds_its_ports_and_those_of_the_dead_nodes(place: Home) -> None:
    assert place.barnabas("up", "--detach", "--chaos", "--brokers", "2", "--data", "data").code == 0
    try:
        kill(living(place.directory / "data"))
        formatted = read_formatted(place.directory / "data")
        assert not any(map(can_be_chosen, formatted.config.node(1).endpoints))
        for endpoint in formatted.links.endpoints:  # by its claim, because the proxy may still listen
            with socket.socket(type=socket.SOCK_DGRAM) as claim, pytest.raises(OSError, match="in use"):
                claim.bind(endpoint)
    finally:
        place.barnabas("down", "--data", "data")
