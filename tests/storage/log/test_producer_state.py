"""Producer states recognise new, repeated and invalid batches."""

from __future__ import annotations

import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from barnabas.storage.log.producer_state import REPEATS_MS, ProducerStates, Remembered, SequenceCheck
from barnabas.storage.records.batch import MAX_SEQUENCE, BatchHeader, Record, encode_batch, parse_header
from barnabas.storage.records.markers import TRANSACTIONAL_IDS, Marker


def header(
    sequence: int, count: int = 1, *, pid: int = 1, epoch: int = 0, offset: int = 0, control: bool = False
) -> BatchHeader:
    records = [Record(None, b"", (), 5)] * count
    return parse_header(
        encode_batch(
            records,
            base_offset=offset,
            producer_id=pid,
            producer_epoch=epoch,
            base_sequence=sequence,
            control=control,
            transactional=pid in TRANSACTIONAL_IDS,
        )
    )


def states(*headers: BatchHeader, after: ProducerStates | None = None) -> ProducerStates:
    result = after or ProducerStates()
    for each in headers:
        if each.is_control:
            result.end(each, Marker(each.producer_id, each.producer_epoch, True, each.base_offset, 0))
        else:
            result.apply(each)
    return result


def test_batches_without_a_producer_are_always_new() -> None:
    known = states(header(-1, pid=-1, epoch=-1))
    assert known.states == {}
    assert known.check(header(-1, pid=-1, epoch=-1)).check is SequenceCheck.NEW


def test_the_next_sequence_is_new_and_any_other_is_out_of_order() -> None:
    known = states(header(0, 3), header(3, 2))
    assert known.check(header(5)).check is SequenceCheck.NEW
    for sequence in (4, 6, 1):
        verdict = known.check(header(sequence))
        assert verdict.check is SequenceCheck.OUT_OF_ORDER
        assert "expected 5" in verdict.sentence


def test_a_repeated_batch_is_answered_with_the_offsets_it_got_first() -> None:
    known = states(*[header(number * 2, 2, offset=100 + number * 10) for number in range(7)])
    for number in range(2, 7):
        verdict = known.check(header(number * 2, 2))
        offsets = (100 + number * 10, 101 + number * 10)
        assert (verdict.check, verdict.base_offset, verdict.last_offset) == (SequenceCheck.DUPLICATE, *offsets)
    assert known.check(header(2, 2)).check is SequenceCheck.OUT_OF_ORDER, "only the last five are remembered"
    assert known.check(header(12, 1)).check is SequenceCheck.OUT_OF_ORDER, (
        "the same start with another count is not the same"
    )


def test_sequences_wrap_to_zero() -> None:
    known = states(header(MAX_SEQUENCE - 1, 2))
    assert known.check(header(0)).check is SequenceCheck.NEW
    known = states(header(MAX_SEQUENCE, 3, offset=9))
    assert known.check(header(2)).check is SequenceCheck.NEW
    assert known.check(header(MAX_SEQUENCE, 3)) == (SequenceCheck.DUPLICATE, 9, 11, 5, "")


def test_an_older_epoch_is_fenced_and_a_newer_one_begins_at_zero() -> None:
    known = states(header(0, epoch=3))
    assert known.check(header(1, epoch=2)).check is SequenceCheck.FENCED
    assert known.check(header(1, epoch=4)).check is SequenceCheck.OUT_OF_ORDER
    assert known.check(header(0, epoch=4)).check is SequenceCheck.NEW


def test_an_unknown_producer_begins_at_zero_unless_its_history_may_be_gone() -> None:
    known = ProducerStates()
    assert known.check(header(0)).check is SequenceCheck.NEW
    assert known.check(header(7)).check is SequenceCheck.OUT_OF_ORDER
    assert known.check(header(7), log_start=1).check is SequenceCheck.NEW
    assert known.check(header(7), anywhere=True).check is SequenceCheck.NEW
    known.apply(header(0))
    known.expire(0, 0, 1)
    assert known.expire(1, 0, 1) == 1
    assert known.check(header(7)).check is SequenceCheck.NEW


