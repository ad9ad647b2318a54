"""Transactions of the native clients, on three nodes."""

# A commit raises at the end of a block of several statements.
# ruff: noqa: PT012

import asyncio
import time
from itertools import count
from pathlib import Path

import pytest

from barnabas import AsyncConsumer, AsyncProducer, Cluster, Producer
from barnabas.client.errors import (
    Closed,
    CommitOutcomeUnknown,
    ProducerFenced,
    RecordTooLarge,
    Refused,
    TransactionAborted,
)
from support.recipes import recipes, run

NAMES = count()
PAGE = Path(__file__).resolve().parents[2] / "docs" / "guides" / "transactions.md"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=3, faults="allowed") as running:
        yield running


@pytest.fixture
def topic(cluster):
    name = f"topic-{next(NAMES)}"
    cluster.create_topic(name, partitions=2)
    return name


@pytest.fixture
def producer(cluster, topic):
    with Producer(cluster.access, transactional_id=topic) as opened:
        yield opened


def take(consumer, wanted):
    records, end = [], time.monotonic() + 20
    while len(records) < wanted and time.monotonic() < end:
        records += consumer.poll(0.2, wanted - len(records))
    return [record.value.decode() for record in records]


def values(cluster, topic, isolation="committed"):
    """Return all values. A last record in each partition shows that no earlier transaction is open any more."""
    end = f"end {next(NAMES)}"
    with cluster.producer() as plain, cluster.consumer(topic, isolation=isolation) as consumer:
        for partition in range(2):
            plain.send(topic, end, partition=partition)
        found = []
        while found.count(end) < 2:
            [value] = take(consumer, 1)
            found.append(value)
    return sorted(value for value in found if not value.startswith("end "))


def member(cluster, topic, **options):
    return cluster.consumer(topic, group=topic, auto_commit=False, isolation="committed", **options)


@pytest.fixture
def source(cluster):
    name = f"source-{next(NAMES)}"
    cluster.create_topic(name, partitions=2)
    with cluster.producer() as plain:
        for number in range(4):
            plain.send(name, str(number), partition=0)
    return name


def test_the_end_of_the_block_commits_and_an_exception_aborts(cluster, topic, producer):
    with producer.transaction() as transaction:
        transaction.send(topic, "a", partition=0)
        transaction.send_many(topic, [("key", "b")])
    with pytest.raises(KeyError), producer.transaction() as transaction:
        transaction.send(topic, "aborted", partition=0).result()
        raise KeyError
    with producer.transaction():
        pass
    with producer.transaction():
        producer.send(topic, "c", partition=0, headers={"name": b"value"})
    assert values(cluster, topic) == ["a", "b", "c"]
    assert values(cluster, topic, "uncommitted") == ["a", "aborted", "b", "c"]


def test_an_open_transaction_is_the_end_for_a_reader_of_committed_records(cluster, topic, producer):
    with cluster.consumer(topic, isolation="committed") as consumer, cluster.producer() as plain:
        plain.send(topic, "before", partition=0).result()
        with producer.transaction() as transaction:
            transaction.send(topic, "inside", partition=0).result()
            plain.send(topic, "after", partition=0).result()
            assert take(consumer, 1) == ["before"]
            assert consumer.end_offsets([(topic, 0)]) == {(topic, 0): 1}
            assert consumer.lag(topic, 0) == 0
        assert take(consumer, 2) == ["inside", "after"]


def test_one_failed_record_aborts_the_transaction_and_the_next_one_works(cluster, topic, producer):
    with pytest.raises(TransactionAborted, match="max_record_bytes"), producer.transaction() as transaction:
        transaction.send(topic, "small").result()
        large = transaction.send(topic, bytes(2 << 20))
    assert isinstance(large.exception(), RecordTooLarge)
    with producer.transaction() as transaction:
        transaction.send(topic, "next")
    assert values(cluster, topic) == ["next"]


def test_wrong_use_is_refused_at_once(cluster, topic, producer):
    with pytest.raises(Refused, match="only inside"):
        producer.send(topic, "outside")
    with producer.transaction() as first, cluster.consumer(topic, group="g") as automatic:
        with pytest.raises(ValueError, match="one transaction at a time"):
            producer.transaction().__enter__()
        with pytest.raises(ValueError, match="auto_commit=False"):
            first.commit_offsets(automatic)
        with pytest.raises(TypeError, match="Consumer"):
            first.commit_offsets({})
    with producer.transaction(), pytest.raises(Refused, match="only inside"):
        first.send(topic, "in an old transaction")
    with cluster.producer() as plain, pytest.raises(ValueError, match="no transactional id"):
        plain.transaction()
    with pytest.raises(ValueError, match="acks='all'"):
        Producer(cluster.access, transactional_id="t", acks=1)
    with pytest.raises(ValueError, match="isolation is"):
        cluster.consumer(topic, isolation="read_committed")
    slow = Producer(cluster.access, transactional_id="t", transaction_timeout_ms=10**7)
    with slow, pytest.raises(Refused, match=r"transaction\.max\.timeout\.ms"):
        slow.transaction().__enter__()
    producer.close()
    with pytest.raises(Closed):
        producer.transaction().__enter__()


