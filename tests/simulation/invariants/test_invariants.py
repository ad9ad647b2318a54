"""Every check can fail. Runs of a correct cluster cannot show this, so each test forges a violation.

A small cluster runs without faults for a moment. Then the test changes the state of a node, or the checker's record of
it, and the checker runs again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from random import Random
from typing import Any, cast

import pytest
from msgspec.structs import replace

from barnabas.actors.broker.log_directories import key_of
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Payload
from barnabas.actors.messages.brokers import IsrChange
from barnabas.actors.messages.consume import Consumed, ConsumedPartition, FoundOffset, OffsetsFound
from barnabas.actors.messages.leadership import FetchLeadership
from barnabas.actors.messages.metadata import MetadataUpdate
from barnabas.actors.messages.produce import Produced, ProducedBatch
from barnabas.actors.messages.quorum import Vote, Voted
from barnabas.actors.metadata.codec import encode_records
from barnabas.actors.metadata.records import VotersChanged
from barnabas.actors.metadata.snapshot import path_of, write_snapshot
from barnabas.simulation.invariants.check_quorum import CheckQuorumChecker
from barnabas.simulation.invariants.clients import _Request
from barnabas.simulation.invariants.snapshots import SnapshotsChecker
from barnabas.simulation.invariants.trial_restarts import TrialRestartsChecker
from barnabas.simulation.log_mirror import Line
from barnabas.simulation.oracle import Violation
from barnabas.simulation.state_views import raft_of
from barnabas.storage.checkpoint import RECOVERY_POINTS, write_offsets
from barnabas.storage.disk.interface import DiskFull
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from barnabas.storage.log.recovery import LOG_START, encode_start
from barnabas.storage.log.settings import LogSettings
from support.calm_cluster import SHAPE, Calm
from support.forgeries import assert_found


def r1(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    raft.role = "leading"
    calm.look(calm.standby)


def r1_followed(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    raft.leader = raft.id
    calm.look(calm.standby)


def r2_back(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    raft.epoch -= 1
    calm.look(calm.standby)


def r2_not_durable(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    vote = Vote("simulated", False, raft.epoch + 1, raft.id, "d", 1, "d", 0, 0)
    calm.say(calm.standby, "b1", vote, "controller")


def r3(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    others = sorted({*raft.voters} - {raft.id})
    for candidate in others:
        voted = Voted(False, raft.epoch, True, raft.id, "d", -1)
        calm.say(calm.standby, f"@b{candidate}#1", voted, "controller")


def r4(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    calm.sim.quorum.leaders[raft.epoch] = (raft.id, calm.active.name, calm.active.life - 1)
    seen = calm.sim.quorum.seen[calm.active.name]
    seen.led, seen.key = -1, ()
    calm.look(calm.active)


def r5_state(calm: Calm) -> None:
    calm.sim.metadata._hashes[calm.sim.metadata.end] = "another state"
    calm.sim.metadata._seen.clear()
    calm.look(calm.active)


def r5_log(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    calm.sim.quorum.batches[raft.log.end, raft.epoch] = (raft.log.end + 1, 5)
    calm.world.crash(calm.host(1).name if calm.active.name != "b1" else "b2")
    calm.run()
    calm.world.run_until(calm.world.now + 5_000_000)


def r6(calm: Calm) -> None:
    calm.sim.quorum.committed[10**6] = 77
    calm.sim.quorum.committed_in[10**6] = 0
    seen = calm.sim.quorum.seen[calm.active.name]
    seen.led, seen.key = -1, ()
    calm.look(calm.active)


def r7_back(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    raft.hw -= 1
    calm.look(calm.standby)


def r7_majority(calm: Calm) -> None:
    for seen in calm.sim.quorum.seen.values():
        seen.durable = 0
    raft: Any = raft_of(calm.active)
    seen = calm.sim.quorum.seen[calm.active.name]
    seen.hw, calm.sim.quorum.true_hw, seen.key = raft.hw - 1, raft.hw - 1, ()
    calm.look(calm.active)


def r8(calm: Calm) -> None:
    raft: Any = raft_of(calm.standby)
    raft.log.truncate_to(1)
    calm.look(calm.standby)


def q1(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    calm.sim.quorum.sets.changing = True
    raft.log.append(encode_records([VotersChanged({raft.id: raft.voters[raft.id]})]), raft.epoch, 0)
    calm.look(calm.active)


def q3(calm: Calm) -> None:
    calm.sim.quorum.votes.clear()
    seen = calm.sim.quorum.seen[calm.active.name]
    seen.led, seen.key = -1, ()
    calm.look(calm.active)


def q2(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    calm.sim.quorum.sets.changing = True
    raft.epoch_start = raft.hw
    raft.log.append(encode_records([VotersChanged(dict([*raft.voters.items()][1:]))]), raft.epoch, 0)
    calm.look(calm.active)


def q4(calm: Calm) -> None:
    """The log has a new set of voters, which the controller does not count."""
    raft: Any = raft_of(calm.active)
    calm.sim.quorum.sets.changing = True
    raft.log.append(encode_records([VotersChanged(dict([*raft.voters.items()][1:]))]), raft.epoch, 0)
    calm.look(calm.active)


def r9(calm: Calm) -> None:
    """The damage to the logs of its broker does not excuse the controller."""
    calm.sim.budget.spoilt(calm.standby.name)
    raft: Any = raft_of(calm.standby)
    disk = calm.standby.disk
    written = write_snapshot(disk, b"", 2, 1)
    calm.world.run_while(lambda: disk.synced < written, 1_000_000)
    raft.log.start = 1
    checker = next(c for c in calm.sim.oracle.checkers if isinstance(c, SnapshotsChecker))
    checker.handled(calm.world, calm.standby)


def reopened(calm: Calm) -> None:
    """The damage to another log of the host is no excuse."""
    calm.sim.budget.spoilt(calm.follower.name, "other-0/0.log")
    calm.replica(calm.follower).log.end += 1
    calm.sim.oracle.at_rest(calm.world)


def _try_restart(calm: Calm) -> TrialRestartsChecker:
    checker = TrialRestartsChecker(calm.world.random("trials"))
    checker.oracle = calm.sim.oracle
    checker.handled(calm.world, calm.follower)
    return checker


def trial_damaged(calm: Calm) -> None:
    """The checkpoint is flushed before its records."""
    disk, log = cast(MemoryDisk, calm.follower.disk), calm.replica(calm.follower).log
    write_offsets(disk, RECOVERY_POINTS, {key_of(log.directory): log.end + 1})
    disk.restore(disk.snapshot())
    _try_restart(calm)


def trial_short(calm: Calm) -> None:
    log = calm.replica(calm.follower).log
    log.end = log._safe_end = log.end + 1
    _try_restart(calm)


def trial_start(calm: Calm) -> None:
    """A deletion is durable, and the lower start after it is not."""
    disk, log = cast(MemoryDisk, calm.follower.disk), calm.replica(calm.follower).log
    path = f"{log.directory}/{LOG_START}"
    disk.replace(path, encode_start(2))
    disk.restore(disk.snapshot())
    disk.replace(path, encode_start(0))
    checker = _try_restart(calm)
    for _ in range(20):
        checker.restart(calm.follower, [log])


def r10(calm: Calm) -> None:
    calm.say(calm.active, "M", MetadataUpdate("simulated", 1, 1, 0, 10**6), "controller")


def r11(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    raft.epoch_start = 10**6
    calm.sim.metadata._seen.clear()
    calm.look(calm.active)


def r13(calm: Calm) -> None:
    raft: Any = raft_of(calm.active)
    term = (calm.active.name, calm.active.life, raft.epoch)
    calm.world.now += 5_000_000
    checker = next(c for c in calm.sim.oracle.checkers if isinstance(c, CheckQuorumChecker))
    checker._last[term] = calm.world.now
    calm.look(calm.active)


def r15(calm: Calm) -> None:
    number, broker = next(iter(calm.sim.metadata.brokers.items()))
    calm.sim.metadata.brokers[number] = replace(cast(Any, broker), epoch=10**6)
    calm.sim.metadata.end -= 1
    calm.sim.metadata._seen.clear()
    calm.look(calm.active)


def durable(calm: Calm) -> None:
    copy = calm.copy(calm.follower)
    end = copy.mirror.end
    copy.mirror.lines.append(Line(end, end + 50, 0, 1, 1))
    copy.mirror._bases.append(end)
    copy.durable = end + 50
    calm.world.crash(calm.follower.name)
    calm.world.start(calm.follower.name)
    calm.run()


def p1(calm: Calm) -> None:
    end = calm.replica(calm.leader).log.end
    epoch = calm.state.leader_epoch
    calm.sim.copies.history(calm.partition).batches[end, epoch] = (end + 99, 5)
    calm.run()


def p2(calm: Calm) -> None:
    leader, follower = calm.replica(calm.leader), calm.replica(calm.follower)
    end, epoch = max(leader.log.end, follower.log.end), calm.state.leader_epoch
    for replica, host, value in ((leader, calm.leader, b"one"), (follower, calm.follower, b"two")):
        assert replica.log.end == end, "the cluster is between two writes"
        replica.log.append_replica(calm.batch(value, end, epoch))
        calm.look(host)


def p3(calm: Calm) -> None:
    history = calm.sim.copies.history(calm.partition)
    history.ends = dict.fromkeys(history.ends, 5)
    calm.copy(calm.leader).log = None
    calm.look(calm.leader)


def p4(calm: Calm) -> None:
    calm.committed_elsewhere()
    calm.sim.leaders._adopted.clear()
    calm.copy(calm.leader).key = ()
    calm.look(calm.leader)


def p5(calm: Calm) -> None:
    calm.committed_elsewhere()
    calm.copy(calm.follower).log = None
    calm.look(calm.follower)


def pristine(calm: Calm) -> None:
    """The controller claims that no record was ever committed in a partition that has records."""
    calm.sim.metadata.partitions[calm.partition] = replace(calm.state, pristine=True)
    calm.look(calm.leader)
    calm.sim.leaders._candidates(calm.world, calm.partition)


def p6(calm: Calm) -> None:
    leading = calm.replica(calm.leader).role
    leading.isr, leading.min_insync, leading.partition_epoch = (calm.state.leader,), 1, 99
    calm.look(calm.leader)


def p7(calm: Calm) -> None:
    acked = calm.sim.judge.acked[calm.partition]
    first = next(iter(acked))
    acked[first] = acked[first]._replace(crc=1)
    calm.sim.oracle.at_rest(calm.world)


def _acknowledge(calm: Calm, base: int, count: int, crc: int) -> None:
    calm.sim.judge._requests["p1/producer", 1, calm.leader.name, 5] = _Request(-1, {calm.partition: (count, crc)})
    done = ProducedBatch(calm.partition, ErrorCode.NONE, base)
    calm.say(calm.leader, "@p1#1", Produced(5, [done]))


def p8_elsewhere(calm: Calm) -> None:
    line = calm.copy(calm.leader).mirror.lines[0]
    _acknowledge(calm, line.base, line.end - line.base, 12345)


def p8_not_durable(calm: Calm) -> None:
    line = calm.copy(calm.leader).mirror.lines[0]
    calm.copy(calm.follower).durable = 0
    _acknowledge(calm, line.base, line.end - line.base, line.crc)


def p8_too_few(calm: Calm) -> None:
    line = calm.copy(calm.leader).mirror.lines[0]
    calm.replica(calm.leader).role.min_insync = 9
    _acknowledge(calm, line.base, line.end - line.base, line.crc)


def p8_handed_over(calm: Calm) -> None:
    """A follower may acknowledge a batch without a producer id, but only the committed one."""
    line = calm.copy(calm.leader).mirror.lines[0]
    answer = Produced(5, [ProducedBatch(calm.partition, ErrorCode.NONE, line.base)])

    def acknowledge(crc: int) -> None:
        request = _Request(-1, {calm.partition: (line.end - line.base, crc)}, idempotent=False)
        calm.sim.judge._requests["p1/producer", 1, calm.follower.name, 5] = request
        calm.say(calm.follower, "@p1#1", answer)

    try:
        acknowledge(line.crc)
    except Violation as violation:
        raise AssertionError("the committed batch is refused") from violation
    acknowledge(12345)


def p9(calm: Calm) -> None:
    replica = calm.replica(calm.leader)
    replica.hw = replica.log.end + 1
    calm.look(calm.leader)


def p10(calm: Calm) -> None:
    calm.replica(calm.leader).hw -= 1
    calm.look(calm.leader)


def p11(calm: Calm) -> None:
    calm.sim.judge._reported_ends[calm.partition] = [(0, 10**6)]
    calm.sim.judge._latest["p1/producer", 1, calm.leader.name, 5] = (calm.partition,)
    calm.say(calm.leader, "@p1#1", OffsetsFound(5, [FoundOffset(calm.partition, ErrorCode.NONE, 3)]))


def p12(calm: Calm) -> None:
    calm.sim.copies.history(calm.partition).true_hw = -1
    calm.copy(calm.follower).log = None
    calm.look(calm.follower)


def p12_leads(calm: Calm) -> None:
    """The leader is the only in-sync replica, so its records are not committed."""
    begin_to_lead(calm, isr=(calm.state.leader,))
    calm.replica(calm.leader).role.min_insync = 2
    calm.look(calm.leader)


def begin_to_lead(calm: Calm, isr: tuple[int, ...]) -> None:
    """The leader opened its log and started its term in one step, and claims that all records are committed."""
    replica, history = calm.replica(calm.leader), calm.sim.copies.history(calm.partition)
    history.true_hw = replica.hw - 1
    replica.role.isr, replica.role.start = isr, replica.hw
    replica.role.followers.clear()
    calm.copy(calm.leader).log = None


def p13(calm: Calm) -> None:
    calm.replica(calm.follower).log.truncate_to(1)
    calm.look(calm.follower)


def p14_epoch(calm: Calm) -> None:
    replica = calm.replica(calm.follower)
    replica.log.append_replica(calm.batch(b"x", replica.log.end, replica.leader_epoch + 1))
    calm.look(calm.follower)


def p14_end(calm: Calm) -> None:
    calm.replica(calm.follower).log.end += 1
    calm.look(calm.follower)


def p15(calm: Calm) -> None:
    calm.replica(calm.leader).log.epochs.entries.clear()
    calm.run()


def p15_no_entry(calm: Calm) -> None:
    replica = calm.replica(calm.leader)
    calm.copy(calm.leader).leading = None
    replica.role.epoch += 1
    calm.look(calm.leader)


def p16(calm: Calm) -> None:
    calm.sim.leaders.writers[calm.partition, calm.state.leader_epoch] = ("b9", 1)
    calm.run()


def p17(calm: Calm) -> None:
    calm.sim.leaders.fetched.clear()
    calm.copy(calm.leader).hw = 0
    calm.copy(calm.leader).key = ()
    calm.look(calm.leader)


def p17_fresh(calm: Calm) -> None:
    begin_to_lead(calm, isr=calm.state.isr)
    calm.sim.leaders.fetched.clear()
    calm.look(calm.leader)


def counted_for_more(calm: Calm) -> None:
    number = next(member for member in calm.state.isr if member != calm.state.leader)
    calm.replica(calm.leader).leading.followers[number].end = 10**6
    calm.copy(calm.leader).key = ()
    calm.look(calm.leader)


def counted_for_another_log(calm: Calm) -> None:
    """The damaged log is replaced by an empty one, while the leader's term continues."""
    calm.sim.oracle.lossy.add(calm.follower.name)
    replica = calm.replica(calm.follower)
    replica.log = Log.open(MemoryDisk(Random(1)), "orders-0", bytes(16), LogSettings(), None)
    replica.following.hw = 0
    calm.look(calm.follower)


