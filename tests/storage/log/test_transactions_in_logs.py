"""A log knows its open and aborted transactions. `test_transaction_model.py` combines all cases at random."""

from __future__ import annotations

from contextlib import suppress

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.actors.broker.cleaner import cleanable_to
from barnabas.storage.log.abort_index import ABORTS, Abort, AbortIndex
from barnabas.storage.log.log import CorruptLog, Log
from barnabas.storage.log.producer_state import ProducerStates, SequenceCheck
from barnabas.storage.log.recovery import RecoverLog
from barnabas.storage.log.segment import snapshot_path
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import InvalidBatch, Record, decode_batch, encode_batch, parse_header
from barnabas.storage.records.markers import Marker, decode_marker, encode_marker
from barnabas.storage.verify import compare_replicas, verify_log
from support.compaction import NAME, NOW, Keeper, batches
from support.logs import ANN, BOB, end, new_log, read_committed, write

FILE = f"{NAME}/{ABORTS}"


def keys(log: Log, hw: int | None = None) -> str:
    return "".join(record.key.decode() for record in read_committed(log, log.end if hw is None else hw))


def markers(log: Log) -> list[int]:
    return [header.base_offset for header, _ in batches(log) if header.is_control]


def sealed(keeper: Keeper) -> Keeper:
    """Close the active segment behind a plain record, and make everything durable."""
    write(keeper.log, -1, "z")
    keeper.log.roll()
    while keeper.disk.dirty():
        keeper.flush()
    keeper.point = keeper.log.end
    return keeper


def with_abort() -> Keeper:
    """Offsets 0 and 1 are an aborted transaction, 2 and 3 a committed one of the same producer."""
    keeper = Keeper()
    for key, commit in (("a", False), ("b", True)):
        write(keeper.log, ANN, key)
        end(keeper.log, ANN, commit=commit)
    return sealed(keeper)


# --- Markers ---


def test_a_marker_has_kafkas_key_and_value() -> None:
    marker = Marker(ANN, 3, True, 12, 7)
    batch = encode_marker(marker, 5)
    [record] = decode_batch(batch)
    assert (record.key, record.value) == (b"\0\0\0\1", b"\0\0\0\0\0\7")
    assert decode_marker(batch) == marker


@given(st.none() | st.binary(max_size=5), st.none() | st.binary(max_size=7), st.none() | st.binary(max_size=9))
def test_any_control_batch_is_a_marker_or_refused(key, value, number) -> None:
    record = Record(key, value, (("transaction", number),))
    with suppress(InvalidBatch):
        decode_marker(encode_batch([record], producer_id=ANN, control=True, transactional=True))


def test_a_follower_writes_nothing_of_an_answer_with_a_bad_marker() -> None:
    log = new_log()
    bad = encode_batch([Record(b"?", b"")], leader_epoch=0, producer_id=ANN, control=True, transactional=True)
    with pytest.raises(InvalidBatch, match="no transaction marker"):
        log.append_replica(bad)
    assert log.end == 0


def test_an_old_marker_ends_the_transaction_and_lowers_nothing() -> None:
    log = new_log()
    log.append(encode_marker(Marker(ANN, 4, True, 9, 0), 0), 0, 0)
    write(log, ANN, "a", epoch=4)
    log.append(encode_marker(Marker(ANN, 2, False, -1, 0), 0), 0, 0)
    state = log.producers.states[ANN]
    assert (state.epoch, state.number, state.last_sequence, state.first_offset) == (4, 9, 0, -1)


# --- The last stable offset ---


def test_a_transaction_holds_readers_back_until_its_marker_is_committed() -> None:
    log = new_log()
    for pid, key in ((-1, "a"), (ANN, "b"), (-1, "c"), (BOB, "d")):
        write(log, pid, key)
    end(log, ANN, commit=True)
    end(log, BOB, commit=False)
    assert [log.last_stable(hw) for hw in range(7)] == [0, 1, 1, 1, 1, 3, 6]
    assert keys(log) == "abc"


def test_nothing_is_stable_while_the_high_watermark_is_below_the_loaded_snapshot() -> None:
    keeper = with_abort()
    write(keeper.log, -1, "y")
    sealed(keeper).restart(power=False)
    assert (keys(keeper.log, 3), keys(keeper.log, 5)) == ("", "bz")


def test_the_last_stable_offset_is_never_below_the_log_start() -> None:
    log = new_log()
    for key in "abc":
        write(log, ANN, key)
    log.advance_start(2)
    assert log.last_stable(3) == 2


def test_only_a_producer_without_an_open_transaction_expires() -> None:
    log = new_log()
    write(log, ANN, "a")
    end(log, BOB, commit=True)
    log.producers.expire(0, 0, 100)
    assert (log.producers.expire(100, 0, 100), [*log.producers.states]) == (1, [ANN])
    end(log, ANN, commit=True)
    assert [log.producers.expire(now, 0, 100) for now in (300, 399, 400)] == [0, 0, 1]


