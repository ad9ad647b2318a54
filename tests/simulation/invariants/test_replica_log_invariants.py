"""Checks of a single replica's log; see `simulation.invariants`."""

from __future__ import annotations

from contextlib import nullcontext
from random import Random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from barnabas.actors.messages.envelope import Partition
from barnabas.actors.quorum.raft import Raft
from barnabas.simulation.convergence import Convergence
from barnabas.simulation.invariants.metadata import MetadataChecker
from barnabas.simulation.invariants.quorum import QuorumChecker
from barnabas.simulation.invariants.replica_logs import ReplicaLog, ReplicaLogsChecker
from barnabas.simulation.log_mirror import Line, LogMirror
from barnabas.simulation.oracle import Oracle, Violation
from barnabas.simulation.run import measured
from barnabas.simulation.scenarios.replication import ScenarioStage
from barnabas.simulation.state_views import raft_of, replicas_of
from barnabas.simulation.uncompacted_log import UncompactedLog
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import RawRecord, encode_batch


def begun_in_a_hole(first: int) -> tuple[ReplicaLogsChecker, ReplicaLog, Log]:
    """Return a replica that began at offset 295, where epoch 7 was compacted away up to `first`, and the checker's
    record of it.
    """
    log = Log.open(MemoryDisk(Random(1)), "table-0", bytes(16), LogSettings(compacted=True), None)
    log.reset_to(295)
    record: RawRecord = (b"k", b"v", (), 1, -1)
    log.append_replica(encode_batch([record], base_offset=first, leader_epoch=10))
    gone = [Line(base, base + 2, 7, base, base, (2, 0), base) for base in range(295, 313, 2)]
    copy = ReplicaLog("b1", Partition("topic", 0), LogMirror({}), fresh=False)
    copy.added = copy.mirror.update(UncompactedLog(log, gone)).added
    checker = ReplicaLogsChecker(MetadataChecker(QuorumChecker()))
    Oracle([checker])
    return checker, copy, log


def test_an_epoch_that_a_copy_has_nothing_of_may_be_missing_in_its_cache() -> None:
    checker, copy, log = begun_in_a_hole(313)
    assert [line.epoch for line in copy.mirror.lines] == [7] * 9 + [10]
    checker._epochs(copy, log, whole=False)


def test_an_epoch_that_a_copy_has_something_of_may_not() -> None:
    checker, copy, log = begun_in_a_hole(313)
    log.epochs.entries.clear()
    with pytest.raises(Violation, match="P15"):
        checker._epochs(copy, log, whole=False)


def test_a_tail_that_came_back_is_not_taken_for_holes() -> None:
    """Found by seed 127: a power failure undid a truncation. The old records are there again, where other replicas have
    committed different ones.
    """
    log = Log.open(MemoryDisk(Random(1)), "groups-0", bytes(16), LogSettings(compacted=True), None)
    record: RawRecord = (b"k", b"v", (), 1, -1)
    for base in range(4):
        log.append_replica(encode_batch([record], base_offset=base, leader_epoch=8))
    committed = [Line(base, base + 1, 8 if base < 2 else 9, base, base, (2, 0), base) for base in range(4)]
    found = [(header.base_offset, header.leader_epoch) for header in UncompactedLog(log, committed).batches_from(0)]
    assert found == [(0, 8), (1, 8), (2, 8), (3, 8)]


def test_a_log_that_keeps_only_the_batch_around_its_start_is_cut_at_the_end_of_this_batch() -> None:
    """Found by seed 491110750397231: the mirror said that the log was cut at its start, below the durable offset."""
    log = Log.open(MemoryDisk(Random(1)), "expiring-0", bytes(16), LogSettings(), None)
    record: RawRecord = (b"k", b"v", (), 1, -1)
    for base in (0, 3):
        log.append_replica(encode_batch([record] * 3, base_offset=base, leader_epoch=0))
    mirror = LogMirror({})
    mirror.update(SimpleNamespace(start=0, end=6, batches_from=log.batches_from))
    mirror.update(SimpleNamespace(start=2, end=6, batches_from=log.batches_from))
    log.truncate_to(3)
    assert mirror.update(SimpleNamespace(start=2, end=3, batches_from=log.batches_from)).cut == 3


def test_a_voter_that_died_while_it_cut_its_log_had_taken_back_what_it_called_durable() -> None:
    """Found by seed 283: the truncation was done, but a read failed before the end of the step."""
    stage = ScenarioStage()
    stage.open()
    voter = next(name for name in stage.controllers if name != stage.active)
    raft = raft_of(stage.world.hosts[voter])
    assert isinstance(raft, Raft)
    assert raft.log is not None
    base = [header.base_offset for header in raft.log.batches_from(raft.log.start)][-1]
    stage.until(lambda: raft.log is not None and raft.log.recovery_point > base)
    raft._records.recovery_point.lower_to(0, stage.disk(voter))
    raft.log.truncate_to(base)
    stage.world.crash(voter)
    stage.world.start(voter)

    def body() -> list[str]:
        stage.wait(1)
        return stage.settle()

    report = measured(stage, body)
    assert report.violations == []
    assert report.premises["DURABLE"] > 0


