"""The operator's side of the voters: replacing, growing, copies and recovery. The nodes are threads."""

import asyncio
import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from barnabas import Cluster
from barnabas.actors.messages.admin import QuorumDescribed, QuorumReplica
from barnabas.cli.main import main
from barnabas.client import AsyncAdmin, ErrorCode
from barnabas.client.errors import Refused
from barnabas.client.internals import quorum_core
from barnabas.cluster.config import ClusterConfig, local
from barnabas.cluster.config.loading import load
from barnabas.cluster.config.shipped import CONFIGS
from barnabas.cluster.directory.discovery import existing
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.directory.stored_voters import majority_test, voter_advice
from barnabas.cluster.launch.standalone_node import refuse_late_founder
from support.real_clusters import eventually, home

Capture = pytest.CaptureFixture[str]


def threads(data: Path, config: ClusterConfig | None = None) -> Cluster:
    return Cluster(config=config or local(3), data=data, isolation="thread")


def write(cluster: Cluster, topic: str, numbers: range) -> None:
    with cluster.producer() as producer:
        for sent in [producer.send(topic, b"%d" % number) for number in numbers]:
            sent.result(30)


def read(cluster: Cluster, topic: str, count: int) -> list[int]:
    found: list[int] = []
    with cluster.consumer(topic, start="earliest") as consumer:
        assert eventually(lambda: found.extend(int(r.value) for r in consumer.poll(0.1)) or len(found) >= count, 30)
    return sorted(found)


def voters(cluster: Cluster) -> dict[int, str]:
    with cluster.admin() as admin:
        return {voter.id: voter.directory_id for voter in admin.describe_quorum().voters}


@contextmanager
def refused(code: ErrorCode, words: str) -> Iterator[None]:
    with pytest.raises(Refused, match=words) as caught:
        yield
    assert caught.value.code is code


def test_the_active_controller_is_replaced_and_another_node_may_fail_afterwards() -> None:
    with Cluster(isolation="thread", topics=["orders:3"]) as cluster:
        write(cluster, "orders", range(30))
        before, active = voters(cluster), cluster.controller()
        cluster.replace_controller(active)
        assert [node for node, directory in voters(cluster).items() if before[node] != directory] == [active]
        cluster.await_isr("orders")
        cluster.kill(active % 3 + 1)
        with pytest.raises(ClusterRefused, match="so its disk stays"):
            cluster.replace_controller(active)
        write(cluster, "orders", range(30, 60))
        assert read(cluster, "orders", 60) == list(range(60))


@contextmanager
def short_waits() -> Iterator[None]:
    """A change that cannot succeed is refused soon. Unlike a short timeout, this leaves each request its time."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(quorum_core, "ABSENT_S", 0.2)
        patch.setattr(quorum_core, "HELD_MS", 250)
        yield


def test_an_edited_file_adds_observers_and_only_calls_change_the_voters(tmp_path: Path, capsys: Capture) -> None:
    with threads(tmp_path, local(1)) as cluster, cluster.admin() as admin:
        with refused(ErrorCode.INVALID_REQUEST, "the last voter"):
            admin.remove_controller(1)
        with refused(ErrorCode.DUPLICATE_VOTER, "a voter already"):
            admin.add_controller(1)
        with refused(ErrorCode.OPERATION_NOT_ATTEMPTED, "start it first"), short_waits():
            admin.add_controller(2)
    with threads(tmp_path) as cluster, cluster.admin() as admin:
        assert list(voters(cluster)) == [1]
        elects = majority_test(cluster.formatted)
        assert (elects([1]), elects([2, 3])) == (True, False), "the voters count, and not the cluster file"
        assert voter_advice(cluster.formatted)[3] == "controller 3 does not vote: run `barnabas controller add 3`"
        with pytest.raises(ClusterRefused, match="add --join"):
            refuse_late_founder(
                cluster.formatted.config.with_data(str(tmp_path / "elsewhere")), 2, cluster.formatted.cluster_id
            )

        async def add() -> None:
            async with AsyncAdmin(cluster.access) as other:
                await other.add_controller(2)

        asyncio.run(add())
        assert eventually(lambda: any(observer.caught_up for observer in admin.describe_quorum().observers))
        assert main(["controller", "list", "--bootstrap", cluster.bootstrap]) == 0
        assert main(["controller", "add", "3", "--json", "--bootstrap", cluster.bootstrap]) == 0
        listed, _, added = capsys.readouterr().out.partition("lets the observer vote\n")
        assert listed.endswith("`barnabas controller add 3` ")
        assert [row["role"] for row in json.loads(added)] == ["active", "voter", "voter"]
        assert voter_advice(cluster.formatted) == {}
        admin.remove_controller(3)  # the state after an interruption between the two steps of a replacement
        assert (admin.replace_controller(3), admin.replace_controller(3)) == (True, False)
        cluster.kill(3)
        with refused(ErrorCode.OPERATION_NOT_ATTEMPTED, "no majority"), short_waits():
            admin.remove_controller(2)
        assert list(voters(cluster)) == [1, 2, 3]
    with pytest.raises(ClusterRefused, match=r"the configuration lacks \[2, 3\]"):
        threads(tmp_path, local(1)).start()


@pytest.mark.parametrize(("fetched_at", "lives"), [(5_000, False), (5_001, False), (5_310, True)])
def test_a_voter_lives_only_if_it_has_fetched_since_the_first_description(fetched_at: int, lives: bool) -> None:
    def described(*dates: int) -> QuorumDescribed:
        voters = [QuorumReplica(number, "", "", "", 9, date, date, True) for number, date in enumerate(dates, 1)]
        return QuorumDescribed(1, ErrorCode.NONE, leader=1, voters=voters)

    assert quorum_core._fetches(described(5_300, 5_000), described(5_350, fetched_at), 2) is lives


@pytest.mark.long
def test_a_fork_never_speaks_to_the_quorum_of_its_original() -> None:
    """After a change, the metadata log has the addresses of the original's voters."""
    with Cluster(isolation="thread") as cluster, cluster.admin() as admin:
        cluster.replace_controller(2)
        with cluster.snapshot() as snapshot, Cluster.fork(snapshot) as fork, fork.admin() as forked:
            before = admin.describe_quorum()
            fork.replace_controller(fork.controller())
            fork.create_topic("only-here")
            own = {node.address for node in fork.formatted.config.nodes}
            assert {voter.endpoint for voter in forked.describe_quorum().voters} == own
            after = admin.describe_quorum()
            assert [voter.directory_id for voter in after.voters] == [voter.directory_id for voter in before.voters]
            assert (after.observers, admin.list_topics()) == ([], [])


