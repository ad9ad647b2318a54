"""Two registries on one topic, in this process, at the Kafka port of a broker."""

import asyncio
import uuid
from contextlib import closing

import pytest

from barnabas import Cluster
from barnabas.client.errors import BarnabasError
from barnabas.registry import records, shared_log
from barnabas.registry.kafka_link import KafkaLink
from barnabas.registry.service import RegistryService
from barnabas.registry.shared_log import SharedLog, Store
from barnabas.transport.kafka.messages.create_topics import CreateTopicsRequest
from barnabas.transport.kafka.messages.fetch import FetchRequest
from support.real_clusters import eventually
from support.registry import Calls, Refusal, record, stored


class Registry(Calls):
    """While `may_send` is clear, its writes are under way."""

    def __init__(self, store):
        log = SharedLog(store, print)
        self.service = RegistryService(log, None)
        self.may_send, self.sending = asyncio.Event(), asyncio.Event()
        self.may_send.set()
        offer = log._offer

        async def held(*arguments):
            self.sending.set()
            await self.may_send.wait()
            await offer(*arguments)

        log._offer = held

    async def late(self, own, *meanwhile):
        """Decide a change, and send it only after others were made."""
        self.may_send.clear()
        self.sending.clear()
        answer = asyncio.create_task(own)
        await self.sending.wait()
        others = [await other for other in meanwhile]
        self.may_send.set()
        return await answer, *others


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, faults="allowed") as cluster:
        yield cluster


@pytest.fixture
def store(cluster):
    return Store((cluster.kafka,), topic=uuid.uuid4().hex)


def run(store, test):
    async def main():
        one, other = Registry(store), Registry(store)
        with closing(one.service), closing(other.service):
            async with asyncio.timeout(60):
                await asyncio.gather(one.service.start(), other.service.start())
                return await test(one, other)

    return asyncio.run(main())


@pytest.mark.parametrize("epochs", [1, shared_log.EPOCHS])
@pytest.mark.parametrize("others", [1, 3])
def test_a_late_write_never_reaches_the_topic_and_its_call_runs_again(cluster, store, monkeypatch, others, epochs):
    async def test(one, other):
        meanwhile = (other.register(name, record(name)) for name in "BCD"[:others])
        assert await one.late(one.register("A", record("A")), *meanwhile) == (others + 1, *range(1, others + 1))

    monkeypatch.setattr(shared_log, "EPOCHS", epochs)
    run(store, test)
    written = [value.id for _, value in stored(cluster, store.topic) if isinstance(value, records.Version)]
    assert written == list(range(1, others + 2))


def test_a_change_that_was_overtaken_is_checked_again(store):
    async def test(one, other):
        rivals = (each.register("s", record("R", name)) for each, name in ((one, "a"), (other, "b")))
        assert await one.late(*rivals) == (Refusal(409), 1)
        user = other.register("user", '"R"', references=[{"name": "R", "subject": "s", "version": 1}])
        assert await one.late(one.call("DELETE", "/subjects/s"), user) == (Refusal(42206), 2)

    run(store, test)


def test_one_registry_serves_at_once_what_the_other_has_confirmed(store, monkeypatch):
    async def slow(log):
        await asyncio.sleep(0.05 * (log is lagging))
        await fetch(log)

    async def test(one, other):
        nonlocal lagging
        lagging = other.service._log
        for name in "ABC":
            assert name in (await other.call("GET", f"/schemas/ids/{await one.register(name, record(name))}"))["schema"]

    fetch, lagging = SharedLog._fetch, None
    monkeypatch.setattr(SharedLog, "_fetch", slow)
    run(store, test)


def test_a_registry_that_is_cut_off_does_not_deny_a_schema(store):
    async def test(one, other):
        async def cut_off(place, request):
            raise BarnabasError(f"{place} refuses the connection")

        assert await one.register("A", record("A")) == 1
        assert await other.call("GET", "/schemas/ids/2") == Refusal(40403)
        log = other.service._log
        log._reading.ask = log._asking.ask = cut_off
        assert [await one.register(name, record(name)) for name in "BC"] == [2, 3]  # a waiting fetch gets the first
        assert await other.call("GET", "/schemas/ids/3") == Refusal(503)
        assert "A" in (await other.call("GET", "/schemas/ids/1"))["schema"]

    run(store, test)


