"""The pytest plugin: declares the fixtures, markers and options. `fixtures` does the work.

pytest imports this module in every run, also for suites that do not use Barnabas. So it imports nothing that pytest has
not imported already. PYTEST_DONT_REWRITE
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from ..cluster import Cluster
    from ..cluster.reading import Reader
    from .fixtures import Fixtures, Worker
    from .shake.session import Shaker

_FIXTURES = "barnabas-fixtures"  # its name among the plugins
_SHAKER, _SHAKEN = "barnabas-shaker", "barnabas-shaken"
SHAKE_STAGE = "BARNABAS_SHAKE_STAGE"  # a variable for the child processes of shake
SHAKE_CUE = "begin"  # a file in that directory


class _PlainImports:
    """Finds the modules of Barnabas before pytest does.

    pytest rewrites the assertions of every package that has a plugin. It would compile each of our modules again, which
    takes longer than the start of a cluster.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name.startswith("barnabas.") else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _StandardLibraryFirst(spec.loader.name, spec.loader.path)
        return spec


class _StandardLibraryFirst(SourceFileLoader):
    """Loads a module of Barnabas. pytest puts the folders of tests before the standard library, and they may have a
    `queue.py`. Then Barnabas gets Python's module, and the tests still get their own.
    """

    _loading = False  # another module of Barnabas is being loaded, and has looked at the folders

    def exec_module(self, module: ModuleType) -> None:
        if _StandardLibraryFirst._loading:
            return super().exec_module(module)
        _StandardLibraryFirst._loading = True
        try:
            return self._exec_with_path(module)
        finally:
            _StandardLibraryFirst._loading = False

    def _exec_with_path(self, module: ModuleType) -> None:
        standard = os.path.dirname(os.__file__)
        before = sys.path[: sys.path.index(standard)] if standard in sys.path else []
        folders = [folder for folder in before if _standard_names(folder)]
        if not folders:
            return super().exec_module(module)
        names = {name for folder in folders for name in _standard_names(folder)}
        names -= {name for name in names if name in sys.modules and not _lies_in(sys.modules[name], folders)}
        path, hidden = sys.path[:], _take_modules(names)
        sys.path.sort(key=lambda folder: folder in folders)
        try:
            return super().exec_module(module)
        finally:
            sys.path[:] = path
            _take_modules(names)
            sys.modules.update(hidden)


def _standard_names(folder: str) -> set[str]:
    """Return the names of the modules and packages in a folder that the standard library has too."""
    try:
        files = os.listdir(folder or ".")
    except OSError:
        return set()
    return {
        name
        for name in sys.stdlib_module_names.intersection(file.removesuffix(".py") for file in files)
        if any(os.path.isfile(os.path.join(folder, file)) for file in (f"{name}.py", f"{name}/__init__.py"))
    }


def _lies_in(module: ModuleType, folders: list[str]) -> bool:
    file = str(getattr(module, "__file__", "")).removesuffix("/__init__.py")
    return os.path.dirname(file) in map(os.path.abspath, folders)


def _take_modules(names: set[str]) -> dict[str, ModuleType]:
    """Remove these modules and their parts from the imported ones, and return them."""
    return {name: sys.modules.pop(name) for name in list(sys.modules) if name.partition(".")[0] in names}


