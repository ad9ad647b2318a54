"""Consumers get only committed records, at once or when new ones are committed."""

from __future__ import annotations

from random import Random

import pytest

from barnabas.actors.broker import reads
from barnabas.actors.broker.reads import Reads, ReadTimer
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Millis
from barnabas.actors.messages.consume import (
    EARLIEST,
    LATEST,
    NEWEST,
    AbortedTransaction,
    Consume,
    Consumed,
    ConsumedPartition,
    ConsumePartition,
    FindOffsets,
    FoundOffset,
    OffsetQuery,
    OffsetsFound,
)
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.partial_reads import CheckRecords, ConsumePartly, PartlyConsumed
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import CorruptLog
from barnabas.storage.records.batch import decode_batch, encode_batch, iter_headers, parse_header, rebuild
from support import compaction, logs
from support.compaction import Keeper
from support.limits import at_limit
from support.logs import ANN, BOB, P0, WALL_MS, batch, grow, state, values
from support.serving import ASKER, Serving


class Bench(Serving):
    """A leader, and a consumer that fetches from it."""

    def __init__(self, words: str = "", *, hw: int | None = None) -> None:
        super().__init__(words)
        if hw is not None:
            self.replica.hw = hw
        self.reads = Reads(self, self.on_failure)

    def ask(self, offset: int = 0, *, wait: int = 0, min_bytes: int = 1, max_bytes: int = 1 << 20) -> None:
        part = ConsumePartition(P0, 0, offset, max_bytes)
        self.reads.consume(ASKER, Consume(1, wait, min_bytes, max_bytes, [part]), self.ctx)

    def answer(self) -> ConsumedPartition | None:
        told = self.ctx.drain(Consumed)
        assert len(told) <= 1
        return told[0].partitions[0] if told else None

    def read(self, offset: int = 0, max_bytes: int = 1 << 20) -> str:
        self.ask(offset, max_bytes=max_bytes)
        part = self.answer()
        assert part is not None and part.error is ErrorCode.NONE
        return "" if part.records is None else values(part.records.data)

    def error(self, offset: int = 0) -> ErrorCode:
        self.ask(offset)
        part = self.answer()
        assert part is not None
        return part.error

    def commit(self, word: str) -> None:
        self.replica.log.append(batch(word), 0, WALL_MS)
        self.replica.hw = self.replica.log.end
        self.reads.committed(P0)
        self.reads.flush_replies(self.ctx)

    def offset(self, timestamp: int) -> FoundOffset:
        self.reads.find_offsets(ASKER, FindOffsets(1, [OffsetQuery(P0, 0, timestamp)]), self.ctx)
        [found] = self.ctx.drain(OffsetsFound)
        return found.offsets[0]


# --- Reading ---


def test_committed_records_are_served() -> None:
    assert Bench("abc").read(1) == "bc"


def test_what_is_not_committed_is_not() -> None:
    assert Bench("abc", hw=2).read() == "ab"


def test_an_answer_says_the_high_watermark_and_who_leads() -> None:
    bench = Bench("abc")
    bench.ask()
    part = bench.answer()
    assert part is not None
    assert (part.hw, part.log_start, part.leader, part.leader_epoch) == (3, 0, 1, 0)


def test_a_new_leader_hides_a_high_watermark_that_might_seem_to_go_back() -> None:
    """KIP-207."""
    bench = Bench("abc", hw=2)
    bench.replica.lead(1, state(isr=(1,), epoch=1), Millis(0))
    bench.ask()
    part = bench.answer()
    assert part is not None
    assert part.hw == -1
    assert bench.offset(LATEST).error is ErrorCode.OFFSET_NOT_AVAILABLE


def test_bytes_are_bounded_but_one_batch_is_always_given() -> None:
    bench = Bench("abc")
    size = len(batch("a"))
    assert bench.read(max_bytes=2 * size) == "ab"
    assert bench.read(max_bytes=1) == "a"


