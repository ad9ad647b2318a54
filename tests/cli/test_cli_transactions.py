"""The admin's methods and the commands for transactions, and how other commands show one that holds readers back."""

import asyncio
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count

import pytest
from msgspec.structs import replace

from barnabas import AsyncAdmin, Cluster, Producer
from barnabas.client import ErrorCode, TopicPartition
from barnabas.client.errors import BarnabasError, Refused
from barnabas.cluster.config.loading import local
from support.commands import Shell
from support.real_clusters import eventually

NAMES = count()


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=2, isolation="thread") as running:
        with running.admin() as admin:
            assert admin.list_transactions() == []
            assert "__transaction_state" not in admin.list_topics()
        yield running


@pytest.fixture
def run(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Shell:
    monkeypatch.setenv("BARNABAS_BOOTSTRAP", cluster.bootstrap)
    return Shell(capfd)


@pytest.fixture
def name(cluster: Cluster) -> str:
    """The name of a new topic, which is free as a group and as a transactional id too."""
    name = f"pay-{next(NAMES)}"
    cluster.create_topic(name, partitions=2)
    return name


@contextmanager
def aborted_by_the_test(cluster: Cluster, topic: str, transactional_id: str, **options: int) -> Iterator[None]:
    """Partition 0 has a committed record, its marker, and an open transaction at offset 2."""
    with Producer(cluster.bootstrap, transactional_id=transactional_id, **options) as producer:
        with producer.transaction() as transaction:
            transaction.send(topic, "paid", partition=0)
        with pytest.raises(BarnabasError, match=r"abort|fenced|epoch"), producer.transaction() as transaction:  # noqa: PT012
            transaction.send(topic, "open", partition=0).result(20)
            yield
            await_markers(cluster, transactional_id)


def await_markers(cluster: Cluster, transactional_id: str) -> None:
    with cluster.admin() as admin:
        assert eventually(lambda: admin.describe_transaction(transactional_id).state == "CompleteAbort")


def test_an_open_transaction_is_listed_described_and_aborted(cluster: Cluster, run: Shell, name: str) -> None:
    with aborted_by_the_test(cluster, name, name):
        assert re.search(rf"{name} +Ongoing +\d+ +[\d.]+ s", run("transaction", "list", "--state", "ongoing"))
        assert name not in run("transaction", "list", "--state", "CompleteAbort")
        assert re.fullmatch(
            rf"{name}: Ongoing for [\d.]+ s, timeout 60 s, producer \d+ in epoch \d+\n  partitions: {name}-0\n",
            run("transaction", "describe"),
        )
        [described] = json.loads(run("transaction", "describe", name, "--json"))
        assert (described["state"], described["partitions"]) == ("Ongoing", [{"topic": name, "partition": 0}])
        assert run("transaction", "abort", name) == f"aborted the transaction of {name}\n"
        await_markers(cluster, name)
        assert {one["transactional_id"]: one["state"] for one in json.loads(run("transaction", "list", "--json"))}[
            name
        ] == "CompleteAbort"
        run("transaction", "abort", name, code=1)
        assert "its state is CompleteAbort" in run.said
    assert run("transaction", "describe") == "there are no open transactions\n"


def test_the_asyncio_admin_does_the_same(cluster: Cluster, name: str) -> None:
    async def abort() -> None:
        async with AsyncAdmin(cluster.bootstrap) as admin:
            assert [one.transactional_id for one in await admin.list_transactions(["Ongoing"])] == [name]
            assert (await admin.describe_transaction(name)).partitions == [TopicPartition(name, 0)]
            await admin.abort_transaction(name)

    with aborted_by_the_test(cluster, name, name):
        asyncio.run(abort())


def test_the_ids_of_all_coordinators_are_listed(cluster: Cluster, name: str) -> None:
    ids = [f"{name}/{number}" for number in range(8)]
    for one in ids:
        with Producer(cluster.bootstrap, transactional_id=one) as producer, producer.transaction():
            pass
    with cluster.admin() as admin:
        assert [one.transactional_id for one in admin.list_transactions() if one.transactional_id in ids] == ids


def test_wrong_ids_and_states_are_refused(run: Shell) -> None:
    for verb in ("describe", "abort"):
        run("transaction", verb, "nobody", code=1)
        assert "there is no such transactional id" in run.said
        run("transaction", verb, "", code=2)
    run("transaction", "list", "--state", "open", code=2)
    assert "Ongoing" in run.said


def test_an_id_cannot_control_the_terminal(cluster: Cluster, run: Shell, name: str) -> None:
    with aborted_by_the_test(cluster, name, "\x1b[2J\nid"):
        for words in (["list"], ["describe"], ["abort", "\x1b[2J\nid"]):
            assert r"'\x1b[2J\nid'" in run("transaction", *words)


def test_consume_ends_at_markers_and_at_open_transactions(cluster: Cluster, run: Shell, name: str) -> None:
    def consumed(*options: str) -> list[str]:
        return run("consume", name, "--from-beginning", "--to-end", *options).split()

    with aborted_by_the_test(cluster, name, name):
        assert (consumed(), consumed("--isolation", "committed")) == (["paid", "open"], ["paid"])
        run("transaction", "abort", name)
        await_markers(cluster, name)
        assert (consumed(), consumed("--isolation", "committed")) == (["paid", "open"], ["paid"])


def test_a_group_shows_the_transaction_that_holds_it_back(cluster: Cluster, run: Shell, name: str) -> None:
    run("group", "reset", name, "--to", "earliest", "--topic", name)
    with aborted_by_the_test(cluster, name, name):
        held = rf"{name}-0: an open transaction holds readers of committed records back at offset 2 \(open: {name} for"
        assert re.search(held, run("group", "describe", name))
        [group] = json.loads(run("group", "describe", name, "--json"))
        assert [(row["end"], row["held_at"]) for row in group["partitions"]] == [(3, 2), (0, None)]
        run("transaction", "abort", name)
    assert "transaction" not in run("group", "describe", name)


@pytest.mark.long
def test_explain_and_the_dashboard_show_a_long_transaction(cluster: Cluster, run: Shell, name: str, tmp_path) -> None:
    sentence = f"the transaction of '{name}' holds back the readers of {name}-0"
    with aborted_by_the_test(cluster, name, name, transaction_timeout_ms=30_000):
        assert eventually(lambda: sentence in run("explain", "--partition", f"{name}:0"), 20)
        run("dashboard", "--snapshot", tmp_path / "now.txt")
        assert "1 held by a transaction" in (tmp_path / "now.txt").read_text("utf-8")
        run("transaction", "abort", name)
    assert run("explain").count(sentence) == 1


def test_a_cluster_of_level_1_has_no_transactions() -> None:
    config = local(1)
    config = replace(config, cluster=replace(config.cluster, level=1))
    with Cluster(config=config, isolation="thread") as cluster, cluster.admin() as admin:
        assert admin.list_transactions() == []
        with pytest.raises(Refused, match="barnabas cluster upgrade") as refused:
            admin.abort_transaction("any")
    assert refused.value.code is ErrorCode.UNSUPPORTED_VERSION
