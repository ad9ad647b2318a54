"""Lessons about cooperation: controllers, consumer groups, streams of producers and consumers, and transactions."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress

from ...client import Consumer, Producer
from ...cluster.directory.event_file import RecordedEvent, Tails
from .stage import PATIENCE, LessonStage, seconds, take, values


def controller(stage: LessonStage) -> None:
    """An elected controller watches the brokers and elects the leaders of partitions."""
    stage.topic("learn-controller")
    active = stage.cluster.controller()
    events = _events(stage)
    events()
    stage.will(
        f"""
        One controller is active, here on broker {active}. It watches the brokers and elects the leaders of partitions.
        We kill it. A majority of the controllers elects a new active controller in a higher epoch, which continues the
        work.
        """
    )
    killed = time.time_ns() // 1_000_000
    stage.cluster.kill(active)
    heard: list[RecordedEvent] = []

    def fenced() -> bool:
        return any(event.event == "BrokerFencedEvent" and event.fields["broker"] == active for event in heard)

    def elected() -> bool:
        heard.extend(events())
        return any(event.event == "ControllerElected" for event in heard) and fenced()

    took = stage.until(elected)
    stage.cluster.create_topic("learn-controller-2")
    for event in heard:
        if event.event in ("QuorumLeaderElected", "ControllerElected", "BrokerFencedEvent"):
            stage.did(f"{event.ms - killed} ms: {event.sentence}, because {event.cause}")
    now = stage.cluster.controller()
    stage.did(f"the new active controller is on broker {now}, and created a topic")
    stage.cluster.restart(active)
    stage.check("another controller is active", took is not None and now not in (-1, active), f"broker {now}")
    stage.check("it fenced the dead broker", fenced())


def streams(stage: LessonStage) -> None:
    """Every program is a producer, a consumer or both. Stream processors are both."""
    numbers, squares = stage.topic("learn-numbers"), stage.topic("learn-squares")
    stage.will(
        """
        There are only two roles: producers write, and consumers read. A stream processor does both: it reads one
        topic and writes to another. This one squares numbers. Consumers of its topic need not know it.
        """
    )
    over = threading.Event()

    def square() -> None:
        with Consumer(stage.cluster.access, numbers) as consumer, Producer(stage.cluster.access) as producer:
            while not over.is_set():
                for record in consumer.poll(0.1):
                    number = int(record.value or b"0")
                    producer.send(squares, str(number * number), record.key)

    worker = threading.Thread(target=square, daemon=True)
    worker.start()
    try:
        stage.write(numbers, [(None, str(number)) for number in range(1, 11)])
        read = values(stage.read(squares, 10))
    finally:
        over.set()
        worker.join()
    stage.did(f"in went the numbers from 1 to 10, out came {', '.join(read)}")
    stage.check("the second topic has the squares, in order", read == [str(n * n) for n in range(1, 11)])
    stage.check("the first topic did not change", values(stage.read(numbers, 10))[-1:] == ["10"])


def groups(stage: LessonStage) -> None:
    """Members of a consumer group share the partitions, and rebalance when one joins or leaves."""
    topic = stage.topic("learn-groups", partitions=6)
    stage.will(
        """
        Consumers with the same group name share the partitions of a topic: one member reads each partition. One
        broker coordinates the group. The first member gets all six partitions. When a second member joins, the first
        one gives up half of them. When the second one leaves, the first one gets them back.
        """
    )
    with Consumer(stage.cluster.access, topic, group="learners") as ada:
        alone = _settle(stage, lambda: (_share(ada),), lambda shares: len(shares[0]) == 6)
        stage.did(f"the first member reads the partitions {sorted(alone[0])}")
        with Consumer(stage.cluster.access, topic, group="learners") as bob:
            began = time.monotonic()
            both = _settle(stage, lambda: (_share(ada), _share(bob)), _even)
            joined = seconds(time.monotonic() - began)
            stage.did(f"{joined} after the second joined, they read {sorted(both[0])} and {sorted(both[1])}")
        back = _settle(stage, lambda: (_share(ada),), lambda shares: len(shares[0]) == 6)
        stage.did(f"the second has left, and the first reads {sorted(back[0])}")
    with stage.cluster.admin() as admin:
        known = [listing.group for listing in admin.list_groups()]
    stage.check("the first member had all the partitions", len(alone[0]) == 6)
    stage.check("two members had three each, and none in common", _even(both))
    stage.check("the first member got all partitions back", len(back[0]) == 6)
    stage.check("the cluster lists the group", "learners" in known)


def progress(stage: LessonStage) -> None:
    """A group stores how far it has read."""
    topic = stage.topic("learn-progress")
    stage.will(
        """
        A group commits its offsets: the cluster stores how far the group has read. A consumer reads five of ten
        records and stops. The next consumer of this group continues with the sixth record. A consumer of another
        group starts at the beginning.
        """
    )
    stage.write(topic, [(None, f"event {number}") for number in range(10)])

    def member(group: str, count: int) -> list[str]:
        with Consumer(stage.cluster.access, topic, group=group, start="earliest") as consumer:
            return values(take(consumer, count))

    first, second, other = member("readers", 5), member("readers", 5), member("others", 10)
    stage.did(f"the first consumer read {first[0]} to {first[-1]}, the second {second[0]} to {second[-1]}")
    stage.did(f"one of another group read {other[0]} to {other[-1]}")
    stage.check("the second consumer continued where the first one had stopped", second[:1] == ["event 5"])
    stage.check("another group has its own offsets", len(other) == 10)


def transactions(stage: LessonStage) -> None:
    """The records of a transaction count together or not at all."""
    debits, receipts = stage.topic("learn-debits"), stage.topic("learn-receipts")
    stage.will(
        """
        A payment is two records in two topics. A producer writes both in one transaction. They are in the logs at
        once, but a consumer of committed records waits until a marker in each log says how the transaction has ended.
        The first payment fails halfway and is aborted. The second one commits.
        """
    )
    access = stage.cluster.access
    with (
        Producer(access, transactional_id="learn-payments") as producer,
        Consumer(access, [debits, receipts], isolation="committed") as consumer,
    ):
        with suppress(LookupError), producer.transaction() as transaction:
            transaction.send(debits, "ada pays 5").result(PATIENCE)
            raise LookupError("there is no such receiver")
        with producer.transaction() as transaction:
            transaction.send(debits, "ada pays 7").result(PATIENCE)
            transaction.send(receipts, "bob gets 7").result(PATIENCE)
            written, early = values(stage.read(debits, 2)), values(consumer.poll(0.5))
            stage.did(f"before the commit, the log of debits has {written}, and the consumer has read {early}")
        read = sorted(values(take(consumer, 2)))
    stage.did(f"after the commit, the consumer reads {read}")
    stage.check("the aborted record is in the log", "ada pays 5" in written)
    stage.check("the consumer got nothing while the transaction was open", not early)
    stage.check(
        "then it got both halves of the second payment, and none of the first", read == ["ada pays 7", "bob gets 7"]
    )


# --- What lessons here have in common ---


def _events(stage: LessonStage) -> Callable[[], list[RecordedEvent]]:
    config = stage.cluster.formatted.config
    return Tails({node.id: config.data_of(node) for node in config.nodes}).poll


def _share(consumer: Consumer) -> frozenset[int]:
    """Return the partitions that a member reads now. It learns about changes when it polls."""
    consumer.poll(0.0)
    return frozenset(place.partition for place in consumer.assignment())


Shares = tuple[frozenset[int], ...]


def _settle(stage: LessonStage, look: Callable[[], Shares], settled: Callable[[Shares], bool]) -> Shares:
    stage.until(lambda: settled(look()), PATIENCE)
    return look()


def _even(shares: Shares) -> bool:
    return [len(share) for share in shares] == [3, 3] and not shares[0] & shares[1]
