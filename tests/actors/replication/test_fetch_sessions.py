"""The leader's side of fetch sessions, and both sides over a channel that loses, duplicates and reorders messages.

`Pair` has the `FollowerFetches` of a leader and the `Fetchers` of a follower, without brokers around them. The last
test uses a random channel, and then one without faults.
"""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Message, Millis, Payload
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition, Synced
from barnabas.actors.replication.fetch_sessions import STEP_MS, FetchSessions, FetchSessionTimer, HighWatermarkTimer
from barnabas.actors.replication.fetcher import Fetcher, FetcherTimer, RestTimer
from barnabas.actors.replication.follower_role import FollowerRole
from barnabas.actors.replication.leader_role import Divergence, LeaderRole
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from support.logs import P0, WALL_MS, batch, content, grow, new_log
from support.recording import Recording
from support.seeds import examples

ROUTE = Address("@2/broker")
P1 = Partition(P0.topic, 1)
SMALL = 100


class Books:
    """The answers for each partition, or None."""

    def __init__(self) -> None:
        self.news: dict[Partition, FetchedPartition] = {}
        self.asked: list[Partition] = []

    def answer(self, wanted: FetchPartition, left: int, ctx: object) -> FetchedPartition | None:
        self.asked.append(wanted.partition)
        return self.news.get(wanted.partition)


class Desk:
    """Sessions with one follower, and the messages that they send."""

    def __init__(self) -> None:
        self.ctx = Recording("b1/broker")
        self.books = Books()
        self.sessions = FetchSessions(self.books.answer, SMALL)

    def fetch(
        self,
        number: int,
        *wanted: Partition,
        session: int = 0,
        sequence: int = 0,
        epoch: int = 5,
        forgotten: tuple[Partition, ...] = (),
        hw: int = 0,
    ) -> bool:
        parts = [FetchPartition(partition, 0, 0, -1, 0, hw) for partition in wanted]
        fetch = Fetch(number, 2, epoch, "d", session, sequence, 250, parts, list(forgotten))
        taken = self.sessions.request(ROUTE, fetch, self.ctx) is not None
        if taken:
            self.sessions.flush_replies(self.ctx)
        return taken

    def answers(self) -> list[Fetched]:
        return self.ctx.drain(Fetched)

    def open(self, *wanted: Partition) -> int:
        """Open a session whose request waits. Return its id."""
        self.fetch(1, *wanted)
        self.sessions.on_timer(2, self.ctx)
        [answer] = self.answers()
        self.fetch(2, session=answer.session, sequence=1)
        return answer.session


def good(partition: Partition, records: bytes | None = None) -> FetchedPartition:
    return FetchedPartition(partition, ErrorCode.NONE, 0, 0, 0, records=None if records is None else Payload(records))


def refused(partition: Partition) -> FetchedPartition:
    return FetchedPartition(partition, ErrorCode.FENCED_LEADER_EPOCH, 3, -1, -1)


def test_a_request_with_news_is_answered_at_once() -> None:
    desk = Desk()
    desk.books.news[P0] = good(P0, b"abc")
    desk.fetch(1, P0)
    [answer] = desk.answers()
    assert (answer.id, answer.error, [part.partition for part in answer.partitions]) == (1, ErrorCode.NONE, [P0])


def test_a_request_without_news_waits_as_long_as_it_says() -> None:
    desk = Desk()
    desk.fetch(1, P0)
    assert desk.answers() == []
    assert desk.ctx.timers[FetchSessionTimer(2)] == desk.ctx.now + 250
    desk.sessions.on_timer(2, desk.ctx)
    [answer] = desk.answers()
    assert answer.partitions == []


def test_a_parked_request_is_answered_by_records() -> None:
    desk = Desk()
    desk.open(P0)
    desk.books.news[P0] = good(P0, b"abc")
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    [answer] = desk.answers()
    assert answer.id == 2
    assert FetchSessionTimer(2) not in desk.ctx.timers