def test_a_producer_that_writes_nothing_for_so_long_is_forgotten() -> None:
    known = ProducerStates()
    known.expire(1000, 10**12, 500)
    known.apply(header(0, pid=1))
    known.apply(header(0, pid=2))
    assert known.expire(2000, 10**12, 500) == 0, "however old its records are"
    known.apply(header(1, pid=1))
    assert known.expire(2499, 0, 500) == 0
    assert known.expire(2500, 0, 500) == 1
    assert list(known.states) == [1]
    assert known.expire(2998, 0, 500) == 0
    assert known.expire(2999, 0, 500) == 1
    assert known.states == {}


def test_a_start_finds_producers_as_old_as_their_records_and_keeps_them_long_enough_to_repeat() -> None:
    day = 86_400_000
    old, new = header(0, pid=1), replace(header(0, pid=2), max_timestamp=10 * day)
    known = states(old, new)
    assert known.expire(0, 10 * day, day) == 0
    assert known.expire(REPEATS_MS - 1, 10 * day, day) == 0
    assert known.expire(REPEATS_MS, 10 * day, day) == 1
    assert list(known.states) == [2]
    assert known.expire(day - 1, 0, day) == 0
    assert known.expire(day, 0, day) == 1


def test_a_clock_that_is_wrong_at_the_start_keeps_nobody_for_longer() -> None:
    known = states(replace(header(0), max_timestamp=10**15))
    known.expire(0, 5, 1000)
    assert known.expire(1000, 5, 1000) == 1


def test_the_memory_of_producers_is_given_back() -> None:
    known, first = ProducerStates(), header(0)
    tracemalloc.start()
    try:
        known.expire(0, 0, 1000)
        for pid in range(20_000):
            known.apply(replace(first, producer_id=pid))
        known.expire(1, 0, 1000)
        used = tracemalloc.get_traced_memory()[0]
        assert known.expire(1001, 0, 1000) == 20_000
        assert tracemalloc.get_traced_memory()[0] < used / 10
    finally:
        tracemalloc.stop()


def test_no_batch_before_a_transaction_marker_is_a_repetition() -> None:
    known = states(header(0, 2), header(-1, control=True))
    assert known.check(header(0, 2)).check is SequenceCheck.OUT_OF_ORDER
    assert known.check(header(2)).check is SequenceCheck.NEW
    known = states(header(0, 2), header(-1, control=True, epoch=1))
    assert known.check(header(2)).check is SequenceCheck.FENCED
    assert known.check(header(0, epoch=1)).check is SequenceCheck.NEW


BATCHES = st.lists(st.tuples(st.integers(0, 3), st.integers(0, 2), st.integers(1, 9), st.booleans()), max_size=30)


def history(batches: list[tuple[int, int, int, bool]]) -> list[BatchHeader]:
    offset, headers = 0, []
    for pid, epoch, count, control in batches:
        pid += TRANSACTIONAL_IDS.start if control or pid > 1 else 0
        headers.append(header(offset % 50, count, pid=pid, epoch=epoch, offset=offset, control=control))
        offset += count
    return headers


@given(BATCHES, st.integers(0, 30))
def test_a_snapshot_and_the_rest_are_the_whole(batches: list[tuple[int, int, int, bool]], cut: int) -> None:
    headers = history(batches)
    offset, again = ProducerStates.decode(states(*headers[:cut]).encode(cut))
    assert offset == cut
    states(*headers[cut:], after=again)
    assert again == states(*headers)
    assert [*again.open.items()] == [*states(*headers).open.items()]
    assert again.encode(0) == states(*headers).encode(0)


@given(BATCHES, st.data())
def test_a_damaged_snapshot_is_refused_in_words(batches: list[tuple[int, int, int, bool]], data: st.DataObject) -> None:
    good = states(*history(batches)).encode(9)
    bad = bytearray(good)
    bad[data.draw(st.integers(0, len(bad) - 1))] ^= 1 << data.draw(st.integers(0, 7))
    for damaged in (bytes(bad), good[: data.draw(st.integers(0, len(good) - 1))]):
        with pytest.raises(ValueError, match="producer snapshot"):
            ProducerStates.decode(damaged)


def test_what_is_remembered_is_bounded() -> None:
    known = states(*[header(number, offset=number) for number in range(100)])
    assert known.states[1].batches[0] == Remembered(95, 95, 95, 95, 5)
