"""The log of one partition of a coordinator's topic during one leader epoch: loads its records, then appends new ones.

The broker in the same node reports the start of the leader epoch (`coordinator_logs`). All records of earlier epochs
are below the end of the log at that moment. So the runtime reads the committed records up to there, in pieces, so that
other inputs are handled in between. Until this is complete, clients get an error and ask again. A coordinator that
answered earlier would forget acknowledged offsets (KAFKA-5600). Compaction leaves gaps in the offsets, and even the
last offsets may have no records (KAFKA-9065, KAFKA-7286).

Then each decision takes four steps: decide, append, apply, reply. The broker reports at once whether it has appended
the records, so they are also applied at once, and the next decision sees them. But each answer waits until the high
watermark has passed all records on which it may depend. Within a leader epoch no appended record is removed, so the
state always matches a prefix of the log. If the epoch ends before the commit, the runtime drops the state and its
waiting answers. The clients get NOT_COORDINATOR: the outcome is unknown, and they must ask the new coordinator.

If an answer waits longer than `PATIENCE_MS`, the client gets COORDINATOR_NOT_AVAILABLE: too few replicas are in sync,
and the records may still be committed later.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import NamedTuple, Protocol

from ...storage.records.batch import iter_headers
from ..errors import ErrorCode
from ..kernel import Address, Context, Event, Message, Millis, Payload, Timer, address, node_of
from ..messages.consume import Consume, Consumed, ConsumePartition
from ..messages.coordinator_logs import AppendRecords, RecordsAppended, TermBegan
from ..messages.envelope import Partition

LOAD_BYTES = 64 << 10
"""The size of one read: some hundred records, which are applied within a few milliseconds."""

LOAD_WAIT_MS = 500
RETRY_MS = 100
PATIENCE_MS = 5_000


class LoadTimer(Timer, frozen=True):
    """Time to read the next piece of the coordinator's log."""

    partition: Partition
    leader_epoch: int


class UnreadableRecord(ValueError):
    """A record that is intact, but has a format that this release does not know."""


class StateMachine(Protocol):
    """The state that results from applying the records of a partition."""

    def load(self, data: memoryview) -> None:
        """Apply whole batches from the log. Raises `UnreadableRecord`."""
        ...


class DeferredReply(NamedTuple):
    """An answer that waits for the high watermark. With `to` None it is an event."""

    end: int
    deadline: Millis
    to: Address | None
    what: Message | Event


Appended = Callable[[ErrorCode, str, Context], None]
"""Called when the broker has answered. With error NONE the records are to be applied; otherwise a sentence gives the
reason.
"""


