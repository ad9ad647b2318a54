"""Makes one backup of a running cluster. No broker holds anything for it, so a dead backup harms nobody.

The *cut* is an offset in each partition. They cannot be read at one instant, so the order matters:

1. The starts and last stable offsets of all logs, and the ends of `__consumer_offsets`. Plain commits count up to here,
   so the backup has all that a consumer has read or written before its commit.
2. The ends of `__transaction_state`. A transaction counts as committed if its decision lies before them.
3. When these transactions have all their markers: the ends of the topics, and of `__consumer_offsets` again.
4. The end of `_schemas`, so that each record has its schema. And the ends of `__transaction_state` again: the
   transactions that were decided since step 2 are *undone*. A restore turns their commit markers into aborts.
5. The metadata, which proves that no replaced leader has answered.

Then the copier reads up to the cut. It cuts again, and reads only the rest, if the cut has become useless:

- A leader or a topic has changed during these steps.
- A log has lost records that the copy needed.
- The cleaner may have passed step 1, and removed a value for a newer one that the backup will not have.
- A transaction builds on an undone one. The coordinators answer at slightly different times in step 2.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property, partial
from itertools import count
from typing import NamedTuple

from msgspec.structs import replace

from ...actors.clients.courier import Exchange
from ...actors.groups.records import OffsetKey, OffsetValue
from ...actors.messages.consume import ConsumedPartition
from ...actors.messages.envelope import Partition, TopicId
from ...actors.metadata.broker_configs import ALL_BROKERS
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.internal_topics import INTERNAL_TOPICS, TRANSACTIONS
from ...storage.records.batch import parse_header
from .copies import Copy, GroupsCopy, SaveChunk, TopicCopy, TransactionId, TransactionsCopy
from .manifest import BackupError, Manifest, SavedLog, SavedOffset, SavedTopic
from .source import PAUSE_MS, Again, Source, Steps, T

SCHEMAS = "_schemas"
MAX_CUTS = 30  # a backup that is slower than retention or the cleaner would never end
LEADERS_AT_ONCE, PARTITIONS_AT_ONCE = 4, 100  # the first limits the memory, the second the turn of a broker

Ends = dict[Partition, int]


class Plan(NamedTuple):
    """The settings of one backup."""

    number: int
    topics: Sequence[str]  # empty: all
    secure: bool
    chunk_bytes: int
    patience_ms: int  # how long the backup may go without progress


class Cut(NamedTuple):
    time: int
    image: MetadataImage
    before: dict[Partition, ConsumedPartition]  # step 1
    decided: Ends  # step 2
    ends: Ends


class Copier:
    """`bases` has earlier backups whose chunks exist. `clock` is monotonic and `wall` is the date, both in ms."""

    def __init__(
        self,
        source: Source,
        plan: Plan,
        bases: Iterable[Manifest],
        save: SaveChunk,
        clock: Callable[[], int],
        wall: Callable[[], int],
    ) -> None:
        self._source, self._plan, self._bases, self._save = source, plan, list(bases), save
        self._clock, self._wall = clock, wall
        self._copies: dict[Partition, Copy] = {}
        self._progress_at = clock()
        self.cuts = 0

    def run(self) -> Steps[Manifest]:
        """Return the manifest. Its chunks were given to `save`. Raises BackupError."""
        yield from self._persist(self._source.refresh, refresh=False)
        while self.cuts < MAX_CUTS:
            cut = yield from self._persist(self._cut)
            self.cuts += 1
            self._progress_at = self._clock()
            internal = {partition: cut.ends[partition] for partition in self._internal()}
            for ends in (internal, cut.ends):  # in this order, because their cleaners come soonest
                yield from self._persist(partial(self._copy, ends))
            undone = self._undone(cut)
            offsets = self._offsets(undone)
            spoiled = [
                at for at, copy in self._copies.items() if copy.spoiled or at not in self._source.image.partitions
            ]
            if not spoiled and offsets is not None:
                return self._manifest(cut, offsets, undone)
        reason = f"{cut.image.name(spoiled[0])} lost records" if spoiled else "transactions followed each other"
        raise BackupError(f"{reason} faster than the backup could copy them, {MAX_CUTS} times: give it a higher rate.")

    def progress(self) -> Manifest:
        """Return the chunks so far, for a later backup. This is nothing to restore."""
        return self._describe(self._source.image, self._wall(), lambda partition, log: log)

    def _persist(self, attempt: Callable[[], Steps[T]], *, refresh: bool = True) -> Steps[T]:
        failed = False
        while True:
            try:
                if failed and refresh:
                    yield from self._source.refresh()
                return (yield from attempt())
            except Again as trouble:
                self._be_patient(str(trouble))
            failed = True
            yield Exchange({}, PAUSE_MS)

    def _be_patient(self, trouble: str) -> None:
        if self._clock() - self._progress_at > self._plan.patience_ms:
            raise BackupError(f"the backup has stood still for {self._plan.patience_ms / 1000:g} s: {trouble}.")

    # --- The cut ---

    def _epochs(self) -> dict[Partition, int]:
        """Return the partitions of the backup with their leader epochs."""
        image, chosen = self._source.image, self._plan.topics
        for name in chosen:
            if name not in image.topic_ids or name in INTERNAL_TOPICS:
                raise BackupError(f"there is no topic {name!r} to back up: `barnabas topic list` shows the names.")
        names = {*chosen, SCHEMAS, *INTERNAL_TOPICS} & image.topic_ids.keys() if chosen else image.topic_ids
        states = (state for name in sorted(names) for state in image.partitions_of(image.topic_ids[name]))
        return {state.partition: state.leader_epoch for state in states}

    def _new_copy(self, partition: Partition) -> Copy:
        name = self._source.image.topics[partition.topic].name
        if name in INTERNAL_TOPICS:
            return TransactionsCopy() if name == TRANSACTIONS else GroupsCopy()
        return TopicCopy(self._earlier.get(partition) or SavedLog(), self._save)

    @cached_property
    def _earlier(self) -> dict[Partition, SavedLog]:
        topics = (topic for base in self._bases if base.cluster_id == self._source.cluster_id for topic in base.topics)
        return {Partition(TopicId(each.id), index): log for each in topics for index, log in enumerate(each.partitions)}

    def _internal(self) -> list[Partition]:
        return [partition for partition, copy in self._copies.items() if not isinstance(copy, TopicCopy)]

    def _ends(self, partitions: Iterable[Partition]) -> Steps[Ends]:
        bounds = yield from self._source.bounds(list(partitions))
        return {partition: found.hw for partition, found in bounds.items()}

    def _cut(self) -> Steps[Cut]:
        source, epochs = self._source, self._epochs()
        copies = self._copies = {at: self._copies.get(at) or self._new_copy(at) for at in epochs}
        for partition, copy in copies.items():
            copy.forget_cut()
            yield from self._confirm(partition)
        logs = [at for at in epochs if isinstance(copies[at], TransactionsCopy)]
        yield from self._copy((yield from self._ends(self._internal())))

        time, before = self._wall(), (yield from source.bounds(list(epochs)))
        for partition, copy in copies.items():
            copy.cut_at(before[partition])
        decided = yield from self._ends(logs)
        yield from self._await_markers(decided)
        last = [at for at in epochs if at in logs or source.image.topics[at.topic].name == SCHEMAS]
        ends = yield from self._ends(at for at in epochs if at not in last)
        ends |= yield from self._ends(last)
        yield from source.refresh()
        if self._epochs() != epochs:
            raise Again("leaders or topics change all the time")
        return Cut(time, MetadataImage.from_snapshot(source.image.to_snapshot()), before, decided, ends)

    def _await_markers(self, decided: Ends) -> Steps[None]:
        ends = decided
        for attempt in count():
            yield from self._copy(ends)
            copies = ((at, copy) for at in ends if isinstance(copy := self._copies[at], TransactionsCopy))
            waiting = {at: name for at, copy in copies for name, offset in copy.ending.items() if offset < decided[at]}
            if not waiting:
                return
            self._be_patient(f"a transaction of {min(waiting.values())!r} does not end")
            yield Exchange({}, min(attempt, PAUSE_MS))
            ends = yield from self._ends(waiting)

    # --- Copying ---

    def _confirm(self, partition: Partition) -> Steps[None]:
        """Begin again unless the leader's log continues the copy. An unclean election may have cut that log, and a copy
        of the whole cluster has the same ids and epochs.
        """
        source, copy = self._source, self._copies[partition]
        log, epoch = copy.log, source.epoch(partition)
        if copy.confirmed == epoch:
            return
        if log.last_epoch >= 0:
            found = yield from source.epoch_end(partition, log.last_epoch)
            last = (yield from source.read({partition: log.end - 1}, 1))[partition]
            same = found.epoch == log.last_epoch and found.end >= log.end
            if last.records is not None and last.cleaning is not None and log.end > last.cleaning.limit:
                same = same and parse_header(last.records.data).crc == log.last_crc
            if not same:
                copy.begin_again(last.log_start)
        if copy.confirmed < 0:
            self._progress_at = self._clock()
        copy.confirmed = epoch

    def _copy(self, ends: Ends) -> Steps[None]:
        """Read up to these offsets. A deleted topic is left out, and a copy that begins again for the second time."""
        begun: set[Partition] = set()
        source, left = self._source, [at for at in ends if at in self._source.image.partitions]
        while left := [at for at in left if self._copies[at].log.end < ends[at]]:
            now = left[:PARTITIONS_AT_ONCE]
            leaders = list(dict.fromkeys(map(source.leader, now)))[:LEADERS_AT_ONCE]
            now = [at for at in now if source.leader(at) in leaders]
            for partition in now:
                yield from self._confirm(partition)
            answers = yield from source.read({at: self._copies[at].log.end for at in now}, self._plan.chunk_bytes)
            for partition, answer in answers.items():
                copy = self._copies[partition]
                log = copy.log
                copy.take(answer, ends[partition])
                if answer.hw < ends[partition] or (copy.log is not log and partition in begun):
                    copy.spoiled = True  # in the first case by an unclean election
                    left.remove(partition)
                elif copy.log is not log:
                    begun.add(partition)
                # The logs of coordinators grow a little even while no cut succeeds.
                if isinstance(copy, TopicCopy) or 2 * len(answer.records or b"") > self._plan.chunk_bytes:
                    self._progress_at = self._clock()

    # --- The result ---

    def _undone(self, cut: Cut) -> set[TransactionId]:
        copies = ((at, copy) for at, copy in self._copies.items() if isinstance(copy, TransactionsCopy))
        return {each for at, copy in copies for offset, each in copy.decisions if offset >= cut.decided[at]}

    def _offsets(self, undone: set[TransactionId]) -> dict[OffsetKey, OffsetValue | None] | None:
        """Return the committed offsets of all groups, or None if a transaction builds on an undone one: it has read the
        records of that one, or has gone on from its offsets.
        """
        offsets: dict[OffsetKey, OffsetValue | None] = {}
        skipped: set[OffsetKey] = set()
        for copy in self._copies.values():
            if not isinstance(copy, GroupsCopy):
                continue
            offsets |= copy.offsets
            for transaction, changes in copy.later:
                if transaction in undone:
                    skipped.update(changes)
                elif transaction is not None:
                    if any(key in skipped or self._has_read(key, value, undone) for key, value in changes.items()):
                        return None
                    offsets |= changes
        return offsets

    def _has_read(self, key: OffsetKey, value: OffsetValue | None, undone: set[TransactionId]) -> bool:
        read = self._copies.get(Partition(key.topic, key.index))
        if value is None or not isinstance(read, TopicCopy):
            return False
        return any(each in undone and first < value.offset for each, first in read.commits)

    def _manifest(self, cut: Cut, offsets: dict[OffsetKey, OffsetValue | None], undone: set[TransactionId]) -> Manifest:
        def trimmed(partition: Partition, log: SavedLog) -> SavedLog:
            start = max(log.start, cut.before[partition].log_start)
            return replace(log, start=start, chunks=[chunk for chunk in log.chunks if chunk.end > start])

        saved = [
            SavedOffset(key.group, key.topic, key.index, value.offset, value.leader_epoch, value.metadata)
            for key, value in offsets.items()
            if value is not None and Partition(key.topic, key.index) in self._copies
        ]
        return replace(self._describe(cut.image, cut.time, trimmed), offsets=saved, undone=sorted(undone))

    def _describe(self, image: MetadataImage, time: int, edit: Callable[[Partition, SavedLog], SavedLog]) -> Manifest:
        logs: dict[TopicId, list[SavedLog]] = {}
        for partition, copy in self._copies.items():
            if partition in image.partitions and not isinstance(copy, TransactionsCopy):
                log = edit(partition, copy.log) if isinstance(copy, TopicCopy) else SavedLog()
                logs.setdefault(partition.topic, []).append(log)
        topics = [
            SavedTopic(
                topic.name, topic.id, len(image.partitions[Partition(topic.id, 0)].original), topic.configs, each
            )
            for topic, each in ((image.topics[topic_id], each) for topic_id, each in logs.items())
        ]
        return Manifest(
            number=self._plan.number,
            time=time,
            cluster_id=self._source.cluster_id,
            level=image.level,
            secure=self._plan.secure,
            next_producer_id=image.next_producer_id,
            topic_defaults=image.topic_defaults,
            broker_configs=image.broker_configs.get(ALL_BROKERS, {}),
            security=image.security.as_records(),
            topics=topics,
            offsets=[],
            undone=[],
        )
