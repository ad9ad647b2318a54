"""Both ways to ask about a process give the answers of psutil, which wrote the records of earlier versions."""

import os
import shutil
import signal
import subprocess
import sys

import psutil
import pytest
from msgspec.structs import replace

from barnabas.cluster.directory.process_registry import record
from barnabas.cluster.directory.process_status import from_proc, from_psutil


@pytest.mark.parametrize("status_of", [from_psutil, from_proc] if sys.platform == "linux" else [from_psutil])
@pytest.mark.parametrize("name", ["plain", "a) Z (1 2\n) "])
def test_a_process_runs_pauses_dies_and_disappears(tmp_path, status_of, name):
    (tmp_path / name).symlink_to(shutil.which("sh"))
    with subprocess.Popen(["sh"], executable=tmp_path / name, stdin=subprocess.PIPE) as child:
        try:
            created = psutil.Process(child.pid).create_time()
            assert status_of(child.pid)[:2] == (pytest.approx(created, abs=0.5), "running")
            child.send_signal(signal.SIGSTOP)
            os.waitpid(child.pid, os.WUNTRACED)
            assert status_of(child.pid).state == "paused"
        finally:
            child.kill()
        if sys.platform == "linux":
            os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)  # leaves a zombie
            assert status_of(child.pid).state == "dead"
    assert status_of(child.pid) is None


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux computes the start time from the present clock")
def test_a_step_of_the_wall_clock_makes_no_process_dead(tmp_path):
    recorded = record(tmp_path, 1, os.getpid())
    assert replace(recorded, created=recorded.created - 3600).alive()
    assert not replace(recorded, since_boot=recorded.since_boot + "0").alive()
    assert replace(recorded, since_boot="").alive(), "the record of an earlier version"
