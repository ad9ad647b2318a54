"""Checks the log of each replica, and compares the replicas of a partition.

P1       Two batches with the same offset and leader epoch are equal.
P2       If two logs have the same batch, all batches before it are equal too.
P3       All replicas have the same records below their high watermarks. A replica that starts with a damaged log and
         outside the ISR is compared only when its high watermark rises: the disk may have lost a truncation.
P9       The log start offset is at most the high watermark, and the high watermark is at most the end of the log.
P10      A leader's high watermark never decreases within its epoch.
P12      The high watermark that a replica has after a restart is not above the real one.
P13      A replica in the ISR or ELR never truncates committed records.
P14      The batches of a log are consecutive.
P15      The epoch cache matches the log.
DURABLE  After a power failure, a replica still has all records that it reported as flushed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import cast

import msgspec

from ...actors.messages.envelope import Partition
from ...storage.disk.interface import StorageError
from ...storage.log.leader_epochs import EpochEntry
from ...storage.log.log import CorruptLog, Log
from ...storage.log.recovery import RecoverLog
from ..log_mirror import Line, LogMirror, LogView
from ..oracle import Checker
from ..state_views import EpochLogView, LeadingView, ReplicaView, broker_epoch_of, images_of, leading_of, replicas_of
from ..uncompacted_log import UncompactedLog
from ..world import Host, World
from .metadata import MetadataChecker


class ReplicaLog(msgspec.Struct, eq=False):
    """The state of one replica at the last check."""

    host: str
    partition: Partition
    mirror: LogMirror
    directory: str = ""
    life: int = 0  # which of the host's successive processes it was
    key: tuple[int, ...] = ()  # a summary of the state, to skip the check if nothing has changed
    hw: int = 0
    # the highest offset that the broker reported as flushed in the current log, even if the topic does not need flushes
    durable: int = 0
    claimed: int = 0  # the offset that the broker reported as flushed after the last input
    leader_epoch: int = -1
    log: EpochLogView | None = None
    replica: ReplicaView | None = None  # None once the broker has closed it
    leading: LeadingView | None = None
    moved: tuple[int, int] = (0, 0)  # the high watermark before and after the last input
    added: tuple[Line, ...] = ()  # the batches that the last input added
    fresh: bool = True  # the last input opened this log
    # for a compacted log: the log, and a view of it without compaction
    logical: tuple[EpochLogView, UncompactedLog] | None = None
    blind: bool = False  # the disk was damaged, so the checkers cannot read the log


class History(msgspec.Struct):
    """The committed records of a partition, and all batches that were ever seen in it."""

    anchors: dict[int, int]  # by offset: the hash chain of all batches below it, for logs that begin there
    batches: dict[tuple[int, int], tuple[int, int]]  # base offset and epoch of a batch -> its end and chain
    committed: dict[int, Line]  # base offset -> committed batch, in order
    ends: dict[int, int]  # the end of a committed batch -> its chain
    order: list[Line]  # the committed batches in order
    true_hw: int = 0

    def anchor_at(self, start: int) -> None:
        """Let a log begin at `start` although its mirror has not seen the deleted batches. They were committed, so the
        last of them is the one with the newest epoch that any replica had.
        """
        below = [(epoch, chain) for (_, epoch), (end, chain) in self.batches.items() if end == start]
        if below:
            self.anchors.setdefault(start, max(below)[1])

    def commit(self, line: Line) -> None:
        self.ends[line.end] = line.chain
        self.committed[line.base] = line
        self.order.append(line)

    def newest(self) -> tuple[int, int]:
        """Return the end of the committed records, and the chain at this offset."""
        if not self.ends:
            return 0, 0
        end = next(reversed(self.ends))
        return end, self.ends[end]


def _was_being_cut(copy: ReplicaLog, old: Log) -> bool:
    """Whether a process died in a truncation. It had already lowered the offset that it reports as flushed, or, if that
    was still low after a start, had begun to remove segments.
    """
    return old.recovery_point < copy.claimed or any(last.end < copy.mirror.end for last in old.segments[-1:])


def _is_sound(host: Host, copy: ReplicaLog) -> bool:
    """A broker may also open the files of an empty log that were damaged after it had read them."""
    try:
        found = RecoverLog(copy.directory).run(host.disk)
    except StorageError:  # a fault refuses reads in this directory
        return False
    return found.corrupt is None and found.topic_id == copy.partition.topic


class ReplicaLogsChecker(Checker):
    """Checks all replicas. `changed` has the replicas that the last input changed."""

    looks_at = frozenset(("broker",))

    def __init__(self, metadata: MetadataChecker) -> None:
        self.metadata = metadata
        self.copies: dict[tuple[str, Partition], ReplicaLog] = {}
        self._at: dict[str, dict[Partition, ReplicaLog]] = {}  # the same replicas, by host
        self.histories: dict[Partition, History] = {}
        self.changed: list[ReplicaLog] = []
        self.closed: dict[Partition, ReplicaView] = {}  # leaders that the last input closed after they had committed
        # by host: the start of its process, the end of its metadata, and the number of its replicas
        self._images: dict[str, tuple[int, int, int]] = {}

    def history(self, partition: Partition) -> History:
        """Return the history of a partition."""
        found = self.histories.get(partition)
        if found is None:
            found = self.histories[partition] = History({}, {}, {}, {}, [])
        return found

    def member(self, number: int, partition: Partition) -> ReplicaLog | None:
        """Return the replica on a broker, or None if the checkers have never seen it."""
        broker = self.metadata.brokers.get(number)
        return self.copies.get((broker.endpoint, partition)) if broker is not None else None

    def lossy(self, copy: ReplicaLog) -> bool:
        """Return whether a fault may have taken flushed data from this replica."""
        return self.oracle.lossy.covers(copy.host, copy.directory)

    def judged(self, host: Host, number: int, copy: ReplicaLog) -> bool:
        """Return whether the host runs the registered process of this broker, and its log is undamaged. Other replicas
        may lack records.
        """
        return self._is_registered(host, number) and not self.lossy(copy)

    def _is_registered(self, host: Host, number: int) -> bool:
        broker = self.metadata.brokers.get(number)
        return broker is not None and broker.endpoint == host.name and broker_epoch_of(host) == broker.epoch

    def passed(self) -> None:
        self.changed, self.closed = [], {}

    def handled(self, world: World, host: Host) -> None:
        self.changed, self.closed = [], {}
        open_here = replicas_of(host)
        self._forget_removed(host, open_here)
        here = self._at.setdefault(host.name, {})
        life = host.life
        for partition in sorted(here.keys() - open_here.keys()):
            self._closed(here[partition], life)
        for partition, replica in open_here.items():
            copy = here.get(partition)
            if copy is None:
                copy = ReplicaLog(
                    host.name, partition, LogMirror(self.history(partition).anchors), replica.log.directory
                )
                here[partition] = self.copies[host.name, partition] = copy
            copy.replica, log, leading = replica, replica.log, leading_of(replica)
            key: tuple[int, ...] = (life, log.start, log.end, log.recovery_point, replica.hw, replica.leader_epoch)
            if leading is not None:
                key += (leading.epoch, leading.partition_epoch, len(leading.maximal_isr))
            if self.lossy(copy):
                self._follow_repair(world, host, copy, replica)
            if key == copy.key and log is copy.log and leading is copy.leading:
                continue
            copy.key = key
            if replica.damaged and self.lossy(copy):
                copy.blind = True  # the broker has given the log up, perhaps in the middle of a truncation
                continue
            try:
                self._look(host, copy, replica, leading)
            except (CorruptLog, StorageError):
                if not self.lossy(copy):
                    raise
                copy.blind = True  # the disk was damaged on purpose; the log is unreadable until the broker repairs it
                continue
            copy.blind = False
            self.changed.append(copy)

    def _follow_repair(self, world: World, host: Host, copy: ReplicaLog, replica: ReplicaView) -> None:
        """The excuse of a log ends when it is in sync again, but not before the checker has seen what it has lost."""
        state = self.metadata.partitions.get(copy.partition)
        if replica.log is not copy.log or host.life != copy.life:
            empty = replica.log.end == 0 and _is_sound(host, copy)
            self.oracle.lossy.opened(host.name, copy.directory, world.now, empty=empty)
        elif state is not None and not copy.blind and any(self._is_registered(host, number) for number in state.isr):
            self.oracle.lossy.in_sync(host.name, copy.directory)

    def _closed(self, copy: ReplicaLog, life: int) -> None:
        """A leader may append and commit records, and then go offline in the same input because its disk fails."""
        replica, copy.replica = copy.replica, None
        if replica is not None and copy.leading is not None and copy.life == life and replica.hw > copy.hw:
            self.closed[copy.partition] = replica
            if not copy.blind:
                history = self.history(copy.partition)
                gone: tuple[Line, ...] = ()
                copy.moved, copy.hw, copy.fresh = (copy.hw, replica.hw), replica.hw, False
                if replica.hw > copy.mirror.end:
                    changed = copy.mirror.update(self._logical(copy, replica.log, history))
                    copy.added, gone = changed.added, changed.gone
                    self._grown(copy, replica, history)
                    self.changed.append(copy)
                self._committed(copy, history, gone)

    def _forget_removed(self, host: Host, open_here: Mapping[Partition, ReplicaView]) -> None:
        """Forget the replicas that a broker has deleted. If the partition returns to this broker later, the log may
        start again.
        """
        image = next((image for actor, image in images_of(host) if actor == "broker"), None)
        if image is None:
            return
        # the broker deletes a log some time after the metadata has changed
        key = (host.life, image.end, len(open_here))
        if self._images.get(host.name) == key:
            return
        self._images[host.name] = key
        number = next((n for n, broker in image.brokers.items() if broker.endpoint == host.name), -1)
        for partition, state in image.partitions.items():
            if number not in state.replicas and partition not in open_here:
                self.copies.pop((host.name, partition), None)
                self._at.get(host.name, {}).pop(partition, None)

    def seen(self, partition: Partition) -> bool:
        """Return whether the checkers can read all replicas. If one is unreadable and leads, it may commit records that
        the checkers do not know.
        """
        return not any(copy.blind for (_, of), copy in self.copies.items() if of == partition)

    def _look(self, host: Host, copy: ReplicaLog, replica: ReplicaView, leading: LeadingView | None) -> None:
        log, history = replica.log, self.history(copy.partition)
        copy.fresh = log is not copy.log or host.life != copy.life
        if copy.fresh and copy.log is not None and _was_being_cut(copy, cast("Log", copy.log)):
            copy.durable = min(copy.durable, copy.log.recovery_point)
        if copy.fresh and log.resetting and log.purged > copy.durable:
            copy.durable = 0  # in one input, the broker has opened an unfinished copy and begun it again (`tombstones`)
        if copy.fresh and copy.durable and not self.lossy(copy):
            self.premise("DURABLE")
        if copy.blind and log.start > copy.mirror.end:
            history.anchor_at(log.start)
            self._committed_unseen(copy.partition, log.start, history)
        elif log.start < copy.mirror.start:
            history.anchor_at(log.start)  # the disk may have kept a start that the log had only within one input
        changed = copy.mirror.update(self._logical(copy, log, history))
        copy.added = changed.added
        if changed.cut is not None:
            self._cut(host, copy, changed.cut, changed.removed, history)
        if copy.fresh:
            copy.log, copy.life = log, host.life
            copy.hw = self._read_back(copy, replica, leading, history)
        copy.durable, copy.claimed = max(copy.durable, log.recovery_point), log.recovery_point
        if copy.added:
            self._grown(copy, replica, history)
        if changed.cut is not None or copy.fresh or copy.added:
            self._epochs(copy, log, whole=changed.cut is not None or copy.fresh)
        if leading is not None and leading is not copy.leading and log.epochs.latest != leading.epoch:
            what = f"{_at(copy)} leads epoch {leading.epoch}"
            self.violated("P15", f"{what}, but the newest in its cache is {log.epochs.latest}")
        if copy.mirror.end != log.end:
            self.violated("P14", f"{_at(copy)} says that it ends at {log.end}, its batches end at {copy.mirror.end}")
        self.premise("P9")
        if not log.start <= replica.hw <= log.end:
            self.violated("P9", f"{_at(copy)}: start {log.start}, high watermark {replica.hw}, end {log.end}")
        if leading is not None and copy.leading is leading:
            self.premise("P10")
            if replica.hw < copy.hw:
                what = f"{_at(copy)} leads and moved its high watermark back"
                self.violated("P10", f"{what} from {copy.hw} to {replica.hw}")
        copy.moved = (copy.hw, replica.hw)
        copy.leading, copy.leader_epoch, copy.hw = leading, replica.leader_epoch, replica.hw
        if (copy.moved[1] > copy.moved[0] or copy.fresh) and not self._excused(host, copy):
            whole = leading is not None and not (copy.fresh and self.lossy(copy))
            self._committed(copy, history, changed.gone if whole else ())

    def _committed_unseen(self, partition: Partition, start: int, history: History) -> None:
        """An unreadable leader has committed and deleted the records below `start`. Learn them from a follower."""
        for (_, of), other in self.copies.items():
            if of == partition and other.mirror.chain_below(start) == history.anchors.get(start, -1):
                for line in other.mirror.lines:
                    if history.newest()[0] < line.end <= start:
                        history.commit(line)

    def _excused(self, host: Host, copy: ReplicaLog) -> bool:
        """Return whether this log was just read from a damaged disk, by a broker outside the ISR."""
        state = self.metadata.partitions.get(copy.partition)
        if not copy.fresh or not self.lossy(copy) or copy.leading is not None or state is None:
            return False
        return all(self.metadata.brokers[number].endpoint != host.name for number in state.isr)

    def _read_back(self, copy: ReplicaLog, replica: ReplicaView, leading: LeadingView | None, history: History) -> int:
        """P12: Return the high watermark with which a replica started, and check that it is not above the real one.

        A broker opens a log when the replica gets its role. So a replica may be opened and become the leader in one
        input, and its high watermark may already have moved. Becoming the leader does not move the high watermark by
        itself. But the high watermark is the smallest log end in the maximal ISR, provided that the ISR has
        min.insync.replicas members. If the new leader is alone in the maximal ISR, its high watermark moves to the end
        of its log at once. This is correct: only this replica can be elected next (P5), so its records cannot get lost.
        P17 checks that other members of the maximal ISR have reached the high watermark too.
        """
        self.premise("P12")
        if replica.hw <= history.true_hw or not self.seen(copy.partition):
            return replica.hw
        if leading is None or len(leading.isr) < leading.min_insync:
            self.violated("P12", f"{_at(copy)} starts with high watermark {replica.hw}, truth {history.true_hw}")
        return history.true_hw

    def _logical(self, copy: ReplicaLog, log: EpochLogView, history: History) -> LogView:
        """Return the log itself or, if it is compacted, a view of it without compaction."""
        if not log.compacted:
            return log
        if copy.logical is None or copy.logical[0] is not log:
            copy.logical = (log, UncompactedLog(log, history.order))
        return copy.logical[1]

    def _cut(self, host: Host, copy: ReplicaLog, cut: int, removed: tuple[Line, ...], history: History) -> None:
        if copy.fresh and cut < copy.durable and not self.lossy(copy):
            self.violated("DURABLE", f"{_at(copy)} had {copy.durable} durable, and came back with its log cut to {cut}")
        copy.durable = min(copy.durable, cut)
        if copy.fresh:
            return
        state = self.metadata.partitions.get(copy.partition)
        lost = [line for line in removed if history.ends.get(line.end) == line.chain]
        self.premise("P13")
        if not lost or state is None:
            return
        for number in sorted({*state.isr, *state.elr}):
            if self.judged(host, number, copy):
                self.violated("P13", f"{_at(copy)} is in {state} and cut its log to {cut}, below {history.true_hw}")

    def _grown(self, copy: ReplicaLog, replica: ReplicaView, history: History) -> None:
        lines = copy.mirror.lines
        before = lines[-len(copy.added) - 1] if len(lines) > len(copy.added) else None
        expected = before.end if before is not None else copy.mirror.begin
        epoch = before.epoch if before is not None else -1
        for line in copy.added:
            self.premise("P14")
            if line.base != expected or line.epoch < epoch:
                what = f"{_at(copy)} has a batch at {line.base} in epoch {line.epoch}"
                self.violated("P14", f"{what} after one that ends at {expected} in epoch {epoch}")
            expected, epoch = line.end, line.epoch
            self.premise("P2")
            known = history.batches.get((line.base, line.epoch))
            if known is None:
                history.batches[line.base, line.epoch] = (line.end, line.chain)
                continue
            self.premise("P1")
            if known != (line.end, line.chain):
                invariant = "P1" if known[0] != line.end else "P2"
                self.violated(invariant, f"{_at(copy)} has another log up to {line.end} in epoch {line.epoch}")
        if epoch > replica.leader_epoch and not copy.fresh:
            self.violated("P14", f"{_at(copy)} has a batch of epoch {epoch}, it is in epoch {replica.leader_epoch}")

    def _epochs(self, copy: ReplicaLog, log: EpochLogView, *, whole: bool) -> None:
        self.premise("P15")
        entries = log.epochs.entries
        if entries and entries[-1].start >= log.end:
            if entries[-1].start > log.end:
                self.violated("P15", f"{_at(copy)} ends at {log.end}, its epoch cache with {entries[-1]}")
            entries = entries[:-1]  # the current epoch, which has no record yet
        if whole:
            expected: list[EpochEntry] = []
            for line in copy.mirror.lines:
                if not expected or line.epoch != expected[-1].epoch:
                    expected.append(EpochEntry(line.epoch, line.base))
            if expected != entries and log.start == 0:
                self.violated("P15", f"{_at(copy)} has epochs {entries[-5:]}, its log says {expected[-5:]}")
            return
        for line in copy.mirror.lines[-len(copy.added) - 1 :]:  # include the last batch before the new ones
            found = log.epochs.epoch_at(line.base)
            if found != line.epoch and not _before_all(log, line):
                self.violated("P15", f"{_at(copy)}: the cache says epoch {found} at {line.base}, the log {line.epoch}")

    def _committed(self, copy: ReplicaLog, history: History, gone: tuple[Line, ...]) -> None:
        """P3: Compare the records below the new high watermark with those that other replicas have committed.

        A leader may commit records and delete them in the same input: a grown ISR moves the high watermark, and then
        retention deletes old segments. `gone` has the batches that were in the log before this input and are deleted
        now. They count as committed too, because a leader never truncates its log, and retention only deletes committed
        records.
        """
        known, hw = copy.moved
        lines = [*gone, *copy.mirror.lines] if gone else copy.mirror.lines
        index = len(lines)
        while index and lines[index - 1].end > (0 if copy.fresh else known):
            index -= 1
        for line in lines[index:]:
            if line.end > hw:
                break
            self.premise("P3")
            other = history.ends.get(line.end)
            if other is not None and other != line.chain:
                self.violated("P3", f"{_at(copy)} has other committed records up to {line.end} than others")
            if other is None:
                if line.end <= history.true_hw:
                    self.violated("P3", f"{_at(copy)} has a committed batch end at {line.end}, where others have none")
                if copy.leading is None and self.seen(copy.partition):
                    what = f"{_at(copy)} follows and has {hw} committed"
                    self.violated("P3", f"{what}, but no leader has more than {history.true_hw}")
                history.commit(line)
        history.true_hw = max(history.true_hw, hw)


def _at(copy: ReplicaLog) -> str:
    return f"{copy.host} ({copy.partition.topic[:6]}-{copy.partition.index})"


def _before_all(log: EpochLogView, line: Line) -> bool:
    """Return whether the log begins after this batch, because compaction had removed the batch before the follower
    copied the log.

    If records are missing at the beginning of a log, `Log._epochs_with` assumes that the first remaining epoch begins
    with the log.
    """
    first = next(iter(log.batches_from(log.start)), None)
    return first is not None and line.end <= first.base_offset
