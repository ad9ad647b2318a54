"""Signals that the parent ignores stay ignored in the programs that it starts, as shells, `nohup` and services
expect.
"""

import os
import signal
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from barnabas.cluster.directory.process_registry import kill, living
from barnabas.cluster.launch.fork_server import _how
from support.real_clusters import Home, eventually, home


@pytest.fixture
def place(tmp_path: Path) -> Iterator[Home]:
    with home(tmp_path) as made:
        yield made


def up(ignored: str) -> list[str]:
    """Run `barnabas up` from a parent that ignores a signal."""
    code = f"""
    import os, signal, sys
    signal.signal(signal.{ignored}, signal.SIG_IGN)
    os.execv(sys.executable, [sys.executable, "-m", "barnabas", "up", "--data", "data"])
    """
    return ["-c", textwrap.dedent(code)]


def test_the_other_nodes_survive_a_death_where_the_parent_ignores_sigchld(place: Home) -> None:
    with place.begin(up("SIGCHLD")) as launcher:
        assert launcher.stdout is not None
        while not (line := launcher.stdout.readline()).startswith("Ctrl-C"):
            assert line, launcher.communicate()
        kill(living(place.directory / "data")[:1])
        assert launcher.stdout.readline() == "node 1 ended: killed by SIGKILL\n"
        assert [process.node for process in living(place.directory / "data")] == [2, 3]
        launcher.send_signal(signal.SIGINT)
        out, err = launcher.communicate(timeout=30)
    assert (out.splitlines()[-1], err, launcher.returncode) == ("stopped", "", 0)


def test_a_program_that_ignores_sigchld_and_blocks_sigterm_has_a_cluster_like_any_other(place: Home) -> None:
    code = """
    import signal
    from barnabas import Cluster

    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with Cluster(brokers=3, data="data") as cluster:
        cluster.kill(2)
        assert cluster.alive() == [1, 3], cluster.alive()
        cluster.restart(2)
        assert cluster.alive() == [1, 2, 3], cluster.alive()
        cluster.stop(patience=3600)  # it waits for nodes that do not hear SIGTERM, and the test fails
    print("done")
    """
    with place.python(textwrap.dedent(code)) as program:
        out, err = program.communicate(timeout=90)
    assert (out, err, program.returncode) == ("done\n", "", 0)


def test_a_cluster_under_nohup_outlives_its_terminal(place: Home) -> None:
    with place.begin(up("SIGHUP")) as launcher:
        assert launcher.stdout is not None
        while not (line := launcher.stdout.readline()).startswith("Ctrl-C"):
            assert line, launcher.communicate()
        os.kill(launcher.pid, signal.SIGHUP)
        kill(living(place.directory / "data")[:1])
        assert launcher.stdout.readline() == "node 1 ended: killed by SIGKILL\n"
        assert eventually(lambda: len(living(place.directory / "data")) == 2)
        launcher.send_signal(signal.SIGINT)
        launcher.communicate(timeout=30)
    assert launcher.returncode == 0


def test_a_death_by_a_signal_without_a_name_is_told_with_its_number() -> None:
    assert [_how(-signal.SIGKILL), _how(-37)] == ["killed by SIGKILL", "killed by signal 37"]
