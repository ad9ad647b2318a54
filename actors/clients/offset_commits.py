"""Sends the offset commits of a group member, one at a time, and repeats each until it has a result.

The commits are sent in the order in which the application made them. If two were outstanding, the client might repeat
the older one after the newer one, and the committed offset would go back. If the coordinator refuses a commit because
the member epoch has just changed, the client waits for the new epoch from the next heartbeat and sends the commit
again. A commit that was not answered in time may have been stored.

Before a member gives partitions up, it commits their last positions. The queue releases these partitions after that
commit, even if the commit fails.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence

from ..errors import ErrorCode
from ..kernel import Context, Millis, Timer
from ..messages.envelope import Partition
from ..messages.offsets import NewOffset, OffsetsCommitted
from .commands import Failure, Why
from .coordinator_discovery import CoordinatorDiscovery
from .group_member import GroupMember
from .leadership_cache import backoff_ms

ANSWER_MS = 1_500
"""How long to wait for an answer before sending a commit again."""

Positions = dict[Partition, tuple[int, str]]
"""Per partition: the offset of the next record to read, and the application's metadata for this commit."""


class CommitDue(Timer, frozen=True):
    """Time to send the first commit of the queue (again), or its deadline has passed."""


class _Commit:
    """A commit without a result yet."""

    def __init__(
        self, token: object, offsets: dict[Partition, NewOffset], deadline: Millis, then: Sequence[Partition]
    ) -> None:
        self.token = token  # None: the application does not ask for the result
        self.offsets = offsets
        self.deadline = deadline
        self.release_after = then  # partitions to release after this commit
        self.number = 0  # the id of the outstanding request; 0: none
        self.attempt = 0


class OffsetCommitQueue:
    """The commits of one member. `verdict` is called with the token and the result of each commit: None, or the
    failure.
    """

    def __init__(
        self,
        member: GroupMember,
        link: CoordinatorDiscovery,
        name: Callable[[Partition], tuple[str, int]],
        verdict: Callable[[object, Failure | None], None],
    ) -> None:
        self._member = member
        self._discovery = link
        self._name = name
        self._verdict = verdict
        self._waiting: deque[_Commit] = deque()
        self._last_id = 0
        self._retry_at = Millis(0)  # when to repeat the outstanding commit

    def __len__(self) -> int:
        return len(self._waiting)

    def start(self, ctx: Context) -> None:
        """Choose the first request id. The owner calls this from its `on_start`."""
        self._last_id = ctx.random.getrandbits(40)

    def add(
        self,
        token: object,
        offsets: Positions,
        timeout_ms: int,
        ctx: Context,
        then: Sequence[Partition] = (),
        leader_epochs: Mapping[Partition, int] = {},
    ) -> None:
        """Add a commit, and send it if no other is outstanding."""
        new = {
            partition: NewOffset(partition, offset, leader_epochs.get(partition, -1), metadata)
            for partition, (offset, metadata) in offsets.items()
        }
        self._waiting.append(_Commit(token, new, Millis(ctx.now + timeout_ms), then))
        self.poll(ctx)

    def release(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Give partitions up without a last commit, but after the commits that wait for them. A later commit would
        overwrite the offsets of their next owner.
        """
        last = next((each for each in reversed(self._waiting) if not each.offsets.keys().isdisjoint(partitions)), None)
        if last is None:
            self._member.released(partitions, ctx)
        else:
            last.release_after = [*last.release_after, *partitions]

    def drop(self, failure: Failure) -> None:
        """Fail all commits: the member has lost its partitions or is closing."""
        for commit in self._waiting:
            self._report_result(commit, failure)
        self._waiting.clear()

    def on_leadership_change(self, ctx: Context) -> None:
        """The coordinator has changed: send the first commit to the new one at once, and soon again if it is still
        loading.
        """
        if self._waiting:
            self._waiting[0].attempt = 0
        self.poll(ctx)

    def poll(self, ctx: Context) -> None:
        """Send the first commit if it is due, and fail commits whose deadline has passed."""
        while self._waiting and ctx.now >= self._waiting[0].deadline:
            self._complete_commit(
                Failure(Why.UNKNOWN_OUTCOME, "the coordinator did not answer the commit in time"), ctx
            )
        if not self._waiting:
            ctx.cancel_timer(CommitDue())
            return
        commit = self._waiting[0]
        if commit.attempt and ctx.now < self._retry_at:
            return
        self._last_id += 1
        sent = self._member.commit(self._last_id, [*commit.offsets.values()], ctx)
        commit.number = self._last_id if sent else 0
        commit.attempt += 1
        self._retry_in(ANSWER_MS if sent else backoff_ms(commit.attempt, ctx), ctx)

    def on_answer(self, answer: OffsetsCommitted, ctx: Context) -> None:
        """Handle the coordinator's answer to a commit."""
        if not self._waiting or self._waiting[0].number != answer.id:
            return
        commit = self._waiting[0]
        if answer.error is ErrorCode.NONE:
            self._complete_commit(self._partition_failure(answer), ctx)
        elif answer.error.retriable or answer.error is ErrorCode.STALE_MEMBER_EPOCH:
            if answer.error not in {ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS}:
                self._discovery.mark_unknown(ctx)
            commit.number = 0
            self._retry_in(backoff_ms(commit.attempt, ctx), ctx)
            return
        else:
            sentence = answer.reason or f"the commit was refused: {answer.error.name}"
            self._complete_commit(Failure(Why.REFUSED, sentence, answer.error), ctx)
        self.poll(ctx)

    def _partition_failure(self, answer: OffsetsCommitted) -> Failure | None:
        for part in answer.partitions:
            if part.error is not ErrorCode.NONE:
                topic, index = self._name(part.partition)
                sentence = f"the offset of {topic}-{index} was not committed: {part.error.name}"
                return Failure(Why.REFUSED, sentence, part.error)
        return None

    def _retry_in(self, delay_ms: int, ctx: Context) -> None:
        left = max(0, self._waiting[0].deadline - ctx.now)
        self._retry_at = Millis(ctx.now + delay_ms)
        ctx.set_timer(CommitDue(), min(delay_ms, left))

    def _complete_commit(self, failure: Failure | None, ctx: Context) -> None:
        commit = self._waiting.popleft()
        self._report_result(commit, failure)
        if commit.release_after:
            self._member.released(commit.release_after, ctx)

    def _report_result(self, commit: _Commit, failure: Failure | None) -> None:
        if commit.token is not None:
            self._verdict(commit.token, failure)
