"""The consumer: delivers every committed record of its partitions once and in order.

The consumer has a position per partition, and one `Consume` request per leader, which waits at the leader until there
are records. As soon as a request is answered the consumer sends the next one, before the application has taken the
records of the first. So records are already there when the application polls. The consumer stops fetching when a limit
of bytes is buffered.

The network may lose, duplicate and reorder messages. Two rules still give each record once and in order. A partition is
in at most one current request, and only the answer to that request counts. A position moves only to the end of a batch
whose offset and checksum are right. So a lost answer only leads to a repeated request. When the leader changes, the
consumer ignores the request at the old leader and asks the new one at once.

If a position is not in the log (OFFSET_OUT_OF_RANGE), the consumer resets it by policy or reports an error.
OFFSET_NOT_AVAILABLE is different: a new leader does not know yet how far its log is committed, so the consumer asks
again.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ...storage.records.batch import InvalidBatch, check_crc, iter_headers
from ..errors import ErrorCode
from ..kernel import Actor, Address, Context, Message, Millis, Timer, node_of
from ..messages.consume import EARLIEST, LATEST, Consume, Consumed, ConsumedPartition, ConsumePartition, OffsetsFound
from ..messages.envelope import Partition, PeerBack, PeerGone, Reborn
from ..messages.leadership import Leadership, LeadershipUpdate
from .aborted_batches import AbortedBatches
from .commands import (
    Assign,
    Assignment,
    AssignTopics,
    ChunksConsumed,
    Close,
    Failure,
    LookUp,
    PauseFetching,
    ResumeFetching,
    Seek,
    Start,
    Why,
)
from .consumer_callbacks import Chunk, ConsumerCallbacks, ConsumerDescription, ConsumerSettings, OffsetReset
from .leadership_cache import LeadershipCache, backoff_ms, denied_topics
from .offset_lookup import LookupDue, OffsetLookup, OffsetLookupRequest, OffsetLookupResult
from .offset_queries import OffsetQueries
from .read_epochs import ReadEpochs

DOUBT_MS = 10_000
"""How long a consumer waits for the leader epoch of a committed offset. With the defaults, a replaced leader's lease
ends earlier. Offsets that were copied from another cluster may name an epoch that never comes.
"""

MAX_CORRUPT = 5  # corrupt answers in a row, before the consumer stops reading the partition


class ConsumeDue(Timer, frozen=True):
    """A `Consume` request was not answered in time."""

    id: int


class ConsumerWakeUp(Timer, frozen=True):
    """The pause before a repeated request is over."""


class TopicDue(Timer, frozen=True):
    """A topic is still unknown at the end of its timeout."""

    topic: str


class _Reader:
    """The state of one partition that the consumer reads."""

    __slots__ = (
        "attempt",
        "corrupt",
        "deleted",
        "doubt_until",
        "epochs",
        "failed",
        "generation",
        "hw",
        "index",
        "not_before",
        "partition",
        "position",
        "request_id",
        "start",
        "topic",
    )

    def __init__(self, topic: str, index: int, start: Start, generation: int, epochs: ReadEpochs | None = None) -> None:
        self.topic = topic
        self.index = index
        self.start = start
        self.generation = generation  # tells chunks from before a seek or a new assignment from current ones
        self.epochs = epochs
        self.doubt_until: int | None = None
        self.partition: Partition | None = None  # None: the topic is not known
        self.position: int | None = None  # None: the start offset is not known yet
        self.request_id: int | None = None  # the only request whose answer counts
        self.failed = False
        self.deleted = False  # the topic was deleted; the reader waits for a new one with its name
        self.hw = -1
        self.not_before = Millis(0)
        self.attempt = 0
        self.corrupt = 0  # the corrupt answers in a row

    def doubts(self, answer: ConsumedPartition, now: Millis) -> bool:
        """Whether this leader may lack the position only because it is replaced, and does not know that yet."""
        if self.epochs is None or self.position is None or self.epochs.at(self.position) <= answer.leader_epoch:
            return False
        if self.doubt_until is None:
            self.doubt_until = now + DOUBT_MS
        return now < self.doubt_until


class ConsumerActor(Actor):
    """A consumer of assigned partitions, without a group."""

    def __init__(
        self, bootstrap: Sequence[str], callbacks: ConsumerCallbacks, settings: ConsumerSettings | None = None
    ) -> None:
        self.settings = settings or ConsumerSettings()
        self.leadership = LeadershipCache(bootstrap)
        self._callbacks = callbacks
        self._lookup = OffsetLookup(self.leadership, self.settings.request_timeout_ms, self.settings.read_committed)
        self._awaited_topics: set[str] = set()  # their `TopicDue` is set
        self._lookups = OffsetQueries(self._lookup, callbacks, self.settings.topic_timeout_ms)
        # The partition that got records last is at the end, for fairness.
        self._readers: dict[tuple[str, int], _Reader] = {}
        self._topics: dict[str, Start] = {}  # topics of which all partitions are read
        self._in_flight: dict[int, tuple[Address, dict[Partition, _Reader]]] = {}
        self._paused: dict[tuple[str, int], None] = {}  # an application may pause a partition before it is assigned
        self._buffered = 0
        self._next_id = 0
        self._closed = False

    def on_start(self, ctx: Context) -> None:
        self._next_id = ctx.random.getrandbits(40)
        self._lookup.start(ctx)
        self.leadership.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if self._closed:
            return
        match message:
            case Consumed():
                self._on_consumed(message, ctx)
            case ChunksConsumed(size):
                self._buffered -= size
            case Leadership() | LeadershipUpdate():
                self._on_leaders_changed(self.leadership.on_message(message, ctx), ctx)
                for topic in denied_topics(message, self._awaited_topics):
                    ctx.set_timer(TopicDue(topic), 0)
            case OffsetsFound():
                self._on_answers(self._lookup.on_found(message, ctx), ctx)
            case Assign(assignments):
                self.assign(assignments, ctx)
            case AssignTopics(topics, start):
                self._topics = dict.fromkeys(topics, start)
                self._retain_partitions([place for place in self._readers if place[0] in self._topics])
                for topic in topics:
                    self._track_topic(topic, ctx)
            case Seek(topic, partition, start, generation):
                self._seek(topic, partition, start, generation, ctx)
            case PauseFetching(partitions) | ResumeFetching(partitions):
                for place in partitions:
                    if isinstance(message, PauseFetching):
                        self._paused[place] = None
                    else:
                        self._paused.pop(place, None)
            case LookUp():
                self._lookups.ask(message, ctx)
            case PeerGone(node=node):
                self._on_node_lost(node)
                self.leadership.on_peer_gone(node, ctx)
            case PeerBack(node=node):
                self._on_node_lost(node)
            case Reborn():
                self._on_node_lost(node_of(sender))
            case Close():
                self._closed = True
                self._callbacks.closed()
                return
            case _:
                return
        self._send_fetches(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self._closed or self.leadership.on_timer(timer, ctx):
            return
        match timer:
            case ConsumeDue(id):
                _, readers = self._in_flight.pop(id, (None, {}))
                lost = [reader for reader in readers.values() if reader.request_id == id]
                for reader in lost:
                    reader.request_id = None
                if lost:
                    self.leadership.refresh(ctx)
            case TopicDue(topic):
                self._awaited_topics.discard(topic)
                if topic not in self.leadership.topics:
                    self._on_unknown_topic(topic)
            case ConsumerWakeUp() | LookupDue():
                pass
        self._send_fetches(ctx)

    def describe(self) -> ConsumerDescription:
        positions = [
            (reader.topic, reader.index, -1 if reader.position is None else reader.position, reader.hw)
            for _, reader in sorted(self._readers.items())
        ]
        return ConsumerDescription(self._buffered, len(self._in_flight), positions)

    # --- Assignment ---

    def assign(self, assignments: Sequence[Assignment], ctx: Context) -> None:
        """Read exactly these partitions. A partition that is already assigned in the same generation keeps its
        position.
        """
        wanted = {(a.topic, a.partition): a for a in assignments}
        self._topics.clear()
        self._retain_partitions(wanted)
        fresh = []
        for place, a in wanted.items():
            known = self._readers.get(place)
            if known is None or known.generation != a.generation:
                reader = self._readers[place] = _Reader(a.topic, a.partition, a.start, a.generation, a.epochs)
                fresh.append(reader)
        topics = dict.fromkeys(reader.topic for reader in fresh)
        self.leadership.want_all(topics, ctx)
        for reader in fresh:
            self._find_start_offset(reader, ctx)
        for topic in topics:
            self._track_topic(topic, ctx)

    def _track_topic(self, topic: str, ctx: Context) -> None:
        self.leadership.want(topic, ctx)
        if topic in self.leadership.topics:
            self._update_assignment(ctx)
        else:
            self._awaited_topics.add(topic)
            ctx.set_timer(TopicDue(topic), self.settings.topic_timeout_ms)

    def _find_start_offset(self, reader: _Reader, ctx: Context) -> None:
        """Find the offset at which to start reading a partition."""
        self._lookup.cancel(reader)
        offset, timestamp = reader.start
        reader.request_id = None
        reader.failed = reader.deleted = False
        reader.not_before = Millis(0)
        reader.attempt = reader.corrupt = 0
        if offset >= 0:
            self._set_position(reader, offset)
            return
        reader.position = None
        wanted = timestamp if timestamp >= 0 else offset
        self._lookup.ask([OffsetLookupRequest(reader, reader.topic, reader.index, wanted, None)], ctx)

    def _set_position(self, reader: _Reader, offset: int) -> None:
        reader.position = offset
        self._callbacks.progressed(reader.topic, reader.index, reader.generation, offset, reader.hw)

    def _retain_partitions(self, places: Collection[tuple[str, int]]) -> None:
        for place in [place for place in self._readers if place not in places]:
            self._lookup.cancel(self._readers.pop(place))

    def _seek(self, topic: str, index: int, start: Start, generation: int, ctx: Context) -> None:
        reader = self._readers.get((topic, index))
        if reader is None:
            return  # the partition was unassigned in the meantime
        reader.start, reader.generation = start, generation
        self._find_start_offset(reader, ctx)

    def _update_assignment(self, ctx: Context) -> None:
        """Update the assignment after topics have become known or have got more partitions."""
        for topic, start in self._topics.items():
            name = self.leadership.topics.get(topic)
            if name is None:
                continue
            before = any(place[0] == topic for place in self._readers)
            for index in range(name.partitions):
                if (topic, index) not in self._readers:
                    # A partition that is added later is read from its start: all its records are newer than the
                    # subscription.
                    begin = Start(EARLIEST) if before else start
                    reader = self._readers[topic, index] = _Reader(topic, index, begin, 0)
                    self._find_start_offset(reader, ctx)
        for reader in [*self._readers.values()]:
            name = self.leadership.topics.get(reader.topic)
            if reader.deleted and name is not None and reader.index < name.partitions:
                reader.start = Start(EARLIEST)  # all records of the new topic are newer than the assignment
                self._find_start_offset(reader, ctx)
            if reader.partition is None and name is not None and not reader.failed:
                if reader.index >= name.partitions:
                    self._on_missing_partition(reader, name.partitions, ctx)
                else:
                    reader.partition = Partition(name.id, reader.index)

    def _on_missing_partition(self, reader: _Reader, partitions: int, ctx: Context) -> None:
        """The topic has fewer partitions than the assignment expects, as far as this client knows."""
        sentence = f"{reader.topic} has {partitions} partitions, there is no partition {reader.index}"
        self._fail(reader, Failure(Why.UNKNOWN_TOPIC, sentence))

    def _await_new_topic(self, reader: _Reader) -> None:
        reader.deleted, reader.partition, reader.position, reader.hw = True, None, None, -1

    def _on_unknown_topic(self, topic: str) -> None:
        if not self.leadership.answered_about(topic):
            failure = self.leadership.unreachable()
        else:
            failure = self.leadership.no_topic(topic)
        self._callbacks.failed(topic, -1, 0, failure)

    def _fail(self, reader: _Reader, failure: Failure) -> None:
        reader.failed = True
        reader.request_id = None
        self._lookup.cancel(reader)
        self._callbacks.failed(reader.topic, reader.index, reader.generation, failure)

    # --- Requests ---

    def _send_fetches(self, ctx: Context) -> None:
        self._on_answers(self._lookup.poll(ctx), ctx)
        if self._buffered < self.settings.prefetch_bytes:
            self._ask(ctx)
        waits = [reader.not_before for reader in self._readers.values() if reader.not_before > ctx.now]
        if waits:
            ctx.set_timer(ConsumerWakeUp(), min(waits) - ctx.now)

    def _ask(self, ctx: Context) -> None:
        settings = self.settings
        requests: dict[Address, tuple[list[ConsumePartition], dict[Partition, _Reader]]] = {}
        for reader in self._readers.values():
            if reader.failed or reader.request_id is not None or reader.not_before > ctx.now:
                continue
            if (reader.topic, reader.index) in self._paused:
                continue
            if reader.position is None or reader.partition is None:
                continue
            route = self.leadership.route(reader.partition)
            if route is None:
                self._retry_later(reader, ctx)
                self.leadership.refresh(ctx)
                continue
            wanted, readers = requests.setdefault(route.to, ([], {}))
            wanted.append(ConsumePartition(reader.partition, route.epoch, reader.position, settings.fetch_max_bytes))
            readers[reader.partition] = reader
        for to, (wanted, readers) in requests.items():
            self._next_id += 1
            request_id = self._next_id
            for reader in readers.values():
                reader.request_id = request_id
            self._in_flight[request_id] = (to, readers)
            message = Consume(
                request_id,
                settings.max_wait_ms,
                settings.min_bytes,
                settings.fetch_max_bytes,
                wanted,
                settings.read_committed,
            )
            ctx.send(to, message)
            ctx.set_timer(ConsumeDue(request_id), settings.max_wait_ms + settings.request_timeout_ms)

    def _retry_later(self, reader: _Reader, ctx: Context) -> None:
        reader.not_before = Millis(ctx.now + backoff_ms(reader.attempt, ctx))
        reader.attempt += 1

    def _on_node_lost(self, node: str) -> None:
        for request_id, (to, readers) in self._in_flight.items():
            if node_of(to) == node:
                for reader in readers.values():
                    if reader.request_id == request_id:
                        reader.request_id = None

    def _on_leaders_changed(self, partitions: list[Partition], ctx: Context) -> None:
        """These partitions have new leaders: ignore the requests at the old leaders."""
        news = dict.fromkeys(partitions)
        for reader in self._readers.values():
            if reader.partition is None or reader.partition not in news:
                continue
            if self.leadership.was_deleted(reader.partition.topic):
                self._fail(reader, Failure(Why.UNKNOWN_TOPIC, f"the topic {reader.topic} was deleted"))
                self._await_new_topic(reader)
                continue
            reader.request_id = None
            reader.not_before = Millis(0)
            reader.attempt = 0
        self._lookup.on_leadership_change(partitions)
        self._update_assignment(ctx)

    # --- Answers ---

    def _on_consumed(self, message: Consumed, ctx: Context) -> None:
        _, readers = self._in_flight.pop(message.id, (None, {}))
        if not readers:
            return
        ctx.cancel_timer(ConsumeDue(message.id))
        for answer in message.partitions:
            reader = readers.get(answer.partition)
            if reader is None or reader.request_id != message.id:
                continue  # a newer request has replaced this one
            if self._readers.get((reader.topic, reader.index)) is not reader:
                continue  # the partition was assigned again in the meantime
            reader.request_id = None
            if answer.error is ErrorCode.NONE:
                self._on_partition_fetched(reader, answer, ctx)
            else:
                self._refused(reader, answer, ctx)
        for reader in readers.values():
            if reader.request_id == message.id:  # the answer does not contain this partition
                reader.request_id = None
                self._retry_later(reader, ctx)

    def _on_partition_fetched(self, reader: _Reader, answer: ConsumedPartition, ctx: Context) -> None:
        end = answer.last_stable if self.settings.read_committed and answer.last_stable >= 0 else answer.hw
        hw, reader.hw, reader.doubt_until = reader.hw, max(reader.hw, end), None
        assert reader.position is not None, "only a reader with a position fetches"
        if answer.records is None or not len(answer.records):
            reader.attempt = 0
            if reader.hw != hw:
                self._set_position(reader, reader.position)
            return
        try:
            chunk = self._check(reader, answer, reader.position)
        except InvalidBatch as invalid:
            reader.corrupt += 1
            if reader.corrupt >= MAX_CORRUPT:
                sentence = f"{reader.topic}-{reader.index} cannot be read at offset {reader.position}: {invalid}"
                self._fail(reader, Failure(Why.CORRUPT, sentence, ErrorCode.CORRUPT_MESSAGE))
            else:
                self._retry_later(reader, ctx)
            return
        if chunk.next == reader.position:
            self._retry_later(reader, ctx)  # it contains nothing new: wait before asking again, to avoid a busy loop
            return
        reader.position = chunk.next
        reader.attempt = reader.corrupt = 0
        self._readers[reader.topic, reader.index] = self._readers.pop((reader.topic, reader.index))
        if not chunk.batches:
            self._set_position(reader, chunk.next)
            return
        self._buffered += chunk.size
        self._callbacks.fetched(chunk)

    def _check(self, reader: _Reader, answer: ConsumedPartition, position: int) -> Chunk:
        """Return the new batches of the answer. Raises InvalidBatch if the data is not a sequence of whole, valid
        batches.
        """
        assert answer.records is not None, "an answer that is checked has records"
        data = memoryview(answer.records.data)
        chunk = Chunk(reader.topic, reader.index, reader.generation, position, reader.hw)
        aborted = AbortedBatches(answer.aborted) if answer.aborted else None
        end = -1
        for at, header in iter_headers(data):
            if header.base_offset < end:
                raise InvalidBatch("malformed", f"a batch begins at {header.base_offset}, the one before ends at {end}")
            end = header.next_offset
            skipped = aborted is not None and aborted.includes(header)
            if end <= position:
                continue
            if not check_crc(data, header, at):
                raise InvalidBatch("bad_crc", f"the CRC of the batch at {header.base_offset} is wrong")
            if header.count and not header.is_control and not skipped:
                chunk.batches.append(data[at : at + header.size])
                chunk.size += header.size
            if reader.epochs is not None:
                reader.epochs.add(header.leader_epoch, header.base_offset + 1, end)
            chunk.next = end
        return chunk

    def _refused(self, reader: _Reader, answer: ConsumedPartition, ctx: Context) -> None:
        error = answer.error
        if error is ErrorCode.OFFSET_OUT_OF_RANGE and reader.doubts(answer, ctx.now):
            error = ErrorCode.NOT_LEADER_OR_FOLLOWER
        if error is ErrorCode.OFFSET_OUT_OF_RANGE:
            self._out_of_range(reader, answer, ctx)
        elif answer.leader >= 0 and self.leadership.hint(answer.partition, answer.leader, answer.leader_epoch):
            reader.not_before = Millis(0)
        elif error.retriable:
            self._retry_later(reader, ctx)
            if error is not ErrorCode.OFFSET_NOT_AVAILABLE:
                self.leadership.refresh(ctx)
        else:
            sentence = f"{reader.topic}-{reader.index} cannot be read: {error.name}"
            self._fail(reader, Failure(Why.REFUSED, sentence, error))

    def _out_of_range(self, reader: _Reader, answer: ConsumedPartition, ctx: Context) -> None:
        if self.settings.reset is OffsetReset.ERROR:
            sentence = (
                f"offset {reader.position} of {reader.topic}-{reader.index} is not in the log, which has offsets "
                f"{answer.log_start} to {answer.hw}: seek, or choose reset='earliest' or 'latest'"
            )
            self._fail(reader, Failure(Why.OUT_OF_RANGE, sentence, answer.error))
            return
        reader.start = Start(EARLIEST if self.settings.reset is OffsetReset.EARLIEST else LATEST)
        self._find_start_offset(reader, ctx)

    # --- Offsets ---

    def _on_answers(self, answers: list[OffsetLookupResult], ctx: Context) -> None:
        for answer in answers:
            reader = answer.query.owner
            if self._lookups.drain(answer) or not isinstance(reader, _Reader):
                continue
            if answer.found is None:
                self._fail(reader, answer.failure or Failure(Why.REFUSED, "no offset"))
            elif answer.found.offset < 0:  # no record is that new: start at the end
                reader.start = Start(LATEST)
                self._find_start_offset(reader, ctx)
            else:
                self._set_position(reader, answer.found.offset)
