"""Kafka clients get correct leaders while a broker dies: the listener does not name a leader that is about to change.

The broker behind the listener is the stand-in of `test_kafka_limits`. A second broker leads another topic.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from barnabas.actors.kernel import Incarnation
from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.metadata.records import (
    BrokerFenced,
    BrokerRegistered,
    BrokerUnfenced,
    MetadataRecord,
    PartitionChanged,
    PartitionCreated,
    TopicCreated,
)
from barnabas.transport.kafka.failed_brokers import DOUBT_MS, LISTED_MS, FailedBrokers
from barnabas.transport.kafka.messages.metadata import MetadataRequest, MetadataRequestTopic
from barnabas.transport.kafka.metadata_view import MetadataView
from support.kafka_client import KafkaClient
from support.kafka_stand_in import LISTENER, Opened, StandIn, opened
from support.real_clusters import eventually

OTHER = "tcp://127.0.0.1:2"
TOPIC = TopicId("AAAAAAAAAAAAAAAAAAAABA")
LED = Partition(TOPIC, 0)


class Pair(StandIn):
    """Broker 1 is behind the listener. Broker 2 leads the topic `led`."""

    def __init__(self) -> None:
        super().__init__()
        registered = self.image.end
        self.apply(
            BrokerRegistered(2, Incarnation(2), "e", OTHER, "", 0, {LISTENER: "127.0.0.1:2"}),
            BrokerUnfenced(2, registered),
            TopicCreated(TOPIC, "led"),
            PartitionCreated(LED, [2, 1], [2, 1], 2),
        )

    def apply(self, *records: MetadataRecord) -> None:
        self.image.apply([*records], self.image.end)

    def fence(self) -> None:
        """Fence broker 2. Its leadership goes to broker 1."""
        epoch = self.image.brokers[2].epoch
        self.apply(BrokerFenced(2, epoch, "dead"), PartitionChanged(LED, 1, 1, 1, [1]))

    def unfence(self) -> None:
        self.apply(BrokerUnfenced(2, self.image.brokers[2].epoch))


class Scene:
    """A listener whose connection to broker 2 closes and opens as a test wants."""

    def __init__(self, place: Opened, broker: Pair) -> None:
        self.place, self.broker = place, broker

    def drops(self) -> None:
        self.place.running.look(lambda ctx: self.place.listener.peer_dropped(OTHER))

    def comes_back(self) -> None:
        self.place.running.look(lambda ctx: self.place.listener.peer_back(OTHER))

    def fenced(self) -> None:
        self.place.running.look(lambda ctx: self.broker.fence())

    def leader(self, client: KafkaClient, topic: str = "led") -> tuple[int, int, list[int]]:
        """Return the leader, its epoch, and the listed brokers."""
        answer = client.ask(named(topic))
        [partition] = answer.topics[0].partitions
        return partition.leader_id, partition.leader_epoch, [broker.node_id for broker in answer.brokers]


def named(topic: str) -> MetadataRequest:
    return MetadataRequest([MetadataRequestTopic(name=topic)])


def silent(client: KafkaClient, seconds: float = 0.1) -> bool:
    """Return whether no data arrives for this long."""
    client.socket.settimeout(seconds)
    try:
        client.socket.recv(1)
    except TimeoutError:
        return True
    finally:
        client.socket.settimeout(20)
    return False


@pytest.fixture
def scene() -> Iterator[Scene]:
    broker = Pair()
    with opened(broker, manual_clock=True) as place:
        yield Scene(place, broker)


def test_who_asks_for_a_leader_that_may_be_dead_is_told_the_next_one(scene: Scene) -> None:
    with scene.place.client() as client, scene.place.client() as other:
        assert scene.leader(client) == (2, 0, [1, 2])
        scene.drops()
        header = client.tell(named("led"))
        assert silent(client)
        assert scene.leader(other, "t")[0] == 1, "who asks for other leaders does not wait"
        scene.fenced()
        [partition] = client.hear(header).topics[0].partitions
        assert (partition.leader_id, partition.leader_epoch) == (1, 1)


def test_a_leader_whose_connection_comes_back_is_told_as_before(scene: Scene) -> None:
    with scene.place.client() as client:
        scene.drops()
        header = client.tell(named("led"))
        assert silent(client)
        scene.comes_back()
        assert client.hear(header).topics[0].partitions[0].leader_id == 2


def test_the_wait_ends_also_if_nothing_becomes_of_it(scene: Scene) -> None:
    with scene.place.client() as client:
        scene.drops()
        header = client.tell(named("led"))
        assert eventually(lambda: bool(scene.place.listener.dispatcher.watching))
        scene.place.advance(DOUBT_MS - 1)
        assert silent(client)
        scene.place.advance(2)
        assert client.hear(header).topics[0].partitions[0].leader_id == 2
        assert scene.leader(client) == (2, 0, [1, 2]), "a second wait would never end, because the clock stands still"


def test_a_broker_that_died_is_listed_for_a_while_so_that_its_end_and_the_next_leader_are_not_one_answer(
    scene: Scene,
) -> None:
    with scene.place.client() as client:
        scene.fenced()
        assert scene.leader(client) == (1, 1, [1, 2])


def test_the_while_is_that_of_kafka() -> None:
    broker = Pair()
    departed = FailedBrokers(MetadataView(broker, 1, "cluster", LISTENER))

    def listed(now: float) -> list[int]:
        departed.notice(now)
        return [place.broker for place in departed.listed(now)]

    end = LISTED_MS / 1000
    assert listed(0) == [1, 2]
    broker.fence()
    assert listed(1) == listed(end) == [1, 2]
    assert listed(1 + end) == [1]
    broker.unfence()
    assert listed(2 + end) == [1, 2]


def test_a_replica_that_its_living_broker_cannot_use_is_offline(scene: Scene) -> None:
    scene.place.running.look(lambda ctx: scene.broker.apply(PartitionChanged(LED, 1, 1, 1, [1], offline=[2])))
    with scene.place.client() as client:
        [partition] = client.ask(named("led")).topics[0].partitions
        assert (partition.leader_id, partition.isr_nodes, partition.offline_replicas) == (1, [1], [2])
