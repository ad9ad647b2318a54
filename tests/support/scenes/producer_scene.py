"""A producer that is ready to send, with the fake cluster of `client_world`."""

from __future__ import annotations

from barnabas.actors.clients.commands import SendRecords
from barnabas.actors.clients.producer import ProducerActor
from barnabas.actors.clients.producer_callbacks import ProducerSettings
from barnabas.actors.kernel import Message
from barnabas.actors.messages.produce import Produce, Produced
from barnabas.storage.records.batch import Record
from support.producer_outcomes import Outcomes
from support.worlds.client_world import ClientWorld


def ready(partitions: int = 1, **options: int) -> tuple[ClientWorld, Outcomes, ProducerActor]:
    """Return a producer that knows the cluster, the topic "t" and its producer id."""
    world, outcomes = ClientWorld(), Outcomes()
    world.create("t", partitions)
    producer = ProducerActor(["b1", "b2", "b3"], outcomes, ProducerSettings(**options))  # type: ignore[arg-type]
    world.start(producer)
    producer.leadership.want("t", world.ctx)
    world.run(50)
    return world, outcomes, producer


def send(world: ClientWorld, *tokens: int, partition: int = 0, size: int = 1) -> None:
    records = [Record(None, str(token).encode().rjust(size, b"0")) for token in tokens]
    world.tell(SendRecords("t", records, list(tokens), partition))


def silence(message: Message) -> Message | None:
    """Drop produce requests, so that they get no answer."""
    return Produced(-1, []) if isinstance(message, Produce) else None
