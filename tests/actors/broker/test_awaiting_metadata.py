"""A request that needs newer metadata than the broker has waits up to 100 ms for it, instead of failing at once."""

from __future__ import annotations

from barnabas.actors.broker import awaiting_metadata
from barnabas.actors.broker.awaiting_metadata import AwaitingMetadata, MetadataWaitTimer
from barnabas.actors.kernel import Address, Incarnation, Payload
from barnabas.actors.messages.consume import Consume, ConsumePartition, FindOffsets, OffsetQuery
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.produce import Produce, ProduceBatch
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import BrokerRegistered, PartitionCreated, TopicCreated
from support.limits import at_limit
from support.logs import P0
from support.recording import Recording

ASKER = Address("@c/client")


def image() -> MetadataImage:
    """Return an image with one partition in leader epoch 0."""
    found = MetadataImage()
    topic = TopicCreated(P0.topic, "orders")
    found.apply([BrokerRegistered(1, Incarnation(1), "d", "b1", ""), topic, PartitionCreated(P0, [1], [1], 1)], 0)
    return found


def consume(epoch: int, partition: Partition = P0) -> Consume:
    return Consume(1, 0, 1, 1, [ConsumePartition(partition, epoch, 0, 1)])


def test_a_request_of_the_present_epoch_does_not_wait() -> None:
    assert not AwaitingMetadata().defer_if_newer(ASKER, consume(0), image(), Recording())


def test_nor_does_one_without_an_epoch() -> None:
    assert not AwaitingMetadata().defer_if_newer(ASKER, consume(-1), image(), Recording())


def test_one_of_a_newer_epoch_waits() -> None:
    ctx = Recording()
    assert AwaitingMetadata().defer_if_newer(ASKER, consume(1), image(), ctx)
    assert ctx.timers == {MetadataWaitTimer(1): ctx.now + awaiting_metadata.WAIT_MS}


def test_so_does_one_for_a_partition_that_is_not_known_yet() -> None:
    assert AwaitingMetadata().defer_if_newer(ASKER, consume(0, Partition(P0.topic, 9)), image(), Recording())


def test_one_partition_that_is_ahead_is_enough() -> None:
    batches = [ProduceBatch(P0, epoch, Payload(b"")) for epoch in (0, 1)]
    assert AwaitingMetadata().defer_if_newer(ASKER, Produce(1, 1, 1, batches), image(), Recording())


def test_questions_for_offsets_wait_too() -> None:
    assert AwaitingMetadata().defer_if_newer(ASKER, FindOffsets(1, [OffsetQuery(P0, 3, -1)]), image(), Recording())


def test_all_are_taken_in_order_when_the_metadata_moves() -> None:
    ctx, waiting = Recording(), AwaitingMetadata()
    requests = [consume(1), consume(2)]
    for request in requests:
        waiting.defer_if_newer(ASKER, request, image(), ctx)
    assert waiting.drain(None, ctx) == [(ASKER, request) for request in requests]
    assert ctx.timers == {}
    assert waiting.drain(None, ctx) == []


def test_one_is_taken_when_its_time_is_over() -> None:
    ctx, waiting = Recording(), AwaitingMetadata()
    waiting.defer_if_newer(ASKER, consume(1), image(), ctx)
    waiting.defer_if_newer(ASKER, consume(2), image(), ctx)
    assert waiting.drain(1, ctx) == [(ASKER, consume(1))]
    assert waiting.drain(1, ctx) == []


def test_only_so_many_wait() -> None:
    ctx, waiting = Recording(), AwaitingMetadata()
    for _ in range(awaiting_metadata.MAX_WAITING):
        assert waiting.defer_if_newer(ASKER, consume(1), image(), ctx)
    assert not waiting.defer_if_newer(ASKER, consume(1), image(), ctx)


@at_limit("awaiting_metadata.MAX_WAITING_BYTES")
def test_only_so_many_bytes_wait_and_a_larger_request_waits_alone() -> None:
    ctx, waiting, most = Recording(), AwaitingMetadata(), awaiting_metadata.MAX_WAITING_BYTES

    def waits(*sizes: int) -> bool:
        batches = [ProduceBatch(P0, 1, Payload(bytes(size))) for size in sizes]
        return waiting.defer_if_newer(ASKER, Produce(1, 1, 1, batches), image(), ctx)

    assert [waits(most // 4, most // 4), waits(most // 2), waits(1)] == [True, True, False]
    waiting.drain(1, ctx)
    assert [waits(most // 2 + 1), waits(most // 2)] == [False, True]
    waiting.drain(None, ctx)
    assert [waits(most + 1), waits(1)] == [True, False]
    assert waiting.defer_if_newer(ASKER, consume(1), image(), ctx)
