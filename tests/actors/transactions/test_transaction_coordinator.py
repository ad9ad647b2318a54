"""The transaction coordinator with real brokers: decisions, fencing, timeouts and failovers."""

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.transactions import TransactionAborted
from barnabas.actors.messages.admin import CreateTopic, DeleteTopic
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.replication import Fetched
from barnabas.actors.messages.transactions import (
    AbortTransaction,
    AddToTransaction,
    EndTransaction,
    InitTransactions,
    ListTransactions,
    VerifyTransaction,
    WriteMarkers,
)
from barnabas.actors.time_keeper import TimeChange
from barnabas.actors.transactions import coordinator
from barnabas.actors.transactions.decisions import LAST_EPOCH, MAX_ID_CHARS, MAX_PARTICIPANTS
from barnabas.actors.transactions.records import STATE, Entry, Producer, Transaction
from barnabas.actors.transactions.shard import HOLD_MS
from support.limits import at_limit
from support.worlds.transaction_world import TransactionWorld

NONE, FENCED, WRONG_STATE = ErrorCode.NONE, ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_TXN_STATE


@pytest.fixture
def world():
    return TransactionWorld()


def shard_of(world):
    return next(shard for shard in world.actor().shards.values() if world.name in shard.transactions.by_id)


@pytest.mark.parametrize("v2", [False, True])
def test_a_reader_gets_the_committed_transactions_only(world, v2):
    producer = world.init()
    for number, commit in enumerate((True, False, True)):
        assert v2 or world.add(producer) is NONE
        assert world.write(producer, f"v{number}", 0 if v2 else number, v2=v2) is NONE
        assert world.visible()[1]
        following = world.end(producer, commit=commit, v2=v2)
        assert following == (producer[0], producer[1] + v2)
        producer = following
    assert world.visible() == (["v0", "v2"], False)


@pytest.mark.parametrize("v2", [False, True])
@pytest.mark.parametrize("commit", [False, True])
def test_an_end_may_be_repeated_but_not_reversed(world, v2, commit):
    producer = world.init()
    world.add(producer)
    first = world.end(producer, commit=commit, v2=v2)
    for _ in ("while the markers travel", "afterwards"):
        assert world.end(producer, commit=commit, v2=v2) == first
        assert world.end(producer, commit=not commit, v2=v2) is WRONG_STATE


def test_without_a_transaction_only_an_abort_of_v2_is_valid(world):
    producer = world.init()
    assert (
        world.end(producer)
        is world.end(producer, v2=False)
        is world.end(producer, commit=False, v2=False)
        is WRONG_STATE
    )
    assert world.end(producer, commit=False) == (producer[0], 1)


def test_a_new_producer_aborts_the_open_transaction_and_fences_its_producer(world):
    zombie = world.init()
    world.write(zombie, "old")
    producer = world.init()
    assert world.replica(world.leader()).log.producers.open == {}
    assert world.write(zombie, "late", 1) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert world.add(zombie) is world.end(zombie) is world.end(zombie, commit=False) is world.init(zombie) is FENCED
    world.write(producer, "new")
    world.end(producer)
    assert world.visible() == (["new"], False)
    assert [event.cause for event in world.told(TransactionAborted)] == ["a new producer has taken its id"]


def test_a_late_copy_of_a_producers_own_start_does_not_fence_it(world):
    producer = world.init(nonce=7)
    world.write(producer, "v")
    assert world.init(nonce=7) == producer
    following = world.end(producer)
    assert world.init(nonce=7) == world.end(producer) == following
    assert world.visible() == (["v"], False)


def test_a_timeout_aborts_and_the_producer_can_recover(world):
    producer = world.init(timeout_ms=1_000)
    world.write(producer, "slow")
    world.run(800)
    assert world.visible() == ([], True)
    world.run(200)
    assert world.visible() == ([], False)
    assert (world.end(producer), world.end(producer, v2=False)) == (WRONG_STATE, FENCED)
    recovered = world.init(producer)
    assert world.state() == "Empty"
    assert recovered == world.init(producer) == (producer[0], 1)
    assert world.write(recovered, "fast") is NONE


def test_a_new_coordinator_does_not_renew_the_timeout(world):
    world.write(world.init(timeout_ms=5_000), "slow")
    began = world.world.now
    world.run(2_000)
    world.replace_coordinator()
    assert world.visible() == ([], True)
    world.world.run_until(began + 5_200_000)
    assert world.visible() == ([], False)


