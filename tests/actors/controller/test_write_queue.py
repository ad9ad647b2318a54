"""The queue of writes: one decision at a time, a limited length, and empty after the loss of leadership."""

from __future__ import annotations

import pytest

from barnabas.actors.controller.write_queue import MAX_QUEUE, ControllerResult, WriteQueue, WriteRequest, refusal
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Context, Incarnation
from barnabas.actors.messages.admin import AdminDone, DeleteTopic
from barnabas.actors.messages.brokers import (
    AlterPartition,
    BrokerHeartbeat,
    PartitionsAltered,
    ProducerIdsReserved,
    ReserveProducerIds,
)
from barnabas.actors.metadata.records import ProducerIdsTaken
from support.limits import at_limit
from support.recording import OneVoter, Recording

WHO = Address("@1/broker")


@pytest.fixture
def ctx() -> Recording:
    return Recording()


def queue(ctx: Recording, limit: int = 10) -> tuple[WriteQueue, OneVoter]:
    raft = OneVoter(manual=True)
    raft.win(ctx)
    return WriteQueue(raft, limit), raft


def writes(number: int) -> WriteRequest:
    """Return a request whose decision writes a record."""
    reply = ProducerIdsReserved(number, ErrorCode.NONE)
    decision = ControllerResult([ProducerIdsTaken(1, number)], f"cause {number}", lambda: reply)
    return WriteRequest(lambda ctx: decision, WHO, ReserveProducerIds(number, 1, 0))


def test_the_next_one_is_asked_only_when_the_last_is_applied(ctx: Recording) -> None:
    decisions, raft = queue(ctx)
    decisions.submit(writes(1), ctx)
    decisions.submit(writes(2), ctx)
    assert decisions.process_next(ctx)
    assert not decisions.process_next(ctx)
    assert (len(decisions), decisions.cause) == (2, "cause 1")
    decisions.committed(raft.log_end - 1, ctx)
    assert ctx.sent == []
    decisions.committed(raft.log_end, ctx)
    assert [reply.id for reply in ctx.drain(ProducerIdsReserved)] == [1]
    assert decisions.process_next(ctx)


def test_a_decision_without_records_is_answered_at_once(ctx: Recording) -> None:
    decisions, raft = queue(ctx)
    end = raft.log_end
    answer = AdminDone(1, ErrorCode.NONE)
    decisions.submit(
        WriteRequest(lambda ctx: ControllerResult([], reply=lambda: answer), WHO, DeleteTopic(1, Incarnation(1), "t")),
        ctx,
    )
    assert decisions.process_next(ctx)
    assert ctx.sent == [(WHO, answer)]
    assert raft.log_end == end


def test_a_question_with_the_key_of_one_that_waits_need_not_be_asked(ctx: Recording) -> None:
    decisions, _ = queue(ctx)
    asked: list[int] = []

    def count(ctx: Context) -> ControllerResult:
        asked.append(1)
        return ControllerResult([])

    for _ in range(3):
        decisions.submit(WriteRequest(count, key="same"), ctx)
    while decisions.process_next(ctx):
        pass
    assert len(asked) == 1
    decisions.submit(WriteRequest(count, key="same"), ctx)
    decisions.process_next(ctx)
    assert len(asked) == 2


@at_limit("write_queue.MAX_QUEUE")
def test_one_too_many_is_told_to_come_again(ctx: Recording) -> None:
    decisions, _ = queue(ctx, limit=MAX_QUEUE)
    for number in range(MAX_QUEUE + 1):
        decisions.submit(writes(number), ctx)
    [refused] = ctx.drain(ProducerIdsReserved)
    assert (refused.id, refused.error) == (MAX_QUEUE, ErrorCode.THROTTLING_QUOTA_EXCEEDED)


def test_a_lost_leadership_is_told_to_everyone_in_the_order_of_their_coming(ctx: Recording) -> None:
    decisions, raft = queue(ctx)
    for number in (1, 2, 3):
        decisions.submit(writes(number), ctx)
    decisions.process_next(ctx)
    raft.lose(leader=3)
    assert decisions.fail_all(ctx) == 3
    replies = ctx.drain(ProducerIdsReserved)
    assert [(reply.id, reply.error, reply.leader) for reply in replies] == [
        (number, ErrorCode.NOT_CONTROLLER, 3) for number in (1, 2, 3)
    ]
    assert len(decisions) == 0


def test_every_request_has_its_own_kind_of_refusal() -> None:
    altered = refusal(AlterPartition(4, 1, 0, []), ErrorCode.NOT_CONTROLLER, 2)
    assert altered == PartitionsAltered(4, ErrorCode.NOT_CONTROLLER, [], leader=2)
    assert refusal(BrokerHeartbeat(1, 1, 0, Incarnation(1), 0, False), ErrorCode.NOT_CONTROLLER, 2) is None
