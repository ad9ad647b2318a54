"""The fetch sessions of a leader with its followers: delayed requests, and answers of limited size.

A session remembers the last request of a follower for each partition. The leader answers a request if it has records,
an error or a divergence for the follower; otherwise it delays the request. It answers at the end of the node's turn
(`flush_replies`). So each follower gets one answer for all `Produce` requests that arrived together, and not one round
trip per partition. A new high watermark alone is sent with the next records, or after 100 ms at the latest.

Under many small writes the followers are answered in step. A follower's answer waits up to 10 ms for the next request
of another one that copies the same partitions, because nothing can be committed without that one anyway. The answers
are then fewer and larger, and the log is read once for both. No answer waits for a follower that needed longer the last
time. Two such followers would wait for each other in turn, and never meet.

After an error or a divergence, the partition leaves the session until the follower lists it again. After records, the
follower gets no more records of the partition until it lists it again. It may have sent another request before it
received these records. Its known position is then outdated, and it would get the same records twice.

A broker may become the leader of a partition between a request and its answer. The request has not counted as progress
then, so the answer must make the follower list the partition again. Otherwise the leader would not hear of it before
the next write.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Address, Context, PeriodicTimer, Timer
from ..messages.envelope import Partition
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition

_NONE = ErrorCode.NONE  # a local name, because access to an enum member is slow compared with the other work

MAX_ANSWER_BYTES = 1 << 20
"""The most bytes of records in one answer, so that a heartbeat behind it on the same connection is not delayed for
long.
"""

HIGH_WATERMARK_DELAY_MS = 100

STEP_MS = 10
"""How long after a small answer a follower's next request is awaited, and the longest that another one waits for it."""


class FetchSessionTimer(PeriodicTimer, frozen=True):
    """A delayed fetch has waited long enough."""

    replica: int


class HighWatermarkTimer(Timer, frozen=True):
    """New high watermarks have waited long enough for records with which they could be sent."""


class FetchSession:
    """The state of one follower's session: its last requests, and the changes to report to it."""

    def __init__(self, number: int, broker_epoch: int) -> None:
        self.id = number
        self.sequence = 0  # of the next request
        self.last_id = -1
        self.broker_epoch = broker_epoch
        self.wanted: dict[Partition, FetchPartition] = {}
        self.ready: dict[Partition, None] = {}  # partitions that may have records or an error for the follower
        # Partitions whose records were sent, and that the follower has not listed again since.
        self.given: dict[Partition, None] = {}
        self.stale: dict[Partition, None] = {}  # partitions whose high watermark is outdated at the follower
        self.uncounted: set[Partition] = set()  # partitions listed for an epoch that this broker did not lead
        self.delayed: tuple[Address, Fetch] | None = None
        self.timer_set = False  # the timer of the delayed request is set
        self.in_step_until = -1  # set by a small answer with records
        self.late = False  # the request after the last small answer came too late for a step
        self.stale_since = 0  # when the first of the outdated high watermarks moved


Answerer = Callable[[FetchPartition, int, Context], FetchedPartition | None]
"""Returns the answer for one partition, with at most that many bytes of records; None if nothing is new."""

Read = dict[tuple[FetchPartition, int], FetchedPartition | None]
"""Answers by position and size. Followers at the same position share an answer, so the log is read once."""