def test_skipped_time_ends_a_transaction_and_frozen_time_does_not(world):
    def change(kind, ms=0):
        world.world.hosts[world.coordinator()].node.time.frozen = kind != "thaw"
        world.world.tell(world.coordinator(), "transactions", TimeChange(kind, 0, ms))

    producer = world.init(timeout_ms=1_000)
    world.add(producer)
    change("freeze")
    world.run(2_900)
    change("thaw")
    world.run(900)
    assert world.state() == "Ongoing"
    change("freeze")
    change("advance", 1_000)
    world.run(100)
    assert world.state() == "CompleteAbort"


def test_no_marker_leaves_before_the_decision_is_committed(world):
    producer = world.init()
    world.write(producer, "v")
    world.hold(Fetched, WriteMarkers)
    number = world.tell_coordinator(EndTransaction(0, world.name, *producer, True, True))
    world.run(1_000)
    assert number not in world.asker.answers
    assert not any(isinstance(world.world._codec.decode(held[1]).body, WriteMarkers) for held in world.hold())
    assert world.answer(number).error is NONE
    world.run(1_000)
    assert world.visible() == (["v"], False)


def test_a_new_coordinator_finishes_a_decided_transaction(world):
    producer = world.init()
    world.write(producer, "v")
    world.hold(WriteMarkers)
    following = world.end(producer)
    assert world.state() == "PrepareCommit"
    world.replace_coordinator()
    world.hold()
    world.run(500)
    assert world.visible() == (["v"], False)
    assert world.end(producer) == following


def test_the_next_request_waits_for_the_markers_for_some_time(world):
    producer = world.init()
    world.add(producer)
    world.hold(WriteMarkers)
    world.end(producer, v2=False)
    began = world.world.now
    assert world.add(producer) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert world.world.now - began >= (HOLD_MS - 1) * 1000
    number = world.tell_coordinator(AddToTransaction(0, world.name, *producer, [world.orders]))
    world.run(100)
    world.deliver(world.hold())
    assert world.asker.answers[number].error is NONE


def test_a_coordinator_without_followers_confirms_and_refuses_nothing(world):
    producer = world.init()
    world.add(producer)
    world.end(producer, v2=False)
    world.run(100)
    world.hold(Fetched)
    numbers = [world.tell_coordinator(EndTransaction(0, world.name, *producer, commit)) for commit in (True, False)]
    world.run(1_000)
    assert not world.asker.answers.keys() & numbers
    world.hold()
    assert [world.answer(number).error for number in numbers] == [NONE, WRONG_STATE]


@pytest.mark.parametrize(("name", "error"), [("orders", NONE), ("other", ErrorCode.TRANSACTION_ABORTABLE)])
def test_only_a_topic_of_the_same_name_takes_the_place_of_a_deleted_one(world, name, error):
    producer = world.init()
    world.add(producer)
    for request in (lambda n, me: DeleteTopic(n, me, "orders"), lambda n, me: CreateTopic(n, me, name, 1, 1)):
        world.world.tell("admin", "admin", AlterCluster("t", name, request))
        world.run(300)
    partition = Partition(world.actor().metadata.image.topic(name).id, world.orders.index)
    asked = VerifyTransaction(0, world.name, *producer, add=False, partition=partition)
    assert world.answer(world.tell_coordinator(asked)).error is error


def test_a_transaction_ends_although_its_topic_was_deleted(world):
    producer = world.init()
    world.write(producer, "v")
    world.world.tell("admin", "admin", AlterCluster("t", "orders", lambda n, me: DeleteTopic(n, me, "orders")))
    world.run(300)
    following = world.end(producer)
    assert world.add(following) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert world.state() == "CompleteCommit"


@pytest.mark.parametrize("group", ["never seen", "", "g" * 40_000], ids=["new", "empty", "too long"])
def test_a_transaction_ends_although_its_group_has_no_offsets(world, group):
    producer = world.init()
    world.add(producer, groups=[group])
    world.end(producer)
    world.run(1_000)
    assert world.state() == "CompleteCommit"


def test_the_last_epoch_is_followed_by_a_new_producer_id(world):
    world.init()
    state = shard_of(world).transactions
    old = Producer(state.by_id[world.name].producer.id, LAST_EPOCH)
    state.apply(Entry(world.name, STATE, replace(state.by_id[world.name], producer=old)))
    world.write(old, "last")
    new = world.end(old)
    assert new[0] != old.id and new[1] == 0 and world.end(old) == new
    assert world.write(old, "late", 1) is ErrorCode.INVALID_PRODUCER_EPOCH
    world.write(new, "first")
    world.end(new)
    assert world.visible() == (["last", "first"], False)


