"""The leader's side of transactions. The tests hold messages between the leader and the coordinator back."""

import pytest

from barnabas.actors.broker.transactions import verifications
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.transactions import TransactionAbortedInPartition
from barnabas.actors.messages.produce import Produced
from barnabas.actors.messages.transactions import (
    AbortInPartitions,
    TransactionAnswer,
    VerifyTransaction,
    WriteMarkers,
)
from support.worlds.transaction_world import TransactionWorld

NONE, WRONG_STATE = ErrorCode.NONE, ErrorCode.INVALID_TXN_STATE


@pytest.fixture
def world():
    return TransactionWorld()


def log_end(world):
    return world.replica(world.leader()).log.end


def lose_the_marker(world, producer):
    """Commit, and let the coordinator believe that the marker is written. Return the next producer id and epoch."""
    world.hold(WriteMarkers)
    following = world.end(producer)
    world.run(20)
    request = world.world._codec.decode(world.held[0][1]).body
    answer = world.ask(f"{world.leader()}/broker", AbortInPartitions(0, 1, 0, 0, [world.orders]))
    world.world.tell(world.coordinator(), "transactions", Produced(request.id, answer.batches))
    world.run(20)
    world.hold()
    assert world.state() == "CompleteCommit"
    return following


def test_under_v1_a_batch_for_a_partition_that_was_not_added_is_refused(world):
    assert world.write(world.init(), "v", v2=False) is ErrorCode.TRANSACTION_ABORTABLE
    assert log_end(world) == 0


def test_flag_producer_id_and_request_must_agree(world):
    producer = world.init()
    assert world.write(producer, "v", transactional=False) is WRONG_STATE
    assert world.write(producer, "v", name="") is ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    assert world.write((7, 0), "v") is ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert world.write((producer[0] + 3, 0), "v") is ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert world.write(producer, "v", 1) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert log_end(world) == 0


def test_later_batches_wait_behind_the_first_and_keep_their_order(world):
    producer = world.init()
    world.hold(VerifyTransaction)
    numbers = [world.send_record(producer, f"v{sequence}", sequence) for sequence in (0, 1, 0, 2)]
    world.run(500)
    assert log_end(world) == 0
    world.hold()
    assert [world.answer(number).batches[0].base_offset for number in numbers] == [0, 1, 0, 2]


def test_a_batch_that_cannot_be_verified_may_be_repeated_and_is_not_overtaken(world):
    producer = world.init()
    world.add(producer)
    world.hold(VerifyTransaction)
    assert world.write(producer, "v0", v2=False) is ErrorCode.NOT_ENOUGH_REPLICAS
    world.hold()
    assert world.write(producer, "v1", 1, v2=False) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert world.write(producer, "v0", v2=False) is world.write(producer, "v1", 1, v2=False) is NONE


def test_a_consent_that_the_marker_has_overtaken_is_void(world):
    producer = world.init()
    world.add(producer)
    world.hold(TransactionAnswer)
    number = world.send_record(producer, "late", v2=False)
    world.run(50)
    world.end(producer, commit=False, v2=False)
    world.run(30)
    world.deliver(world.hold()[:1])
    assert world.answer(number).batches[0].error is WRONG_STATE
    assert world.visible() == ([], False)


def test_a_late_marker_does_not_end_the_next_transaction_of_the_same_epoch(world):
    producer = world.init()
    world.add(producer)
    world.write(producer, "first", v2=False)
    world.hold(WriteMarkers)
    world.end(producer, commit=False, v2=False)
    world.run(20)
    late = world.hold()
    world.add(producer)
    world.write(producer, "second", 1, v2=False)
    world.deliver(late)
    assert world.visible() == ([], True)
    world.end(producer, v2=False)
    assert world.visible() == (["second"], False)


def test_a_transaction_whose_marker_is_lost_is_aborted_by_its_leader(world):
    producer = world.init()
    world.write(producer, "v")
    world.run(15_000)
    assert world.visible() == ([], True)  # its coordinator still knows it
    lose_the_marker(world, producer)
    world.run(5_000)
    assert world.visible() == ([], False)
    assert [event.first_offset for event in world.told(TransactionAbortedInPartition)] == [0]


def test_the_next_transaction_does_not_take_over_the_records_of_one_without_a_marker(world):
    producer = world.init()
    world.write(producer, "first")
    producer = lose_the_marker(world, producer)
    world.write(producer, "second")
    world.end(producer)
    assert world.visible() == (["second"], False)


def test_an_administrator_aborts_in_one_partition_with_the_present_epoch(world):
    def abort(epoch):
        request = AbortInPartitions(0, producer[0], epoch, 0, [world.orders])
        return world.ask(f"{world.leader()}/broker", request).batches[0].error

    world.init()
    producer = world.init()
    world.write(producer, "v")
    assert abort(0) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert abort(1) is abort(1) is NONE
    assert (world.visible(), log_end(world)) == (([], False), 2)


def test_the_batches_that_wait_have_a_limit(world, monkeypatch):
    monkeypatch.setattr(verifications, "MAX_WAITING_BYTES", 2_500)
    producer = world.init()
    world.hold(VerifyTransaction)
    numbers = [world.send_record(producer, "v", sequence) for sequence in range(3)]
    assert world.answer(numbers[2], 100).batches[0].error is ErrorCode.NOT_ENOUGH_REPLICAS
    world.hold()
    assert world.answer(numbers[1]).batches[0].error is world.write(producer, "v", 2) is NONE
