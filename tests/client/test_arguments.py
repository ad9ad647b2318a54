"""No argument stops or hangs a client.

The first tests find all methods and parameters with `inspect.signature`, and give each parameter each odd value while
the others have ordinary values. A call that hangs ends in a timeout, so these tests count a timeout as a failure and
need no clock. The other tests say what becomes of single values.
"""

import asyncio
import enum
import inspect
import linecache
import math
import sys
import traceback
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone

import pytest

import barnabas
from barnabas import Admin, AsyncAdmin, AsyncConsumer, AsyncProducer, Cluster, Consumer, Producer
from barnabas.actors.clients.commands import Assign, SendFrom
from barnabas.client import SendFuture
from barnabas.client.errors import BarnabasError, NoBrokers, OperationTimeout, Refused, UnknownOutcome
from barnabas.client.internals.consumer_core import ConsumerCore
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.launch.backends import NotPossible

PATIENCE = 60
AT = ("t", 0)
Name = enum.StrEnum("Name", {"T": "t"})


class Zero:
    """An integer as NumPy has them: not an int."""

    def __index__(self):
        return 0


NOTHING_TAKES = object()
SINGLE = [
    *(None, True, -7, 2**31, 2**63 - 1, 2**63, 10**400, 0.0, 1.5, math.nan, math.inf, 1_772_355_600.5),
    *("", "+5", "\ud800", "\0", "x" * 40_000, b"t", Name.T, Zero(), NOTHING_TAKES),
    *(datetime(2026, 1, 1), datetime(2026, 1, 1, tzinfo=UTC), datetime.min.replace(tzinfo=UTC)),  # noqa: DTZ001
]
ODD = [*SINGLE, [], ["t"], [None], AT, {"t": 0}, {1: 2}, [("t", "0")], [("t", 0, 0)]]

# By the name of the parameter, or by "method.parameter".
ORDINARY = {
    "append": {"cleanup.policy": "delete"},
    "assignments": [AT],
    "broker": 1,
    "configs": {"delete.retention.ms": 1_000},
    "create_topic.partitions": 1,
    "delete": ["segment.ms"],
    "delete_records.offsets": {0: 0},
    "delete_records.topic": "other",
    "group": "idle",
    "headers": [("name", b"value")],
    "leaders": {AT: 1},
    "name": "made",
    "names": ["t"],
    "node": 1,
    "nodes": 1,
    "offsets": {AT: 0},
    "pairs": [(b"key", b"value")],
    "partition": 0,
    "partitions": [AT],
    "pause.partitions": AT,
    "resume.partitions": AT,
    "source": 1,
    "target": 1,
    "targets": {AT: [1]},
    "times": {AT: 0},
    "timestamp": 0,
    "to": "earliest",
    "topic": "t",
    "topics": ["t"],
    "total": 1,
}
CLIENTS = [getattr(barnabas, name) for name in barnabas.__all__ if name.endswith(("Admin", "Consumer", "Producer"))]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, isolation="thread") as running:
        running.create_topic("other", 1)
        fill(running)
        yield running


@pytest.fixture(autouse=True)
def _no_wait_for_absent_nodes(monkeypatch):
    """A client waits some seconds for a node that may just have started. In this cluster none starts."""
    monkeypatch.setattr("barnabas.actors.clients.admin.UNKNOWN_MS", 0)
    monkeypatch.setattr("barnabas.client.internals.quorum_core.ABSENT_S", 0)


def fill(cluster):
    cluster.create_topic("t", 1, configs={"retention.ms": -1})
    with cluster.producer() as producer:
        producer.send("t", b"first").result(PATIENCE)


def parameters(method):
    return [one for one in list(inspect.signature(method).parameters.values())[1:] if one.kind is not one.VAR_KEYWORD]


def methods(kind):
    found = inspect.getmembers(kind, inspect.isfunction)
    return [name for name, method in found if not name.startswith("_") and parameters(method)]