def test_news_of_many_partitions_are_one_answer() -> None:
    desk = Desk()
    desk.open(P0, P1)
    desk.books.news[P0] = good(P0, b"abc")
    desk.books.news[P1] = good(P1, b"def")
    desk.sessions.appended(P0)
    desk.sessions.appended(P1)
    assert desk.answers() == []
    desk.sessions.flush_replies(desk.ctx)
    [answer] = desk.answers()
    assert [part.partition for part in answer.partitions] == [P0, P1]


def test_other_partitions_records_do_not_wake_it() -> None:
    desk = Desk()
    desk.open(P0)
    desk.books.news[P1] = good(P1, b"abc")
    desk.sessions.appended(P1)
    desk.sessions.flush_replies(desk.ctx)
    assert desk.answers() == []


def test_a_session_remembers_what_was_listed_before() -> None:
    desk = Desk()
    desk.open(P0, P1)
    desk.books.news[P1] = good(P1, b"abc")
    desk.sessions.appended(P1)
    desk.sessions.flush_replies(desk.ctx)
    [answer] = desk.answers()
    assert [part.partition for part in answer.partitions] == [P1]


def test_a_forgotten_partition_is_not_answered() -> None:
    desk = Desk()
    session = desk.open(P0)
    desk.fetch(3, session=session, sequence=2, forgotten=(P0,))
    desk.answers()
    desk.books.news[P0] = good(P0, b"abc")
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert desk.answers() == []


def test_a_high_watermark_alone_waits_for_records_to_ride_on() -> None:
    desk = Desk()
    desk.open(P0)
    desk.sessions.hw_moved(P0, desk.ctx)
    assert desk.answers() == []
    assert desk.ctx.timers[HighWatermarkTimer()] == desk.ctx.now + 100
    desk.books.news[P0] = good(P0)
    desk.ctx._now += 100
    desk.sessions.on_hw_timer(desk.ctx)
    [answer] = desk.answers()
    assert [part.partition for part in answer.partitions] == [P0]


def test_it_rides_on_the_next_records_of_any_partition() -> None:
    desk = Desk()
    desk.open(P0, P1)
    desk.sessions.hw_moved(P0, desk.ctx)
    desk.books.news = {P0: good(P0), P1: good(P1, b"abc")}
    desk.sessions.appended(P1)
    desk.sessions.flush_replies(desk.ctx)
    [answer] = desk.answers()
    assert [part.partition for part in answer.partitions] == [P1, P0]


def test_a_partition_answered_with_an_error_leaves_the_session() -> None:
    desk = Desk()
    desk.books.news[P0] = refused(P0)
    session = 0
    desk.fetch(1, P0)
    [answer] = desk.answers()
    session = answer.session
    desk.fetch(2, session=session, sequence=1)
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert desk.answers() == []


def test_so_does_one_that_diverges() -> None:
    desk = Desk()
    desk.books.news[P0] = FetchedPartition(P0, ErrorCode.NONE, 0, 0, 0, diverging=(0, 0))
    desk.fetch(1, P0)
    [answer] = desk.answers()
    desk.fetch(2, session=answer.session, sequence=1)
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert desk.answers() == []


def test_records_are_not_sent_again_before_the_follower_has_told_what_it_took() -> None:
    desk = Desk()
    session = desk.open(P0)
    desk.books.news[P0] = good(P0, b"abc")
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert [part.partition for part in desk.answers()[0].partitions] == [P0]
    desk.fetch(3, P1, session=session, sequence=2)  # sent before the records were appended
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert desk.answers() == []
    desk.fetch(4, P0, session=session, sequence=3)
    told = [part.partition for answer in desk.answers() for part in answer.partitions]
    assert told == [P0]