def test_a_write_whose_answer_is_lost_counts_once(cluster, store):
    async def test(one, other):
        with cluster.faults.disconnect("Produce", count=2) as fault:
            assert (await one.register("A", record("A")), await one.call("DELETE", "/subjects/A")) == (1, [1])
            assert fault.hits == 2

    run(store, test)
    assert [value.deleted for _, value in stored(cluster, store.topic) if isinstance(value, records.Version)] == [0, 1]


def test_a_late_write_of_a_forgotten_producer_gives_no_id_twice(cluster, store):
    async def test(one, other):
        meanwhile = other.register("B", record("B")), asyncio.to_thread(cluster.advance, days=2)
        assert (await one.late(one.register("A", record("A")), *meanwhile))[:2] == (2, 1)

    run(store, test)
    written = [(value.subject, value.id) for _, value in stored(cluster, store.topic) if hasattr(value, "subject")]
    assert written == [("B", 1), ("A", 1), ("A", 2)], "the late write has reached the topic"
    assert run(store, lambda one, other: one.call("GET", "/schemas/ids/1/subjects")) == ["B"]


def test_the_habits_of_apache_kafka_do_not_stop_a_registry(store, monkeypatch):
    """It knows no `durability`, cuts the last batch of a fetch, and serves a fetch without an epoch at a follower."""

    async def like_kafka(link, place, request):
        if isinstance(request, CreateTopicsRequest):
            for config in request.topics[0].configs:
                config.name = config.name.replace("durability", "unknown")
        response = await ask(link, place, request)
        if isinstance(request, FetchRequest):
            epochs.add(request.topics[0].partitions[0].current_leader_epoch)
            for found in (each for topic in response.responses for each in topic.partitions if each.records):
                found.records = bytes(found.records) + bytes(found.records)[:70]
        return response

    ask, epochs = KafkaLink.ask, set()
    monkeypatch.setattr(KafkaLink, "ask", like_kafka)
    assert [run(store, lambda one, other, name=name: one.register(name, record(name))) for name in "AB"] == [1, 2]
    assert epochs == {0}


def test_the_level_of_the_variables_holds_until_a_client_sets_one(store):
    async def test(one, other):
        assert [await one.register("s", schema) for schema in ('"int"', '"string"')] == [1, 2]
        await other.call("PUT", "/config", {"compatibility": "FULL"})
        assert await one.register("s", '"null"') == Refusal(409)

    run(store._replace(level="NONE"), test)


def test_the_registry_knows_the_id_of_its_cluster(cluster, store):
    answer = run(store, lambda one, other: one.call("GET", "/v1/metadata/id"))
    assert cluster.formatted.cluster_id in answer["scope"]["clusters"].values()


def test_a_deleted_topic_is_created_again_and_no_id_is_given_again(cluster, store):
    async def test(one, other):
        assert await one.register("A", record("A")) == 1
        assert await other.call("GET", "/subjects") == ["A"]
        with cluster.admin() as admin:
            admin.delete_topic(store.topic)
        while await other.call("GET", "/subjects") != []:  # noqa: ASYNC110  # no event tells it
            await asyncio.sleep(0.01)
        assert await other.register("B", record("B")) == 2

    run(store, test)


@pytest.mark.long
def test_ids_go_on_after_a_compaction_has_removed_their_schemas(cluster, store):
    async def first(one, other):
        assert await one.register("A", record("A")) == 1
        for query in ("", "?permanent=true"):
            await one.call("DELETE", f"/subjects/A{query}")

    def compacted():
        run(store, lambda one, other: one.call("PUT", "/config", {"compatibility": "FULL"}))
        cluster.advance(days=8)
        return all(key.subject != "A" for key, _ in stored(cluster, store.topic))

    run(store, first)
    assert eventually(compacted, 60)
    assert run(store, lambda one, other: one.register("B", record("B"))) == 2