def p18(calm: Calm) -> None:
    calm.sim.leaders.fetched.clear()
    before = replace(calm.state, isr=(calm.state.leader,))
    calm.sim.leaders._joined(before, calm.state)


def p18_proposed(calm: Calm) -> None:
    leading = calm.replica(calm.leader).role
    leading.isr = (calm.state.leader,)
    leading.proposal = IsrChange(calm.partition, leading.epoch, 0, [(calm.state.leader, 1), (9, 9)])
    calm.look(calm.leader)


def p19_shape(calm: Calm) -> None:
    calm.sim.metadata._shape(replace(calm.state, leader=9))


def p19_step(calm: Calm) -> None:
    calm.sim.metadata._step(calm.partition, calm.state, replace(calm.state, isr=(1,)))


def _serve(calm: Calm, records: bytes, hw: int) -> None:
    part = ConsumedPartition(calm.partition, ErrorCode.NONE, hw, 0, Payload(records) if records else None)
    calm.say(calm.leader, "@r1#1", Consumed(5, [part]))


def p20_records(calm: Calm) -> None:
    _serve(calm, bytes(calm.batch(b"x", 10**6, 0)), -1)


def p20_hw(calm: Calm) -> None:
    _serve(calm, b"", 10**6)


def p21(calm: Calm) -> None:
    _serve(calm, bytes(calm.batch(b"never written", 0, 0)), -1)


