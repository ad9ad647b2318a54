"""Clients with sockets and real brokers: behaviour that the fake cluster of other tests cannot show."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from barnabas import AsyncAdmin, AsyncConsumer, AsyncProducer, Cluster, Consumer, Producer
from barnabas.client.errors import UnknownTopic
from barnabas.storage.records.batch import iter_headers
from barnabas.storage.records.compression import COMPRESSIONS
from support.real_clusters import Home, home

CODECS = ["gzip", "snappy", "lz4", "zstd"]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=3) as cluster:
        yield cluster


@pytest.fixture
def house(tmp_path: Path) -> Iterator[Home]:
    with home(tmp_path) as made:
        yield made


def stored(cluster: Cluster, topic: str) -> set[tuple[int, int]]:
    """Return compression and number of records of the batches on the leader's disk. The topic has one partition."""
    found: set[tuple[int, int]] = set()
    for path in (cluster.directory / f"node-{cluster.leader(topic, 0)}" / f"{topic}-0").glob("*.log"):
        found |= {(header.compression, header.count) for _, header in iter_headers(path.read_bytes())}
    return found


@pytest.mark.parametrize("compression", CODECS)
def test_records_are_stored_compressed_and_come_back_as_they_were(cluster: Cluster, compression: str) -> None:
    cluster.create_topic(compression, partitions=1)
    values = [b"%d " % i + b"the same words again and again " * 20 for i in range(500)]
    with Producer(cluster.bootstrap, compression=compression, linger_ms=50) as producer:
        producer.send_many(compression, ((b"k%d" % (i % 7), value) for i, value in enumerate(values)))
    assert {kind for kind, count in stored(cluster, compression) if count > 1} == {COMPRESSIONS[compression]}
    read: list[bytes | None] = []
    with Consumer(cluster.bootstrap, compression) as consumer:
        while len(read) < len(values):
            read += [record.value for record in consumer.poll(5.0)]
    assert read == values


def test_the_command_line_compresses(cluster: Cluster, house: Home) -> None:
    cluster.create_topic("typed", partitions=1)
    lines = "".join(f"{i} the same words again and again\n" for i in range(200))
    where = ("--bootstrap", cluster.bootstrap)
    done = house.barnabas("produce", "typed", "--compression", "zstd", "--linger-ms", 50, *where, given=lines)
    assert done.code == 0, done.err
    assert {kind for kind, count in stored(cluster, "typed") if count > 1} == {COMPRESSIONS["zstd"]}
    with cluster.consumer("typed") as consumer:
        assert next(iter(consumer)).value == b"0 the same words again and again"
    refused = house.barnabas("produce", "typed", "--compression", "rar", *where)
    assert refused.code == 2
    assert "'rar' is not one of none, gzip" in refused.err


def test_asyncio_clients_lose_and_double_nothing_while_the_leader_is_killed(cluster: Cluster) -> None:
    async def write(topic: str) -> None:
        async with AsyncProducer(cluster.bootstrap, compression="lz4", linger_ms=1) as producer:
            for i in range(300):
                sent = await producer.send(topic, b"%d" % i)
                if i == 100:
                    await sent
                    await asyncio.to_thread(cluster.kill, cluster.leader(topic, 0))
            await producer.flush(timeout=30)
            assert (await sent).offset == 299

    async def read(topic: str) -> list[int]:
        values: list[int] = []
        async with AsyncConsumer(cluster.bootstrap, topic) as consumer:
            async for record in consumer:
                values.append(int(record.value or b"-1"))
                if len(values) == 300:
                    break
            assert await consumer.position(topic, 0) == 300
            assert await consumer.end_offsets([(topic, 0)]) == {(topic, 0): 300}
            assert await consumer.lag(topic, 0) == 0
        return values

    async def main() -> None:
        async with AsyncAdmin(cluster.bootstrap) as admin:
            await admin.create_topic("killed", partitions=1)
            values, _ = await asyncio.gather(read("killed"), write("killed"))
            assert values == [*range(300)]
            await admin.delete_topic("killed")
            with pytest.raises(UnknownTopic):
                await admin.describe_topics(["killed"])

    asyncio.run(asyncio.wait_for(main(), 60))


MANY_CLIENTS = """
import resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, (256, {hard}))
from barnabas import Consumer, Producer
from barnabas.client.errors import BarnabasError
for _ in range(2):  # closed clients give their descriptors back
    clients = [Consumer("{bootstrap}", "{topic}")]
    try:
        while len(clients) < 30:
            clients.append(Producer("{bootstrap}"))
            for future in [clients[-1].send("{topic}", b"x", partition=index) for index in range(3)]:
                future.result(60)
    except BarnabasError as error:
        assert "ulimit -n" in str(error), error
    assert clients[0].poll(60)
    print(len(clients))
    for client in reversed(clients):
        client.close()
"""


@pytest.mark.parametrize(("hard", "expected"), [(256, range(20, 30)), (2048, [30])])
@pytest.mark.heavy
def test_twenty_clients_work_with_256_descriptors_and_too_many_get_an_error(cluster, house, hard, expected) -> None:
    cluster.create_topic(topic := f"many-{hard}", partitions=3)
    program = house.python(MANY_CLIENTS.format(hard=hard, bootstrap=cluster.bootstrap, topic=topic))
    out, err = program.communicate(timeout=240)
    assert (program.returncode, err) == (0, "")
    assert [int(count) in expected for count in out.split()] == [True, True]


def test_a_runtime_can_be_made_with_one_argument_as_in_0_2_0():
    from barnabas.client.runtime import new_runtime

    assert callable(new_runtime(print).start)
