"""The order in which nodes of a cluster start, and what the others do if one node cannot start.

The first tests use a launcher that plays the messages of nodes, with its own clock. The others start real clusters from
directories in which one node has lost something.
"""

import shutil
import socket
import textwrap
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from barnabas import Admin, Cluster
from barnabas.actors.broker.lifecycle import BrokerLifecycle
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Context
from barnabas.actors.messages.brokers import HeartbeatReply
from barnabas.cluster.config.loading import local, parse
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.directory.layout import ClusterRefused, FormattedCluster, read_formatted
from barnabas.cluster.directory.process_registry import living
from barnabas.cluster.launch.startup import PATIENCE, start
from barnabas.cluster.node.reports import NodeReport
from barnabas.cluster.node.threads import EmbeddedCluster
from barnabas.transport.kafka.messages.metadata import MetadataRequest
from barnabas.transport.kafka.socket_listener import SocketListener
from support.kafka_client import KafkaClient
from support.real_clusters import Home, home

BROKEN = "node 2 cannot start: its disk is gone."


class Played:
    """A launcher whose nodes send these messages after the given numbers of seconds, and then nothing more."""

    def __init__(self, *told: tuple[float, NodeReport]) -> None:
        self.now = 0.0
        self._told = list(told)

    def start(self, node: int) -> int:
        return 100 + node

    def reports(self, timeout: float | None = None) -> Iterator[NodeReport]:
        assert timeout is not None
        pause, report = self._told[0] if self._told else (timeout + 1, None)
        if report is None or pause > timeout:
            self.now += timeout
            self._told[:1] = [(pause - timeout, report)] if report is not None else []
            return
        self.now += pause
        del self._told[0]
        yield report


@pytest.fixture
def three(tmp_path: Path) -> FormattedCluster:
    """Return three nodes that have run before."""
    formatted = format_cluster(local(3, data=str(tmp_path)))
    for node in formatted.config.nodes:
        (formatted.config.data_of(node) / "metadata").mkdir()
    return formatted


def serves(node: int) -> NodeReport:
    return NodeReport("serving", node)


def test_the_waiting_goes_on_while_one_node_makes_progress(three: FormattedCluster) -> None:
    slow = [(PATIENCE - 1, NodeReport("progress", 3, f"it has read {read} of 90 logs")) for read in range(90)]
    nodes = Played((1, serves(1)), (1, serves(2)), *slow, (PATIENCE - 1, serves(3)))
    said: list[str] = []
    started = start(three, nodes, say=said.append, clock=lambda: nodes.now)
    assert (started.serving, started.troubles) == ((1, 2, 3), ())
    assert nodes.now > 80 * PATIENCE / 2
    assert said[-1] == "node 3 is starting: it has read 89 of 90 logs"


def test_a_node_without_progress_is_named_with_what_it_does_and_left_alone(three: FormattedCluster) -> None:
    nodes = Played((1, serves(1)), (1, serves(2)), (1, NodeReport("progress", 3, "it has read 4 of 90 logs")))
    started = start(three, nodes, clock=lambda: nodes.now)
    assert started.serving == (1, 2)
    log = three.directory / "node-3" / "node.log"
    assert started.troubles == (
        f"node 3 is running, but has made no progress for 30 s (it has read 4 of 90 logs): see {log}.",
    )
    assert nodes.now == pytest.approx(3 + PATIENCE)


def test_what_an_earlier_process_or_another_node_tells_is_no_progress(three: FormattedCluster) -> None:
    nodes = Played(*[(20, NodeReport("ended", 1, "killed by SIGKILL", pid=7)), (20, NodeReport("progress", 9))] * 5)
    started = start(three, nodes, clock=lambda: nodes.now)
    assert (started.serving, len(started.troubles)) == ((), 3)
    assert nodes.now == pytest.approx(PATIENCE)


def test_the_others_serve_without_a_node_that_cannot_start(three: FormattedCluster) -> None:
    ended = NodeReport("ended", 2, "exit code 1", pid=102)
    nodes = Played((1, NodeReport("failed", 2, BROKEN)), (0, ended), (1, serves(1)), (1, serves(3)))
    started = start(three, nodes, clock=lambda: nodes.now)
    assert started == ((1, 3), (BROKEN,), (ended,), {})


def test_a_start_is_refused_as_soon_as_no_majority_of_controllers_is_left(three: FormattedCluster) -> None:
    nodes = Played((1, NodeReport("failed", 2, BROKEN)), (1, NodeReport("ended", 3, "exit code 70", pid=103)))
    with pytest.raises(ClusterRefused) as caught:
        start(three, nodes, clock=lambda: nodes.now)
    log = three.directory / "node-3" / "node.log"
    assert str(caught.value) == (
        f"{BROKEN} node 3 ended while it started (exit code 70): see {log}. The other nodes cannot serve without them."
    )