class CoordinatorRuntime:
    """Loads and appends the records of one partition. `loaded` says whether the state is complete."""

    def __init__(self, term: TermBegan, state: StateMachine) -> None:
        self.partition = term.partition
        self.leader_epoch = term.leader_epoch
        self.hw = -1  # the high watermark; -1: not known in this leader epoch yet
        self.end = term.end  # the end offset of all applied records
        self.loaded = False
        self._state = state
        self._load_until = term.end
        self._position = term.start
        self._read_id = -1  # the id of the outstanding read
        self._delayed: deque[DeferredReply] = deque()
        self._writing: tuple[int, Appended] | None = None  # until the broker answers, which happens in the same turn
        self._waiting: deque[Callable[[Context], None]] = deque()  # actions that came in the meantime
        self._last_id = 0

    # --- Loading ---

    def begin(self, ctx: Context) -> None:
        """Start to read. If there is nothing to read, the state is complete as soon as the high watermark is known."""
        if self._position < self._load_until:
            self._read(ctx)

    def on_timer(self, ctx: Context) -> None:
        """Read the next piece of the log."""
        if not self.loaded:
            self._read(ctx)

    def on_consumed(self, answer: Consumed, ctx: Context) -> None:
        """Apply a piece of the log, and update `loaded`. Raises `UnreadableRecord`."""
        if self.loaded or answer.id != self._read_id:
            return
        self._read_id = -1
        part = answer.partitions[0]
        if part.error is ErrorCode.OFFSET_OUT_OF_RANGE and part.log_start > self._position:
            self._position = part.log_start
        elif part.error is not ErrorCode.NONE:
            ctx.set_timer(LoadTimer(self.partition, self.leader_epoch), RETRY_MS)
            return
        elif part.records is not None:
            data = memoryview(part.records.data)
            self._state.load(data)
            for _, header in iter_headers(data):
                self._position = header.next_offset
        elif part.hw > self._position:
            self._position = part.hw  # there is nothing up to there: compaction took it
        self.committed(part.hw)
        if not self.loaded:
            ctx.set_timer(LoadTimer(self.partition, self.leader_epoch), 0)

    def _read(self, ctx: Context) -> None:
        self._last_id += 1
        self._read_id = self._last_id
        wanted = ConsumePartition(self.partition, self.leader_epoch, self._position, LOAD_BYTES)
        ctx.send(self._broker(ctx), Consume(self._last_id, LOAD_WAIT_MS, 1, LOAD_BYTES, [wanted]))

    # --- Appending ---

    @property
    def writing(self) -> bool:
        """Whether records are being appended. The next decision must wait until they are applied."""
        return self._writing is not None

    def when_writable(self, action: Callable[[Context], None]) -> None:
        """Run an action as soon as no records are being appended."""
        self._waiting.append(action)

    def append(self, batch: bytes, done: Appended, ctx: Context) -> None:
        """Append a batch. `done` is called in the same turn of the node, before any other input is handled."""
        assert self._writing is None, "the coordinator writes one decision at a time"
        self._last_id += 1
        self._writing = (self._last_id, done)
        request = AppendRecords(self._last_id, self.partition, self.leader_epoch, Payload(batch))
        ctx.send(self._broker(ctx), request)

    def on_appended(self, answer: RecordsAppended, ctx: Context) -> None:
        """Handle the broker's answer to an append."""
        if self._writing is None or self._writing[0] != answer.id:
            return
        done = self._writing[1]
        self._writing = None
        if answer.error is ErrorCode.NONE:
            assert answer.base == self.end, f"records at {answer.base}, applied up to {self.end}"
            self.end = answer.end
        done(answer.error, answer.reason, ctx)
        while self._waiting and self._writing is None:
            self._waiting.popleft()(ctx)

    # --- Answers ---

    @property
    def delayed(self) -> int:
        """The number of answers that wait for their commit."""
        return len(self._delayed)

    @property
    def next_timeout(self) -> Millis | None:
        """The time at which the first waiting answer has waited too long; None if no answer waits."""
        return self._delayed[0].deadline if self._delayed else None

    def owes(self, to: Address, kind: type[Message]) -> bool:
        """Whether an answer of this kind to this client waits for its commit."""
        return any(each.to == to and isinstance(each.what, kind) for each in self._delayed)

    def reply_when_committed(self, to: Address, answer: Message, ctx: Context) -> None:
        """Send this answer when everything that is applied now is committed."""
        if self.end <= self.hw:
            ctx.send(to, answer)
        else:
            self._delayed.append(DeferredReply(self.end, Millis(ctx.now + PATIENCE_MS), to, answer))

    def emit_when_committed(self, event: Event, ctx: Context) -> None:
        """Emit this event when everything that is applied now is committed."""
        if self.hw < self.end:
            self._delayed.append(DeferredReply(self.end, Millis(ctx.now + PATIENCE_MS), None, event))
        else:
            ctx.emit(event)

    def committed(self, hw: int) -> list[DeferredReply]:
        """Update the high watermark and `loaded`. Return the answers that may be sent now."""
        self.hw = max(self.hw, hw)
        self.loaded = self.loaded or (self._position >= self._load_until and self.hw >= self._load_until)
        return self._take(lambda delayed: delayed.end <= self.hw)

    def take_timed_out(self, now: Millis) -> list[DeferredReply]:
        """Remove and return the answers that have waited too long."""
        return self._take(lambda delayed: delayed.deadline <= now)

    def drop(self) -> list[DeferredReply]:
        """The leader epoch is over: remove and return all answers."""
        return self._take(lambda delayed: True)

    def _take(self, wanted: Callable[[DeferredReply], bool]) -> list[DeferredReply]:
        """Take answers from the front of the queue: their offsets and deadlines are in ascending order."""
        taken = []
        while self._delayed and wanted(self._delayed[0]):
            taken.append(self._delayed.popleft())
        return taken

    @staticmethod
    def _broker(ctx: Context) -> Address:
        return address(node_of(ctx.me), "broker")
