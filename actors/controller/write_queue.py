"""Makes the controller's decisions one at a time: decide, append, wait for the commit, apply, reply.

A decision is submitted as a `WriteRequest`. When it is its turn, `decide` reads the image, changes nothing, and returns
a `ControllerResult` with the records and the answer. The next decision waits until these records are committed. So each
decision sees the results of all earlier ones, and is never based on a state that may still be lost (R10). A decision
without records is answered at once.

Consecutive decisions of one kind about different topics cannot depend on each other, so they share a commit. A client
that creates thousands of topics then waits for a few flushes, and so does a failover behind them.

The queue has a limit; beyond it, clients get an error and try again later. When the controller loses the leadership, it
answers all waiting requests with NOT_CONTROLLER and the id of the new leader. The next leader may still commit the
records of such a request. So after NOT_CONTROLLER the outcome is unknown, and the client repeats the request at the new
leader. All requests may be repeated.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Mapping
from typing import NamedTuple, Protocol

from ...storage.disk.interface import Generation
from ..errors import ErrorCode
from ..kernel import Address, Context, JobDone, Message, Millis, Timer
from ..messages.admin import AdminOutcome, AdminRequest
from ..messages.brokers import (
    AlterPartition,
    PartitionsAltered,
    ProducerIdsReserved,
    Register,
    Registered,
    ReserveProducerIds,
)
from ..messages.coordinators import CreateInternalTopic, InternalTopicCreated
from ..metadata.codec import encode_records
from ..metadata.records import LevelRaised, MetadataRecord
from ..quorum.leader_state import LeaderState
from ..quorum.log import LogBase
from ..quorum.voters import Voter, VoterSet

MAX_QUEUE = 10_000  # each decision needs a flush, so further ones would time out in the queue
MAX_SHARED_RECORDS = 400  # no further decision joins a commit with so many: brokers apply it in one turn


class Quorum(Protocol):
    """The part of Raft that the controller uses (`raft.Raft`)."""

    epoch: int
    leader: int
    epoch_start: int
    hw: int
    voters: VoterSet

    @property
    def leading(self) -> bool: ...
    @property
    def leader_state(self) -> LeaderState | None: ...
    @property
    def leader_endpoint(self) -> str: ...
    @property
    def wants_snapshot(self) -> bool: ...
    @property
    def log_end(self) -> int: ...
    @property
    def log_start(self) -> int: ...
    @property
    def durable_start(self) -> int: ...
    def read(self, offset: int, max_bytes: int) -> bytes: ...
    def confirmed(self, now: Millis) -> bool:
        """Whether this voter leads, and has heard from a majority a short time ago."""
        ...

    def append(self, batch: bytes, ctx: Context) -> int: ...
    def resign(self, ctx: Context, cause: str = ...) -> None: ...
    def probe_disk(self, ctx: Context) -> Generation | None: ...
    def trim(self, base: LogBase) -> None: ...
    def load(self, base: LogBase, voters: Mapping[int, Voter], ctx: Context) -> None: ...
    def start(
        self, ctx: Context, newest: LogBase, snapshots: Mapping[int, int], voters: Mapping[int, Voter]
    ) -> None: ...
    def on_job(self, done: JobDone, ctx: Context) -> bool: ...
    def on_message(self, sender: Address, message: Message, ctx: Context) -> None: ...
    def on_timer(self, timer: Timer, ctx: Context) -> bool: ...
    def on_synced(self, generation: Generation, ctx: Context) -> None: ...


class ControllerResult(NamedTuple):
    """The records to write, their cause, and a function for the answer. It is called after the records are applied;
    None means no answer.
    """

    records: list[MetadataRecord]
    cause: str = ""
    reply: Callable[[], Message | None] = lambda: None


class Subject(NamedTuple):
    """The kind of a decision, and the only topic that it reads and changes."""

    kind: type[Message]
    topic: str


class WriteRequest(NamedTuple):
    """A decision to make. It is dropped if another one with the same `key` is waiting. `sender` gets the answer or an
    error.
    """

    decide: Callable[[Context], ControllerResult]
    sender: Address | None = None
    request: Message | None = None
    key: Hashable = None
    subject: Subject | None = None  # None: the decision has a commit of its own


class _UncommittedWrite(NamedTuple):
    end: int
    decided: list[tuple[WriteRequest, ControllerResult]]


class WriteQueue:
    """The queue of decisions of one controller. It is used again in each epoch. `level` returns the cluster level."""

    def __init__(self, quorum: Quorum, limit: int = MAX_QUEUE, level: Callable[[], int] = lambda: 1) -> None:
        self._level = level
        self._quorum = quorum
        self._limit = limit  # with this many waiting writes, further requests are refused
        self._queue: deque[WriteRequest] = deque()
        self._keys: set[Hashable] = set()  # the keys of the waiting writes, so that none is queued twice
        self._uncommitted: _UncommittedWrite | None = None  # appended, but not committed yet

    def __len__(self) -> int:
        return len(self._queue) + (0 if self._uncommitted is None else len(self._uncommitted.decided))

    @property
    def cause(self) -> str | None:
        """The cause of the decision that waits for its commit; None if no decision waits."""
        if self._uncommitted is None:
            return None
        return next((decision.cause for _, decision in self._uncommitted.decided if decision.cause), "")

    def submit(self, write: WriteRequest, ctx: Context) -> bool:
        """Add a decision to the queue. If the queue is full, answer with an error and return False."""
        if write.key is not None and write.key in self._keys:
            return True
        if len(self._queue) >= self._limit and write.sender is not None:
            reason = f"{len(self._queue)} requests are waiting for the controller: try again later"
            _refuse(write, ErrorCode.THROTTLING_QUOTA_EXCEEDED, self._quorum.leader, reason, ctx)
            return False
        if write.key is not None:
            self._keys.add(write.key)
        self._queue.append(write)
        return True

    def process_next(self, ctx: Context) -> bool:
        """Make the next decision. Return False if the queue is empty, or if one waits for its commit. Call this only
        while active.
        """
        if self._uncommitted is not None or not self._queue:
            return False
        records: list[MetadataRecord] = []
        decided: list[tuple[WriteRequest, ControllerResult]] = []
        subjects: set[Subject | None] = set()
        ids: set[tuple[int, int] | None] = set()
        while True:
            write = self._queue.popleft()
            self._keys.discard(write.key)
            decision = write.decide(ctx)
            if not decision.records and not decided:
                self._send_reply(write, decision, ctx)
                return True
            records += decision.records
            decided.append((write, decision))
            subjects.add(write.subject)
            following = self._queue[0].subject if self._queue else None
            if write.subject is None or following is None or following.kind is not write.subject.kind:
                break
            if following in subjects or max(len(records), len(decided)) >= MAX_SHARED_RECORDS:
                break
            if isinstance(write.request, AdminRequest):
                ids.add(_id_of(write))
            if _id_of(self._queue[0]) in ids:  # no node could apply two answers to one id
                break
        _check_level(records, self._level())
        end = self._quorum.append(encode_records(records, timestamp=ctx.wall), ctx)
        self._uncommitted = _UncommittedWrite(end, decided)
        return True

    def committed(self, end: int, ctx: Context) -> None:
        """Everything below `end` is applied: answer the requests that waited for this."""
        if self._uncommitted is not None and end >= self._uncommitted.end:
            waiting, self._uncommitted = self._uncommitted, None
            for write, decision in waiting.decided:
                self._send_reply(write, decision, ctx)

    def fail_all(self, ctx: Context) -> int:
        """The leadership is lost: drop all decisions and answer their senders with an error. Return their number."""
        dropped = [] if self._uncommitted is None else [write for write, _ in self._uncommitted.decided]
        dropped += self._queue
        self._uncommitted = None
        self._queue.clear()
        self._keys.clear()
        for write in dropped:
            _refuse(write, ErrorCode.NOT_CONTROLLER, self._quorum.leader, "This controller is not active.", ctx)
        return len(dropped)

    @staticmethod
    def _send_reply(write: WriteRequest, decision: ControllerResult, ctx: Context) -> None:
        reply = decision.reply()
        if reply is not None and write.sender is not None:
            ctx.send(write.sender, reply)


def _id_of(write: WriteRequest) -> tuple[int, int] | None:
    return (write.request.client, write.request.id) if isinstance(write.request, AdminRequest) else None


def _check_level(records: list[MetadataRecord], level: int) -> None:
    """A committed record of a later level would stop all older nodes. It is better that this controller stops."""
    for record in records:
        if type(record) is LevelRaised:
            level = record.level
        assert record.since_level <= level, f"{record!r} needs level {record.since_level}, the cluster has {level}"


def refusal(request: Message, error: ErrorCode, leader: int, reason: str = "") -> Message | None:
    """Return the error answer to a request; None if this kind of request has no answer."""
    match request:
        case AlterPartition(id=request_id):
            return PartitionsAltered(request_id, error, [], leader=leader)
        case Register(id=request_id):
            return Registered(request_id, error, leader=leader, reason=reason)
        case ReserveProducerIds(id=request_id):
            return ProducerIdsReserved(request_id, error, leader=leader)
        case AdminRequest(id=request_id):
            return request.answer_type.of(request_id, AdminOutcome(error, reason), leader)
        case CreateInternalTopic(id=request_id):
            return InternalTopicCreated(request_id, error, leader=leader, reason=reason)
        case _:
            return None


def _refuse(write: WriteRequest, error: ErrorCode, leader: int, reason: str, ctx: Context) -> None:
    if write.sender is None or write.request is None:
        return
    reply = refusal(write.request, error, leader, reason)
    if reply is not None:
        ctx.send(write.sender, reply)