def odd_inside(value):
    """Copies of a collection, each with one odd value at some depth."""
    if isinstance(value, dict):
        [(key, item)] = value.items()
        yield from ({odd: item} for odd in (*SINGLE, *odd_inside(key)))
        yield from ({key: odd} for odd in (*SINGLE, *odd_inside(item)))
    elif isinstance(value, list | tuple):
        for at, item in enumerate(value):
            yield from (type(value)([*value[:at], odd, *value[at + 1 :]]) for odd in (*SINGLE, *odd_inside(item)))


def odd_calls(method, **given):
    """Yield the name of a parameter, its odd value, and all arguments of the call."""
    every = parameters(method)
    usual = {one.name: ORDINARY.get(f"{method.__name__}.{one.name}", ORDINARY.get(one.name)) for one in every}
    needed = {one.name: usual[one.name] for one in every if one.default is one.empty} | given
    rest = next((one.name for one in every if one.kind is one.VAR_POSITIONAL), None)
    for one in every:
        for odd in (*ODD, *odd_inside(usual[one.name])):
            named = needed | {one.name: odd}
            yield one.name, odd, [named.pop(rest)] if rest else [], named


async def done(result):
    return await result if inspect.isawaitable(result) else result


def raised_on_purpose(error):
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    ours = frame.f_globals["__name__"].startswith("barnabas.")
    return ours and "raise " in linecache.getline(frame.f_code.co_filename, line)


async def attempt(call, name, odd, placed, named):
    """Return whether the arguments were accepted, and the result."""
    which = f"{name}={odd!a:.80}"
    try:
        result = call(*placed, **named)
        result = await result if inspect.iscoroutine(result) else result
    except (TypeError, ValueError) as error:
        if "\n" in str(error) or not raised_on_purpose(error):
            pytest.fail(f"{which} gets no clear sentence: {error}")
        return False, None
    except (OperationTimeout, UnknownOutcome, NoBrokers) as error:
        if name != "timeout":
            pytest.fail(f"{which} hangs: {error}")
        return True, None
    except (BarnabasError, ClusterRefused, NotPossible):
        result = None
    assert odd is not NOTHING_TAKES, f"{name} is not checked"
    return True, result


async def outcome(sent):
    return sent.result(PATIENCE) if isinstance(sent, SendFuture) else await asyncio.wait_for(sent, PATIENCE)


async def assert_works(client):
    if isinstance(client, Producer | AsyncProducer):
        sent = await done(client.send("t", b"ordinary"))
        with suppress(OperationTimeout):  # ends any linger time, and does not wait for records of unknown topics
            await done(client.flush(0))
        assert (await outcome(sent)).topic == "t"
    elif isinstance(client, Consumer | AsyncConsumer):
        client.resume(AT)
        if client.assignment():
            await done(client.seek(*AT, 0))
        assert await done(client.poll(PATIENCE, 1))
        await done(client.seek(*AT, 0))  # so that a poll without a time limit returns
    else:
        assert "other" in await done(client.list_topics())


async def closed(client):
    await done(client.close(0) if isinstance(client, Producer | AsyncProducer) else client.close())


def options(kind, cluster):
    if kind in (Admin, AsyncAdmin):
        return {"bootstrap": cluster.bootstrap}
    if kind in (Producer, AsyncProducer):
        return {"bootstrap": cluster.bootstrap, "linger_ms": 0}
    return {"bootstrap": cluster.bootstrap, "topics": "t", "auto_commit": False, "max_wait_ms": 5}


def long_for_asyncio(kind, method):
    return pytest.param(kind, method, marks=[pytest.mark.long] if kind.__name__.startswith("Async") else [])


@pytest.mark.long
@pytest.mark.parametrize(("kind", "method"), [long_for_asyncio(k, name) for k in CLIENTS for name in methods(k)])
def test_a_client_works_after_any_odd_argument(cluster, kind, method):
    async def opened():
        group = {"group": f"{kind.__name__}-{method}"} if method.startswith("commit") else {}
        client = kind(**options(kind, cluster), **group)
        await assert_works(client)
        return client

    async def run():
        client = await opened()
        try:
            for call in odd_calls(getattr(kind, method)):
                accepted, _ = await attempt(getattr(client, method), *call)
                if accepted and method == "close":
                    client = await opened()
                elif accepted and method == "delete_topic" and call[1] is Name.T:
                    fill(cluster)
                elif accepted:
                    await assert_works(client)
            await assert_works(client)
        finally:
            await closed(client)

    asyncio.run(run())


