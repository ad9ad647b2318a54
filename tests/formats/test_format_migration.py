"""A data directory of format 1 becomes one of format 2 with the same content, wherever the migration is interrupted."""

import tarfile
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from barnabas.cluster.directory.format_migration import migrate
from barnabas.storage.disk.interface import DiskFull, flush_now
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.identity import IDENTITY, read_clean_shutdown, read_identity
from barnabas.storage.log.recovery import RecoverLog
from barnabas.storage.verify import verify_log

NODE = "barnabas-data/node-1/"


class Interrupted(Exception):
    pass


class InterruptedDisk(MemoryDisk):
    flushes_left = -1  # negative: any number

    def start_flush(self):
        self.flushes_left -= 1
        if self.flushes_left == -1:
            raise Interrupted
        return super().start_flush()


@pytest.fixture(scope="module", params=["1", "1-last"])
def old(request):
    """The files of one node."""
    kept = ("meta", "snapshots/", "journal-0/", "payments-0/", ".kafka_cleanshutdown")
    with tarfile.open(Path(__file__).parent / request.param / "stopped.tar.xz") as archive:
        files = ((one.name.removeprefix(NODE), one) for one in archive if one.isfile())
        return {name: archive.extractfile(one).read() for name, one in files if name.startswith(kept)}


def disk_with(files, seed=0):
    disk = InterruptedDisk(Random(seed))
    for path, data in files.items():
        disk.append(path, data)
    flush_now(disk)
    return disk


def assert_migrated(disk, old):
    wanted = {path.replace(".snapshot", ".producers").replace(".checkpoint", ".image"): old[path] for path in old}
    assert {".producers", ".image"} <= {Path(path).suffix for path in wanted}
    found = disk.snapshot().files
    assert sorted(found) == sorted(wanted)
    assert [path for path in found if found[path] != wanted[path]] == [IDENTITY]
    assert read_identity(disk).level == 2


def test_snapshots_are_renamed_once_and_used(old):
    disk = disk_with(old)
    migrate(disk)
    assert_migrated(disk, old)
    assert read_clean_shutdown(disk) is not None
    assert RecoverLog("payments-0", 4, clean=True).run(disk).snapshots == (4,)
    written = disk.written
    migrate(disk)
    assert disk.written == written


@pytest.mark.parametrize("flushes", [0, 1, 2])
@pytest.mark.parametrize("end", [MemoryDisk.crash, MemoryDisk.power_loss])
def test_the_next_start_finishes_an_interrupted_migration(old, flushes, end):
    for seed in range(5):
        disk = disk_with(old, seed)
        disk.flushes_left = flushes
        with suppress(Interrupted):
            migrate(disk)
        end(disk)
        migrate(disk)
        disk.power_loss()
        assert_migrated(disk, old)


def test_a_full_disk_puts_the_migration_off(old):
    disk = disk_with(old)
    disk.refuse("rename", "payments-0", DiskFull)
    with pytest.raises(DiskFull):
        migrate(disk)
    disk.heal_refusals()
    migrate(disk)
    assert_migrated(disk, old)


def test_a_partition_that_refuses_it_does_not_stop_the_node_and_still_knows_its_producers(old):
    disk = disk_with(old)
    disk.refuse("rename", "payments-0")
    migrate(disk)
    assert read_identity(disk).level == 2
    [state] = RecoverLog("payments-0", 4, clean=True).run(disk).producers.states.values()
    assert state.last_sequence == 3


def test_verify_checks_snapshots_before_the_migration_too(old):
    assert not verify_log(disk_with(old), "payments-0")
    assert verify_log(disk_with({**old, f"payments-0/{4:020d}.snapshot": b"damaged"}), "payments-0")