# --- Logs of 0.2.0 ---


def test_unchecked_transactional_batches_are_plain_ones() -> None:
    keeper = Keeper()
    write(keeper.log, 7, "a")
    write(keeper.log, 7, "b")
    sealed(keeper).clean()
    keeper.restart(power=True)
    assert keys(keeper.log) == "abz"
    assert not keeper.log.producers.transactional


def test_a_log_without_transactions_has_the_snapshot_of_0_2_0() -> None:
    log = new_log()
    write(log, 7, "a")
    assert msgspec.msgpack.decode(log.producers.encode(1)[4:]) == [1, 1, False, {7: [0, 0, 0, [[0, 0, 0, 0, 0]]]}]
    write(log, ANN, "b")
    assert msgspec.msgpack.decode(log.producers.encode(2)[4:])[0] == 2


# --- A follower with a new log ---


def test_a_follower_does_not_get_the_number_of_a_marker_that_it_has_yet_to_copy() -> None:
    log = new_log()
    write(log, ANN, "a")
    number = end(log, ANN, commit=True)
    assert log.producers.before(1, 9).states[ANN].number < number
    assert log.producers.before(2, 9).states[ANN].number == number


def test_a_follower_gets_the_fence_of_a_deleted_marker() -> None:
    log = new_log()
    end(log, ANN, commit=False, epoch=1)
    zombie = parse_header(encode_batch([Record(None, b"")], producer_id=ANN, producer_epoch=0, base_sequence=0))
    assert log.producers.before(1, 9).check(zombie).check is SequenceCheck.FENCED


def test_open_transactions_come_first_if_a_follower_cannot_get_all_producers() -> None:
    log = new_log()
    for pid in (ANN, 1, 2, 3):
        write(log, pid, "a")
    known = log.producers.before(4, 2)
    assert (known.open, set(known.states)) == ({ANN: 0}, {ANN, 3})


def test_a_missing_snapshot_is_written_with_the_transactions_that_were_open_there() -> None:
    keeper = Keeper()
    write(keeper.log, ANN, "a")
    log = sealed(keeper).log
    end(log, ANN, commit=False)
    log._snapshots.drop(2)
    log.delete_segments_before(2)
    assert ProducerStates.decode(keeper.disk.peek(snapshot_path(NAME, 2)))[1].open == {ANN: 0}


# --- The index of aborts ---


def test_a_reader_gets_only_the_aborts_among_its_offsets() -> None:
    log = new_log()
    write(log, BOB, "b")
    for _ in range(2):
        write(log, ANN, "a")
        end(log, ANN, commit=False)
    end(log, BOB, commit=False)
    assert [abort.first_offset for abort in log.aborts.overlapping(0, 2)] == [0, 1]
    assert [abort.first_offset for abort in log.aborts.overlapping(3, 6)] == [0, 3]


def test_recovery_takes_old_aborts_from_the_file() -> None:
    keeper = sealed(with_abort())
    marker = keeper.log.segments[0].path, len(batches(keeper.log)[0][1]) + 70
    keeper.disk.corrupt(*marker, 1)  # a replay would find this damage
    assert [*RecoverLog(NAME, keeper.point).run(keeper.disk).aborts] == [Abort(ANN, 0, 1, 2)]


@pytest.mark.parametrize("damage", ["missing", "short", "changed"])
def test_a_damaged_index_is_reported_and_rebuilt(damage: str) -> None:
    keeper = sealed(with_abort())
    match damage:
        case "missing":
            keeper.disk.delete(FILE)
        case "short":
            keeper.disk.truncate(FILE, 30)
        case "changed":
            keeper.disk.corrupt(FILE, 39, 0)
    assert [finding.file for finding in verify_log(keeper.disk, NAME)] == [ABORTS]
    keeper.flush()
    keeper.restart(power=False)
    assert keys(keeper.log) == "bzz"
    assert verify_log(keeper.disk, NAME) == []


@given(st.binary(max_size=80))
def test_no_bytes_behind_the_index_add_an_abort(junk: bytes) -> None:
    keeper = with_abort()
    keeper.disk.append(FILE, junk)
    index = AbortIndex.read(keeper.disk, NAME, 0)
    assert (len(index), bool(index.fault)) == (1, bool(junk))


def test_the_index_shrinks_with_the_log() -> None:
    keeper = Keeper()
    for _ in range(50):
        write(keeper.log, ANN, "a")
        end(keeper.log, ANN, commit=False)
        sealed(keeper).log.delete_segments_before(keeper.log.end)
    assert keeper.disk.size(FILE) < 300