def p22(calm: Calm) -> None:
    judge = calm.sim.judge
    judge._sequences = dict.fromkeys(judge._sequences, 10**6)
    calm.run()


FORGERIES: dict[str, list[Callable[[Calm], None]]] = {
    "R1": [r1, r1_followed],
    "R2": [r2_back, r2_not_durable],
    "R3": [r3],
    "R4": [r4],
    "R5": [r5_state, r5_log],
    "R6": [r6],
    "R7": [r7_back, r7_majority],
    "R8": [r8],
    "R9": [r9],
    "Q1": [q1],
    "Q2": [q2],
    "Q3": [q3],
    "Q4": [q4],
    "REOPENED": [reopened],
    "TRIAL": [trial_damaged, trial_short, trial_start],
    "R10": [r10],
    "R11": [r11],
    "R13": [r13],
    "R15": [r15],
    "DURABLE": [durable],
    "COUNTED": [counted_for_more, counted_for_another_log],
    "PRISTINE": [pristine],
    "P1": [p1],
    "P2": [p2],
    "P3": [p3],
    "P4": [p4],
    "P5": [p5],
    "P6": [p6],
    "P7": [p7],
    "P8": [p8_elsewhere, p8_not_durable, p8_too_few, p8_handed_over],
    "P9": [p9],
    "P10": [p10],
    "P11": [p11],
    "P12": [p12, p12_leads],
    "P13": [p13],
    "P14": [p14_epoch, p14_end],
    "P15": [p15, p15_no_entry],
    "P16": [p16],
    "P17": [p17, p17_fresh],
    "P18": [p18, p18_proposed],
    "P19": [p19_shape, p19_step],
    "P20": [p20_records, p20_hw],
    "P21": [p21],
    "P22": [p22],
}


