"""The pytest plugin: declares the fixtures, markers and options. `fixtures` does the work.

pytest imports this module in every run, also for suites that do not use Barnabas. So it imports nothing that pytest has
not imported already. PYTEST_DONT_REWRITE
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from ..cluster import Cluster
    from .fixtures import Fixtures, Worker

_FIXTURES = "barnabas-fixtures"  # its name among the plugins


class _PlainImports:
    """Finds the modules of Barnabas before pytest does.

    pytest rewrites the assertions of every package that has a plugin. It would compile each of our modules again, which
    takes longer than the start of a cluster.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, path) if name.startswith("barnabas.") else None


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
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
    parser.addini("kafka_shared", "whether all xdist workers share the fixture `kafka`", type="bool", default=False)


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "kafka_cluster(brokers=3, configs=None, isolation='process'): options of the fixture `kafka_cluster`",
        "kafka_topic(partitions=-1, replication=-1, configs=None): options of the fixture `kafka_topic`",
    ):
        config.addinivalue_line("markers", marker)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Worker) -> None:
    """xdist calls this hook in its main process, before it starts a worker."""
    if node.config.getini("kafka_shared"):
        _fixtures(node.config).share_with(node)


@pytest.fixture(scope="session")
def kafka(pytestconfig: pytest.Config) -> str:
    """The bootstrap servers of a cluster that all tests share, for any Kafka client: "HOST:PORT,..."."""
    return _fixtures(pytestconfig).session_cluster().kafka


@pytest.fixture
def kafka_topic(request: pytest.FixtureRequest) -> Iterator[str]:
    """The name of a new topic, which is deleted after the test."""
    yield from _fixtures(request.config).topic(request)


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A `barnabas.Cluster` of three brokers for this test alone. The test may break it."""
    yield from _fixtures(request.config).own_cluster(request)


def _fixtures(config: pytest.Config) -> Fixtures:
    from .fixtures import Fixtures

    fixtures: Fixtures | None = config.pluginmanager.get_plugin(_FIXTURES)
    if fixtures is None:
        fixtures = Fixtures(config)
        config.pluginmanager.register(fixtures, _FIXTURES)
    return fixtures