# --- Compaction ---


def test_an_aborted_record_replaces_nothing_and_is_removed() -> None:
    keeper = Keeper()
    write(keeper.log, -1, "a", "kept")
    write(keeper.log, ANN, "a", "aborted")
    end(keeper.log, ANN, commit=False)
    sealed(keeper).clean()
    assert [record.value for _, data in batches(keeper.log)[:2] for record in decode_batch(data)] == [b"kept"]


def clean_at(keeper: Keeper, *times: int, **options: int) -> None:
    for time in times:
        sealed(keeper).clean(now_ms=NOW + time, **options)


def test_a_header_without_records_keeps_its_marker() -> None:
    keeper = with_abort()  # the first batch of a leader epoch stays as a header
    clean_at(keeper, 0, 1000, 2000)
    assert (markers(keeper.log), len(keeper.log.aborts)) == ([1, 3], 1)


def test_a_snapshot_with_an_open_transaction_keeps_its_marker() -> None:
    keeper = Keeper()
    write(keeper.log, -1, "y")
    write(keeper.log, ANN, "a")
    write(sealed(keeper).log, -1, "x")
    end(keeper.log, ANN, commit=False)
    end(keeper.log, ANN, commit=False, epoch=1)
    keeper.log.delete_segments_before(3)
    keeper.cleaned = 3
    clean_at(keeper, 0, 1000, 2000)
    assert markers(keeper.log) == [4, 5]


def test_a_marker_goes_with_its_abort_when_its_records_have_been_gone_for_the_retention_time() -> None:
    keeper = Keeper(options=LogSettings(compacted=True))
    write(keeper.log, -1, "y")
    for key, commit in (("a", False), ("b", True)):
        write(keeper.log, ANN, key)
        end(keeper.log, ANN, commit=commit)
    clean_at(keeper, 0, 1000, 1099)
    assert markers(keeper.log) == [2, 4]
    clean_at(keeper, 1100, purge_below=2)
    assert markers(keeper.log) == [2, 4], "a replica lacks it"
    clean_at(keeper, 1100)
    keeper.restart(power=True)
    assert (markers(keeper.log), len(keeper.log.aborts), keys(keeper.log)) == ([4], 0, "ybz")


def test_the_cleaner_stops_before_an_open_transaction() -> None:
    keeper = with_abort()
    first = write(keeper.log, BOB, "b")
    log = sealed(keeper).log
    assert cleanable_to(log, log.end, NOW, 0) == first


def test_a_leader_removes_a_marker_only_with_a_higher_purged_offset() -> None:
    keeper = Keeper()
    write(keeper.log, -1, "y")
    for _ in range(2):
        end(keeper.log, ANN, commit=True)
    keeper.log.compact(3)
    clean_at(keeper, 0, 100, purge_below=3, leading=True)
    assert markers(keeper.log) == [1, 2]
    clean_at(keeper, 100, leading=True)
    assert (markers(keeper.log), keeper.log.purged) == ([2], 4)


def test_replicas_agree_whether_or_not_they_have_removed_aborted_records() -> None:
    one, other = with_abort(), with_abort()
    one.clean()
    assert compare_replicas({"one": one.disk, "other": other.disk}, NAME, one.log.end) == []


def test_replicas_differ_if_one_has_committed_what_the_other_has_aborted() -> None:
    replicas = {}
    for commit in (False, True):
        keeper = Keeper()
        write(keeper.log, ANN, "a")
        end(keeper.log, ANN, commit=commit)
        replicas[str(commit)] = keeper.disk
    [finding] = compare_replicas(replicas, NAME, 2)
    assert "key b'a'" in finding.sentence


@pytest.mark.parametrize("byte", [22, 43, 50, 52, 56], ids=["flags", "id high", "id low", "epoch", "sequence"])
@pytest.mark.parametrize("replay", ["recovery", "truncation", "compaction"])
def test_no_state_of_a_producer_comes_from_a_damaged_header(replay: str, byte: int) -> None:
    """The producer would be fenced, or its next batch would be out of order."""
    keeper = Keeper()
    write(keeper.log, ANN, "a")
    log = sealed(keeper).log
    keeper.disk.corrupt(snapshot_path(NAME, log.end), 0, 0)
    keeper.disk.corrupt(log.segments[0].path, byte, 7 if byte == 43 else 4)
    if replay == "recovery":
        assert "CRC" in RecoverLog(NAME, recovery_point=keeper.point).run(keeper.disk).corrupt
    elif replay == "truncation":
        with pytest.raises(CorruptLog, match="CRC"):
            log.truncate_to(1)
    else:
        cleaning = keeper.begin()
        assert "CRC" in cleaning.job().run(keeper.disk).damage
