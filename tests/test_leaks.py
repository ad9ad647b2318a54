"""Each kind of leak fails the module that caused it, and no other. One run of pytest plays all modules below."""

import subprocess
import sys
from pathlib import Path
from textwrap import dedent, indent
from xml.etree import ElementTree as ET

import pytest

SETTINGS = Path(__file__).resolve().parent.parent / "pyproject.toml"

CONFTEST = """
import socket, pytest

pytest_plugins = ["support.leaks"]

@pytest.fixture(scope="session")
def of_session():
    with socket.socket() as opened:
        yield opened

@pytest.fixture(scope="module")
def of_module():
    with socket.socket() as opened:
        yield opened
"""
MODULE = """
import os, socket, subprocess, threading, warnings
from subprocess import PIPE
import barnabas
from support import leaks

kept = []

def test(request):
    leaks.PATIENCE = {patience}
{body}
"""
LEAKS = {
    "thread": ("threading.Thread(target=threading.Event().wait, name='idle', daemon=True).start()", "the thread idle"),
    "process": ("kept.append(subprocess.Popen('cat', stdin=subprocess.PIPE))", "the process"),
    "orphan": (
        """
        shell = subprocess.Popen("exec 3<&0; cat -u <&3 &", shell=True, bufsize=0, stdin=PIPE, stdout=PIPE)
        kept.append(shell)
        shell.stdin.write(b".")
        assert (shell.stdout.read(1), shell.wait()) == (b".", 0)
        """,
        ": cat -u",
    ),
    "descriptor": ("os.open(__file__, os.O_RDONLY)", "the descriptor"),
    "reused_number": (
        """
        import test_descriptor_on_purpose as earlier
        with open(__file__) as file:
            os.dup2(file.fileno(), earlier.kept[0])
        """,
        "the descriptor",
    ),
    "client": (
        """
        server = socket.socket()
        request.addfinalizer(server.close)
        server.bind(("127.0.0.1", 0))
        barnabas.Admin(f"127.0.0.1:{server.getsockname()[1]}")
        """,
        "the thread barnabas",
    ),
    "socket_in_a_cycle": ("cycle = [socket.socket()]; cycle.append(cycle)", "ResourceWarning: unclosed <socket"),
    "warning": ("warnings.warn('too old', DeprecationWarning)", "DeprecationWarning: too old"),
}
NO_LEAKS = {
    "descriptor_on_purpose": "with leaks.kept_on_purpose(): kept.append(os.open(__file__, os.O_RDONLY))",
    "child_of_a_process_on_purpose": """
        with leaks.kept_on_purpose():
            kept.append(shell := subprocess.Popen("read go; cat; :", shell=True, bufsize=0, stdin=PIPE, stdout=PIPE))
        shell.stdin.write(b"go\\n.")
        assert shell.stdout.read(1) == b"."
        """,
    "fixtures": "request.getfixturevalue('of_session'), request.getfixturevalue('of_module')",
    "thread_that_ends_when_awaited": """
        awaited = threading.Event()
        threading.Thread(target=awaited.wait, daemon=True).start()
        leaks.sleep = lambda seconds: awaited.set()
        """,
    "descriptor_that_closes_when_awaited": """
        file = open(__file__)
        leaks.sleep = lambda seconds: file.close()
        """,
    "process_that_ends": "os.posix_spawnp('true', ['true'], os.environ)",
    "without_a_copy": "import zmq; zmq.Frame(bytes(100_000), copy=False)",
    "zzz_after_all_leaks": "pass",
}


@pytest.fixture(scope="module")
def failures(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The text of the failures of each module."""
    folder = tmp_path_factory.mktemp("leaks")
    (folder / "conftest.py").write_text(CONFTEST)
    for name, body in {**NO_LEAKS, **{name: body for name, (body, _) in LEAKS.items()}}.items():
        text = MODULE.format(patience=0 if name in LEAKS else 60, body=indent(dedent(body), "    "))
        (folder / f"test_{name}.py").write_text(text)
    options = ["-c", SETTINGS, "--rootdir", folder, "--confcutdir", folder, "-n0", "--junitxml", "report.xml", "."]
    command = [sys.executable, "-m", "pytest", *options]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout + done.stderr
    cases = ET.parse(folder / "report.xml").iter("testcase")
    return {case.attrib["classname"].removeprefix("test_"): "".join(case.itertext()) for case in cases}


@pytest.mark.parametrize("name", LEAKS)
def test_a_leak_fails_its_module(failures: dict[str, str], name: str) -> None:
    assert LEAKS[name][1] in failures[name]


@pytest.mark.parametrize("name", NO_LEAKS)
def test_a_module_without_a_leak_passes(failures: dict[str, str], name: str) -> None:
    assert failures[name] == ""


def test_this_suite_is_checked(request: pytest.FixtureRequest) -> None:
    assert "_no_leaks" in request.fixturenames