@pytest.mark.filterwarnings("ignore:node . cannot start")
@pytest.mark.long
def test_a_recovery_keeps_the_logs_and_records_that_its_metadata_does_not_know(tmp_path: Path, capsys: Capture) -> None:
    """The surviving controller missed a topic, and that broker 1 fell out of the in-sync replicas."""
    config = load(CONFIGS / "separate-controllers.toml")
    survivor, *lost = [node.id for node in config.controllers]
    recover = ["controller", "recover", "--data", str(tmp_path)]
    with threads(tmp_path, config) as cluster, cluster.admin() as admin:
        cluster.create_topic("orders")
        write(cluster, "orders", range(10))
        assert (main(recover), "is in use" in capsys.readouterr().err) == (1, True)
        assert eventually(lambda: len({voter.log_end for voter in admin.describe_quorum().voters}) == 1)
        cluster.kill(survivor)
        cluster.create_topic("late")
        write(cluster, "late", range(5))
        cluster.kill(1)
        write(cluster, "orders", range(10, 20))
    assert (main([*recover, "--unsafe"]), "nothing must be recovered" in capsys.readouterr().err) == (1, True)
    for node in lost:
        shutil.rmtree(tmp_path / f"node-{node}")
    files = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    assert main(recover) == 1
    assert f"{tmp_path}/node-2/late-0, which the metadata does not know" in capsys.readouterr().out
    assert files == {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    assert main([*recover, "--unsafe", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["lost_voters"] == lost
    identities = [tmp_path / f"node-{node}" / "meta.properties" for node in (2, 3)]
    for path in identities:
        path.write_bytes(b"")  # broker 1 starts alone
    with threads(tmp_path, config) as cluster, cluster.admin() as admin:
        assert cluster.leader("orders", 0) == -1
        for path in identities:
            path.write_bytes(files[path])
        cluster.restart(2, 3)
        for node in lost:
            admin.add_controller(node)
        write(cluster, "orders", range(20, 30))
        assert read(cluster, "orders", 30) == list(range(30))
        cluster.create_topic("late")
    late = files[tmp_path / "node-2" / "late-0" / f"{0:020}.log"]
    assert late in [path.read_bytes() for path in tmp_path.glob("node-2/late-0.*/*.log")]


@pytest.mark.long
def test_commands_grow_a_cluster_of_processes_and_replace_a_lost_disk(tmp_path: Path) -> None:
    with home(tmp_path) as place:

        def run(line: str, given: str = "") -> str:
            done = place.barnabas(*line.split(), given=given)
            assert done.code == 0, done
            return done.out + done.err

        run("up --detach --brokers 2 --topic orders")
        try:
            run("produce orders", "kept\n")
            run("controller add 2")  # a broker
            assert "the voters are 1, 2, 3" in run("controller add 3")  # a new node
            run("down")
            shutil.rmtree(tmp_path / "barnabas-data" / "node-1")
            assert "run `barnabas controller replace 1`" in run("up --detach")
            assert "controller 1 votes with its new data directory" in run("controller replace 1")
            run("controller remove 3")
            assert existing(tmp_path / "barnabas-data").config.node(3).actors == ("broker",)
            assert run("consume orders --from-beginning -n 1").startswith("kept\n")
        finally:
            place.barnabas("down")