def test_but_what_is_wrong_is_told() -> None:
    desk = Desk()
    session = desk.open(P0)
    desk.books.news[P0] = good(P0, b"abc")
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    desk.answers()
    desk.fetch(3, P1, session=session, sequence=2)
    desk.books.news[P0] = refused(P0)
    desk.sessions.appended(P0)
    desk.sessions.flush_replies(desk.ctx)
    assert [part.error for part in desk.answers()[0].partitions] == [ErrorCode.FENCED_LEADER_EPOCH]


def test_an_unknown_session_is_refused() -> None:
    desk = Desk()
    assert not desk.fetch(1, P0, session=77, sequence=4)
    assert [answer.error for answer in desk.answers()] == [ErrorCode.FETCH_SESSION_ID_NOT_FOUND]


def test_a_gap_in_the_sequence_is_refused() -> None:
    desk = Desk()
    session = desk.open(P0)
    assert not desk.fetch(9, session=session, sequence=5)
    assert [answer.error for answer in desk.answers()] == [ErrorCode.INVALID_FETCH_SESSION_EPOCH]


def test_a_session_of_another_life_is_refused() -> None:
    desk = Desk()
    session = desk.open(P0)
    assert not desk.fetch(3, session=session, sequence=2, epoch=6)
    assert [answer.error for answer in desk.answers()] == [ErrorCode.FETCH_SESSION_ID_NOT_FOUND]


def test_a_request_that_comes_again_is_silently_dropped() -> None:
    desk = Desk()
    session = desk.open(P0)
    assert not desk.fetch(2, session=session, sequence=1)
    assert not desk.fetch(1, P0)
    assert desk.answers() == []


def test_a_new_session_takes_the_place_of_the_old_one() -> None:
    desk = Desk()
    old = desk.open(P0)
    assert desk.fetch(3, P1)
    assert not desk.fetch(4, session=old, sequence=2)


def test_a_second_request_has_the_first_answered() -> None:
    desk = Desk()
    session = desk.open(P0)
    desk.fetch(3, P1, session=session, sequence=2)
    assert [answer.id for answer in desk.answers()] == [2]
    desk.sessions.on_timer(2, desk.ctx)
    assert [answer.id for answer in desk.answers()] == [3]


def test_an_answer_is_bounded_and_the_rest_follows_on_the_next_request() -> None:
    desk = Desk()
    desk.books.news = {P0: good(P0, bytes(1 << 20)), P1: good(P1, b"abc")}
    desk.fetch(1, P0, P1)
    [first] = desk.answers()
    assert [part.partition for part in first.partitions] == [P0]
    desk.books.news.pop(P0)
    desk.fetch(2, session=first.session, sequence=1)
    [second] = desk.answers()
    assert [part.partition for part in second.partitions] == [P1]


def test_a_follower_that_is_gone_is_forgotten() -> None:
    desk = Desk()
    session = desk.open(P0)
    desk.sessions.forget(2)
    assert not desk.fetch(3, session=session, sequence=2)


# --- Followers in step ---


