"""Setup for all tests."""

import fcntl
import gc
import os
import re
import signal
import sys
from functools import cache
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from barnabas.cluster.node.process import GC_THRESHOLDS
from barnabas.transport.node_loop import UNDECODABLE_FILE

pytest_plugins = ["support.leaks"]

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # a shell ignores SIGINT for programs in the background,
    signal.signal(signal.SIGINT, signal.default_int_handler)  # and commands that must end on Ctrl-C would inherit that

sys.dont_write_bytecode = False  # tests start hundreds of Python processes, and each would compile all its modules,
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # which takes several times as long as running a command


SLOWEST = {
    *("test_rolling_upgrade.py", "test_kafka_large_requests.py", "test_kafka_conformance.py", "test_ids.py"),
    *("test_group_limits.py", "test_kafka_over_tls.py", "test_login_tls.py", "test_surroundings.py"),
}
"""The tests of these files start early. At the end, one of them would run alone."""


def pytest_configure(config: pytest.Config) -> None:
    """Properties get the same 50 examples in each run. With `--hypothesis-seed` they get 100 others.
    A machine may be busy, so no example fails because it took long.

    Hypothesis also draws the constants of the modules that a worker has loaded so far. That changes the examples, and
    each worker must read all those files. So only the search does it. Hypothesis has no setting for this.
    """
    same = config.getoption("--hypothesis-seed", None) is None
    settings.register_profile(
        "barnabas",
        derandomize=same,
        max_examples=50 if same else 100,
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("barnabas")
    if same and (providers := sys.modules.get("hypothesis.internal.conjecture.providers")):
        providers.is_local_module_file = lambda path: False


@pytest.fixture(autouse=True)
def _restore_signal_handlers():
    """Commands set handlers for the rest of their process, and some tests run commands in pytest's process."""
    before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.fixture(scope="session", autouse=True)
def _undecodable_file(tmp_path_factory: pytest.TempPathFactory):
    """All nodes and clients that this process starts, as threads or as processes, report to this file."""
    path = tmp_path_factory.mktemp("undecodable") / "reports"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(UNDECODABLE_FILE, str(path))
        yield path


@pytest.fixture(autouse=True)
def _no_undecodable_message(request: pytest.FixtureRequest, _undecodable_file):
    """A dropped message looks like a lost one, which the protocols survive. So each test checks for such messages."""
    yield
    if _undecodable_file.exists():
        reports = _undecodable_file.read_text("utf-8")
        _undecodable_file.unlink()
        assert request.node.get_closest_marker("undecodable"), reports


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """None for a single file or test. Otherwise two for each core, because many tests wait for a cluster."""
    [first, *others] = config.args
    if not others and ".py" in first:
        return 0
    return 2 * (os.cpu_count() or 1)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """The collection makes many objects and little garbage. Afterwards, keep the garbage collector away from them: it
    would stop the threads of a cluster for 0.2 s. It then runs as seldom as in a node.
    """
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        gc.enable()


@cache
def _may_have_long_tests(path: Path) -> bool:
    return re.search(r"mark\.long|long=True", path.read_text("utf-8")) is not None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """`-m long` does not import the files without such tests, which are two thirds."""
    if config.getoption("markexpr") == "long" and collection_path.match("test_*.py"):
        return not _may_have_long_tests(collection_path) or None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    """One worker at a time imports a file. In a fresh checkout the first one compiles it for all."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The quick tests of a file run in one worker, because each visit to a file costs a check for leaks. So do tests
    that share a fixture, so that for example their cluster is started once. Any worker may take any other test.
    """
    if os.environ.get("PYTEST_XDIST_WORKER"):
        items.sort(key=lambda item: item.path.name not in SLOWEST)
    for item in items:
        assert isinstance(item, pytest.Function)
        fixtures = [found[-1] for found in item._fixtureinfo.name2fixturedefs.values()]
        if item.get_closest_marker("long"):
            assert _may_have_long_tests(item.path), f"`-m long` would not find {item.nodeid}"
        quick = not any(map(item.get_closest_marker, ("long", "heavy", "search")))
        if quick or any(fixture.baseid and fixture.scope not in ("function", "session") for fixture in fixtures):
            item.add_marker(pytest.mark.xdist_group(item.path.name))
