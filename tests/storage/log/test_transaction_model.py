"""Readers get the records of committed transactions and no others, after any change of the log.

Each seed runs random steps on a log and on a model, which is the plain list of everything that was written. After each
step a client reads the log, with the log's own last stable offset and aborts.
"""

from __future__ import annotations

from random import Random
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from barnabas.storage.compaction.compaction import CompactionPlan, CompactionStage, LogCompaction
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.abort_index import ABORTS
from barnabas.storage.log.log import Log
from barnabas.storage.log.producer_state import ProducerStates
from barnabas.storage.log.segment import snapshot_path
from barnabas.storage.verify import compare_replicas, verify_log
from support.compaction import NAME, SMALL, TOPIC_ID, Keeper, batches
from support.logs import ANN, BOB, EVE, end, read_committed, write
from support.seeds import seeds


class Written(NamedTuple):
    pid: int
    key: str | None  # None: a marker
    value: str | bool | None  # of a marker: whether it commits


class Run(Keeper):
    def __init__(self, seed: int) -> None:
        self.random = random = Random(seed)
        compacted, durability = seed % 2 == 0, random.choice(["fsync", "os"])
        super().__init__(
            seed, replace(SMALL, segment_bytes=random.choice([300, 900]), compacted=compacted, durability=durability)
        )
        self.model: list[Written] = []
        self.hw = self.now = self.leader_epoch = 0
        self.epochs = dict.fromkeys((ANN, BOB, EVE), 0)
        self.steps = {self.append: 30, self.mark: 16, self.settle: 8, self.flush: 3, self.truncate: 2, self.crash: 2}
        self.steps |= {self.lose_file: 1, self.copy: 1, self.trim: random.choice([0, 1]), self.compact: 6 * compacted}

    def outcomes(self, end: int) -> tuple[set[int], dict[int, list[int]]]:
        """Return the offsets below `end` that are committed, and those of each open transaction."""
        committed, pending = set(), {}
        for offset, (pid, key, value) in enumerate(self.model[:end]):
            if key is None:
                ended = pending.pop(pid, [])
                committed.update(ended if value else ())
            elif pid < 0:
                committed.add(offset)
            else:
                pending.setdefault(pid, []).append(offset)
        return committed, pending

    # Steps

    def append(self) -> None:
        pid, key = self.random.choice([-1, ANN, ANN, BOB, EVE]), self.random.choice("abcde")
        value = None if self.random.random() < 0.1 else str(self.log.end)
        write(self.log, pid, key, value, epoch=self.epochs.get(pid, 0), leader_epoch=self.leader_epoch)
        self.model.append(Written(pid, key, value))

    def mark(self) -> None:
        pid, commit = self.random.choice([ANN, ANN, BOB, EVE]), self.random.random() < 0.5
        self.epochs[pid] += self.random.random() < 0.3
        end(self.log, pid, commit=commit, epoch=self.epochs[pid], leader_epoch=self.leader_epoch)
        self.model.append(Written(pid, None, commit))

    def settle(self) -> None:
        self.log.synced(self.disk.synced)
        self.log.flush()
        while self.disk.dirty():
            self.flush()
        self.point = self.random.randint(self.point, self.log.recovery_point)
        self.hw = self.random.randint(self.hw, self.log.recovery_point)

    def truncate(self) -> None:
        offset = self.random.randint(self.hw, self.log.end)
        self.point = min(self.point, offset)
        self.log.truncate_to(offset)
        del self.model[offset:]
        self.leader_epoch += 1
        self.settle()

    def crash(self) -> None:
        self.restart(power=self.random.random() < 0.5)
        assert self.log.end >= self.hw
        del self.model[self.log.end :]
        self.leader_epoch += 1

    def lose_file(self) -> None:
        """Lose or cut a file that the log can rebuild. Only the first snapshot knows what was deleted."""
        self.settle()
        paths = [snapshot_path(NAME, offset) for offset in self.log.snapshots if offset > self.log.start]
        path = self.random.choice([f"{NAME}/{ABORTS}", *paths[-2:]])
        if size := self.disk.size(path):
            self.disk.truncate(path, self.random.choice([0, self.random.randrange(size)]))
            self.settle()
            self.crash()

    def trim(self) -> None:
        offset = self.random.randint(self.log.start, self.hw)
        if self.random.random() < 0.5:
            self.log.advance_start(offset)
        self.log.delete_segments_before(offset)

    def compact(self) -> None:
        if self.log.swapping or not self.log.segments:
            return
        self.now += 60
        limit = min(self.log.last_stable(self.hw), self.log.recovery_point)
        plan = CompactionPlan(max(self.log.cleaned, self.log.start), limit, self.now, 100, self.hw, 200, leading=True)
        cleaning = LogCompaction(self.log, plan)
        while not cleaning.over:
            self.step(cleaning)
            if self.random.random() < 0.01:
                self.crash()
                return
        assert not cleaning.corruption
        if cleaning.stage is CompactionStage.DONE:
            self.log.cleaned = cleaning.cleaned_to

    def copy(self) -> None:
        """A follower begins a new log, and must end with the leader's states."""
        leader, disk = self.log, MemoryDisk(Random(0))
        follower = Log.open(disk, NAME, TOPIC_ID, self.options, None)
        sent = leader.producers.before(leader.start, 10).encode(leader.start)
        follower.reset_to(leader.start, leader.purged, ProducerStates.decode(sent)[1])
        for _, data in batches(leader):
            follower.append_replica(data)
        assert follower.producers.states == leader.producers.states
        assert read_committed(follower, leader.end) == self.read(leader.end)
        if follower.segments and follower.bases[0] == leader.bases[0]:
            assert compare_replicas({"leader": self.disk, "follower": disk}, NAME, self.hw) == []

    # Checks

    def read(self, hw: int, offset: int = 0) -> list:
        """Read without letting the log forget the markers above the real high watermark."""
        markers, known = self.log.producers._markers.copy(), self.log.producers._markers_from
        try:
            return read_committed(self.log, hw, offset, self.random.choice([1, 300, 5000]))
        finally:
            self.log.producers._markers, self.log.producers._markers_from = markers, known

    def check(self) -> None:
        log, (committed, pending) = self.log, self.outcomes(len(self.model))
        assert log.end == len(self.model)
        assert [*log.producers.open.items()] == sorted(
            ((pid, offsets[0]) for pid, offsets in pending.items()), key=lambda item: item[1]
        )
        stable = max(log.start, min([self.hw, *(offsets[0] for offsets in self.outcomes(self.hw)[1].values())]))
        unknown = any(offset > self.hw for offset in log.snapshots)
        assert log.last_stable(self.hw) in ((stable, log.start) if unknown else (stable,))

        first = self.random.randint(log.start, log.end)
        limit = max(log.start, min([log.end, *(offsets[0] for offsets in pending.values())]))
        expected = sorted(offset for offset in committed if first <= offset < limit)
        found = [record.offset for record in self.read(log.end, first)]
        if not log.compacted:
            assert found == expected
            return
        assert set(found) <= set(expected)
        last = {self.model[offset].key: offset for offset in expected}
        assert {offset for offset in last.values() if self.model[offset].value is not None} <= set(found)


def run(seed: int) -> Run:
    one = Run(seed)
    for _ in range(300):
        [step] = one.random.choices([*one.steps], [*one.steps.values()])
        step()
        one.check()
    one.log.close_clean()
    one.settle()
    assert all("producer snapshot" in finding.sentence for finding in verify_log(one.disk, NAME))  # by `lose_file`
    return one


@pytest.mark.parametrize("seed", seeds(4, 50, long=True))
def test_readers_get_what_the_model_has_committed(seed: int) -> None:
    run(seed)