class _ShakeOnDemand:
    """Imports shake when a flag or a marker asks for it. Under xdist, the main process sees only the reports."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._in_worker = hasattr(config, "workerinput")
        self._environment = dict(os.environ)  # tests may leave the addresses of their clusters there
        self._loaded: Shaker | None = None
        if config.getoption("kafka_shake") or config.getoption("kafka_fault") is not None:
            self._shaker()

    def _shaker(self) -> Shaker:
        if self._loaded is None:
            from .shake.session import Shaker

            self._loaded = Shaker(self._config, self._environment)
            self._config.pluginmanager.register(self._loaded, _SHAKER)
        return self._loaded

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        if self._loaded is not None or item.get_closest_marker("kafka_shake"):
            self._shaker().set_up(item)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "kafka_shake") and not self._in_worker:
            self._shaker().note(report)

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, Any, None]:
        result = yield
        if self._loaded is not None and result.excinfo is None:
            self._loaded.shake_all(session)


def _await_cue() -> None:
    """Shake starts a pytest during the run before it. The suite's code must wait for the end of that run."""
    while (stage := os.environ.get(SHAKE_STAGE)) and not os.path.exists(os.path.join(stage, SHAKE_CUE)):
        if not os.path.isdir(stage):  # the session was killed
            os._exit(1)
        time.sleep(0.01)


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    _await_cue()
    finder = _PlainImports()
    sys.meta_path.insert(0, finder)
    early_config.add_cleanup(lambda: sys.meta_path.remove(finder) if finder in sys.meta_path else None)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("kafka_brokers", "the number of brokers of the fixture `kafka`", default="3")
    parser.addini("kafka_configs", "broker configs of Kafka fixtures, one NAME=VALUE in each line", type="linelist")
    parser.addini("kafka_isolation", "whether each Kafka broker is a `process` or a `thread`", default="process")
    parser.addini(
        "kafka_like", "with `kafka`, Kafka fixtures have the defaults and bounds of Apache Kafka", default="barnabas"
    )
    parser.addini("kafka_secure", "whether Kafka fixtures have TLS, logins and ACLs", type="bool", default=False)
    parser.addini("kafka_listeners", "more listeners of Kafka fixtures, one TOML table in each line", type="linelist")
    parser.addini("kafka_shared", "whether all xdist workers share the fixture `kafka`", type="bool", default=False)
    parser.addini("kafka_registry", "whether the fixture `kafka` always has a registry", type="bool", default=False)
    parser.addini("kafka_doctor_skip", "rules that --kafka-doctor does not apply", type="args")
    parser.addini("kafka_doctor_clients", "patterns for the client ids of the application", type="args")
    option = parser.getgroup("kafka", "Kafka (Barnabas)").addoption
    option("--kafka-shake", action="store_true", help="run each Kafka test again for each fault that fits it")
    option("--kafka-fault", metavar="FAULT", help="shake with this fault only, and show the output of a finding")
    option("--kafka-doctor", action="store_true", help="report risky behaviour of Kafka clients")
    option("--kafka-doctor-skip", action="append", default=[], metavar="RULE", help="turn this rule off")
    option("--kafka-doctor-client", action="append", default=[], metavar="PATTERN", help="the application's client ids")
    option("--kafka-doctor-json", metavar="FILE", help="also write the doctor's report to this file, as JSON")


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "kafka_cluster(brokers=3, configs=None, isolation='process', registry=False, secure=False, listeners=None): "
        "options of that fixture",
        "kafka_topic(partitions=-1, replication=-1, configs=None): options of the fixture `kafka_topic`",
        "kafka_shake(when='always', repeats=False, without=(), spare=None, limit=6, patience=10): run this test again "
        "for each fault that fits it",
    ):
        config.addinivalue_line("markers", marker)
    _await_cue()  # if a conftest.py has loaded this plugin, pytest has not called the earlier hook
    if stage := os.environ.pop(SHAKE_STAGE, None):
        from .shake.session import Shaken

        config.pluginmanager.register(Shaken(stage), _SHAKEN)
        return
    config.pluginmanager.register(_ShakeOnDemand(config))
    if config.getoption("kafka_doctor") or config.getoption("kafka_doctor_json"):
        from .doctor import Doctor

        config.pluginmanager.register(Doctor(config, _fixtures(config)), "barnabas-doctor")


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Under gevent, refuse our `kafka_topic` before another fixture has started a cluster for it."""
    definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {}).get("kafka_topic")
    if definitions and definitions[-1].func.__module__ == __name__:
        from ..client.internals.green_threads import refuse_green_threads

        refuse_green_threads("the fixture `kafka_topic`")


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Worker) -> None:
    """xdist calls this hook in its main process, before it starts a worker."""
    if node.config.getini("kafka_shared"):
        _fixtures(node.config).share_with(node)


@pytest.fixture(scope="session")
def kafka(pytestconfig: pytest.Config) -> str:
    """The bootstrap servers of a cluster that all tests share, for any Kafka client: "HOST:PORT,..."."""
    return _fixtures(pytestconfig).session_cluster().kafka


@pytest.fixture(scope="session")
def schema_registry(pytestconfig: pytest.Config) -> str:
    """The URL of the schema registry in the cluster of the fixture `kafka`: "http://HOST:PORT"."""
    return _fixtures(pytestconfig).session_registry()


@pytest.fixture
def kafka_topic(request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of a new topic, which is deleted after the test."""
    yield from _fixtures(request.config).topic(request)


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A `barnabas.Cluster` of three brokers for this test alone. The test may break it."""
    yield from _fixtures(request.config).own_cluster(request)


@pytest.fixture
def kafka_client_config(request: pytest.FixtureRequest) -> Iterator[Callable[..., dict[str, Any]]]:
    """`Cluster.client_config` of the test's cluster. The test's users, ACLs and quotas are removed after it."""
    yield from _fixtures(request.config).client_configs(request)


@pytest.fixture
def kafka_reader(request: pytest.FixtureRequest) -> Reader:
    """`records`, `wait_for` and `wait_for_group` of the test's cluster, and their twins for asyncio."""
    return _fixtures(request.config).reader(request)


def _fixtures(config: pytest.Config) -> Fixtures:
    from .fixtures import Fixtures

    fixtures: Fixtures | None = config.pluginmanager.get_plugin(_FIXTURES)
    if fixtures is None:
        fixtures = Fixtures(config)
        config.pluginmanager.register(fixtures, _FIXTURES)
    return fixtures
