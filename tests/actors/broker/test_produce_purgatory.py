"""Delayed acknowledgements wait for the high watermark. Each is sent once, in the order of offsets."""

from __future__ import annotations

import pytest

from barnabas.actors.broker.produce_purgatory import ProducePurgatory
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Millis
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.produce import Produced
from support.logs import P0, grow, new_log
from support.recording import Recording

P1 = Partition(P0.topic, 1)
ASKER = Address("@c/producer")


def delayed(*ends: int, deadline: int = 5_000) -> ProducePurgatory:
    """Return one batch with one record for each end offset. The request ids are the end offsets."""
    acks = ProducePurgatory()
    for end in ends:
        acks.watch(P0, end, 3, ASKER, end, end - 1, Millis(deadline))
    return acks


def answers(ctx: Recording, acks: ProducePurgatory) -> list[tuple[int, ErrorCode, int]]:
    acks.flush_replies(ctx)
    return [(answer.id, part.error, part.base_offset) for answer in ctx.drain(Produced) for part in answer.batches]


def test_what_the_high_watermark_has_passed_is_acknowledged_in_order() -> None:
    ctx, acks = Recording(), delayed(1, 2, 3)
    acks.complete(P0, 2, 3, 0)
    assert answers(ctx, acks) == [(1, ErrorCode.NONE, 0), (2, ErrorCode.NONE, 1)]
    assert len(acks) == 1


def test_each_leaves_exactly_once() -> None:
    ctx, acks = Recording(), delayed(1)
    acks.complete(P0, 1, 3, 0)
    acks.complete(P0, 1, 3, 0)
    acks.fail(P0, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    assert len(answers(ctx, acks)) == 1
    assert len(acks) == 0


def test_a_batch_that_the_high_watermark_only_touches_waits() -> None:
    ctx, acks = Recording(), delayed(3)
    acks.complete(P0, 2, 3, 0)
    assert answers(ctx, acks) == []


def test_a_duplicate_of_something_that_waits_takes_its_place_in_order() -> None:
    ctx, acks = Recording(), delayed(1, 2, 3)
    acks.watch(P0, 1, 3, ASKER, 99, 0, Millis(5_000))
    acks.complete(P0, 1, 3, 0)
    assert [number for number, _, _ in answers(ctx, acks)] == [1, 99]


def test_partitions_wait_for_themselves() -> None:
    ctx, acks = Recording(), delayed(1)
    acks.watch(P1, 1, 3, ASKER, 7, 0, Millis(5_000))
    acks.complete(P1, 1, 3, 0)
    assert [number for number, _, _ in answers(ctx, acks)] == [7]


def test_a_lost_leadership_refuses_all_and_names_the_leader() -> None:
    ctx, acks = Recording(), delayed(1, 2)
    acks.fail(P0, ErrorCode.NOT_LEADER_OR_FOLLOWER, leader=2, epoch=4)
    acks.flush_replies(ctx)
    told = [part for answer in ctx.drain(Produced) for part in answer.batches]
    assert [(part.error, part.leader, part.leader_epoch) for part in told] == [
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, 2, 4)
    ] * 2


def test_an_acknowledgement_of_another_epoch_is_a_bug() -> None:
    with pytest.raises(AssertionError, match="of epoch 3 in epoch 4"):
        delayed(1).complete(P0, 1, 4, 0)


def test_who_has_waited_as_long_as_he_allowed_is_told_so() -> None:
    ctx, acks = Recording(), delayed(1, deadline=1_100)
    acks.watch(P0, 2, 3, ASKER, 2, 1, Millis(9_000))
    ctx.sleep(99)
    acks.expire(ctx.now)
    assert answers(ctx, acks) == []
    ctx.sleep(1)
    acks.expire(ctx.now)
    assert answers(ctx, acks) == [(1, ErrorCode.REQUEST_TIMED_OUT, -1)]
    assert len(acks) == 1


def test_all_that_leaves_at_once_is_one_answer_per_request() -> None:
    ctx, acks = Recording(), ProducePurgatory()
    for partition in (P0, P1):
        acks.watch(partition, 1, 3, ASKER, 7, 0, Millis(5_000))
        acks.watch(partition, 2, 3, ASKER, 8, 1, Millis(5_000))
    for partition in (P0, P1):
        acks.complete(partition, 2, 3, 0)
    acks.flush_replies(ctx)
    told = [(answer.id, [part.partition for part in answer.batches]) for answer in ctx.drain(Produced)]
    assert told == [(7, [P0, P1]), (8, [P0, P1])]
    acks.flush_replies(ctx)
    assert ctx.drain(Produced) == []


@pytest.mark.parametrize("epoch", [3, 4], ids=["the same record", "another record"])
def test_the_epoch_at_its_offset_decides_an_acknowledgement_in_doubt(epoch: int) -> None:
    ctx, acks, log = Recording(), ProducePurgatory(), new_log()
    for end in (1, 2, 3, 4):
        acks.watch(P0, end, 3, ASKER, end, end - 1, Millis(5_000), idempotent=False)
    refused = ErrorCode.NOT_LEADER_OR_FOLLOWER
    acks.hand_over(P0, 1, 2, 4, Millis(0))
    assert answers(ctx, acks) == [(1, refused, -1)]  # the old leader had held it back
    grow(log, "a", 3)
    grow(log, "bc", epoch)
    acks.resolve(P0, log, 2, 0)
    same, other = [(2, ErrorCode.NONE, 1), (4, refused, -1)], [(end, refused, -1) for end in (2, 3, 4)]
    assert answers(ctx, acks) == (same if epoch == 3 else other)
    assert len(acks) == (epoch == 3)