@pytest.fixture(scope="module")
def shared() -> Calm:
    return Calm()


@pytest.mark.parametrize(
    ("invariant", "forge"),
    [pytest.param(name, forge, id=forge.__name__) for name, forges in FORGERIES.items() for forge in forges],
)
def test_a_forged_violation_is_found(invariant: str, forge: Callable[[Calm], None], shared: Calm) -> None:
    assert_found(invariant, forge, shared)


def test_a_forgery_that_breaks_nothing_or_something_else_fails_its_test(shared: Calm) -> None:
    with pytest.raises(AssertionError, match=r"^P10 at"):
        assert_found("P1", p10, shared)
    with pytest.raises(AssertionError, match="no violation"):
        assert_found("P10", lambda calm: calm.look(calm.leader), shared)


def test_who_opens_its_log_and_leads_alone_in_one_input_may_have_all_of_it_committed() -> None:
    calm = Calm(shape=replace(SHAPE, replication=1, min_insync=1))
    begin_to_lead(calm, isr=(calm.state.leader,))
    calm.look(calm.leader)
    assert calm.sim.copies.history(calm.partition).true_hw == calm.replica(calm.leader).hw


def test_what_a_leader_commits_and_lets_expire_in_one_input_is_known_to_be_committed() -> None:
    """Found by seed 10173: a larger ISR moved the high watermark, and retention deleted all of these records
    at once.
    """
    calm = Calm(shape=replace(SHAPE, replication=1, min_insync=1))
    replica, history = calm.replica(calm.leader), calm.sim.copies.history(calm.partition)
    end, epoch = replica.log.end, replica.leader_epoch
    replica.log.append(calm.batch(b"not committed yet", end, epoch), epoch, 0)
    calm.look(calm.leader)
    assert history.newest()[0] == history.true_hw <= end
    replica.hw = end + 1
    replica.log.roll()
    replica.log.advance_start(end + 1)
    replica.log.append(calm.batch(b"in the same input", end + 1, epoch), epoch, 0)
    calm.look(calm.leader)
    assert history.newest()[0] == history.true_hw == end + 1
    assert history.committed[end].base == end


