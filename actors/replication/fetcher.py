"""Fetches records for a follower from one leader, with one request for all partitions (KIP-227).

The first request of a session lists every partition, later ones only those whose position has changed. After any
mismatch, the follower starts a new session with a full list. Normally one request is outstanding. The follower sends a
second one only if a new partition cannot wait until the leader answers the first, because a new leader needs to hear
from its followers at once. The leader then answers the first request immediately.

An answer counts for a partition only if its request asked for the same offset of the same log as the newest one. Since
then the log may have been truncated, or replaced by a new one. In a compacted log offsets are missing, so the records
themselves do not show whether they continue the log.

A very large batch may always need longer than the follower waits. So the follower takes such records also from an
overdue answer, if its log has not changed since that request.

The leader does not delay the request that opens a session. No second request may be sent before its answer, and a
follower with many partitions lists them in several requests.

When more of the log becomes durable while a request waits at the leader, the follower sends a `Synced` message. It may
get lost, since the next request contains the same information.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Timer
from ..messages.envelope import Partition
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition, Synced, SyncedPartition
from .fetch_sessions import MAX_ANSWER_BYTES
from .follower_role import FollowerRole

MAX_LISTED = 500
"""The most partitions in one request. More would block a leader of thousands of partitions for too long."""

FIRST_REST_MS = 10
"""The first pause after the leader has refused a partition. It doubles with each further refusal. After an election, a
follower often knows the new leader some milliseconds before the leader itself does, and the leader can commit nothing
without its followers.
"""

REFUSED_PER_MS = 10
"""How many refused partitions are requested again per millisecond. A leader that refuses thousands of partitions is
still busy with its role changes.
"""

MAX_DOUBLINGS = 2
"""How often the time for an answer doubles when the leader is slow. With less time, the follower would start new
sessions more often. These list every partition, and make the leader even slower.
"""

IDLE_AFTER = 4
"""After so many requests without a change, the follower lets the leader wait longer. New records are still sent at
once; only a lost answer is noticed later.
"""

NEVER = Millis(1 << 62)


class FetcherTimer(Timer, frozen=True):
    """The leader has not answered a fetch in time."""

    leader: int


class RestTimer(Timer, frozen=True):
    """Time to fetch partitions again that were left out after an error."""

    leader: int


class Fetcher:
    """Fetches from one leader. The owner passes the answers to the replicas, and reports changes of their positions."""

    def __init__(self, me: int, directory_id: str, leader: int, wait_ms: int, retry_ms: int, idle_wait_ms: int) -> None:
        self.me = me
        self.directory_id = directory_id
        self.leader = leader
        self.wait_ms = wait_ms
        self.retry_ms = retry_ms
        self._idle_wait_ms = idle_wait_ms
        self._empty_requests = 0  # how many requests in a row listed no partition
        self.roles: dict[Partition, FollowerRole] = {}
        self._timer = FetcherTimer(leader)
        self._session = 0
        self._sequence = 0
        self._in_flight: list[int] = []  # the ids of the unanswered requests
        self._asked_at: Millis | None = None  # when it first asked since the last answer; None: it has not
        self._overdue = 0  # how many answers in a row were overdue
        self._urgent = False  # a new partition should not wait until the leader answers the outstanding request
        self._listed: dict[Partition, FetchPartition] = {}  # as last listed in this session
        # By partition: the first request for the present offset of the present log.
        self._since: dict[Partition, int] = {}
        # By partition: `_since` and the position when a request became overdue. Any answer that counts clears this.
        self._given_up: dict[Partition, tuple[int, FetchPartition]] = {}
        self._changed: dict[Partition, None] = {}
        self._forgotten: dict[Partition, None] = {}
        self._backoff_until: dict[Partition, Millis] = {}  # after an error: until when the partition is left out
        self._first_backoff_end = NEVER  # no pause is over before this time
        self._backoff_timer_at = NEVER  # when `RestTimer` fires
        self._refused: dict[Partition, int] = {}  # how often in a row the leader has refused the partition
        self._synced: dict[Partition, int] = {}  # the durable ends that were reported to the leader

    @property
    def urgent(self) -> bool:
        """Whether the leader should hear of a partition at once."""
        return self._urgent

    def add(self, following: FollowerRole) -> None:
        """Start to fetch this partition."""
        self.roles[following.partition] = following
        self._given_up.pop(following.partition, None)
        self._forgotten.pop(following.partition, None)
        self._backoff_until.pop(following.partition, None)
        self._refused.pop(following.partition, None)
        self._listed.pop(following.partition, None)
        self._changed[following.partition] = None
        self._urgent = True

    def remove(self, partition: Partition) -> None:
        """Stop fetching this partition."""
        self.roles.pop(partition, None)
        self._changed.pop(partition, None)
        self._backoff_until.pop(partition, None)
        self._refused.pop(partition, None)
        self._since.pop(partition, None)
        self._synced.pop(partition, None)
        self._given_up.pop(partition, None)
        if self._listed.pop(partition, None) is not None:
            self._forgotten[partition] = None

    def accepted(self, partition: Partition) -> None:
        """The leader has answered without an error, so the pause after its next refusal is short again."""
        self._refused.pop(partition, None)

    def change(self, partition: Partition, *, urgent: bool = False) -> None:
        """The position of a partition has changed: list it in the next request. With `urgent`, do not wait for the
        outstanding one.
        """
        if self._refused:
            self.accepted(partition)
        if partition in self.roles:
            self._changed[partition] = None
            self._urgent = self._urgent or urgent

    def restart(self) -> None:
        """Start a new session: the leader has restarted, or an answer was lost."""
        self._session = self._sequence = 0
        self._in_flight = []
        self._listed = {}
        self._forgotten = {}
        self._changed = dict.fromkeys(self.roles)

    def poll(self, to: Address, broker_epoch: int, request_id: int, ctx: Context) -> bool:
        """Send the next request if none is outstanding. Return True if `request_id` was used."""
        room = not self._in_flight or (self._urgent and len(self._in_flight) == 1 and self._session != 0)
        if not room or not self.roles:
            return False
        if self._backoff_until:
            self._rested(ctx.now)
        wanted: list[FetchPartition] = []
        listed, self._changed = self._changed, {}
        for number, partition in enumerate(listed):
            if partition in self._backoff_until:
                continue
            if len(wanted) == MAX_LISTED:
                self._changed = dict.fromkeys(islice(listed, number, None))
                break
            part = self.roles[partition].next_fetch()
            before = self._listed.get(partition)
            if part is not None and part != before:
                wanted.append(part)
                if before is None or before.offset != part.offset:
                    self._since[partition] = request_id
                self._listed[partition] = part
                self._forgotten.pop(partition, None)
                self._synced[partition] = part.durable
        self._urgent = bool(self._changed)
        if self._in_flight and not wanted:
            return False
        if not self._listed:
            self._rest(ctx)
            return False
        forgotten = list(self._forgotten)
        self._forgotten = {}
        self._in_flight.append(request_id)
        if self._asked_at is None:
            self._asked_at = ctx.now
        self._empty_requests = 0 if wanted else self._empty_requests + 1
        wait_ms = self._idle_wait_ms if self._empty_requests >= IDLE_AFTER else self.wait_ms
        fetch = Fetch(
            request_id,
            self.me,
            broker_epoch,
            self.directory_id,
            self._session,
            self._sequence,
            # No waiting at the leader if more partitions have to be listed.
            0 if self._changed or self._session == 0 else wait_ms,
            wanted,
            forgotten,
        )
        self._sequence += 1
        ctx.send(to, fetch)
        patience = (self.retry_ms << min(self._overdue, MAX_DOUBLINGS)) + ctx.lateness.slack_ms
        ctx.set_timer(self._timer, wait_ms + patience)
        return True

    def on_timer(self, timer: FetcherTimer | RestTimer, ctx: Context) -> None:
        """If an answer is overdue, start a new session. If a pause is over, fetch its partitions without waiting for
        the outstanding request.
        """
        if isinstance(timer, RestTimer):
            self._backoff_timer_at = NEVER
            self._urgent = self._rested(ctx.now) or self._urgent
            if self._backoff_until:
                self._rest(ctx)
        elif self._in_flight:
            self._overdue += 1
            for partition, part in self._listed.items():
                self._given_up.setdefault(partition, (self._since[partition], part))
            self.restart()

    def silent_ms(self, now: Millis) -> int:
        """Return for how long the leader has not answered, if an answer is overdue; otherwise 0."""
        return now - self._asked_at if self._overdue and self._in_flight and self._asked_at is not None else 0

    def answered(self, answer: Fetched, ctx: Context) -> list[FetchedPartition]:
        """Return the partitions of an answer that still count. The result is empty if the request was refused."""
        self._asked_at = None
        if answer.id not in self._in_flight:
            return self._large_and_late(answer)
        self._in_flight.remove(answer.id)
        self._given_up.clear()
        self._overdue = 0
        if answer.error:
            self.restart()
            if answer.error not in (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH):
                for partition in self.roles:
                    self._leave_out(partition, Millis(ctx.now + self.retry_ms))
                self._rest(ctx)
            return []
        self._session = answer.session
        return [part for part in answer.partitions if self._asks_still(part.partition, answer.id)]

    def _large_and_late(self, answer: Fetched) -> list[FetchedPartition]:
        """Return the partition with a very large batch in an overdue answer, if this batch still continues the log."""
        for part in answer.partitions:
            if part.records is None or len(part.records) <= MAX_ANSWER_BYTES or part.partition not in self._given_up:
                continue
            since, asked = self._given_up[part.partition]
            if since <= answer.id and asked.offset == self.roles[part.partition].log.end:
                del self._given_up[part.partition]
                self.restart()  # the outstanding request would bring the same batch again
                return [part]
        return []

    def _asks_still(self, partition: Partition, request_id: int) -> bool:
        """Whether this request asked for the same offset of the same log as the newest one."""
        return partition in self._listed and self._since[partition] <= request_id

    def dropped(self, partition: Partition, ctx: Context, *, rest: bool) -> None:
        """The leader has removed this partition from the session: list it again, at once or after a pause."""
        self._listed.pop(partition, None)
        if rest:
            before = self._refused.get(partition, 0)
            self._refused[partition] = before + 1
            most = max(self.retry_ms, len(self._refused) // REFUSED_PER_MS)
            self._leave_out(partition, Millis(ctx.now + min(most, FIRST_REST_MS << min(before, 16))))
            self._rest(ctx)
        else:
            self._urgent = True
        self._changed[partition] = None

    def pause(self, partition: Partition, until: Millis) -> None:
        """Stop fetching a partition until the given time. The leader must forget it, so that it does not answer from
        the last position.
        """
        if self._listed.pop(partition, None) is not None:
            self._forgotten[partition] = None
        self._changed.pop(partition, None)
        self._leave_out(partition, until)

    def tell_synced(self, to: Address, broker_epoch: int, moved: Iterable[Partition], ctx: Context) -> None:
        """Report to the leader that more of these partitions' logs is durable."""
        parts = []
        for partition in moved:
            following = self.roles.get(partition)
            if following is None:
                continue
            self._changed[partition] = None
            sent = self._listed.get(partition)
            if sent is None or following.log.durable_start != sent.log_start:
                # The log has a new start, or a deletion of records may be waiting for this follower.
                self._urgent = True
            durable = following.log.durable_end
            if self._in_flight and partition in self._listed and durable > self._synced.get(partition, -1):
                self._synced[partition] = durable
                parts.append(SyncedPartition(partition, following.epoch, durable))
        if parts:
            ctx.send(to, Synced(self.me, broker_epoch, self.directory_id, parts))

    def _leave_out(self, partition: Partition, until: Millis) -> None:
        self._backoff_until[partition] = until
        self._first_backoff_end = min(self._first_backoff_end, until)

    def _rested(self, now: Millis) -> bool:
        """List partitions again whose pause is over. Return True if there are any."""
        if now < self._first_backoff_end:
            return False
        rested = [partition for partition, until in self._backoff_until.items() if until <= now]
        for partition in rested:
            del self._backoff_until[partition]
            self._changed[partition] = None
        self._first_backoff_end = min(self._backoff_until.values(), default=NEVER)
        return bool(rested)

    def _rest(self, ctx: Context) -> None:
        """Set a timer for the end of the next pause."""
        until = self._first_backoff_end if self._backoff_until else Millis(ctx.now + self.retry_ms)
        if until < self._backoff_timer_at:
            self._backoff_timer_at = until
            ctx.set_timer(RestTimer(self.leader), max(0, until - ctx.now))