@pytest.mark.parametrize("read_bytes", [None, 1 << 20])
@pytest.mark.parametrize(("megabytes", "answered"), [(8, False), (9, True)])
def test_a_read_does_not_wait_for_more_bytes_than_an_answer_holds(megabytes, answered, read_bytes) -> None:
    bench, many = Bench(), 64 << 20
    asked = (1, 30_000, many, many, [ConsumePartition(P0, 0, 0, many)])
    bench.reads.consume(
        ASKER, ConsumePartly(*asked, read_bytes=read_bytes) if read_bytes else Consume(*asked), bench.ctx
    )
    for _ in range(megabytes):
        bench.commit("x" * 1_000_000)
    assert (bench.answer() is not None) == answered


def test_offsets_outside_the_log_are_out_of_range() -> None:
    bench = Bench("abc")
    bench.replica.log.advance_start(1)
    assert bench.error(0) is ErrorCode.OFFSET_OUT_OF_RANGE
    assert bench.error(4) is ErrorCode.OFFSET_OUT_OF_RANGE
    assert bench.error(3) is ErrorCode.NONE


def test_who_does_not_lead_says_who_does() -> None:
    bench = Bench("abc")
    bench.refusal = ErrorCode.NOT_LEADER_OR_FOLLOWER
    bench.ask(wait=500)
    part = bench.answer()
    assert part is not None
    assert (part.error, part.leader, part.leader_epoch) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, 2, 7)


def test_damage_is_told_and_nothing_is_served() -> None:
    bench = Bench("abc")
    bench.replica.log.tail.clear()
    disk = bench.ctx.disk
    assert isinstance(disk, MemoryDisk)
    disk.corrupt(f"orders-0/{0:020d}.log", len(batch("a")) - 1, 0)
    assert bench.error() is ErrorCode.KAFKA_STORAGE_ERROR
    assert [type(error) for error in bench.failures] == [CorruptLog]


# --- Answers that stay in the log ---


@pytest.mark.parametrize("read_bytes", [0, 1, 100, 200, 1 << 20])
@pytest.mark.parametrize("max_bytes", [1, 150, 250, 1 << 20])
def test_an_answer_that_is_read_later_has_the_same_records(read_bytes: int, max_bytes: int) -> None:
    bench = Bench("abcde")
    part = ConsumePartition(P0, 0, 1, max_bytes)
    bench.reads.consume(ASKER, ConsumePartly(1, 0, 1, 1 << 20, [part], read_bytes=read_bytes), bench.ctx)
    found = bench.answer()
    assert found is not None
    if isinstance(found, PartlyConsumed):
        assert found.stored is not None
        assert found.stored.in_memory <= read_bytes
        data = b"".join(bytes(found.stored.read(100)) for _ in iter(lambda: len(found.stored), 0))
    else:
        assert found.records is not None
        data = found.records.data
        assert len(data) <= read_bytes
    assert values(data) == bench.read(1, max_bytes)
    assert bench.replica.bytes_out == 2 * len(data), "it counts as any other read"


