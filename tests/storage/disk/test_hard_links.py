"""The real disk never changes a file through a hard link: the other name may belong to a snapshot or a backup."""

import os
from contextlib import closing

import pytest

from barnabas.storage.disk import reaper
from barnabas.storage.disk.real import RealDisk
from support.real_clusters import eventually


@pytest.mark.parametrize(("write", "argument", "after"), [("append", b"d", b"abcd"), ("truncate", 1, b"a")])
def test_a_write_leaves_the_other_name_as_it_was(tmp_path, write, argument, after):
    (tmp_path / "kept").write_bytes(b"abc")
    with closing(RealDisk(tmp_path / "node")) as disk:
        os.link(tmp_path / "kept", tmp_path / "node" / "log")
        getattr(disk, write)("log", argument)
        assert disk.read("log", 0, len(after)) == (tmp_path / "node" / "log").read_bytes() == after
    assert (tmp_path / "kept").read_bytes() == b"abc"


def test_deleting_a_large_file_does_not_cut_the_other_name(tmp_path):
    for name in ("kept", "alone"):
        with (tmp_path / name).open("wb") as file:
            file.truncate(2 * reaper.SLICE)
    os.link(tmp_path / "kept", tmp_path / "log")
    with closing(reaper.Reaper(1)) as deleting, (tmp_path / "alone").open("rb") as alone:
        deleting.unlink(str(tmp_path / "log"))
        deleting.unlink(str(tmp_path / "alone"))  # files are cut in order, so this one shows that the other is done
        assert eventually(lambda: os.fstat(alone.fileno()).st_size == reaper.SLICE, 60)
    assert (tmp_path / "kept").stat().st_size == 2 * reaper.SLICE