class FetchSessions:
    """The fetch sessions of this broker as a leader, one per follower."""

    def __init__(self, answerer: Answerer, small_answer_bytes: int) -> None:
        self._answerer = answerer
        self._small_answer_bytes = small_answer_bytes  # after a larger answer, a follower is not in step
        self._held: dict[int, None] = {}  # followers whose answer waits for the request of another one
        self._sessions: dict[int, FetchSession] = {}
        self.ready_followers: dict[int, None] = {}  # followers with a new request, or with news for their waiting one
        self._hw_timer = False  # whether the timer that sends new high watermarks is running

    def request(self, sender: Address, fetch: Fetch, ctx: Context) -> FetchSession | None:
        """Handle a new request. Return None if it was refused; otherwise the owner checks the partitions in
        `fetch.wanted`.
        """
        session = self._sessions.get(fetch.replica)
        if session is not None and session.broker_epoch == fetch.broker_epoch and fetch.id <= session.last_id:
            return None  # a delayed or repeated copy of an earlier request
        if fetch.sequence == 0:
            session = FetchSession(ctx.random.getrandbits(31) | 1, fetch.broker_epoch)
            self._sessions[fetch.replica] = session
            self._held.pop(fetch.replica, None)
        elif session is None or session.id != fetch.session or session.broker_epoch != fetch.broker_epoch:
            ctx.send(sender, Fetched(fetch.id, ErrorCode.FETCH_SESSION_ID_NOT_FOUND, 0, 0, []))
            return None
        elif session.sequence != fetch.sequence:
            ctx.send(sender, Fetched(fetch.id, ErrorCode.INVALID_FETCH_SESSION_EPOCH, 0, 0, []))
            return None
        if session.delayed is not None:
            # The follower has sent another request without waiting for the answer.
            self._answer(fetch.replica, session, ctx, {}, anyway=True)
        elif session.in_step_until >= 0:
            session.late = ctx.now >= session.in_step_until
        session.sequence = fetch.sequence + 1
        session.last_id = fetch.id
        session.delayed, session.timer_set = (sender, fetch), False
        self.ready_followers[fetch.replica] = None
        for partition in fetch.forgotten:
            session.wanted.pop(partition, None)
            session.ready.pop(partition, None)
            session.given.pop(partition, None)
            session.stale.pop(partition, None)
            session.uncounted.discard(partition)
        for part in fetch.wanted:
            session.wanted[part.partition] = part
            session.ready[part.partition] = None
            session.given.pop(part.partition, None)
        return session

    def caught_up(self, session: FetchSession, wanted: FetchPartition, hw: int, log_start: int, ctx: Context) -> None:
        """The new request shows that the follower has all records of a partition, so its log need not be read.

        It may still lack the high watermark, or the log start of a new leader that has deleted more records.
        """
        session.ready.pop(wanted.partition, None)
        if wanted.hw < hw or wanted.log_start < log_start:
            self._send_hw_later(session, wanted.partition, ctx)

    def appended(self, partition: Partition) -> None:
        """A partition has new records or another role. `flush_replies` then answers the waiting followers."""
        for replica, session in self._sessions.items():
            if partition in session.wanted:
                session.ready[partition] = None
                self.ready_followers[replica] = None

    def flush_replies(self, ctx: Context) -> None:
        """Answer the waiting requests of followers for which something has changed since the last call."""
        news, self.ready_followers = self.ready_followers | self._held, {}
        read: Read = {}
        now = ctx.now
        awaited = [other for other in self._sessions.values() if other.delayed is None and now < other.in_step_until]
        for replica in news:
            session = self._sessions.get(replica)
            if session is None or session.delayed is None:
                continue
            if session.ready:
                if awaited and self._holds(replica, session, awaited, ctx):
                    continue
                if self._answer(replica, session, ctx, read):
                    continue
            if not session.timer_set:
                session.timer_set = True
                ctx.set_timer(FetchSessionTimer(replica), min(session.delayed[1].max_wait_ms, 1000))

    def _holds(self, replica: int, session: FetchSession, awaited: list[FetchSession], ctx: Context) -> bool:
        """Decide whether an answer waits for a follower that needs the same records."""
        if session.in_step_until < 0:
            return False
        for other in awaited:
            if not other.late and session.ready.keys() <= other.wanted.keys():
                if replica not in self._held:
                    self._held[replica], session.timer_set = None, True
                    ctx.set_timer(FetchSessionTimer(replica), other.in_step_until - ctx.now)
                return True
        return False

    def hw_moved(self, partition: Partition, ctx: Context) -> None:
        """The high watermark has moved. It is sent with the next records, or a little later."""
        for session in self._sessions.values():
            if partition in session.wanted:
                self._send_hw_later(session, partition, ctx)

    def _send_hw_later(self, session: FetchSession, partition: Partition, ctx: Context) -> None:
        if not session.stale:
            session.stale_since = ctx.now
        session.stale[partition] = None
        if not self._hw_timer:
            self._hw_timer = True
            ctx.set_timer(HighWatermarkTimer(), HIGH_WATERMARK_DELAY_MS)

    def on_hw_timer(self, ctx: Context) -> None:
        """Send the high watermarks that have waited long enough. Under steady writes, records take them along first."""
        self._hw_timer = False
        waits = []
        for replica, session in self._sessions.items():
            if not session.stale:
                continue
            wait = session.stale_since + HIGH_WATERMARK_DELAY_MS - ctx.now
            if wait > 0:
                waits.append(wait)
            elif session.delayed is not None:
                self._answer(replica, session, ctx, {}, anyway=True)
        if waits:
            self._hw_timer = True
            ctx.set_timer(HighWatermarkTimer(), min(waits))

    def on_timer(self, replica: int, ctx: Context) -> None:
        """Answer a request that has waited long enough, even if nothing has changed."""
        session = self._sessions.get(replica)
        if session is not None and session.delayed is not None:
            self._answer(replica, session, ctx, {}, anyway=True)

    def forget(self, replica: int) -> None:
        """Remove the session of a follower that has failed or restarted."""
        self._sessions.pop(replica, None)
        self._held.pop(replica, None)

    def _answer(self, replica: int, session: FetchSession, ctx: Context, read: Read, *, anyway: bool = False) -> bool:
        """Answer the delayed request if there is something to report, or `anyway`. Return whether it is answered."""
        assert session.delayed is not None
        sender, fetch = session.delayed
        parts: list[FetchedPartition] = []
        left = MAX_ANSWER_BYTES
        told = list(session.ready)
        for partition in told:
            wanted = session.wanted.get(partition)
            given = partition in session.given
            part = None
            if wanted is not None:
                asked = (wanted, 0 if given else left)
                if (part := read.get(asked)) is None:
                    part = read[asked] = self._answerer(*asked, ctx)
                if partition in session.uncounted:
                    session.uncounted.remove(partition)
                    if part is None or (part.records is None and not _leaves_session(part)):
                        part = FetchedPartition(partition, ErrorCode.UNKNOWN_LEADER_EPOCH, wanted.leader_epoch, -1, -1)
            session.ready.pop(partition, None)
            if part is None:
                continue
            wrong = _leaves_session(part)
            if given and not wrong:
                continue
            if part.records is None and not wrong and not anyway:
                self._send_hw_later(session, partition, ctx)
                continue
            parts.append(part)
            session.stale.pop(partition, None)
            if wrong:
                del session.wanted[partition]
            if part.records is not None:
                session.given[partition] = None
                left -= len(part.records.data)
                if left <= 0:
                    break
        if not parts and not anyway:
            return False
        for partition in list(session.stale):
            wanted = session.wanted.get(partition)
            part = None if wanted is None else self._answerer(replace(wanted, hw=-1), 0, ctx)
            if part is not None:
                parts.append(part)
        session.stale = {}
        session.delayed = None
        self._held.pop(replica, None)
        session.in_step_until = ctx.now + STEP_MS if 0 < MAX_ANSWER_BYTES - left <= self._small_answer_bytes else -1
        if session.timer_set:
            ctx.cancel_timer(FetchSessionTimer(replica))
        ctx.send(sender, Fetched(fetch.id, _NONE, session.id, fetch.sequence, parts))
        return True


def _leaves_session(part: FetchedPartition) -> bool:
    return part.error is not _NONE or part.diverging is not None