class Followers(Desk):
    """Followers 2 and 3 have got an answer with these records, and more records wait for them."""

    def __init__(self, first: bytes = b"abc", of_third: tuple[Partition, ...] = (P0, P1)) -> None:
        super().__init__()
        self.last = {}
        self.books.news[P0] = good(P0, first)
        self.ask(2, P0, P1)
        self.ask(3, *of_third)
        self.books.news = {P0: good(P0, b"def"), P1: good(P1, b"ghi")}

    def ask(self, follower: int, *wanted: Partition) -> list[int]:
        """Send the next request of a follower. Return who gets an answer in that turn."""
        number, session = self.last.get(follower, (0, 0))
        parts = [FetchPartition(partition, 0, 0, -1, 0, 0) for partition in wanted]
        fetch = Fetch(100 * follower + number, follower, 5, "d", session, number, 250, parts)
        self.sessions.request(ROUTE, fetch, self.ctx)
        self.sessions.flush_replies(self.ctx)
        return self.answered()

    def answered(self) -> list[int]:
        answers = {answer.id // 100: (answer.sequence + 1, answer.session) for answer in self.answers()}
        self.last |= answers
        return sorted(answers)


def test_followers_get_small_answers_together_from_one_read() -> None:
    desk = Followers()
    assert desk.ask(2, P0) == []
    desk.books.asked.clear()
    assert desk.ask(3, P0) == [2, 3]
    assert desk.books.asked == [P0] and desk.ctx.timers == {}


def test_a_follower_that_does_not_return_delays_one_answer_for_a_moment() -> None:
    desk = Followers()
    end = desk.ctx.now + STEP_MS
    desk.ctx.sleep(3)
    assert desk.ask(2, P0) == []
    assert desk.ctx.timers == {FetchSessionTimer(2): end}
    desk.ctx.sleep(end - desk.ctx.now)
    desk.sessions.on_timer(2, desk.ctx)
    assert desk.answered() == [2]
    assert desk.ask(2, P0) == [2]


def test_a_follower_that_came_too_late_is_not_awaited_until_it_is_in_time_again() -> None:
    """Two slow followers would otherwise wait for each other in turn, and never meet."""
    desk = Followers()
    desk.ctx.sleep(STEP_MS + 2)
    assert desk.ask(2, P0) == [2]
    desk.ctx.sleep(5)
    assert desk.ask(3, P0) == [3]
    assert desk.ask(2, P0) == [2]
    assert desk.ask(3, P0) == []


def test_later_answers_to_another_follower_do_not_extend_the_wait() -> None:
    desk = Followers()
    desk.sessions.request(ROUTE, Fetch(400, 4, 5, "d", 0, 0, 250, [FetchPartition(P0, 0, 0, -1, 0, 0)]), desk.ctx)
    end = desk.ctx.now + STEP_MS
    desk.ctx.sleep(3)
    assert desk.ask(2, P0) == [4]
    desk.ctx.sleep(3)
    assert desk.ask(3, P1) == [3]  # follower 4 does not copy this partition
    assert desk.ctx.timers[FetchSessionTimer(2)] == end


@pytest.mark.parametrize(
    "desk", [lambda: Followers(first=bytes(SMALL + 1)), lambda: Followers(of_third=(P0,))], ids=["large", "other"]
)
def test_no_answer_waits_after_large_ones_or_for_a_follower_of_other_partitions(desk) -> None:
    assert desk().ask(2, P0, P1) == [2]


# --- Both halves over a bad channel ---


class Pair:
    """One leader and one follower of a partition. Messages stay in `channel` until the test delivers them."""

    def __init__(self, words: str, own: str) -> None:
        self.leader_ctx, self.follower_ctx = Recording("b1/broker"), Recording("b2/broker", seed=1)
        log = new_log()
        grow(log, words, 0)
        log.assign_epoch(2)
        self.leading = LeaderRole(log, 2, Millis(0))
        self.sessions = FetchSessions(self._answer, SMALL)
        copy = new_log(MemoryDisk(Random(2)))
        grow(copy, words[: len(words) // 2], 0)
        grow(copy, own, 1)
        self.following = FollowerRole(P0, copy, 2, 0, lambda offset: None)
        self.fetcher = Fetcher(2, "d", 1, 250, 250, 1000)
        self.fetcher.add(self.following)
        self.channel: list[tuple[str, Message]] = []
        self.requests = 0
        self.poll()

    def _answer(self, wanted: FetchPartition, left: int, ctx: object) -> FetchedPartition | None:
        log: Log = self.leading.log
        verdict = self.leading.check(wanted)
        if isinstance(verdict, Divergence):
            return FetchedPartition(P0, ErrorCode.NONE, 2, 0, 0, diverging=(verdict.epoch, verdict.end))
        if log.end == wanted.offset:
            return None
        return FetchedPartition(
            P0, ErrorCode.NONE, 2, 0, 0, records=Payload(log.read(wanted.offset, 80, limit=log.end))
        )

    def poll(self) -> None:
        self.requests += 1
        self.fetcher.poll(Address("b1/broker"), 5, self.requests, self.follower_ctx)
        self._collect()

    def _collect(self) -> None:
        self.channel += [("leader", message) for _, message in self.follower_ctx.sent]
        self.channel += [("follower", message) for _, message in self.leader_ctx.sent]
        self.follower_ctx.sent.clear()
        self.leader_ctx.sent.clear()

    def deliver(self, place: int, *, keep: bool = False) -> None:
        target, message = self.channel[place] if keep else self.channel.pop(place)
        if target == "leader":
            self._to_leader(message)
        else:
            self._to_follower(message)
        self._collect()

    def _to_leader(self, message: Message) -> None:
        if isinstance(message, Synced):
            for part in message.partitions:
                self.leading.synced(2, 5, part.durable, self.leader_ctx.now)
            return
        assert isinstance(message, Fetch)
        if self.sessions.request(ROUTE, message, self.leader_ctx) is None:
            return
        for wanted in message.wanted:
            if self.leading.check(wanted) is None:
                self.leading.fetched(2, 5, wanted, self.leader_ctx.now)
        self.sessions.flush_replies(self.leader_ctx)

    def _to_follower(self, message: Message) -> None:
        assert isinstance(message, Fetched)
        for part in self.fetcher.answered(message, self.follower_ctx):
            if part.diverging is not None:
                self.following.diverged(*part.diverging)
                self.fetcher.dropped(P0, self.follower_ctx, rest=False)
            else:
                self.following.append_fetched(part)  # raises an exception if the records do not continue the log
                self.fetcher.change(P0)
        self.poll()

    def sleep(self, ms: int) -> None:
        """Advance both clocks, and fire timers."""
        for ctx in (self.leader_ctx, self.follower_ctx):
            ctx.sleep(ms)
            for timer, due in list(ctx.timers.items()):
                if due <= ctx.now:
                    del ctx.timers[timer]
                    match timer:
                        case FetchSessionTimer():
                            self.sessions.on_timer(2, ctx)
                        case FetcherTimer() | RestTimer():
                            self.fetcher.on_timer(timer, ctx)
                            self.poll()
                        case _:
                            pass
        self._collect()

    def append(self, word: str) -> None:
        self.leading.log.append(batch(word), 2, WALL_MS)
        self.leading.log_grew(self.leader_ctx.now)
        self.sessions.appended(P0)
        self.sessions.flush_replies(self.leader_ctx)
        self._collect()

    @property
    def proven(self) -> bool:
        """Check that both logs are equal up to the offset that the leader counts."""
        progress = self.leading.followers.get(2)
        end = 0 if progress is None else max(0, progress.end)
        mine, theirs = content(self.leading.log), content(self.following.log)
        return end <= len(theirs) and mine[:end] == theirs[:end]


STEPS = st.lists(
    st.tuples(st.sampled_from(["deliver", "double", "lose", "append", "sleep"]), st.integers(0, 7)), max_size=60
)


@settings(max_examples=examples(250))
@given(steps=STEPS, words=st.text("abc", max_size=6), own=st.text("xy", max_size=3))
def test_over_any_channel_the_follower_ends_with_the_leaders_log(
    steps: list[tuple[str, int]], words: str, own: str
) -> None:
    pair = Pair(words, own)
    for step, number in steps:
        if step == "append":
            pair.append("defghijk"[number])
        elif step == "sleep":
            pair.sleep(100 * number)
        elif pair.channel:
            place = number % len(pair.channel)
            if step == "lose":
                pair.channel.pop(place)
            else:
                pair.deliver(place, keep=step == "double")
        assert pair.proven
    for _ in range(40):  # from now on the channel loses and reorders nothing
        while pair.channel:
            pair.deliver(0)
        if content(pair.following.log) == content(pair.leading.log) and pair.leading.counted(2) >= 0:
            break
        pair.sleep(100)
    assert content(pair.following.log) == content(pair.leading.log)
    assert pair.proven