def test_what_one_copy_let_expire_another_may_acknowledge_again_if_it_was_committed() -> None:
    """Found by seed 11009: the log of an earlier leader began later than that of the next one, and the producer
    repeated a batch.
    """
    calm = Calm()
    line = calm.copy(calm.leader).mirror.lines[0]
    calm.replica(calm.follower).log.advance_start(line.end + 1)
    calm.look(calm.follower)
    assert calm.copy(calm.follower).mirror.begin > line.end
    _acknowledge(calm, line.base, line.end - line.base, line.crc)
    del calm.sim.copies.history(calm.partition).ends[line.end]
    with pytest.raises(Violation, match="P8"):
        _acknowledge(calm, line.base, line.end - line.base, line.crc)


def test_only_a_follower_whose_process_has_ended_may_have_lost_what_it_reported() -> None:
    """Seed 717938232075898: a leader that was cut off answered after a slow flush, and its follower had lost power."""
    calm = Calm()
    leading = calm.copy(calm.leader).leading
    assert calm.sim.judge._restarted(calm.world, leading) == []
    calm.world.crash(calm.follower.name)
    assert [calm.host(member) for member in calm.sim.judge._restarted(calm.world, leading)] == [calm.follower]


def test_a_copy_is_forgotten_when_it_goes_also_if_the_news_of_that_came_before() -> None:
    calm = Calm()
    broker: Any = calm.follower.node and calm.follower.node.actors["broker"]
    state = broker.image.partitions[calm.partition]
    broker.image.partitions[calm.partition] = replace(state, replicas=(calm.state.leader,))
    calm.look(calm.follower)
    assert (calm.follower.name, calm.partition) in calm.sim.copies.copies
    del broker.replicas[calm.partition]
    calm.look(calm.follower)
    assert (calm.follower.name, calm.partition) not in calm.sim.copies.copies