def test_two_clusters_with_the_same_log_give_out_different_producer_ids():
    """As a cluster does before and after it is restored, while the producers of the lost time may still write."""
    first, second = TransactionWorld(), TransactionWorld()
    second.world.hosts[second.coordinator()].node.random.seed("another start")
    assert first.init()[0] != second.init()[0]


def test_an_unused_id_expires_with_all_its_records():
    world = TransactionWorld(configs={"transactional.id.expiration.ms": "2000"})
    producer = world.init()
    for number in range(1_200):
        world.tell_coordinator(AddToTransaction(0, world.name, *producer, [], [str(number)]))
    world.run(3_000)
    assert len(world.describe().groups) == 1_200
    producer = world.end(producer, commit=False)
    world.until(lambda: not any(shard.ending for shard in world.actor().shards.values()))
    shard = shard_of(world)
    world.run(2_500)
    assert world.describe() is ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
    assert shard.transactions.slots == shard.transactions.id_of_producer == {}
    assert world.add(producer) is ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert world.init(producer)[0] != producer[0]
    world.replace_coordinator()
    assert shard_of(world).transactions.slots == {}


def test_an_administrator_aborts_an_open_transaction_only(world):
    def abort():
        return world.ask_coordinator(AbortTransaction(0, world.name)).error

    assert abort() is ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
    producer = world.init()
    assert abort() is WRONG_STATE
    world.write(producer, "v")
    assert abort() is NONE
    assert world.end(producer) is WRONG_STATE
    assert world.visible() == ([], False)


def test_no_marker_reaches_the_log_of_a_coordinator(world):
    producer = world.init()
    own_log = shard_of(world).log.partition
    assert world.add(producer, world.orders, own_log) is ErrorCode.INVALID_TOPIC_EXCEPTION
    assert world.state() == "Empty"


def test_a_list_has_only_the_ids_in_the_wanted_states(world):
    """The list of all ids may be too large for one message, and an operator must still find the open ones."""

    def listed(*states):
        answer = world.ask(f"{world.coordinator()}/transactions", ListTransactions(0, list(states)))
        return [one.transactional_id for one in answer.transactions]

    producer = world.init()
    assert (listed(), listed("Ongoing")) == ([world.name], [])
    world.add(producer)
    assert listed("PrepareAbort", "Ongoing") == [world.name]


def test_a_cluster_at_level_1_has_no_transactions():
    assert TransactionWorld(level=1).init() is ErrorCode.UNSUPPORTED_VERSION


@pytest.mark.parametrize("timeout_ms", [-1, 0, 900_001])
def test_a_timeout_out_of_bounds_is_refused(world, timeout_ms):
    assert world.init(timeout_ms=timeout_ms) is ErrorCode.INVALID_TRANSACTION_TIMEOUT
    assert world.init(timeout_ms=900_000)[1] == 0


@at_limit("decisions.MAX_ID_CHARS")
def test_a_transactional_id_has_a_limited_length(world):
    errors = [
        world.ask_coordinator(InitTransactions(0, "é" * n, 1_000)).error for n in (MAX_ID_CHARS, MAX_ID_CHARS + 1)
    ]
    assert errors == [NONE, ErrorCode.INVALID_REQUEST]


@at_limit("decisions.MAX_PARTICIPANTS")
def test_a_transaction_has_a_limited_number_of_participants(world):
    producer = world.init()
    assert world.add(producer, groups=map(str, range(MAX_PARTICIPANTS - 1))) is NONE
    assert world.add(producer, groups=["one more"]) is ErrorCode.POLICY_VIOLATION
    assert world.add(producer) is NONE


@at_limit("coordinator.MAX_IDS")
def test_a_broker_has_a_limited_number_of_ids(world):
    producer = world.init()
    shard_of(world).transactions.by_id |= dict.fromkeys(range(coordinator.MAX_IDS - 1), Transaction(Producer(1, 0), 1))
    other = next(name for name in map(str, range(99)) if world.coordinator(name) == world.coordinator())
    assert world.ask_coordinator(InitTransactions(0, other, 1_000)).error is ErrorCode.POLICY_VIOLATION
    assert world.init() == (producer[0], 1)
