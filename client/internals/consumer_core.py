"""The part of the consumer that never waits. It keeps fetched records until the application takes them.

Fetched records arrive in chunks; each chunk belongs to one partition. `poll` and the iterators take records from the
current chunk, and then from the next chunk whose partition is not paused. The position moves when the application gets
a record, not when the record is fetched.
"""

from __future__ import annotations

import os
import socket
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import repeat

from ...actors.clients.commands import (
    Assign,
    Assignment,
    AssignTopics,
    ChunksConsumed,
    LookUp,
    PauseFetching,
    ResumeFetching,
    Seek,
    Start,
    Subscribe,
)
from ...actors.clients.consumer import ConsumerActor
from ...actors.clients.consumer_callbacks import Chunk, ConsumerSettings, OffsetReset
from ...actors.messages.groups import AT_LEADER, RANGE, UNIFORM
from ...storage.records.batch import BatchHeader, InvalidBatch, decode_columns, parse_header
from ..access import AccessFile, Bootstrap, chosen_access
from ..errors import CorruptRecord, OperationTimeout, UnknownTopic
from ..fetch_buffer import ConsumerRecord, FetchBuffer, TopicPartition
from ..runtime import Runtime, endpoints
from .core import PendingRequest, Steps
from .fork_guard import ForkGuard
from .group_fetch_buffer import GroupFetchBuffer, GroupOptions, RebalanceCallback
from .positions import Where, start_at
from .rebalance_handling import RebalanceHandling

KNOWN_WITHIN = 10.0  # seconds that a seek waits until the consumer knows the topic's partitions
# makes a record from a tuple of its fields, like `_make`, but without a Python function call
_new_record = partial(tuple.__new__, ConsumerRecord)


