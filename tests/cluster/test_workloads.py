"""Producers and consumers from the cluster file. Real clusters run the example of docs/reference/workloads.md."""

import json
import threading
import time
from pathlib import Path
from random import Random

import pytest

from barnabas import Cluster
from barnabas.cli.dashboard.keys import ViewState
from barnabas.cli.dashboard.run import Watching
from barnabas.cli.dashboard.view import render
from barnabas.cli.main import main
from barnabas.cluster.config.loading import ConfigError, default_config_path, load, parse
from barnabas.cluster.workloads.sequences import HEADER, PartitionCheck, label
from barnabas.cluster.workloads.status import WorkloadStatus, read_statuses

PAGE = (Path(__file__).parents[2] / "docs" / "reference" / "workloads.md").read_text()
EXAMPLE = PAGE.partition("```toml")[2].partition("```")[0]


def counts(records):
    status = WorkloadStatus("consumer", "t")
    check = PartitionCheck(status)
    for offset, number in records:
        check.read(offset, label("p", number))
    return status.lost, status.duplicates, status.out_of_order


def await_status(cluster, node, condition):
    deadline = time.monotonic() + 90
    while (status := cluster.workloads().get(node)) is None or not condition(status):
        assert time.monotonic() < deadline, status
        time.sleep(0.05)
    return status


def test_the_counts_are_those_of_the_whole_history():
    random = Random(1)
    for _ in range(500):
        numbers = [random.randrange(20) for _ in range(random.randint(1, 30))]
        firsts = list(dict.fromkeys(numbers))
        late = sum(number < max(firsts[: at + 1]) for at, number in enumerate(firsts))
        assert counts(enumerate(numbers)) == (max(numbers) + 1 - len(firsts), len(numbers) - len(firsts), late)


def test_offsets_that_others_have_read_are_no_loss():
    assert counts([(5, 5), (6, 6), (20, 20), (21, 22)]) == (1, 0, 0)


def test_any_header_can_be_read():
    random, check = Random(1), PartitionCheck(status := WorkloadStatus("consumer", "t"))
    for offset in range(2000):
        check.read(offset, bytes(random.choices(b"019:-\xff", k=random.randrange(6))) * random.choice((1, 5000)))
        assert status.lost >= 0


@pytest.mark.parametrize(
    ("actors", "workload", "sentence"),
    [
        ('"producer", "broker"', "{}", "line 5: .* a node for each"),
        ('"broker"', "{}", "line 6: .* has a `workload`"),
        ('"producer"', "5", "line 6: `workload` is 5"),
        ('"producer"', "{ rat = 1 }", "line 6: .* did you mean `rate`"),
        ('"producer"', "{ rate = nan }", "above 0"),
        ('"producer"', "{ acks = 2 }", 'expected "all" or 0 or 1'),
        ('"producer"', '{ topic = ".." }', "the name of a topic"),
        ('"producer"', "{ size = 2000000 }", "max_message_bytes"),
        ('"producer"', '{ group = "g" }', "no meaning for a producer"),
        ('"consumer"', "{ keys = 3 }", "no meaning for a consumer"),
    ],
)
def test_a_wrong_workload_is_refused(actors, workload, sentence):
    with pytest.raises(ConfigError, match=sentence):
        parse(f"[[node]]\nid = 1\n[[node]]\nid = 2\nactors = [{actors}]\nworkload = {workload}")


def test_the_shipped_example_has_every_actor():
    nodes = load(default_config_path("workload")).nodes
    assert {actor for node in nodes for actor in node.actors} == {"controller", "broker", "producer", "consumer"}


@pytest.mark.long
def test_commands_show_and_kill_the_clients_of_the_file(capsys):
    with Cluster(config=parse(EXAMPLE)) as cluster:

        def command(words, code=0):
            assert main([*words.split(), "--data", str(cluster.directory)]) == code
            return "".join(capsys.readouterr())

        assert await_status(cluster, 2, lambda status: status.state == "finished").records == 200
        with cluster.consumer("orders") as consumer:
            records = [record for _, record in zip(range(200), consumer, strict=False)]
        assert (len({record.key for record in records}), {len(record.value) for record in records}) == (10, {50})
        with cluster.producer() as producer:
            for number in (0, 5, 5, 5, 1):
                producer.send("orders", "forged", headers=[(HEADER, label("test", number))])
        await_status(cluster, 3, lambda status: status.records == 205)
        found = "3 lost, 2 duplicates, 1 out of order"
        assert f"consumer 3 read 205 records from orders: {found}" in command("ps")
        assert json.loads(command("ps --json"))[2]["workload"]["lost"] == 3
        assert found in command("events --node 3")
        assert "is a fault of brokers" in command("chaos isolate consumer", 1)
        assert "node 3 was killed" in command("chaos kill consumer")
        watching = Watching(cluster.bootstrap, cluster.formatted, lambda: None)
        watching.step("events")
        watching.close()
        text = " ".join(render(watching.room, ViewState(view="events", filter="wrote"), 80, 24).screen.text.split())
        assert "3 dead consumer 205 - - 3 2 1" in text
        assert "producer 2 wrote 200 records (0 failed) and has finished" in text


@pytest.mark.long
def test_clients_as_threads_outlive_their_broker_and_end_with_the_cluster():
    before = set(threading.enumerate())
    with Cluster(config=parse(EXAMPLE.replace(", duration = 1", "")), isolation="thread") as cluster:
        for node in (1, 2):
            await_status(cluster, 2, lambda status: status.records)
            cluster.kill(node)
            cluster.restart(node)
        await_status(cluster, 2, lambda status: status.records)
        with cluster.consumer("orders") as consumer:
            end = consumer.end_offsets([("orders", 0)])["orders", 0]
        status = await_status(cluster, 3, lambda status: status.records > end)
        assert (status.lost, status.out_of_order) == (0, 0)
    for thread in set(threading.enumerate()) - before:
        thread.join(30)
        assert not thread.is_alive()


@pytest.mark.long
def test_clients_finish_before_their_brokers_stop(tmp_path):
    with Cluster(config=parse(EXAMPLE.replace(", duration = 1", "")), data=tmp_path) as cluster:
        await_status(cluster, 3, lambda status: status.records)
        formatted = cluster.formatted
    assert [status.state for status in read_statuses(formatted).values()] == ["finished", "finished"]
    assert main(["verify", str(tmp_path)]) == 0