@pytest.mark.parametrize("kind", CLIENTS)
@pytest.mark.long
def test_a_client_with_an_odd_option_is_refused_or_works_or_says_why_not(cluster, kind):
    of_groups = inspect.getdoc(ConsumerCore).partition("only for groups")[2]

    async def run():
        for number, (name, odd, placed, named) in enumerate(odd_calls(kind.__init__, **options(kind, cluster))):
            if name == "assignments":
                del named["topics"]
            if f"\n{name} " in of_groups or name == "pattern":
                named["group"] = f"{kind.__name__}-{number}"
            accepted, client = await attempt(kind, name, odd, placed, named)
            if not accepted:
                continue
            try:
                if name in ("topics", "assignments", "start", "max_poll_interval"):  # it may rightly read nothing
                    assert await done(client.end_offsets([AT]))
                else:
                    await assert_works(client)
            except BarnabasError as error:
                if not isinstance(error, Refused) and not (name.endswith("timeout_ms") and odd < 2):
                    pytest.fail(f"{name}={odd!a:.80}: {error}")
            finally:
                await closed(client)

    asyncio.run(run())


@pytest.mark.parametrize("method", ["__init__", *methods(Cluster)])
def test_a_cluster_serves_after_any_odd_argument(cluster, method):
    """Methods that would rightly disturb the shared cluster get one that is not started."""
    calls = list(odd_calls(getattr(Cluster, method)))
    harmless = method in (
        "create_topic",
        "leader",
        "leaders",
        "isr",
        "producer",
        "consumer",
        "kill",
        "pause",
        "restart",
    )
    call = Cluster if method == "__init__" else getattr(cluster if harmless else Cluster(1), method)

    async def run():
        for arguments in calls:
            _, result = await attempt(call, *arguments)
            if isinstance(result, Producer | Consumer):
                await closed(result)
        with cluster.producer() as producer:
            await assert_works(producer)

    asyncio.run(run())


@pytest.mark.parametrize("method", methods(SendFuture))
def test_a_future_completes_after_any_odd_argument(cluster, method):
    async def run():
        with cluster.producer() as producer:
            for call in odd_calls(getattr(SendFuture, method)):
                future = producer.send("t", b"x")
                await attempt(getattr(future, method), *call)
                assert future.exception(PATIENCE) is None

    asyncio.run(run())


# --- Single values ---


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        (0, 0),
        (999_999_999, 999_999_999),
        (10_000_000_000, 10_000_000_000),
        (1_700_000_000_123.9, 1_700_000_000_123),
        (datetime(2020, 1, 1, 1, 0, 0, 1_999, timezone(timedelta(hours=1))), 1_577_836_800_001),
        (datetime(1970, 1, 21, tzinfo=UTC), 1_728_000_000),
    ],
)
def test_a_timestamp_is_stored_as_whole_milliseconds(cluster, given, stored):
    with cluster.producer() as producer:
        place = producer.send("t", b"x", timestamp=given).result(PATIENCE)
    with cluster.consumer("t", start=place.offset) as consumer:
        assert consumer.poll(PATIENCE)[0].timestamp == place.timestamp == stored


def test_a_future_has_the_append_time_of_a_topic_that_replaces_timestamps(cluster):
    cluster.create_topic("appended", 1, configs={"message.timestamp.type": "LogAppendTime"})
    with cluster.producer() as producer:
        place = producer.send("appended", b"x", timestamp=5).result(PATIENCE)
    with cluster.consumer("appended") as consumer:
        assert consumer.poll(PATIENCE)[0].timestamp == place.timestamp > 5