def test_the_first_start_is_all_or_nothing(tmp_path: Path) -> None:
    nodes = Played((1, NodeReport("failed", 2, BROKEN)), (1, serves(1)), (1, serves(3)))
    with pytest.raises(ClusterRefused, match=BROKEN):
        start(format_cluster(local(3, data=str(tmp_path))), nodes, clock=lambda: nodes.now)


def test_a_taken_port_for_metrics_names_the_option_that_moves_it(tmp_path: Path) -> None:
    config = local(1, data=str(tmp_path))
    formatted = format_cluster(replace(config, nodes=(replace(config.nodes[0], metrics="127.0.0.1:9404"),)))
    nodes = Played((1, NodeReport("failed", 1, "cannot listen", taken="127.0.0.1:9404")))
    with pytest.raises(ClusterRefused, match=r"cannot listen\. `barnabas up --metrics PORT` moves"):
        start(formatted, nodes, clock=lambda: nodes.now)


def test_a_copy_takes_another_port_for_metrics_and_a_moved_directory_keeps_its_own(tmp_path: Path) -> None:
    original, copy, moved = tmp_path / "original", tmp_path / "copy", tmp_path / "moved"
    config = local(1, data=str(original))
    with socket.create_server(("127.0.0.1", 0)) as held:
        fixed = f"127.0.0.1:{held.getsockname()[1]}"
        format_cluster(replace(config, nodes=(replace(config.nodes[0], metrics=fixed),)))
        shutil.copytree(original, copy)
        assert format_cluster(read_formatted(copy).asked).config.nodes[0].metrics not in (fixed, None)
        original.rename(moved)
        assert format_cluster(read_formatted(moved).asked).config.nodes[0].metrics == fixed


# --- Real clusters ---

APART = "[[node]]\nid = 1\nactors = ['controller']\n[[node]]\nid = 2\nactors = ['broker']\n"


def test_a_start_waits_for_a_broker_that_opens_its_port_after_the_controller_has_unfenced_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    listen, tried = SocketListener._serve, threading.Event()

    def late(listener: SocketListener) -> None:
        tried.wait(0.5)
        listen(listener)

    monkeypatch.setattr(SocketListener, "_serve", late)
    with Cluster(config=parse(APART), isolation="thread") as cluster:
        try:
            with KafkaClient(cluster.kafka) as client:
                assert [broker.node_id for broker in client.ask(MetadataRequest()).brokers] == [2]
        finally:
            tried.set()


def test_a_start_waits_for_the_first_lease_of_a_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    on_reply, lost = BrokerLifecycle.on_reply, []

    def lossy(lifecycle: BrokerLifecycle, reply: HeartbeatReply, ctx: Context, newest_epoch: int = -1) -> None:
        if not reply.fenced and len(lost) < 4:
            lost.append(reply)
        else:
            on_reply(lifecycle, reply, ctx, newest_epoch)

    monkeypatch.setattr(BrokerLifecycle, "on_reply", lossy)
    with (
        Cluster(1, isolation="thread", metrics=True) as cluster,
        closing(HTTPConnection(cluster.metrics[1].removeprefix("http://"))) as connection,
    ):
        connection.request("GET", "/health/ready")
        assert connection.getresponse().read() == b"ready\n"


@pytest.mark.long
def test_a_broker_that_is_added_without_a_controller_is_not_said_to_serve(tmp_path: Path) -> None:
    code = """
    from barnabas.cli.main import main
    from barnabas.cluster.launch import startup

    startup.PATIENCE = 0.5
    raise SystemExit(main(["broker", "add"]))
    """
    (tmp_path / "apart.toml").write_text(APART)
    with home(tmp_path) as place:
        assert place.barnabas("up", "--detach", "apart.toml").code == 0
        try:
            place.barnabas("kill", 1)
            with place.python(textwrap.dedent(code)) as program:
                out, err = program.communicate(timeout=90)
        finally:
            place.barnabas("down")
    assert (out, program.returncode) == ("", 1)
    assert err.startswith("barnabas: node 3 is running, but has made no progress")