class ConsumerCore(RebalanceHandling):
    """The options of all consumers, and everything that does not wait.

    bootstrap           the first brokers to contact: "host:port,host:port", or a sequence of these
    access              the access file for a secure cluster (default: $BARNABAS_ACCESS); it has addresses too
    topics              read all partitions of these topics, also partitions that are added later; or
    assignments         read only these (topic, partition) pairs; or
    group               join this consumer group and read the partitions that it assigns: partitions of `topics`, and of
                        topics whose whole name matches `pattern` (a regular expression)
    start               where to begin: "earliest", "latest", an offset, or a datetime with a time zone (the first
                        record at or after it, or the end)
    reset               where to continue if the log does not have the position any more: "earliest", "latest" or
                        "error"
    prefetch_bytes      the consumer stops fetching while the application has not taken so many bytes of fetched records
    max_wait_ms         how long a broker may wait for records before it sends an empty response
    min_bytes           a broker responds as soon as it has so many bytes of records
    request_timeout_ms  how long the consumer waits for a response before it repeats a request
    topic_timeout_ms    how long a topic may be unknown before the consumer reports an error
    isolation           "committed": skip the records of aborted transactions, and wait at the first open one, which
                        is then also the end for `lag` and `end_offsets`. "uncommitted": return all records

    In a group, `start` applies to partitions without a committed offset. These options are only for groups:

    auto_commit         commit the records of earlier polls: every `auto_commit_interval` seconds, before the consumer
                        gives up a partition, and when it is closed
    on_assigned         called with newly assigned partitions. All callbacks run in the thread or task that polls
    on_revoked          called with partitions that the consumer must give up, while it can still commit their offsets
    on_lost             called with partitions that another member may already read
    client_id           the name of this consumer in descriptions of the group (default: contains the process id)
    instance            the name of a static member (Kafka's group.instance.id): a member that restarts within its
                        session timeout gets the same partitions again
    assignor            "uniform", "range", or "leader": the oldest member of the group assigns the partitions
    max_poll_interval   seconds without a poll after which the consumer leaves the group; the next poll joins again
    rebalance_timeout   seconds that the consumer has to give up partitions, before the group removes it
    """

    def __init__(
        self,
        bootstrap: Bootstrap | None = None,
        topics: str | Sequence[str] | None = None,
        *,
        assignments: Sequence[tuple[str, int]] | None = None,
        start: Where = "earliest",
        reset: str = "error",
        prefetch_bytes: int = 8 << 20,
        max_wait_ms: int = 500,
        min_bytes: int = 1,
        request_timeout_ms: int = 3_000,
        topic_timeout_ms: int = 10_000,
        group: str | None = None,
        pattern: str = "",
        auto_commit: bool = True,
        auto_commit_interval: float = 5.0,
        on_assigned: RebalanceCallback | None = None,
        on_revoked: RebalanceCallback | None = None,
        on_lost: RebalanceCallback | None = None,
        client_id: str = "",
        instance: str = "",
        assignor: str = UNIFORM,
        max_poll_interval: float = 300.0,
        rebalance_timeout: float = 60.0,
        access: AccessFile | None = None,
        runtime: Runtime | None = None,
        isolation: str = "uncommitted",
    ) -> None:
        if group is None and (topics is None) == (assignments is None):
            raise ValueError("give either topics or assignments")
        if group is not None and (assignments is not None or (topics is None and not pattern)):
            raise ValueError(
                "with a group give topics, a pattern or both, but no assignments: the group assigns partitions"
            )
        if reset not in [choice.value for choice in OffsetReset]:
            raise ValueError(f"reset is 'earliest', 'latest' or 'error', not {reset!r}")
        if isolation not in ("committed", "uncommitted"):
            raise ValueError(f"isolation is 'committed' or 'uncommitted', not {isolation!r}")
        settings = ConsumerSettings(
            reset=OffsetReset(reset),
            prefetch_bytes=prefetch_bytes,
            max_wait_ms=max_wait_ms,
            min_bytes=min_bytes,
            request_timeout_ms=request_timeout_ms,
            topic_timeout_ms=topic_timeout_ms,
            read_committed=isolation == "committed",
        )
        access = chosen_access(bootstrap, access)
        places = endpoints(access.bootstrap)
        begin = start_at(start)
        self._group: GroupOptions | None = None
        if group is not None:
            self._group = GroupOptions(
                auto_commit=auto_commit,
                auto_commit_interval=auto_commit_interval,
                on_assigned=on_assigned,
                on_revoked=on_revoked,
                on_lost=on_lost,
            )
        in_group = GroupFetchBuffer()
        fetch_buffer = FetchBuffer() if group is None else in_group
        self._fetch_buffer = fetch_buffer
        self._changed = fetch_buffer.changed
        self._ready: deque[ConsumerRecord] = deque()  # records of the current chunk that the application has not taken
        self._next_position = -1  # the position after the current chunk
        self._paused: set[TopicPartition] = set()
        self._generation = 0
        self._saw_transactions = False
        names = [topics] if isinstance(topics, str) else list(topics or ())
        self._topics = None if group is not None and pattern else set(names)  # None: any topic may match
        if group is not None:
            # imported here, so that a consumer without a group starts sooner
            from ...actors.clients.consumer_coordinator import GroupConsumerSettings
            from ...actors.clients.group_consumer import GroupConsumerActor
            from ...actors.clients.group_member import MemberSettings
            from ...actors.clients.leader_assignor import assign_as_leader

            member = MemberSettings(
                group,
                instance,
                client_id=client_id or f"barnabas-{os.getpid()}",
                host=socket.gethostname(),
                assignor=assignor_of(assignor),
                rebalance_timeout_ms=int(rebalance_timeout * 1000),
            )
            joining = GroupConsumerSettings(member, begin, int(max_poll_interval * 1000))
            make = partial(GroupConsumerActor, places, in_group, settings, joining, assign_as_leader)
            self._open(ForkGuard("consumer"), access, runtime, fetch_buffer.end, make)
            self._runtime.tell(Subscribe(names, pattern))
            return
        self._open(
            ForkGuard("consumer"),
            access,
            runtime,
            fetch_buffer.end,
            lambda: ConsumerActor(places, fetch_buffer, settings),
        )
        if topics is not None:
            self._runtime.tell(AssignTopics(names, begin))
        else:
            wanted = [Assignment(topic, partition, begin) for topic, partition in assignments or ()]
            with self._changed:
                for place in wanted:
                    fetch_buffer.buffer_of(place.topic, place.partition)
            self._runtime.tell(Assign(wanted))

    def pause(self, *partitions: tuple[str, int]) -> None:
        """Stop returning records of these (topic, partition) pairs until `resume`. Other partitions are not
        affected.
        """
        self._guard.check()
        places = [TopicPartition(*place) for place in partitions]
        self._paused.update(places)
        self._runtime.tell(PauseFetching(list(partitions)))
        for place in places:
            with self._changed:
                position = self._next_offset(place) if self._fetch_buffer.waits(place) else -1
            # Drop the buffered records, because they take room from other partitions. They are fetched again after
            # `resume`.
            if position >= 0:
                self._fetch_again(place, position)

    def resume(self, *partitions: tuple[str, int]) -> None:
        """Return records of these partitions again."""
        self._guard.check()
        self._paused.difference_update(TopicPartition(*place) for place in partitions)
        self._runtime.tell(ResumeFetching(list(partitions)))

    def paused(self) -> list[TopicPartition]:
        """Return the paused partitions."""
        return sorted(self._paused)

    def assignment(self) -> list[TopicPartition]:
        """Return the partitions that this consumer reads, as far as it knows them already."""
        self._guard.check()
        with self._changed:
            return sorted(self._fetch_buffer.partitions)

    def high_watermark(self, topic: str, partition: int) -> int:
        """Return the latest known high watermark of a partition, or -1 if it is not known yet."""
        self._guard.check()
        with self._changed:
            place = self._fetch_buffer.partitions.get(TopicPartition(topic, partition))
            return -1 if place is None else place.hw

    @property
    def saw_transactions(self) -> bool:
        """Whether some of the records so far were written in transactions. Without isolation="committed", they may be
        aborted ones.
        """
        return self._saw_transactions

    # --- Taking records ---

    def _next(self) -> ConsumerRecord | None:
        """Return the next record of the current chunk, or None after the last one."""
        if not self._ready or (self._group is not None and self._suspended()):
            return None
        record = self._ready.popleft()
        if not self._ready:
            self._taken()
        return record

    def _take(self, max_records: int) -> list[ConsumerRecord]:
        """Return up to `max_records` buffered records. If there are none, raise the next error of a
        partition, if any.
        """
        self._guard.check()
        if self._group is not None and self._suspended():
            return []
        ready = self._ready
        taken: list[ConsumerRecord] = []
        while len(taken) < max_records and (ready or self._load(raising=not taken)):
            count = min(len(ready), max_records - len(taken))
            taken += [ready.popleft() for _ in range(count)]
            if count and not ready:
                self._taken()
        return taken

    def _taken(self) -> None:
        """Move the position to the end of the current chunk, because the application has taken all its records."""
        fetch_buffer = self._fetch_buffer
        with self._changed:
            at_hand = fetch_buffer.current
            assert at_hand is not None, "records are taken from the current partition"
            fetch_buffer.current = None
            place = fetch_buffer.partitions[at_hand]
            place.taken = self._next_position
            place.position = (
                self._next_position if fetch_buffer.waits(at_hand) else max(self._next_position, place.reached)
            )

    def _has_poll_work(self) -> bool:
        """Return whether a poll might have something to do: records, an error, a rebalance or the end."""
        return bool(
            self._guard.closed
            or self._guard.failure
            or self._rebalancing()
            or self._fetch_buffer.errors
            or (not self._suspended() and (self._ready or self._fetch_buffer.chunks))
        )

    def _load(self, *, raising: bool = True) -> bool:
        """Make the next chunk the current one, and return whether there was one. Raises the next error of a
        partition.
        """
        self._guard.check_thread()
        if self._ready:
            return True
        fetch_buffer = self._fetch_buffer
        with self._changed:
            if self._rebalancing() or self._suspended():
                return False
            if fetch_buffer.errors:
                if raising:
                    raise fetch_buffer.errors.popleft()
                return False
            if not fetch_buffer.chunks:
                return False
            chunk = fetch_buffer.chunks.popleft()
            at = TopicPartition(chunk.topic, chunk.partition)
            place = fetch_buffer.buffer_of(*at)
            current, paused = place.generation == chunk.generation, at in self._paused
            if current and not paused and place.first < 0:
                place.first = chunk.first
            fetch_buffer.current = at if current else None
        self._runtime.tell(ChunksConsumed(chunk.size))
        if current and paused:  # its fetch was under way at the pause, and it must not take room from the others
            self._fetch_again(at, chunk.first)
        elif current:
            self._unpack(chunk)
        return True

    def _unpack(self, chunk: Chunk) -> None:
        """Decode the records of a chunk, up to the first batch that cannot be decoded."""
        topic, partition = chunk.topic, chunk.partition
        self._next_position = chunk.next
        for data in chunk.batches:
            try:
                keys, values, headers, timestamps, offsets = decode_columns(data)
            except InvalidBatch as invalid:
                self._stop_at(TopicPartition(topic, partition), parse_header(data), invalid)
                break
            fields = zip(repeat(topic), repeat(partition), offsets, timestamps, keys, values, headers, strict=False)
            records: Iterable[ConsumerRecord] = map(_new_record, fields)
            header = parse_header(data)
            self._saw_transactions |= header.is_transactional
            if header.base_offset < chunk.first:
                records = (record for record in records if record.offset >= chunk.first)
            self._ready.extend(records)
        if not self._ready:
            with self._changed:
                self._fetch_buffer.current = None

    def _stop_at(self, place: TopicPartition, bad: BatchHeader, invalid: InvalidBatch) -> None:
        """Report a batch that cannot be decoded. The consumer reads no further in this partition until the application
        seeks.
        """
        first, behind = bad.base_offset, bad.next_offset
        sentence = (
            f"{place.topic}-{place.partition} has no readable records at offset {first}: {invalid}; "
            f"seek to {behind} to skip them"
        )
        with self._changed:
            self._generation += 1
            known = self._fetch_buffer.partitions[place]
            # chunks of earlier generations, which were fetched before the next seek, are ignored
            known.generation = self._generation
            known.position = self._next_position = first
            known.reached = -1
            self._fetch_buffer.errors.append(CorruptRecord(sentence))

    # --- Positions ---

    def _reads(self, place: TopicPartition) -> bool:
        """Return whether this consumer reads the partition. Raises if it is useless to wait for that."""
        self._guard.check()
        if place in self._fetch_buffer.partitions:
            return True
        if self._topics is not None and place.topic not in self._topics:
            raise self._not_read(place)
        return False

    def _not_read(self, place: TopicPartition) -> UnknownTopic:
        return UnknownTopic(f"{place.topic}-{place.partition} is not read by this consumer")

    def _located(self, place: TopicPartition) -> bool:
        """Return whether the position in this partition is known."""
        return self._reads(place) and self._next_offset(place) >= 0

    def _not_located(self, place: TopicPartition, timeout: float) -> OperationTimeout:
        return OperationTimeout(f"the position in {place.topic}-{place.partition} was not known within {timeout:g} s")

    def _next_offset(self, place: TopicPartition) -> int:
        """Return the offset of the next record that the application will get, or -1 if it is not known yet. The caller
        holds the lock.
        """
        if self._ready and self._fetch_buffer.current == place:
            return self._ready[0].offset
        return self._fetch_buffer.partitions[place].position

    def _lag(self, place: TopicPartition) -> int:
        """Return the distance to the latest known high watermark. The caller holds the lock."""
        return max(0, self._fetch_buffer.partitions[place].hw - self._next_offset(place))

    def _move_position(self, place: TopicPartition, to: Start) -> None:
        """Continue reading this partition at another position, and drop its buffered records."""
        fetch_buffer = self._fetch_buffer
        with self._changed:
            if fetch_buffer.current == place:
                self._ready.clear()
                fetch_buffer.current = None
            self._generation += 1
            known = fetch_buffer.partitions[place]
            known.generation = self._generation
            known.position = to.offset if to.offset >= 0 else -1
            known.reached = known.taken = -1
            old = [chunk for chunk in fetch_buffer.chunks if (chunk.topic, chunk.partition) == place]
            for chunk in old:
                fetch_buffer.chunks.remove(chunk)
        self._runtime.tell(Seek(place.topic, place.partition, to, self._generation))
        freed = sum(chunk.size for chunk in old)
        if freed:
            self._runtime.tell(ChunksConsumed(freed))

    def _fetch_again(self, place: TopicPartition, position: int) -> None:
        """Drop the buffered records. Unlike after a seek, a transaction must still commit the taken ones."""
        with self._changed:
            known = self._fetch_buffer.partitions[place]
            taken = position if self._ready and self._fetch_buffer.current == place else known.taken
        self._move_position(place, Start(position))
        known.taken = taken

    def _rewind(self, timeout: float) -> Steps[None]:
        group, partitions = self._in_group(), self._fetch_buffer.partitions
        with self._changed:
            read = [at for at, place in sorted(partitions.items()) if place.first >= 0]
        committed = (yield from self._committed(read, timeout)) if read else {}
        for at, offset in committed.items():
            if at in partitions:
                group.committed[at] = partitions[at].first if offset is None else offset
                self._move_position(at, Start(group.committed[at]))
        group.interrupted = False

    def _offsets(
        self, queries: Mapping[tuple[str, int], int], timeout: float
    ) -> PendingRequest[dict[TopicPartition, int]]:
        asked = [(topic, index, when) for (topic, index), when in queries.items()]
        return self._ask(lambda reply: LookUp(reply, asked, int(timeout * 1000)), timeout, _found)

    def _fail_open_work(self, sentence: str) -> None:
        with self._changed:
            self._fetch_buffer.notify()

    def _before_close(self) -> None:
        if self._group is not None and self._group.auto_commit:
            self._commit_silently()
        with self._changed:
            self._fetch_buffer.notify()


def _found(answer: object) -> dict[TopicPartition, int]:
    assert isinstance(answer, dict), "a lookup of offsets is answered with offsets"
    return {TopicPartition(*place): offset for place, (offset, _) in answer.items()}


def assignor_of(name: str) -> str:
    if name not in {UNIFORM, RANGE, AT_LEADER}:
        raise ValueError(f"an assignor is {UNIFORM!r}, {RANGE!r} or {AT_LEADER!r}, not {name!r}")
    return name
