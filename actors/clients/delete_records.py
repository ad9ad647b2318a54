"""Deletes records for an admin client.

The client asks the leader of each partition until a leader answers, also when the leader changes meanwhile. A repeated
deletion below the same offset changes nothing. If the application wants to delete all records, the client first looks
up the end offset. Otherwise a repeated request would also delete records that were written in between.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Protocol

from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Timer
from ..messages.consume import LATEST
from ..messages.delete_records import DeletedPartition, DeletePartition, DeleteRecords, RecordsDeleted
from ..messages.envelope import Partition
from .commands import Failure, RemoveRecords, Why
from .leadership_cache import LeadershipCache, backoff_ms, may_appear
from .offset_lookup import LEADERLESS_MS, OffsetLookup, OffsetLookupRequest, OffsetLookupResult

ANSWER_MS = 5_000
"""How long a leader may wait for its followers before it answers. After that the client asks again."""

UNKNOWN_MS = 3_000
"""How long a topic may be unknown before the client reports that it does not exist."""


class DeletionDue(Timer, frozen=True):
    """Time to ask a leader again, or the deadline of a command has passed."""


class DeletionCallbacks(Protocol):
    """Receives the outcomes of deletions."""

    def deleted(self, token: object, starts: dict[int, int]) -> None:
        """The deletion is complete. `starts` has the new log start offset of each partition."""
        ...

    def failed(self, token: object, failure: Failure) -> None:
        """The command failed. Records of some partitions may have been deleted nevertheless."""
        ...


class _PendingDeletion:
    """A command to delete records that is not complete yet."""

    def __init__(self, command: RemoveRecords, now: Millis) -> None:
        self.command = command
        self.deadline = Millis(now + command.timeout_ms)
        # From this time on, a topic that is still unknown counts as missing.
        self.unknown_at = Millis(now + min(UNKNOWN_MS if may_appear(command.topic) else 0, command.timeout_ms))
        self.starts: dict[int, int] = {}
        self.left: dict[_PartitionDeletion, None] = {}  # the partitions without an answer


class _PartitionDeletion:
    """One partition whose records are to be deleted."""

    def __init__(self, owner: _PendingDeletion, index: int, offset: int) -> None:
        self.owner = owner
        self.index = index
        self.offset = offset  # LATEST: the end offset is not known yet
        self.partition: Partition | None = None  # as in the last request
        self.next_at = Millis(0)  # when to ask (again)
        self.attempt = 0


class DeletionRequests:
    """All record deletions of one admin client.

    A command may have 10,000 partitions, and its owner calls `poll` after every message. So a poll looks at the
    partitions only when one of them is due, or when something has changed that may concern any of them.
    """

    def __init__(
        self,
        leadership: LeadershipCache,
        lookup: OffsetLookup,
        callbacks: DeletionCallbacks,
    ) -> None:
        self._leadership = leadership
        self._callbacks = callbacks
        self._lookup = lookup  # shared with other users; its owner calls `poll` after every input
        self._commands: dict[_PendingDeletion, None] = {}
        self._in_flight: dict[int, dict[Partition, _PartitionDeletion]] = {}
        self._due_at = Millis(0)  # no partition and no command is due before this time
        self._next_id = 0

    def start(self, ctx: Context) -> None:
        """Choose the first request id. The owner calls this from its `on_start`."""
        self._next_id = ctx.random.getrandbits(40)

    def delete(self, command: RemoveRecords, ctx: Context) -> None:
        """Add a command. `poll` sends its requests."""
        self._leadership.want(command.topic, ctx)
        if not command.offsets:
            self._callbacks.deleted(command.token, {})
            return
        owner = _PendingDeletion(command, ctx.now)
        owner.left = {
            _PartitionDeletion(owner, index, offset): None for index, offset in sorted(command.offsets.items())
        }
        self._commands[owner] = None
        self._due_at = Millis(0)
        ends = [wanted for wanted in owner.left if wanted.offset == LATEST]
        if ends:
            self._lookup.ask(
                [OffsetLookupRequest(wanted, command.topic, wanted.index, LATEST, None) for wanted in ends], ctx
            )

    def on_leadership_change(self, moved: Iterable[Partition]) -> None:
        """Leaders are known. The next `poll` asks the new leaders of the partitions in `moved`."""
        self._due_at = Millis(0)  # a topic may have become known, or proved unknown
        news = set(moved)
        if not news:
            return
        for owner in self._commands:
            name = self._leadership.topics.get(owner.command.topic)
            for wanted in owner.left:
                if wanted.partition in news or (name is not None and Partition(name.id, wanted.index) in news):
                    wanted.next_at = Millis(0)

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        if isinstance(timer, DeletionDue):
            self.poll(ctx)
            return True
        return False

    def close(self, failure: Failure) -> None:
        """Fail all outstanding commands."""
        for owner in [*self._commands]:
            self._fail(owner, failure)

    # --- Requests ---

    def poll(self, ctx: Context) -> None:
        """Send the requests that are due, one per leader. A request contains a partition only once, since answers are
        matched by partition.
        """
        if not self._commands:
            self._in_flight.clear()
            return
        if ctx.now < self._due_at:
            return
        for owner in [*self._commands]:
            failure = self._final_failure(owner, ctx)
            if failure is not None:
                self._fail(owner, failure)
        requests: dict[tuple[Address, int], list[tuple[_PartitionDeletion, DeletePartition]]] = {}
        before: Counter[Partition] = Counter()
        times: list[Millis] = []
        for owner in self._commands:
            times += [owner.deadline, *([owner.unknown_at] if owner.unknown_at > ctx.now else ())]
            name = self._leadership.topics.get(owner.command.topic)
            if name is None:
                continue  # `on_leadership_change` tells when it is known
            for wanted in owner.left:
                if wanted.offset == LATEST:
                    continue  # `drain` tells when it is known
                if wanted.next_at <= ctx.now:
                    self._ask_leader(wanted, Partition(name.id, wanted.index), before, requests, ctx)
                times.append(wanted.next_at)
        for (to, _), asked_of in requests.items():
            self._next_id += 1
            self._in_flight[self._next_id] = {asked.partition: wanted for wanted, asked in asked_of}
            ctx.send(to, DeleteRecords(self._next_id, ANSWER_MS, [asked for _, asked in asked_of]))
        if times:
            self._set_timer(min(times), ctx)

    def _ask_leader(
        self,
        wanted: _PartitionDeletion,
        partition: Partition,
        before: Counter[Partition],
        requests: dict[tuple[Address, int], list[tuple[_PartitionDeletion, DeletePartition]]],
        ctx: Context,
    ) -> None:
        """Add a partition to a request to its leader. If it has no leader, ask the cluster who leads."""
        route = self._leadership.route(partition)
        if route is None:
            wanted.next_at = Millis(ctx.now + LEADERLESS_MS)
            self._leadership.refresh(ctx)
            return
        wanted.partition = partition
        wanted.next_at = Millis(ctx.now + ANSWER_MS + 1_000)
        asked = DeletePartition(partition, route.epoch, wanted.offset)
        requests.setdefault((route.to, before[partition]), []).append((wanted, asked))
        before[partition] += 1

    def _set_timer(self, at: Millis, ctx: Context) -> None:
        self._due_at = at
        ctx.set_timer(DeletionDue(), max(1, at - ctx.now))

    # --- Answers ---

    def drain(self, answer: OffsetLookupResult) -> None:
        """Handle the end offset of a partition. `poll` then sends the request to delete the records below it."""
        wanted = answer.query.owner
        assert isinstance(wanted, _PartitionDeletion), "only a deletion looks up offsets here"
        if answer.found is not None:
            wanted.offset = answer.found.offset
            self._due_at = Millis(0)
        elif wanted in wanted.owner.left:
            self._fail(wanted.owner, answer.failure or Failure(Why.REFUSED, "its end is not known"))

    def on_deleted(self, message: RecordsDeleted, ctx: Context) -> None:
        """Handle the results for some partitions of a request."""
        flight = self._in_flight.get(message.id, {})
        for answer in message.partitions:
            wanted = flight.pop(answer.partition, None)
            if wanted is not None and wanted.partition == answer.partition and wanted in wanted.owner.left:
                self._on_partition_answer(wanted, answer, ctx)
        if not flight:
            self._in_flight.pop(message.id, None)

    def _on_partition_answer(self, wanted: _PartitionDeletion, answer: DeletedPartition, ctx: Context) -> None:
        owner, command = wanted.owner, wanted.owner.command
        if answer.error is ErrorCode.NONE:
            owner.starts[wanted.index] = answer.log_start
            del owner.left[wanted]
            if not owner.left:
                del self._commands[owner]
                self._callbacks.deleted(command.token, dict(sorted(owner.starts.items())))
        elif answer.error.retriable:
            wanted.attempt += 1
            wanted.next_at = Millis(ctx.now + backoff_ms(wanted.attempt, ctx))
            if self._leadership.hint(answer.partition, answer.leader, answer.leader_epoch):
                wanted.next_at = ctx.now
            elif answer.error not in (ErrorCode.OFFSET_NOT_AVAILABLE, ErrorCode.REQUEST_TIMED_OUT):
                self._leadership.refresh(ctx)
            if wanted.next_at < self._due_at:
                self._set_timer(wanted.next_at, ctx)
        else:
            sentence = answer.reason or f"{command.topic}-{wanted.index}: {answer.error.name}"
            self._fail(owner, Failure(Why.REFUSED, sentence, answer.error))

    def _final_failure(self, owner: _PendingDeletion, ctx: Context) -> Failure | None:
        """Return the failure of a command that can no longer succeed, otherwise None."""
        command = owner.command
        name = self._leadership.topics.get(command.topic)
        if name is not None:
            beyond = [index for index in sorted(command.offsets) if not 0 <= index < name.partitions]
            if beyond:
                sentence = f"{command.topic} has {name.partitions} partitions, there is no partition {beyond[0]}"
                return Failure(Why.UNKNOWN_TOPIC, sentence)
        elif self._leadership.answered_about(command.topic) and ctx.now >= owner.unknown_at:
            return self._leadership.no_topic(command.topic)
        if ctx.now < owner.deadline:
            return None
        if not self._leadership.answered_about(command.topic):
            return self._leadership.unreachable()
        left = ", ".join(str(index) for index in sorted(command.offsets) if index not in owner.starts)
        sentence = f"the records of {command.topic} were not deleted everywhere in time (partitions {left}): try again"
        return Failure(Why.UNKNOWN_OUTCOME, sentence)

    def _fail(self, owner: _PendingDeletion, failure: Failure) -> None:
        for wanted in owner.left:
            self._lookup.cancel(wanted)
        owner.left.clear()
        del self._commands[owner]
        self._callbacks.failed(owner.command.token, failure)