@pytest.mark.parametrize("just_started", [False, True])
def test_who_dies_while_it_cuts_its_log_has_taken_back_before_what_it_called_durable(just_started) -> None:
    """Found by seed 10141: the truncation was correct and the recovery point low enough, but the checker did not see
    the end of that step. In seed 191692786680422 the process had not yet called anything durable itself.
    """
    calm = Calm()
    log, copy = calm.replica(calm.follower).log, calm.copy(calm.follower)
    calm.world.run_until(calm.world.now + 1_000_000)
    assert copy.durable == log.recovery_point > 5
    if just_started:
        copy.claimed = 0
    log.truncate_to(5)
    calm.world.crash(calm.follower.name)
    calm.follower.disk.replace("recovery-point-offset-checkpoint", b"0\n0\n")
    calm.world.start(calm.follower.name)
    calm.run()
    assert calm.copy(calm.follower).fresh is False
    assert calm.sim.oracle.premises["DURABLE"]


@pytest.mark.parametrize("unfinished", [True, False])
def test_only_an_unfinished_copy_of_a_compacted_log_may_begin_again_when_it_is_opened(unfinished: bool) -> None:
    """Found by seed 1088: the copy had an open transaction, whose marker the leader might have removed."""
    calm = Calm()
    replica, copy = calm.replica(calm.follower), calm.copy(calm.follower)
    replica.log.compact(copy.durable + unfinished)
    replica.log.reset_to(0)
    replica.following.hw, copy.log = 0, None
    with nullcontext() if unfinished else pytest.raises(Violation, match="DURABLE"):
        calm.sim.copies.handled(calm.world, calm.follower)


