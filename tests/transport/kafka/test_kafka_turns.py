"""Connections take turns, and handlers can yield theirs. The real listener runs on simulated brokers."""

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.produce import GiveProducerId, ProducerIdGiven
from barnabas.simulation.world.streams import StreamRates
from barnabas.transport.kafka import dispatcher
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.kafka.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from barnabas.transport.kafka.request_context import BROKER
from support.kafka_client import batch, produce_request, values
from support.worlds.kafka_world import KafkaCluster

SLICES = 100


@pytest.fixture
def cluster():
    return KafkaCluster().begin()


@pytest.fixture
def replace_handler(monkeypatch):
    """Return a function that replaces the handler of InitProducerId."""
    usual = dispatcher.handler_of

    def replace(run):
        monkeypatch.setattr(
            dispatcher,
            "handler_of",
            lambda header, guarded: run if header.api.name == "InitProducerId" else usual(header),
        )

    return replace


async def yields(context, done):
    for _ in range(SLICES):
        await context.next_turn()
        done.append(None)


async def asks_in_turn(context, done):
    for number in range(SLICES):
        await context.ask(BROKER, GiveProducerId(number), ProducerIdGiven)
        done.append(None)


async def asks_at_once(context, done):
    for number in range(SLICES):
        context.tell(BROKER, GiveProducerId(number))
    for _ in range(SLICES):
        await context.answer(ProducerIdGiven)
        done.append(None)


@pytest.mark.parametrize("work", [yields, asks_in_turn, asks_at_once])
def test_a_request_with_much_work_does_not_keep_another_connection_waiting(cluster, replace_handler, work):
    done = []

    async def run(request, context):
        await work(context, done)
        return InitProducerIdResponse()

    busy, other = cluster.connect("b1"), cluster.connect("b1")
    busy.ask(InitProducerIdRequest(None))  # from now on the broker has producer ids, and answers at once
    replace_handler(run)
    counters = cluster.listener("b1").core.state.counters
    before = counters.responses
    slow, quick = busy.tell(InitProducerIdRequest(None)), other.tell(ApiVersionsRequest())
    cluster.until(lambda: counters.responses > before)
    assert len(done) <= 1
    assert other.hear(quick).error_code == busy.hear(slow).error_code == 0
    assert len(done) == SLICES


def test_answers_that_arrive_while_a_handler_yields_are_kept_in_order(cluster, replace_handler):
    heard = []

    async def run(request, context):
        for number in range(3):
            context.tell(BROKER, GiveProducerId(number))
            await context.next_turn()
        heard.extend([(await context.answer(ProducerIdGiven)).id for _ in range(3)])
        return InitProducerIdResponse()

    client = cluster.connect("b1")
    client.ask(InitProducerIdRequest(None))
    replace_handler(run)
    client.ask(InitProducerIdRequest(None))
    assert heard == [0, 1, 2]


def test_no_produce_request_overtakes_one_that_yields(cluster, monkeypatch):
    usual = dispatcher.handler_of

    def yielding(header, guarded):
        async def run(request, context):
            await yields(context, [])
            return await usual(header)(request, context)

        return run

    monkeypatch.setattr(dispatcher, "handler_of", yielding)
    client = cluster.connect(cluster.leader())
    general, short = (client.tell(produce_request("orders", batch(b"x", timestamp=1)), version) for version in (8, 9))
    assert [client.hear(h).responses[0].partition_responses[0].base_offset for h in (general, short)] == [0, 1]


def test_a_handler_that_yields_is_finished_after_its_client_has_closed(cluster, replace_handler):
    done = []
    replace_handler(lambda request, context: yields(context, done))
    with cluster.connect("b1") as client:
        client.tell(InitProducerIdRequest(None))
    cluster.until(lambda: len(done) == SLICES and not cluster.listener("b1").core.connections.by_route)


def test_an_exception_in_a_handler_fails_a_simulated_test(cluster, replace_handler):
    async def run(request, context):
        await context.until(lambda: 1 / len(divisor) > 1, 60_000)

    divisor = [None]
    replace_handler(run)
    cluster.connect("b1").tell(InitProducerIdRequest(None))
    cluster.run(10)
    divisor.clear()
    with pytest.raises(AssertionError, match="ZeroDivisionError"):
        cluster.run(1_000)
    assert cluster.listener("b1").core.state.counters.failed == 1


def test_records_pass_streams_that_split_and_fill(cluster):
    cluster.world.streams.rates = StreamRates(split=0.8, window=100)
    client, words = cluster.connect(cluster.leader()), [bytes([number]) * 40_000 for number in range(5)]
    sent = [client.tell(produce_request("orders", batch(word, timestamp=1))) for word in words]
    assert {client.hear(h).responses[0].partition_responses[0].error_code for h in sent} == {ErrorCode.NONE}
    assert values(client.fetch(client.metadata("orders")).records) == words
    budget = cluster.listener(cluster.leader()).core.state.budget
    cluster.until(lambda: budget.buffered == budget.unread_bytes == 0)
