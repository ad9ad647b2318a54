"""Files and directories get F_FULLFSYNC on macOS. The tests emulate its system calls."""

import errno
from types import SimpleNamespace

import pytest

from barnabas.storage.disk import full_sync
from barnabas.storage.disk.flush import System


@pytest.mark.parametrize("sync", [System().sync_file, System().sync_directory])
@pytest.mark.parametrize(
    ("refusal", "expected"), [(None, ["full"]), (errno.ENOTSUP, ["full", "fsync"]), (errno.EIO, ["full", "raised"])]
)
def test_only_a_file_system_without_the_call_gets_fsync(monkeypatch, sync, refusal, expected):
    calls = []

    def fcntl(fd, command):
        calls.append("full" if command == 51 else command)
        if refusal is not None:
            raise OSError(refusal, "refused")

    monkeypatch.setattr(full_sync, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(full_sync, "fcntl", SimpleNamespace(fcntl=fcntl))
    monkeypatch.setattr(full_sync, "os", SimpleNamespace(fsync=lambda fd: calls.append("fsync")))
    try:
        sync(7)
    except OSError:
        calls.append("raised")
    assert calls == expected