@pytest.mark.parametrize("files", ["sound", "damaged", "unreadable"])
def test_an_empty_log_replaces_a_damaged_one_only_with_sound_files(files: str) -> None:
    """Found by seed 103190321750664: a bit of the topic id flipped after the broker had read it."""
    calm = Calm()
    host, lossy = calm.follower, calm.sim.oracle.lossy
    copy, replica, disk = calm.copy(host), calm.replica(host), cast(MemoryDisk, host.disk)
    lossy.add(host.name, copy.directory)
    replica.log = Log.open(MemoryDisk(Random(1)), copy.directory, bytes(16), LogSettings(), None)
    if files == "damaged":
        disk.corrupt(f"{copy.directory}/partition.metadata", 30, 7)
    elif files == "unreadable":
        disk.refuse("read", copy.directory)
    calm.sim.copies._follow_repair(calm.world, host, copy, replica)
    assert lossy.is_damaged(host.name, copy.directory) == (files != "sound")


@pytest.mark.parametrize(("loading", "beyond"), [(True, 50), (True, 49), (False, 50)])
def test_only_a_snapshot_that_is_being_loaded_replaces_durable_metadata(loading, beyond, monkeypatch) -> None:
    """Found by seed 627739259831780: the power failed while a controller removed its log."""
    calm = Calm()
    raft, seen = raft_of(calm.standby), calm.sim.quorum.seen[calm.standby.name]
    end = seen.mirror.end
    seen.mirror.lines.append(Line(end, end + 50, 0, 1, 1))
    seen.mirror._bases.append(end)
    seen.durable, seen.mirror.end, seen.log = end + 50, end + 50, None
    calm.standby.disk.replace(path_of(end + beyond, 1), b"")
    monkeypatch.setattr(type(raft), "loading", loading)
    with nullcontext() if loading and beyond == 50 else pytest.raises(Violation, match="DURABLE"):
        calm.sim.quorum._log(calm.standby, raft, raft.log, seen)


def test_trials_pass_on_a_sound_disk_and_leave_it_as_it_is_and_each_loses_other_writes(monkeypatch) -> None:
    calm = Calm()
    disk = cast(MemoryDisk, calm.follower.disk)
    disk.append("unflushed/file", bytes(range(256)) * 100)
    disk.replace("unflushed/other", b"new")
    before = disk.snapshot().files
    checker, copies, copy = _try_restart(calm), [], disk.copy
    monkeypatch.setattr(disk, "copy", lambda random: copies.append(copy(random)) or copies[-1])
    for _ in range(9):
        checker.restart(calm.follower, [calm.replica(calm.follower).log])
    assert calm.sim.oracle.premises["TRIAL"] == 10
    assert disk.snapshot().files == before
    assert len({each.size("unflushed/file") for each in copies}) > 1


def test_a_trial_may_complete_a_deletion_that_a_full_disk_has_interrupted() -> None:
    calm = Calm()
    disk, log = cast(MemoryDisk, calm.follower.disk), calm.replica(calm.follower).log
    disk.full = disk.usage() + len(encode_start(2))
    with pytest.raises(DiskFull, match="epoch"):
        log.advance_start(2)
    disk.restore(disk.snapshot())
    _try_restart(calm)
    assert calm.sim.oracle.premises["TRIAL"] == 1


def test_a_calm_cluster_breaks_no_promise_and_tests_most() -> None:
    calm = Calm()
    calm.run()
    calm.say(calm.leader, "b1", FetchLeadership(1, None))
    held = set(calm.sim.oracle.premises)
    assert {"R1", "R2", "R3", "R4", "R5", "R7", "R10", "R11"} <= held
    assert {"P1", "P9", "P10", "COUNTED"} <= held
    assert {"P2", "P3", "P4", "P5", "P6", "P8", "P11", "P12", "P14", "P15", "P16", "P17", "P20", "P21", "P22"} <= held
