"""Records that are read in pieces, and later: the same bytes as from a single read, whatever happens to the log
meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from barnabas.storage.disk.interface import Disk, StorageError
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.disk.real import RealDisk
from barnabas.storage.log.log import CorruptLog, Log, LogSettings
from barnabas.storage.log.stored_records import StoredRecords
from barnabas.storage.records.batch import HEADER_SIZE, Record, encode_batch
from support.compaction import Keeper, batches
from support.seeds import examples

LARGE = LogSettings(segment_bytes=1 << 30, tail_cache_bytes=0)


def new_log(disk: Disk, options: LogSettings = LARGE) -> Log:
    return Log.open(disk, "orders-0", bytes(range(16)), options, None)


def fill(log: Log, sizes: list[int], epoch: int = 1) -> None:
    chance = Random(len(sizes))
    for size in sizes:
        log.append(bytearray(encode_batch([Record(None, chance.randbytes(size))])), epoch, 0)


def read_into(parts: list[bytes], stored: StoredRecords, piece: int) -> None:
    while len(stored):
        parts.append(bytes(stored.read(piece)))
        assert 0 < len(parts[-1]) <= piece


def read_all(stored: StoredRecords, piece: int) -> bytes:
    parts: list[bytes] = []
    read_into(parts, stored, piece)
    return b"".join(parts)


def expected(log: Log, offset: int, max_bytes: int, limit: int, *, min_one: bool) -> bytes:
    """Return the batches of one segment that a read may return."""
    given = b""
    wanted = [(header, data) for header, data in batches(log) if header.next_offset > offset]
    for header, data in wanted:
        segment = next(segment for segment in log.segments if header.next_offset <= segment.end)
        if not given:
            first = segment
        too_many = len(given) + len(data) > max_bytes and (given or not min_one)
        if segment is not first or header.next_offset > limit or too_many:
            break
        given += data
    return given


@settings(max_examples=examples(200))
@given(
    sizes=st.lists(st.integers(0, 400), min_size=1, max_size=30),
    offset=st.integers(0, 30),
    max_bytes=st.integers(0, 3000),
    limit=st.integers(0, 30),
    piece=st.integers(HEADER_SIZE, 500),
    min_one=st.booleans(),
)
def test_pieces_are_the_whole_batches_that_were_asked_for(
    sizes: list[int], offset: int, max_bytes: int, limit: int, piece: int, min_one: bool
) -> None:
    log = new_log(MemoryDisk(Random(1)), LogSettings(segment_bytes=2000, index_interval=150, tail_cache_bytes=0))
    fill(log, sizes)
    stored = log.locate(min(offset, log.end), max_bytes, limit=limit, min_one=min_one)
    wanted = expected(log, offset, max_bytes, limit, min_one=min_one)
    assert (0 if stored is None else len(stored)) == len(wanted)
    if stored is not None:
        assert read_all(stored, piece) == wanted


@pytest.mark.parametrize("seed", range(10))
def test_a_log_with_holes_is_read_over_them(seed: int) -> None:
    chance, keeper = Random(seed), Keeper(seed)
    for number in range(80):
        keeper.write(*((f"k{chance.randrange(6)}", f"v{number}") for _ in range(chance.randint(1, 3))))
    keeper.clean()
    log = keeper.log
    whole = b"".join(data for _, data in batches(log))
    assert len(whole) < 0.9 * log.bytes_in, "something was cleaned"
    for room in (1, 200, 5000):
        found, offset = b"", log.start
        while (stored := log.locate(offset, room, limit=log.end)) is not None:
            found += read_all(stored, 100)
            offset = log.read_to
        assert found == whole


def test_what_was_read_before_comes_first() -> None:
    log = new_log(MemoryDisk(Random(1)))
    fill(log, [100] * 4)
    before = log.read(0, 1, limit=4)
    stored = log.locate(log.read_to, 10_000, limit=4, before=before)
    assert stored is not None
    assert stored.in_memory == len(before)
    assert len(stored) == 4 * len(before)
    assert read_all(stored, 500) == log.read(0, 10_000, limit=4)
    assert stored.in_memory == 0


@pytest.mark.parametrize("at", [200, 70_000, 199_999])
def test_a_changed_byte_is_found_before_the_last_piece_is_given(at: int) -> None:
    """Both in a small batch, and in one that is longer than a piece."""
    disk = MemoryDisk(Random(1))
    log = new_log(disk)
    fill(log, [1000] * 60 + [200_000 - 60 * 1070])
    stored = log.locate(0, 1 << 20, limit=log.end)
    assert stored is not None
    path = log.segments[0].path
    content = bytearray(disk.peek(path))
    content[at] ^= 1
    disk.truncate(path, 0)
    disk.append(path, content)
    size, parts = len(stored), []
    with pytest.raises(CorruptLog, match=rf"orders-0, offset {0 if at == 200 else 60}: "):
        read_into(parts, stored, 20_000)
    assert sum(map(len, parts)) < size


def test_records_of_another_leader_in_the_same_place_are_not_given() -> None:
    """Committed records are never truncated. If it happens anyway, no client must get a mixture of two logs."""
    log = new_log(MemoryDisk(Random(1)))
    fill(log, [1000] * 10)
    stored = log.locate(0, 1 << 20, limit=10)
    assert stored is not None
    stored.read(3000)
    log.truncate_to(0)
    fill(log, [1000] * 10, epoch=2)
    with pytest.raises(CorruptLog, match="leader epoch 2, expected 1"):
        read_all(stored, 3000)


# --- Files that change their names, or lose them


@pytest.fixture(params=["real", "memory"])
def disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[RealDisk | MemoryDisk]:
    made = RealDisk(tmp_path, open_files=16) if request.param == "real" else MemoryDisk(Random(1))
    yield made
    made.close()


@pytest.mark.parametrize("size", [1000, 300_000], ids=["small", "large"])
def test_a_deleted_topic_is_read_to_its_end(disk: RealDisk | MemoryDisk, size: int) -> None:
    """This includes large topics, whose blocks the system could free during the read."""
    log = new_log(disk)
    fill(log, [size] * 8)
    whole = bytes(log.read(0, 1 << 30, limit=8))
    first, second = log.locate(0, 1 << 30, limit=8), log.locate(3, 1 << 30, limit=8)
    assert first is not None and second is not None
    begun = bytes(first.read(700))
    disk.rename("orders-0", "orders-0.gone")
    begun += bytes(first.read(700))
    disk.delete("orders-0.gone")
    new = new_log(disk)
    fill(new, [10])
    assert begun + read_all(first, 100_000) == whole
    assert whole.endswith(read_all(second, 100_000))


@pytest.mark.parametrize("disk", ["real"], indirect=True)
def test_no_more_deleted_files_are_kept_open_than_there_are_descriptors_for(disk: RealDisk) -> None:
    for name in "abc":
        disk.append(name, name.encode() * 10)
    held = {name: disk.hold(name) for name in "abc"}
    for name in "abc":
        disk.delete(name)
    assert [held[name].read(0, 100) for name in "ab"] == [b"a" * 10, b"b" * 10]
    with pytest.raises(StorageError, match="too many deleted files are being read"):
        held["c"].read(0, 100)
    del held["a"]
    disk.append("d", b"d")
    last = disk.hold("d")
    disk.delete("d")
    assert last.read(0, 100) == b"d", "there is a place again"


def test_a_file_that_does_not_exist_cannot_be_held(disk: RealDisk | MemoryDisk) -> None:
    with pytest.raises(StorageError, match="hold a: it does not exist"):
        disk.hold("a")
