"""The shares of descriptors add up, and a disk lives through a moment without any."""

import errno
import os
import resource
from contextlib import closing
from types import SimpleNamespace

import pytest

from barnabas.storage.disk import reaper
from barnabas.storage.disk.descriptors import MAX_OPEN_FILES, OWN, descriptor_budget
from barnabas.storage.disk.interface import flush_now
from barnabas.storage.disk.real import RealDisk
from support.limits import at_limit


def limited(monkeypatch, soft, hard, enforced):
    """Emulate a system that refuses a limit above `enforced`."""
    limits = [soft, hard]
    system = SimpleNamespace(RLIMIT_NOFILE=resource.RLIMIT_NOFILE, RLIM_INFINITY=resource.RLIM_INFINITY)

    def setrlimit(_, wanted):
        if wanted[0] > enforced:
            raise ValueError("not allowed")
        limits[:] = wanted

    system.getrlimit, system.setrlimit = lambda _: tuple(limits), setrlimit
    monkeypatch.setattr("barnabas.storage.disk.descriptors.resource", system)
    return limits


@pytest.mark.parametrize(("limit", "sharers"), [(256, 1), (1024, 1), (1024, 4), (20_000, 1), (65_536, 1)])
@at_limit("descriptors.MAX_OPEN_FILES")
def test_the_shares_add_up_to_less_than_the_limit(monkeypatch, limit, sharers):
    limited(monkeypatch, 256, limit, limit)
    files, connections = descriptor_budget(sharers)
    assert (OWN + 2 * files + connections + 20) * sharers <= limit
    assert (files == MAX_OPEN_FILES, connections >= 10_000) == (limit == 65_536, limit >= 20_000)


def test_the_limit_rises_as_far_as_macos_allows(monkeypatch):
    limits = limited(monkeypatch, 256, resource.RLIM_INFINITY, 10_240)
    descriptor_budget()
    assert limits[0] == 8_192


def test_a_replacement_and_a_flush_outlive_a_lack_of_descriptors(tmp_path, monkeypatch):
    real_open, refusals = os.open, []

    def scarce_open(*arguments):
        if refusals:
            raise OSError(refusals.pop(), "Too many open files")
        return real_open(*arguments)

    with closing(RealDisk(tmp_path)) as disk:
        disk.append("log", b"record")
        monkeypatch.setattr(os, "open", scarce_open)
        refusals.append(errno.EMFILE)
        disk.replace("vote", b"2")
        refusals += [errno.EMFILE] * 3
        flush_now(disk)
        assert (disk.synced, refusals, (tmp_path / "vote").read_bytes()) == (disk.written, [], b"2")


def test_few_deleted_files_keep_a_descriptor(tmp_path, monkeypatch):
    monkeypatch.setattr(reaper, "PAUSE_S", 600)
    with closing(RealDisk(tmp_path, open_files=8)) as disk:
        before = len(os.listdir("/dev/fd"))
        for number in range(20):
            with (tmp_path / str(number)).open("wb") as sparse:
                sparse.truncate(2 * reaper.SLICE)
            disk.delete(str(number))
        assert len(os.listdir("/dev/fd")) <= before + 2