@pytest.mark.parametrize(
    ("given", "error", "sentence"),
    [
        ({"timestamp": 1_000_000_000}, ValueError, "these are seconds"),
        ({"timestamp": 9_999_999_999.5}, ValueError, "these are seconds"),
        ({"timestamp": -1}, ValueError, "1970 or later"),
        ({"timestamp": True}, TypeError, "timestamp is milliseconds since 1970 or a datetime .*, not bool True"),
        ({"partition": 0.0}, TypeError, "partition is an int, not float 0.0"),
        ({"headers": ["ab"]}, TypeError, "a header is a pair of name and value, not str 'ab'"),
    ],
)
def test_send_says_what_is_wrong(cluster, given, error, sentence):
    with cluster.producer() as producer, pytest.raises(error, match=sentence):
        producer.send("t", b"x", **given)


def test_numbers_and_booleans_are_config_values(cluster):
    given = {"retention.ms": 86_400_000, "segment.ms": 3.6e6, "min.cleanable.dirty.ratio": 0.25}
    with cluster.admin() as admin:
        admin.create_topic("numbers", 1, configs=given)
        admin.alter_configs("numbers", {"unclean.leader.election.enable": False})
        found = {entry.name: entry.value for entry in admin.describe_configs("numbers")}
    assert [found[name] for name in (*given, "unclean.leader.election.enable")] == [
        "86400000",
        "3600000",
        "0.25",
        "false",
    ]


def test_a_broker_that_does_not_exist_is_named(cluster):
    with cluster.admin() as admin, pytest.raises(Refused, match="there is no broker 7 in the cluster: there are 1"):
        admin.usable_bytes(7)


def test_a_record_far_in_the_future_fails_alone(cluster):
    cluster.create_topic("strict", 1, configs={"message.timestamp.after.max.ms": 3_600_000})
    with cluster.producer(linger_ms=60_000) as producer:
        before, wrong, after = (producer.send("strict", b"x", timestamp=at) for at in (None, 2**62, None))
    assert (before.result().offset, after.result().offset) == (0, 1)
    assert isinstance(wrong.exception(), Refused)


def test_a_callback_that_exits_does_not_end_the_client(cluster):
    with cluster.producer(linger_ms=60_000) as producer:
        producer.send("t", b"x").add_done_callback(sys.exit)
        producer.flush(PATIENCE)
        asyncio.run(assert_works(producer))


# --- The end of the I/O thread. No argument causes it, so these tests send the actor a malformed command. ---


@pytest.mark.parametrize("kind", [Producer, AsyncProducer])
def test_all_open_futures_fail_when_the_thread_of_a_producer_ends(cluster, kind):
    async def run():
        failed = []
        producer = kind(cluster.bootstrap, topic_timeout_ms=math.inf, on_error=failed.append)
        futures = await done(producer.send_many("missing", [(None, b"x")] * 5_000))
        await assert_works(producer)
        futures.append(await done(producer.send("missing", b"x")))
        producer._runtime.tell(SendFrom("no buffer"))
        for future in futures:
            with pytest.raises(BarnabasError, match="this client has failed: AttributeError"):
                await outcome(future)
        with pytest.raises(BarnabasError, match="has failed"):
            await done(producer.send("t", b"x"))
        await done(producer.close(math.inf))
        assert len(failed) == len(futures)

    asyncio.run(run())


def test_all_waiting_calls_fail_when_the_thread_of_a_consumer_ends(cluster):
    async def run():
        async with AsyncConsumer(cluster.bootstrap, "missing", topic_timeout_ms=math.inf) as consumer:
            calls = asyncio.gather(
                consumer.poll(math.inf),
                anext(aiter(consumer)),
                consumer.position("missing", 0, math.inf),
                consumer.end_offsets([("missing", 0)], math.inf),
                return_exceptions=True,
            )
            await asyncio.sleep(0)  # each call begins to wait
            consumer._runtime.tell(Assign(None))
            for error in await asyncio.wait_for(calls, PATIENCE):
                assert "this client has failed: TypeError" in str(error)

    asyncio.run(run())
