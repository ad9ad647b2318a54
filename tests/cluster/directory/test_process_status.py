"""Both ways to ask about a process give the answers of psutil, which wrote the records of earlier versions."""

import os
import shutil
import signal
import subprocess
import sys

import psutil
import pytest

from barnabas.cluster.directory.process_status import from_proc, from_psutil


@pytest.mark.parametrize("status_of", [from_psutil, from_proc] if sys.platform == "linux" else [from_psutil])
@pytest.mark.parametrize("name", ["plain", "a) Z (1 2\n) "])
def test_a_process_runs_pauses_dies_and_disappears(tmp_path, status_of, name):
    (tmp_path / name).symlink_to(shutil.which("sh"))
    with subprocess.Popen(["sh"], executable=tmp_path / name, stdin=subprocess.PIPE) as child:
        try:
            created = psutil.Process(child.pid).create_time()
            assert status_of(child.pid) == (pytest.approx(created, abs=0.5), "running")
            child.send_signal(signal.SIGSTOP)
            os.waitpid(child.pid, os.WUNTRACED)
            assert status_of(child.pid).state == "paused"
        finally:
            child.kill()
        if sys.platform == "linux":
            os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)  # leaves a zombie
            assert status_of(child.pid).state == "dead"
    assert status_of(child.pid) is None
