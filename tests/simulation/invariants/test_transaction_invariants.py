"""Every check of transactions can fail: each test forges a violation, and gives it to the checkers of an idle run."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace

import pytest

from barnabas.actors.clients.consumer_callbacks import Chunk
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, Message
from barnabas.actors.messages.consume import Consumed, ConsumedPartition
from barnabas.actors.messages.envelope import Envelope, Partition
from barnabas.actors.messages.offsets import NewOffset
from barnabas.actors.messages.transactions import (
    CommitOffsetsInTransaction,
    EndTransaction,
    TransactionAnswer,
    TransactionState,
    WriteMarkers,
)
from barnabas.actors.transactions import records as stored
from barnabas.simulation.convergence import Convergence
from barnabas.simulation.invariants import transaction_coordinators, transactions
from barnabas.simulation.invariants.groups import GroupsChecker
from barnabas.simulation.invariants.replica_logs import ReplicaLog
from barnabas.simulation.lasting_faults import LastingFault
from barnabas.simulation.log_mirror import LogMirror
from barnabas.simulation.oracle import Violation
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.transaction_history import INPUT, OUTPUT, PIPELINE, TABLE, Place, Session, Transaction
from barnabas.storage.records.batch import Record, decode_batch, encode_batch, parse_header
from barnabas.storage.records.markers import TRANSACTIONAL_IDS, Marker
from barnabas.transport.kafka.messages.fetch import AbortedTransaction, PartitionData

ID = TRANSACTIONAL_IDS.start
HERE, THERE, COMPACTED = (INPUT, 0), (OUTPUT, 0), (TABLE, 0)
SOMEWHERE = Partition("topic", 0)


class Forge:
    """The checkers of a run that never starts. The producer follows V1."""

    def __init__(self) -> None:
        options = Options(workloads=("transactions",), figures={"transactions": {"policy": "compact"}})
        self.run = Simulation(1, options)
        workload = self.run.workloads["transactions"]
        self.checker, self.reads = workload.checker, workload.reads
        [self.coordinators] = [each for each in self.run.oracle.checkers if hasattr(each, "decisions")]
        [self.groups] = [each for each in self.run.oracle.checkers if isinstance(each, GroupsChecker)]
        self.session = self.start()

    def start(self) -> Session:
        self.run.world.now += 1
        session = Session("p", "id", raises_epochs=False, began=self.run.world.now)
        self.checker.ready(session)
        self.run.world.now += 1
        return session

    def begin(self, *places: Place, asked: bool | None = True, inputs: bool = False) -> Transaction:
        one = Transaction(f"t{len(self.checker.transactions)}", self.session, identity=(ID, 0))
        one.asked, one.asked_at = asked, self.run.world.now
        if inputs:
            one.inputs, one.offsets = [(0, 0)], {HERE: 1}
        self.checker.began(one)
        for place in places:
            self.write(place, one.record(b"k", b"0 0"))
        return one

    def write(self, place: Place, record: Record, *, plain: bool = False) -> None:
        log = self.checker.log(place)
        batch = encode_batch([record], base_offset=log.end, producer_id=ID, producer_epoch=0, transactional=not plain)
        log.end += 1
        self.checker.written(log, parse_header(batch), decode_batch(batch))

    def mark(self, place: Place, *, commit: bool = True, number: int = 1, epoch: int = 0, coordinator: int = 1) -> None:
        log = self.checker.log(place)
        log.end += 1
        self.checker.marked(log, Marker(ID, epoch, commit, number, coordinator), log.end - 1)

    def read(self, place: Place, *offsets: int) -> None:
        """A consumer reads the whole partition, and gets the records at these offsets."""
        log = self.checker.log(place)
        chunk = Chunk(*place, 0, 0, log.end)
        chunk.next = log.end
        self.reads.read(chunk, [log.records[offset] for offset in offsets])

    def arrives(self, body: Message) -> None:
        self.checker.delivered(self.run.world, "b1", envelope(body))

    def leaves(self, body: Message) -> None:
        self.coordinators.sent(self.run.world, "b1", "b2", envelope(body))

    def decide(self, state: TransactionState) -> None:
        producer = stored.Producer(ID, 0)
        self.coordinators.committed("id", stored.Transaction(producer, 1_000, state, number=1, in_markers=producer))


def envelope(body: Message) -> Envelope:
    return Envelope(1, "x/y", Incarnation(1), "z", Incarnation(1), body)


FORGED: list[tuple[str, Callable[[Forge], None]]] = []


def breaks(promise: str) -> Callable[[Callable[[Forge], None]], None]:
    return lambda forgery: FORGED.append((promise, forgery))


@breaks("T1")
def two_outcomes(forge: Forge) -> None:
    forge.begin(HERE, THERE)
    forge.mark(HERE)
    forge.mark(THERE, commit=False)


@breaks("T1")
def a_commit_that_nobody_asked_for(forge: Forge) -> None:
    forge.begin(HERE, asked=None)
    forge.mark(HERE)


@breaks("T1")
def an_acknowledged_commit_is_aborted(forge: Forge) -> None:
    forge.checker.told(forge.begin(HERE), True)
    forge.mark(HERE, commit=False)


@breaks("T1")
def a_record_is_missing(forge: Forge) -> None:
    forge.begin(HERE).record(None, b"lost")
    forge.mark(HERE)
    forge.checker.at_rest(forge.run.world)


@breaks("T1")
def offsets_of_an_aborted_transaction(forge: Forge) -> None:
    forge.begin(THERE, inputs=True)
    forge.mark(THERE, commit=False)
    forge.checker.resumed(HERE, 1)


@breaks("T1")
def a_late_end_arrives_before_the_first_record(forge: Forge) -> None:
    forge.begin().unanswered = 1
    one = forge.begin(asked=None)
    forge.arrives(EndTransaction(1, "id", ID, 0, True))
    forge.write(HERE, one.record(b"k", b"0 0"))
    forge.mark(HERE)


@breaks("T1")
def a_late_end_arrives_after_the_abort(forge: Forge) -> None:
    forge.begin().unanswered = 1
    forge.checker.told(forge.begin(HERE, asked=False), False)
    forge.arrives(EndTransaction(1, "id", ID, 0, True))
    forge.mark(HERE)


@breaks("T2")
def a_marker_without_a_decision(forge: Forge) -> None:
    forge.leaves(WriteMarkers(1, ID, 0, True, 1, 0, []))


@breaks("T2")
def a_marker_against_the_decision(forge: Forge) -> None:
    forge.decide(TransactionState.PREPARE_ABORT)
    forge.leaves(WriteMarkers(1, ID, 0, True, 1, 0, []))


@breaks("T2")
def a_decision_changes(forge: Forge) -> None:
    forge.decide(TransactionState.PREPARE_ABORT)
    forge.decide(TransactionState.PREPARE_COMMIT)


@breaks("T3")
def two_transactions_before_one_marker(forge: Forge) -> None:
    forge.begin(HERE)
    forge.begin(HERE)


@breaks("T3")
def one_transaction_with_two_numbers(forge: Forge) -> None:
    forge.begin(HERE, THERE)
    forge.mark(HERE)
    forge.mark(THERE, number=2)


@breaks("T3")
def two_transactions_in_an_epoch_of_v2(forge: Forge) -> None:
    forge.session.raises_epochs = True
    forge.begin(HERE)
    forge.begin(THERE)


@breaks("T3")
def a_marker_of_v2_keeps_the_epoch(forge: Forge) -> None:
    forge.session.raises_epochs = True
    forge.begin(HERE)
    forge.mark(HERE)


@breaks("T4")
def two_producers_with_one_epoch(forge: Forge) -> None:
    forge.begin(HERE)
    forge.checker.identified(forge.start(), (ID, 0), forge.run.world.now)


@breaks("T4")
def a_zombie_gets_an_epoch(forge: Forge) -> None:
    forge.start()
    forge.checker.identified(forge.session, (ID, 5), forge.run.world.now)


@breaks("T4")
def a_zombie_commits(forge: Forge) -> None:
    forge.start()
    forge.begin(HERE)
    forge.mark(HERE)


@breaks("T4")
def a_batch_after_its_fence(forge: Forge) -> None:
    forge.mark(HERE, commit=False, epoch=1)
    forge.begin(HERE)


@breaks("T5")
def a_marker_twice(forge: Forge) -> None:
    forge.mark(HERE)
    forge.mark(HERE)


@breaks("T5")
def a_marker_of_an_earlier_coordinator(forge: Forge) -> None:
    forge.mark(HERE)
    forge.mark(HERE, number=2, coordinator=0)


@breaks("T6")
def the_present_producer_is_fenced(forge: Forge) -> None:
    forge.decide(TransactionState.ONGOING)
    forge.checker.fenced(forge.session, (ID, 0))


@breaks("T7")
def a_transaction_hangs(forge: Forge) -> None:
    forge.begin(HERE)
    forge.checker.watch(1_000, healthy=True)
    forge.run.world.now += 7_000_000
    forge.checker.watch(1_000, healthy=True)


@breaks("T9")
def an_input_has_two_outputs(forge: Forge) -> None:
    for number in (1, 2):
        forge.begin(THERE, inputs=True)
        forge.mark(THERE, number=number)


@breaks("T10")
def a_repeated_abort_is_acknowledged_after_a_commit(forge: Forge) -> None:
    one = forge.begin(HERE)
    one.unanswered = 1
    forge.mark(HERE)
    forge.checker.told(one, False)


@breaks("LSO")
def the_stable_offset_passes_a_marker_above_the_high_watermark(forge: Forge) -> None:
    forge.begin(HERE)
    forge.mark(HERE)
    forge.reads.responded(HERE, PartitionData(high_watermark=1, last_stable_offset=1, log_start_offset=0))


@breaks("LSO")
def the_stable_offset_stays_behind(forge: Forge) -> None:
    forge.begin(HERE)
    forge.mark(HERE)
    forge.reads.responded(HERE, PartitionData(high_watermark=2, last_stable_offset=0, log_start_offset=0))


@breaks("LSO")
def the_end_is_in_an_open_transaction(forge: Forge) -> None:
    forge.begin(HERE)
    forge.reads.positioned(HERE, 1)


@breaks("ABORTED")
def a_commit_is_listed_as_an_abort(forge: Forge) -> None:
    forge.begin(HERE)
    forge.mark(HERE)
    forge.reads.responded(HERE, PartitionData(0, 0, 2, 2, 0, aborted_transactions=[AbortedTransaction(ID, 0)]))


@breaks("READ")
def an_aborted_record_is_read(forge: Forge) -> None:
    forge.begin(HERE)
    forge.mark(HERE, commit=False)
    forge.read(HERE, 0)


@breaks("READ")
def an_open_transaction_is_skipped(forge: Forge) -> None:
    forge.begin(HERE)
    forge.read(HERE)


@breaks("READ")
def a_committed_record_is_hidden(forge: Forge) -> None:
    forge.begin(HERE, HERE)
    forge.mark(HERE)
    forge.read(HERE, 1)


@breaks("READ")
def an_aborted_record_has_replaced_a_value(forge: Forge) -> None:
    forge.write(COMPACTED, Record(b"k", b"plain"), plain=True)
    forge.begin(COMPACTED)
    forge.mark(COMPACTED, commit=False)
    forge.read(COMPACTED)


@pytest.mark.parametrize(("promise", "forgery"), FORGED, ids=[forgery.__name__ for _, forgery in FORGED])
def test_a_forged_violation_is_found(promise: str, forgery: Callable[[Forge], None]) -> None:
    with pytest.raises(Violation) as found:
        forgery(Forge())
    assert found.value.invariant == promise


def test_two_coordinators_of_an_epoch_and_one_that_has_not_loaded_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    forge, shard = Forge(), SimpleNamespace(log=SimpleNamespace(leader_epoch=3, loaded=False))
    monkeypatch.setattr(transaction_coordinators, "transaction_shards", lambda host: {SOMEWHERE: shard})
    world = forge.run.world
    forge.coordinators.handled(world, world.hosts["b1"])
    with pytest.raises(Violation, match=r"T6 .* both coordinate"):
        forge.coordinators.handled(world, world.hosts["b2"])
    forge.coordinators._partitions[0] = SOMEWHERE
    with pytest.raises(Violation, match=r"T6 .* before it has loaded"):
        forge.leaves(TransactionAnswer(1, ErrorCode.NONE, "", ID, 0))


def test_a_group_that_lacks_the_offsets_of_a_committed_transaction_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    forge, offsets = Forge(), {HERE: 1}
    group = SimpleNamespace(committed=lambda name, place: offsets.get(place))
    monkeypatch.setattr(transactions, "coordinator_of", lambda world, name: group)
    forge.begin(THERE, inputs=True)
    forge.mark(THERE)
    forge.checker.at_rest(forge.run.world)
    offsets.clear()
    with pytest.raises(Violation, match=r"T1 .* the group has None"):
        forge.checker.at_rest(forge.run.world)


def test_the_last_offset_of_the_group_is_excused_only_if_its_own_transaction_is(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    forge = Forge()
    monkeypatch.setattr(transactions, "coordinator_of", lambda *_: SimpleNamespace(committed=lambda *_: 1))
    forge.begin(inputs=True)
    last = forge.begin(inputs=True)
    last.inputs, last.offsets, last.told = [(0, 1)], {HERE: 2}, True
    forge.checker.excused.add((0, 7))
    with pytest.raises(Violation, match=r"T1 .* the group has 1"):
        forge.checker.at_rest(forge.run.world)
    forge.checker.excused.add((0, 0))
    forge.checker.at_rest(forge.run.world)


def test_only_the_offset_that_has_expired_may_be_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    forge = Forge()
    monkeypatch.setattr(transactions, "coordinator_of", lambda *_: SimpleNamespace(committed=lambda *_: -1))
    forge.run.swarm.workloads["groups"] = {"retention_ms": 1}
    forge.run.metadata.topics[SOMEWHERE.topic] = INPUT
    forge.begin(inputs=True).told = True
    forge.groups.expired |= {("another", SOMEWHERE), (PIPELINE, Partition(SOMEWHERE.topic, 1))}
    forge.checker.resumed(HERE, -1)
    assert forge.checker.excused == set()
    with pytest.raises(Violation, match=r"T1 .* the group has -1"):
        forge.checker.at_rest(forge.run.world)
    forge.groups._forgotten(SimpleNamespace(members=lambda name: 0), PIPELINE, [SOMEWHERE])
    forge.checker.at_rest(forge.run.world)
    forge.checker.resumed(HERE, -1)
    assert forge.checker.excused == {(0, 0)}


def test_only_damage_to_its_own_partition_excuses_a_read_past_an_open_transaction() -> None:
    forge = Forge()
    forge.begin(HERE)
    for index in (0, 1):
        partition = Partition("topic", index)
        forge.run.copies.copies["b1", partition] = ReplicaLog("b1", partition, LogMirror({}), f"{INPUT}-{index}")
    forge.run.budget.spoilt("b1", f"{INPUT}-1/0.log")
    with pytest.raises(Violation, match="READ"):
        forge.read(HERE)
    forge.run.budget.spoilt("b1", f"{INPUT}-0/0.log")
    forge.read(HERE)


def test_the_limit_for_an_open_transaction_rests_while_a_fault_lasts_and_not_longer(monkeypatch) -> None:
    """A hung leader stays for up to 30 s if its followers were slow before. L11 checks that time."""
    monkeypatch.setattr(Convergence, "brokers_unfenced", lambda self: True)
    run = Forge().run
    LastingFault("b1", hung_disk=True).strike(run.nemesis, run.machines.brokers)
    assert not run.workloads["transactions"]._healthy()
    run.nemesis.heal(start_clients=False)
    assert run.workloads["transactions"]._healthy()


def test_a_run_does_not_end_with_a_stuck_producer_an_open_transaction_or_an_input_without_output() -> None:
    forge = Forge()
    assert forge.run.workloads["transactions"].converged() == "T8: w1 commits no transaction"
    forge.begin(HERE)
    assert forge.checker.unfinished() == "T7: t0 is open in ledger-0 from 0"
    forge.mark(HERE)
    assert forge.checker.unfinished() == "T9: 0 of ledger-0 has no output"
    forge.begin(THERE, inputs=True)
    forge.mark(THERE, number=2)
    assert forge.checker.unfinished() is None


@pytest.mark.parametrize(
    ("unanswered", "commit", "raises_epochs", "excused"),
    [(1, True, False, True), (0, True, False, False), (1, False, False, False), (1, True, True, False)],
)
def test_only_an_earlier_unanswered_end_of_v1_excuses_a_commit_that_nobody_asked_for(
    unanswered: int, commit: bool, raises_epochs: bool, excused: bool
) -> None:
    forge = Forge()
    forge.session.raises_epochs = raises_epochs
    forge.begin().unanswered = unanswered
    forge.begin(HERE, asked=None)
    forge.arrives(EndTransaction(1, "id", ID, 0, commit))
    if excused:
        forge.mark(HERE, epoch=1)
    else:
        with pytest.raises(Violation, match="T1"):
            forge.mark(HERE, epoch=1)


def test_only_a_leader_without_a_high_watermark_may_tell_the_log_start_as_stable_offset() -> None:
    forge = Forge()
    forge.begin(HERE)
    forge.mark(HERE)
    forge.run.metadata.topics[SOMEWHERE.topic] = INPUT
    response = PartitionData(high_watermark=2, last_stable_offset=0, log_start_offset=0)

    def answer(hw: int) -> None:
        part = ConsumedPartition(SOMEWHERE, ErrorCode.NONE, hw, served=2, last_stable=0)
        forge.reads.sent(forge.run.world, "b1", "x", envelope(Consumed(1, [part])))
        forge.reads.responded(HERE, response)

    with pytest.raises(Violation, match="LSO"):
        answer(2)
    answer(-1)


def test_only_offsets_of_an_earlier_transaction_excuse_its_inputs() -> None:
    forge = Forge()
    offsets = [NewOffset(SOMEWHERE, 1, -1, forge.begin(inputs=True).name)]
    request = CommitOffsetsInTransaction(1, PIPELINE, -1, "id", ID, 0, "", -1, offsets)
    forge.arrives(request)
    assert forge.checker.excused == set()
    forge.begin()
    forge.arrives(request)
    assert forge.checker.excused == {(0, 0)}