def test_a_restart_of_a_thread_is_not_ended_by_a_report_of_the_one_before(tmp_path: Path) -> None:
    formatted = format_cluster(local(1, data=str(tmp_path)))
    nodes = EmbeddedCluster(formatted)
    try:
        nodes.start(1)
        with Admin(formatted.bootstrap) as admin:
            admin.create_topic("orders")  # so the node has reported that it serves, and nobody has read that
        nodes.life(1).kill()
        assert start(formatted, nodes).serving == (1,)
        with KafkaClient(formatted.kafka) as client:
            assert client.metadata("orders", create=False).error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    finally:
        nodes.kill_all()


@pytest.fixture(scope="module")
def used(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the data directory of three stopped nodes with 20 records."""
    directory = tmp_path_factory.mktemp("used")
    code = """
    from barnabas import Cluster
    with Cluster(brokers=3, data="data") as cluster:
        cluster.create_topic("orders", partitions=2)
        with cluster.producer() as producer:
            for number in range(20):
                producer.send("orders", b"%d" % number, partition=number % 2).result(30)
    """
    with home(directory) as made, made.python(textwrap.dedent(code)) as program:
        out, err = program.communicate(timeout=90)
        assert (out, err, program.returncode) == ("", "", 0)
    return directory / "data"


@pytest.fixture
def place(tmp_path: Path, used: Path) -> Iterator[Home]:
    with home(tmp_path) as made:
        shutil.copytree(used, tmp_path / "data")
        yield made


def gone(node: Path) -> None:
    shutil.rmtree(node)


def zeroed(node: Path) -> None:
    path = node / "meta.properties"
    path.write_bytes(bytes(path.stat().st_size))


def emptied(node: Path) -> None:
    (node / "metadata" / "quorum-state").write_bytes(b"")


@pytest.mark.long
@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (
            gone,
            "mount its disk; if that is lost, run `barnabas controller replace 2`.",
        ),
        (zeroed, "cannot be used: meta.properties is damaged: put back a copy of this one file."),
        (emptied, "move its data directory away and run `barnabas controller replace`."),
    ],
)
def test_two_nodes_serve_every_record_when_the_third_has_lost_its_disk_or_a_file(
    place: Home, damage: Callable[[Path], None], reason: str
) -> None:
    damage(place.directory / "data" / "node-2")
    up = place.barnabas("up", "--detach", "--data", "data")
    try:
        assert up.code == 0, up
        assert up.err.startswith("barnabas: node 2 ")
        assert up.err.endswith(f"{reason}\n")
        assert up.err.count("\n") == 1
        assert [process.node for process in living(place.directory / "data")] == [1, 3]
        second = msgspec.json.decode(place.barnabas("ps", "--json", "--data", "data").out)[1]
        assert (second["state"], second["pid"]) == ("dead", None)
        assert f"barnabas: {second['reason'].removesuffix('.')}.\n" == up.err
        assert second["reason"] in place.barnabas("ps", "--data", "data").out
        written = place.barnabas("produce", "orders", "--data", "data", given="".join(f"{n}\n" for n in range(20, 30)))
        assert written.code == 0, written
        read = place.barnabas("consume", "orders", "--data", "data", "--from-beginning", "--to-end")
        assert sorted(map(int, read.out.split())) == list(range(30))
    finally:
        place.barnabas("down", "--data", "data")


@pytest.mark.long
def test_a_program_is_warned_of_a_node_that_cannot_start(place: Home) -> None:
    gone(place.directory / "data" / "node-3")
    code = """
    import warnings
    from barnabas import Cluster
    from barnabas.cluster.directory.layout import ClusterRefused

    with warnings.catch_warnings(record=True) as caught, Cluster(brokers=3, data="data", isolation="thread") as cluster:
        print(cluster.alive(), [warning.category.__name__ for warning in caught])
        try:
            cluster.restart(3)
        except ClusterRefused as refusal:
            print("this controller has voted before" in str(refusal), cluster.alive())
    """
    with place.python(textwrap.dedent(code)) as program:
        out, err = program.communicate(timeout=90)
    assert (out, err) == ("[1, 2] ['RuntimeWarning']\nTrue [1, 2]\n", "")


@pytest.mark.parametrize("isolation", ["thread", "process"])
@pytest.mark.long
def test_a_restart_without_nodes_restarts_all_of_them(isolation) -> None:
    with Cluster(3, isolation=isolation) as cluster:
        cluster.create_topic("orders")
        with cluster.admin() as admin:
            before = max(broker.epoch for broker in admin.describe_cluster().brokers)
        cluster.kill(3)
        cluster.restart()
        assert cluster.alive() == [1, 2, 3]
        with cluster.admin() as admin:
            assert [broker.epoch > before for broker in admin.describe_cluster().brokers] == [True] * 3
            assert "orders" in admin.list_topics()