def test_a_leader_that_died_in_the_input_in_which_it_committed_has_committed() -> None:
    """Its next process may load a snapshot up to there, and must not look like a follower that commits by itself."""
    stage = ScenarioStage()
    stage.open()
    quorum, leader = stage.quorum, stage.active
    committed, seen = quorum.true_hw, quorum.seen[leader]
    quorum.true_hw = seen.hw = [end for end in quorum.committed if end < committed][-1]  # as if it had not looked
    stage.world.crash(leader)
    stage.world.start(leader)
    stage.oracle.look(stage.world, stage.world.hosts[leader])
    assert quorum.true_hw == committed


def test_a_half_truncated_log_is_no_violation_once_its_broker_knows_of_the_damage() -> None:
    stage = ScenarioStage()
    stage.open()
    host = stage.world.hosts[stage.others(stage.leader)[0]]
    replica = replicas_of(host)[stage.partition]
    stage.oracle.lossy.add(host.name)
    replica.log.end += 1
    with pytest.raises(Violation, match="P14"):
        stage.copies.handled(stage.world, host)
    replica.log.end += 1
    replica.damaged = "expected a batch"
    stage.copies.handled(stage.world, host)
    assert stage.copy(host.name).blind


@pytest.mark.long
@pytest.mark.parametrize(("lossy", "in_isr"), [(True, False), (True, True), (False, False)])
def test_other_committed_records_are_excused_only_on_a_damaged_disk_outside_the_isr(lossy, in_isr) -> None:
    stage = ScenarioStage()
    stage.open()
    stage.wait(1)
    host = stage.world.hosts[stage.others(stage.leader)[0]]
    if lossy:
        stage.oracle.lossy.add(host.name)
    if not in_isr:
        partitions = stage.metadata.partitions
        partitions[stage.partition] = replace(partitions[stage.partition], isr=(int(stage.leader[1:]),))
    history = stage.copies.history(stage.partition)
    history.ends = dict.fromkeys(history.ends, 5)
    stage.copy(host.name).log = None  # as after a start
    with nullcontext() if lossy and not in_isr else pytest.raises(Violation, match="P3"):
        stage.copies.handled(stage.world, host)


def test_a_log_is_comparable_again_when_its_unreadable_part_has_been_deleted() -> None:
    stage = ScenarioStage()
    stage.open()
    stage.wait(1)
    host, copy = stage.world.hosts[stage.leader], stage.copy(stage.leader)
    lines = copy.mirror.lines
    copy.mirror, copy.blind = LogMirror(copy.mirror.anchors), True
    replicas_of(host)[stage.partition].log.advance_start(lines[2].base)
    stage.copies.handled(stage.world, host)
    assert copy.mirror.lines == lines[2:]


def test_followers_have_caught_up_while_their_high_watermark_follows_one_write_behind() -> None:
    stage = ScenarioStage()
    stage.open()
    leader, followers = stage.copy(stage.leader), [stage.copy(name) for name in stage.others(stage.leader)]
    stage.until(lambda: 0 < min(copy.hw for copy in followers) < leader.hw)
    well = Convergence(stage)
    assert not well.replicated()
    assert well.caught_up({stage.partition: min(copy.hw for copy in followers)})
    assert not well.caught_up({stage.partition: leader.hw})


def test_a_log_start_that_moves_twice_inside_one_batch_keeps_its_anchor() -> None:
    log, mirror = Log.open(MemoryDisk(Random(1)), "t-0", bytes(16), LogSettings(), None), LogMirror({})
    for _ in range(3):
        log.append(bytearray(encode_batch([(None, b"v", (), 1, -1)] * 5)), 0, 1)
    first, second, _ = mirror.update(log).added
    for start in (6, 7):
        mirror.update(SimpleNamespace(start=start, end=log.end, batches_from=log.batches_from))
        assert (mirror.anchors[start], mirror.begin, mirror.anchors[10]) == (first.chain, 10, second.chain)


def test_a_log_is_comparable_when_it_comes_back_with_a_start_that_no_check_has_seen() -> None:
    """The start moved twice in one input, and a power failure undid the second move."""
    stage = ScenarioStage()
    stage.open()
    stage.wait(1)
    host, copy = stage.world.hosts[stage.leader], stage.copy(stage.leader)
    log, lines = replicas_of(host)[stage.partition].log, list(copy.mirror.lines)
    copy.mirror.update(SimpleNamespace(start=lines[4].base, end=log.end, batches_from=log.batches_from))
    log.advance_start(lines[2].base)
    stage.copies.handled(stage.world, host)
    assert copy.mirror.lines == lines[2:]