def test_all_partitions_together_have_no_more_in_memory_than_may_be_read() -> None:
    """A partition with many records must leave some memory for those with few."""
    word, size = "x" * 10_000, len(batch("x" * 10_000))
    bench = Bench()
    for _ in range(20):
        bench.commit(word)
    much, little = ConsumePartition(P0, 0, 0, 1 << 20), ConsumePartition(P0, 0, 19, 1 << 20)
    asked = ConsumePartly(1, 0, 1, 1 << 20, [much, little, much, little, little], read_bytes=12 * size)
    bench.reads.consume(ASKER, asked, bench.ctx)
    [told] = bench.ctx.drain(Consumed)
    found = [
        (part.stored.in_memory // size, len(part.stored) // size) if isinstance(part, PartlyConsumed) else "read"
        for part in told.partitions
    ]
    assert found == [(12, 20), "read", (1, 20), "read", (0, 1)]


def test_a_delayed_read_takes_less_memory_than_one_that_is_answered_at_once() -> None:
    bench, many = Bench(), 4 << 20
    asked = ConsumePartly(1, 500, 2_000_000, many, [ConsumePartition(P0, 0, 0, many)], read_bytes=many)
    bench.reads.consume(ASKER, asked, bench.ctx)
    for _ in range(3):
        bench.commit("x" * 900_000)
    stored = bench.answer().stored
    assert stored.in_memory <= 1 << 20 < 2_700_000 < len(stored)
    bench.reads.consume(ASKER, asked, bench.ctx)
    assert len(bench.answer().records) == len(stored)


def test_records_that_could_not_be_read_are_looked_at_again() -> None:
    bench = Bench("abc")
    size = len(batch("a"))
    bench.reads.check_records(CheckRecords("orders-0", 1), [bench.replica], bench.ctx)
    assert bench.failures == [], "a file may be gone, and the log whole"
    disk = bench.ctx.disk
    assert isinstance(disk, MemoryDisk)
    disk.corrupt(f"orders-0/{0:020d}.log", 2 * size - 1, 0)
    for log, offset in (("orders-1", 1), ("orders-0", 2), ("orders-0", 3), ("orders-0", 1)):
        assert bench.failures == []
        bench.reads.check_records(CheckRecords(log, offset), [bench.replica], bench.ctx)
    assert [type(error) for error in bench.failures] == [CorruptLog], "although it is in memory too"


# --- Waiting ---


def test_a_read_at_the_end_waits_for_records() -> None:
    bench = Bench("a")
    bench.ask(1, wait=500)
    assert bench.answer() is None
    bench.commit("b")
    part = bench.answer()
    assert part is not None and part.records is not None
    assert values(part.records.data) == "b"
    assert bench.ctx.timers == {}


def test_it_waits_no_longer_than_it_says() -> None:
    bench = Bench("a")
    bench.ask(1, wait=500)
    [(timer, due)] = bench.ctx.timers.items()
    assert due == bench.ctx.now + 500
    assert isinstance(timer, ReadTimer)
    bench.reads.on_timer(timer.number, bench.ctx)
    part = bench.answer()
    assert part is not None
    assert (part.error, part.records) == (ErrorCode.NONE, None)


def test_it_is_answered_once() -> None:
    bench = Bench("a")
    bench.ask(1, wait=500)
    bench.commit("b")
    bench.answer()
    bench.commit("c")
    bench.reads.on_timer(1, bench.ctx)
    assert bench.answer() is None


def test_it_waits_for_as_many_bytes_as_it_wants() -> None:
    bench = Bench()
    bench.ask(wait=500, min_bytes=len(batch("a")) + 1)
    bench.commit("a")
    assert bench.answer() is None
    bench.commit("b")
    part = bench.answer()
    assert part is not None and part.records is not None
    assert values(part.records.data) == "ab"


def test_records_that_are_not_committed_wake_nobody() -> None:
    bench = Bench("a")
    bench.ask(1, wait=500)
    grow(bench.replica.log, "b", 0)
    bench.reads.committed(P0)
    bench.reads.flush_replies(bench.ctx)
    assert bench.answer() is None


def test_a_lost_leadership_ends_the_wait() -> None:
    bench = Bench("a")
    bench.ask(1, wait=500)
    bench.refusal = ErrorCode.NOT_LEADER_OR_FOLLOWER
    bench.reads.committed(P0)
    bench.reads.flush_replies(bench.ctx)
    part = bench.answer()
    assert part is not None
    assert part.error is ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_one_bad_partition_answers_the_whole_request() -> None:
    bench = Bench("a")
    parts = [ConsumePartition(P0, 0, 1, 100), ConsumePartition(Partition(P0.topic, 9), 0, 0, 100)]
    bench.reads.consume(ASKER, Consume(1, 500, 1, 1000, parts), bench.ctx)
    [answer] = bench.ctx.drain(Consumed)
    assert [part.error for part in answer.partitions] == [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID]


@at_limit("reads.MAX_WAIT_MS")
def test_no_read_waits_longer_than_half_a_minute() -> None:
    bench = Bench("a")
    bench.ask(1, wait=10_000_000)
    assert list(bench.ctx.timers.values()) == [bench.ctx.now + reads.MAX_WAIT_MS]


# --- Offsets ---


def test_the_earliest_offset_is_the_start_of_the_log() -> None:
    bench = Bench("abc")
    bench.replica.log.advance_start(1)
    assert bench.offset(EARLIEST).offset == 1


def test_the_latest_offset_is_the_high_watermark() -> None:
    assert Bench("abc", hw=2).offset(LATEST).offset == 2


def test_an_offset_is_found_by_time() -> None:
    found = Bench("abc").offset(WALL_MS - 5)
    assert (found.error, found.offset, found.timestamp) == (ErrorCode.NONE, 0, WALL_MS)


def test_no_record_that_late_is_no_error() -> None:
    found = Bench("abc").offset(WALL_MS + 1)
    assert (found.error, found.offset) == (ErrorCode.NONE, -1)


def test_records_that_are_not_committed_are_not_found_by_time() -> None:
    assert Bench("a", hw=0).offset(WALL_MS).offset == -1


@pytest.mark.parametrize("more", [0, 1])
@at_limit("reads.MAX_READ_BYTES")
def test_an_answer_is_filled_to_its_last_byte(more: int) -> None:
    bench, half = Bench(), reads.MAX_READ_BYTES // 2
    word = "x" * (2 * half - len(batch("x" * half)))
    bench.commit(word)
    bench.commit(word + "x" * more)
    assert len(bench.read(max_bytes=4 * half)) == (2 - more) * len(word)


@at_limit("reads.MAX_PARKED")
def test_one_read_more_than_may_wait_is_answered_at_once() -> None:
    bench = Bench()
    for number in range(reads.MAX_PARKED + 1):
        bench.reads.consume(ASKER, Consume(number, 1000, 1, 100, [ConsumePartition(P0, 0, 0, 100)]), bench.ctx)
    assert [answer.id for answer in bench.ctx.drain(Consumed)] == [reads.MAX_PARKED]
    bench.commit("a")
    assert len(bench.ctx.drain(Consumed)) == reads.MAX_PARKED


# --- Compacted logs ---


def answers_to_the_end(log, max_bytes, read_bytes):
    """Read a log as a consumer does. Return the batches of each answer, as headers with their records' offsets."""
    bench = Bench()
    bench.replica.log, bench.replica.hw = log, log.end
    answers, offset = [], 0
    while offset < log.end:
        wanted = (1, 0, 1, max_bytes, [ConsumePartition(P0, 0, offset, max_bytes)])
        request = Consume(*wanted) if read_bytes is None else ConsumePartly(*wanted, read_bytes=read_bytes)
        bench.reads.consume(ASKER, request, bench.ctx)
        part = bench.answer()
        data = bytes(part.stored.read(1 << 20) if isinstance(part, PartlyConsumed) else part.records.data)
        batches = [(header, decode_batch(data[at : at + header.size])) for at, header in iter_headers(data)]
        answers.append([(header, [record.offset for record in found]) for header, found in batches])
        offset = batches[-1][0].next_offset
    return answers


@pytest.mark.parametrize("read_bytes", [None, 0, 150, 1 << 20])
@pytest.mark.parametrize("max_bytes", [1, 200, 1 << 20])
def test_a_consumer_gets_every_record_of_a_compacted_log_and_no_empty_batch(max_bytes, read_bytes):
    random, keeper = Random(7), Keeper()
    for number in range(80):
        key = f"k{number}" if random.random() < 0.3 else "same"
        keeper.write((key, "v" * random.choice((1, 400))), pid=random.choice((-1, number)))
    keeper.clean()
    assert sum(not header.count for header, _ in compaction.batches(keeper.log)) > 10
    batches = [batch for answer in answers_to_the_end(keeper.log, max_bytes, read_bytes) for batch in answer]
    assert all(offsets for _, offsets in batches)
    read = [offset for _, offsets in batches for offset in offsets]
    assert read == [record.offset for record in compaction.records(keeper.log)]


def test_an_empty_batch_takes_a_consumer_to_the_end_if_the_last_records_were_removed():
    keeper = Keeper()
    keeper.write(("stays", "1"))
    for offset in (1, 2):
        header = parse_header(encode_batch(compaction.pairs(("a", None)), base_offset=offset, leader_epoch=0))
        keeper.log.append_replica(rebuild(header, b"", 0))
    answers = answers_to_the_end(keeper.log, 1 << 20, 1 << 20)
    assert [[(header.base_offset, offsets) for header, offsets in answer] for answer in answers] == [
        [(0, [0])],
        [(2, [])],
    ]


def test_requests_with_many_searches_by_time_take_turns():
    bench = Bench("abc")
    for number, count in ((1, 300), (2, 5)):
        bench.reads.find_offsets(ASKER, FindOffsets(number, [OffsetQuery(P0, 0, WALL_MS)] * count), bench.ctx)
    turns = 0
    while bench.ctx.timers.pop(reads.SearchTimer(), None) is not None:
        bench.reads.on_search_timer(bench.ctx)
        turns += 1
    assert [(found.id, len(found.offsets)) for found in bench.ctx.drain(OffsetsFound)] == [(2, 5), (1, 300)]
    assert turns == 151


# --- Transactions ---


class TransactionBench(Bench):
    """Offset 0 is plain, 1 and 2 are an aborted transaction, and the one at 3 is open."""

    def __init__(self) -> None:
        super().__init__()
        log = self.replica.log
        logs.write(log, -1, "plain")
        logs.write(log, ANN, "aborted")
        logs.end(log, ANN, commit=False)
        logs.write(log, BOB, "open")
        self.replica.hw = log.end

    def ask_committed(self, offset: int, *, wait: int = 0, min_bytes: int = 1, max_bytes: int = 1 << 20) -> None:
        part = ConsumePartition(P0, 0, offset, max_bytes)
        self.reads.consume(ASKER, Consume(1, wait, min_bytes, max_bytes, [part], read_committed=True), self.ctx)

    def advance(self) -> None:
        self.replica.hw = self.replica.log.end
        self.reads.committed(P0)
        self.reads.flush_replies(self.ctx)


def offsets_in(data: bytes) -> list[int]:
    return [header.base_offset for _, header in iter_headers(data)]


def test_only_a_reader_of_committed_transactions_stops_at_an_open_one_and_gets_the_aborts() -> None:
    bench = TransactionBench()
    bench.ask_committed(0)
    part = bench.answer()
    assert (offsets_in(part.records.data), part.hw, part.last_stable) == ([0, 1, 2], 4, 3)
    assert part.aborted == (AbortedTransaction(ANN, 1),)
    bench.ask(0)
    part = bench.answer()
    assert (offsets_in(part.records.data), part.last_stable, part.aborted) == ([0, 1, 2, 3], 3, ())


def test_an_answer_lists_no_abort_behind_its_records() -> None:
    bench = TransactionBench()
    bench.ask_committed(0, max_bytes=1)
    assert bench.answer().aborted == ()


def test_an_answer_lists_the_aborts_of_records_that_are_read_later() -> None:
    bench = TransactionBench()
    asked = ConsumePartly(1, 0, 1, 1 << 20, [ConsumePartition(P0, 0, 0, 1 << 20)], read_committed=True, read_bytes=0)
    bench.reads.consume(ASKER, asked, bench.ctx)
    part = bench.answer()
    assert (offsets_in(part.stored.read(1 << 20)), part.aborted) == ([0, 1, 2], (AbortedTransaction(ANN, 1),))


@pytest.mark.parametrize("offset", [3, 4])
def test_a_reader_at_or_behind_an_open_transaction_waits_for_its_committed_marker(offset: int) -> None:
    bench = TransactionBench()
    bench.ask_committed(offset, wait=500)
    logs.write(bench.replica.log, -1, "later")
    bench.advance()
    logs.end(bench.replica.log, BOB, commit=True)
    bench.reads.committed(P0)
    bench.reads.flush_replies(bench.ctx)
    assert bench.answer() is None
    bench.advance()
    assert offsets_in(bench.answer().records.data) == [*range(offset, 6)]


def test_records_behind_an_open_transaction_do_not_count_towards_min_bytes() -> None:
    bench = TransactionBench()
    bench.ask_committed(0, wait=500, min_bytes=10_000)
    assert bench.answer() is None


@pytest.mark.parametrize(("timestamp", "committed", "any_reader"), [(LATEST, 3, 4), (NEWEST, 2, 3), (3, -1, 3)])
def test_searches_of_committed_offsets_end_at_the_open_transaction(timestamp, committed, any_reader) -> None:
    bench = TransactionBench()
    bench.reads.find_offsets(ASKER, FindOffsets(1, [OffsetQuery(P0, 0, timestamp)], read_committed=True), bench.ctx)
    [found] = bench.ctx.drain(OffsetsFound)
    assert (found.offsets[0].offset, bench.offset(timestamp).offset) == (committed, any_reader)