@pytest.mark.parametrize("then", ["commits", "sends", "sends offsets"])
def test_a_newer_producer_fences_the_older_one(cluster, topic, source, producer, then):
    with member(cluster, source) as consumer, pytest.raises(ProducerFenced), producer.transaction() as transaction:
        transaction.send(topic, "old", partition=0).result()
        with Producer(cluster.access, transactional_id=topic) as newer, newer.transaction() as other:
            other.send(topic, "new")
        if then == "sends":
            transaction.send(topic, "zombie", partition=1)
        elif then == "sends offsets":
            take(consumer, 1)
            transaction.commit_offsets(consumer)
    with pytest.raises(ProducerFenced):
        producer.transaction().__enter__()
    assert values(cluster, topic) == ["new"]


@pytest.mark.parametrize("sends_again", [False, True])
def test_after_a_timeout_the_producer_goes_on(cluster, topic, producer, sends_again):
    with pytest.raises(TransactionAborted, match="open for too long"), producer.transaction() as transaction:
        transaction.send(topic, "slow").result()
        cluster.advance(seconds=61)
        if sends_again:
            transaction.send(topic, "too late")
    with producer.transaction() as transaction:
        transaction.send(topic, "fast")
    assert values(cluster, topic) == ["fast"]


def test_offsets_count_with_their_transaction_and_rewind_returns_to_them(cluster, source, producer):
    with member(cluster, source) as consumer:
        for expected, commit in ((["0"], False), (["0", "1"], True), (["2"], False), (["2", "3"], True)):
            assert take(consumer, len(expected)) == expected
            try:
                with producer.transaction() as transaction:
                    transaction.commit_offsets(consumer)
                    if not commit:
                        raise KeyError
            except KeyError:
                consumer.rewind()
        assert consumer.committed([(source, 0)]) == {(source, 0): 4}


def test_a_transaction_cannot_commit_after_a_partition_of_its_records_was_taken_away(cluster, topic, source, producer):
    with cluster.producer() as plain:
        plain.send(source, "4", partition=1)
    revoked = []
    with member(cluster, source, on_revoked=revoked.extend) as consumer:
        with pytest.raises(TransactionAborted, match="taken partitions"), producer.transaction() as transaction:
            transaction.send_many(topic, [(None, value) for value in take(consumer, 5)])
            with member(cluster, source):
                end = time.monotonic() + 20
                while not revoked and time.monotonic() < end:
                    consumer.poll(0.05)
                transaction.commit_offsets(consumer)
        consumer.rewind()
        with producer.transaction() as transaction:
            transaction.send_many(topic, [(None, value) for value in take(consumer, 5)])
            transaction.commit_offsets(consumer)
    assert values(cluster, topic) == list("01234")


def test_nor_can_it_if_that_partition_was_paused_with_records_in_the_buffer(cluster, topic, producer):
    with cluster.producer() as plain:
        for partition in (0, 0, 1, 1):
            plain.send(topic, "input", partition=partition)
    revoked = []
    with (
        member(cluster, topic, on_revoked=revoked.extend) as consumer,
        pytest.raises(TransactionAborted, match="taken partitions"),
        producer.transaction() as transaction,
    ):
        for _ in range(2):
            [record] = consumer.poll(20, 1)
            transaction.send(topic, record.value)
            consumer.pause((topic, record.partition))
        with member(cluster, topic):
            end = time.monotonic() + 20
            while not revoked and time.monotonic() < end:
                consumer.poll(0.05)
            transaction.commit_offsets(consumer)


def test_asyncio(cluster, topic, source):
    async def work():
        options = {"group": source, "auto_commit": False, "isolation": "committed"}
        async with (
            AsyncProducer(cluster.access, transactional_id=topic) as producer,
            AsyncConsumer(cluster.access, source, **options) as consumer,
        ):

            async def copy(sent, go_on):
                [record] = await consumer.poll(20, 1)
                async with producer.transaction() as transaction:
                    await (await transaction.send(topic, record.value))
                    await transaction.commit_offsets(consumer)
                    sent.set()
                    await go_on.wait()

            sent = asyncio.Event()
            cancelled = asyncio.create_task(copy(sent, asyncio.Event()))
            await sent.wait()
            cancelled.cancel()
            await asyncio.gather(cancelled, return_exceptions=True)
            await consumer.rewind()
            await copy(sent, sent)
            return await consumer.committed([(source, 0)])

    assert asyncio.run(work()) == {(source, 0): 1}
    assert values(cluster, topic) == ["0"]


@pytest.mark.long
def test_a_commit_without_an_answer_has_its_own_exception_and_the_producer_goes_on():
    with Cluster(brokers=1, topics={"t": 2}) as cluster, Producer(cluster.access, transactional_id="t") as producer:
        with producer.transaction() as transaction:
            transaction.send("t", "first")
        with pytest.raises(CommitOutcomeUnknown), producer.transaction(timeout=2) as transaction:
            transaction.send("t", "unknown").result()
            cluster.kill(1)
        cluster.restart(1)
        with producer.transaction() as transaction:
            transaction.send("t", "next")
        assert values(cluster, "t") in (["first", "next"], ["first", "next", "unknown"])


@pytest.mark.long
@pytest.mark.parametrize("recipe", recipes(PAGE), ids=lambda recipe: recipe.title)
def test_a_program_prints_what_the_page_says(recipe, capsys):
    run(recipe)
    assert capsys.readouterr().out == recipe.prints
