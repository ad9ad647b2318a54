"""The clusters and topics behind the pytest fixtures, and their events in the report of a failed test.

The cluster of the session starts when the first test needs it. If xdist workers share it, the main process of xdist
starts it instead, because only this process outlives all workers. A test that may break its cluster gets a new one: no
repair could undo everything that a test can do, for example advancing the time.

The cluster of the session has a schema registry if a collected test uses the fixture `schema_registry`.
"""

import tomllib
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, chdir, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any, NoReturn, Protocol, cast

import pytest

from ..client import Access, Admin
from ..client.arguments import as_whole
from ..client.errors import NoBrokers
from ..client.internals.fork_guard import forks
from ..client.internals.signatures import checked
from ..cluster.cluster import Cluster
from ..cluster.config.link_ports import LOOPBACK
from ..cluster.config.listeners import complete_table, open_port_warning
from ..cluster.config.loading import MAX_BROKERS, local
from ..cluster.config.overrides import for_chaos
from ..cluster.directory.discovery import existing
from ..cluster.directory.event_file import Tails
from ..cluster.directory.layout import ClusterRefused, FormattedCluster
from ..cluster.directory.own_secrets import own_access
from ..cluster.event_summary import summarize
from ..cluster.node.registry_libraries import missing_libraries, need_libraries
from ..cluster.reading import Reader
from ..transport.clock import wall_ns
from ..transport.endpoints import is_address
from .access_changes import undoing_access_changes
from .topics import create_on_all_replicas, unique_name, unless_gone_or_kept

SHARED_DIRECTORY = "barnabas_directory"  # a key of `workerinput`
REPORTED_LINES = 200
PROBE_SECONDS = 10.0  # for the first answer of a cluster that a suite has started itself

_OWN_CLUSTER = pytest.StashKey[FormattedCluster]()
_SESSION_TOPIC = pytest.StashKey[bool]()  # the test has a topic or users in the cluster of the session
_OTHER_TOPIC = pytest.StashKey[bool]()  # the test has a topic in the cluster of the suite's own fixture `kafka`


class Worker(Protocol):
    """The main process's handle of an xdist worker."""

    config: pytest.Config
    workerinput: dict[str, object]


@checked()
class _ReaderAt(Reader):
    """Reads a cluster for which this process may have no `Cluster`."""

    def __init__(self, access: Access, registry: str | None = None) -> None:
        self._place = access, registry

    def _source(self) -> tuple[Access, str | None]:
        return self._place


class Fixtures:
    """The clusters of one pytest process. Its hooks are registered only after a test has asked for a fixture."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._open = ExitStack()
        self._session: FormattedCluster | None = None  # None: no test has needed it yet
        self._admins: dict[int, Admin] = {}  # of the session's cluster; a test in a forked process needs its own
        self._began_ms = wall_ns() // 1_000_000  # of the present test
        self.log_requests = False  # whether the session's cluster allows faults; set it before that cluster starts
        self.before_stop: list[Callable[[pytest.Item, FormattedCluster], None]] = []  # of each `kafka_cluster`
        config.add_cleanup(self._open.close)

    @property
    def started(self) -> FormattedCluster | None:
        """The cluster of the session, or None if no test has needed it yet."""
        return self._session

    # --- Fixtures ---

    def session_registry(self) -> str:
        """Return the URL of the registry in the session's cluster."""
        try:
            need_libraries()
        except ClusterRefused as refusal:
            raise pytest.fail.Exception(str(refusal), pytrace=False) from None
        return self.session_cluster(registry=True).registry or pytest.fail(
            "the cluster of the fixture `kafka` started before it was known that a test needs `schema_registry`: set "
            "the ini option kafka_registry = true",
            pytrace=False,
        )

    def session_cluster(self, *, registry: bool = False) -> FormattedCluster:
        """Return the cluster of the session, and start it if necessary."""
        if self._session is not None:
            return self._session
        directory = getattr(self._config, "workerinput", {}).get(SHARED_DIRECTORY)
        if directory is not None:
            self._session = existing(Path(directory))
            return self._session
        with _wrong_options("the ini options of the fixture `kafka`"):
            cluster = Cluster(
                self._brokers(),
                broker_configs=self._configs(),
                isolation=self._config.getini("kafka_isolation"),
                like=self._config.getini("kafka_like"),
                registry=registry or self._wants_registry(),
                secure=self._config.getini("kafka_secure") or None,
                listeners=self._listeners(),
                faults="allowed" if self.log_requests else None,
            )
        self._session = self._open.enter_context(cluster).formatted
        return self._session

    def share_with(self, worker: Worker) -> None:
        """Let a worker use the session's cluster of this process."""
        try:
            worker.workerinput[SHARED_DIRECTORY] = str(self.session_cluster().directory)
        except pytest.fail.Exception as failure:  # there is no test yet that could fail
            raise pytest.UsageError(failure.msg) from None

    def own_cluster(self, request: pytest.FixtureRequest) -> Iterator[Cluster]:
        """Run a cluster for one test."""
        with _wrong_options("the options of the fixture `kafka_cluster`"):
            known = ("brokers", "configs", "isolation", "registry", "secure", "listeners")
            options = _marked(request.node, "kafka_cluster", known)
            cluster = Cluster(
                config=for_chaos(local(as_whole("brokers", options.get("brokers", 3), 1, MAX_BROKERS))),
                broker_configs={**self._configs(), **(options.get("configs") or {})},
                isolation=options.get("isolation", self._config.getini("kafka_isolation")),
                like=self._config.getini("kafka_like"),
                registry=options.get("registry", False),
                secure=options.get("secure", self._config.getini("kafka_secure") or None),
                listeners=options["listeners"] if "listeners" in options else self._listeners(),
            )
        with cluster:
            request.node.stash[_OWN_CLUSTER] = cluster.formatted
            yield cluster
            for call in self.before_stop:
                call(request.node, cluster.formatted)

    def topic(self, request: pytest.FixtureRequest) -> Iterator[str]:
        """Create a topic for one test, in each cluster that the test uses."""
        with _wrong_options("the options of the fixture `kafka_topic`"):
            options = _marked(request.node, "kafka_topic", ("partitions", "replication", "configs"))
        name = unique_name(request.node.name)
        own = None
        if "kafka_cluster" in request.fixturenames:
            own = request.getfixturevalue("kafka_cluster")
            # The topic ends with this cluster, which may be too broken to delete it.
            with Admin(_access_of("kafka_cluster", own)) as admin:
                own_id = _cluster_id("kafka_cluster", admin)
                create_on_all_replicas(admin, name, **options)
            if "kafka" not in request.fixturenames:
                yield name
                return
        value = self._value_of("kafka", "kafka_topic", request)
        if isinstance(own, Cluster) and _addresses(value) == own.formatted.kafka:  # these ports may need a login
            yield name
            return
        with self._admin_of_kafka(request, value) as admin:
            if own is not None and admin.describe_cluster().cluster_id == own_id:
                yield name
                return
            create_on_all_replicas(admin, name, **options)
            yield name
            if not (isinstance(value, Cluster) and value._is_down()):
                with unless_gone_or_kept():
                    admin.delete_topic(name)

    def _value_of(self, fixture: str, asker: str, request: pytest.FixtureRequest) -> object:
        """A fixture that is built on `asker` has no value yet. It then stands for the cluster of the session."""
        circle = asker in _needed_by(fixture, request.node)
        return self.session_cluster().kafka if circle else request.getfixturevalue(fixture)

    @contextmanager
    def _admin_of_kafka(self, request: pytest.FixtureRequest, value: object) -> Iterator[Admin]:
        """Lend an admin client of the cluster behind the `value` of `kafka`, which may be the suite's own fixture."""
        session = self._session
        if session is None or (_addresses(value) is not None and _addresses(value) != session.kafka):
            request.node.stash[_OTHER_TOPIC] = True
            with Admin(_access_of("kafka", value)) as admin:
                _cluster_id("kafka", admin)
                yield admin
            return
        request.node.stash[_SESSION_TOPIC] = True  # the value is our address, or something that was made from it
        config = session.config
        with self._undoing({}) if config.cluster.secure or open_port_warning(config) else nullcontext():
            yield self._session_admin()

    def client_configs(self, request: pytest.FixtureRequest) -> Iterator[Callable[..., dict[str, Any]]]:
        """Lend `client_config` of the test's own cluster, or else of the one behind the fixture `kafka`."""
        from ..cluster.launch.client_configs import client_config

        name = "kafka_cluster" if "kafka_cluster" in request.fixturenames else "kafka"
        value = self._value_of(name, "kafka_client_config", request)
        if isinstance(value, Cluster):
            with value.admin() as admin, ExitStack() as undoing:
                if name == "kafka":
                    undoing.enter_context(undoing_access_changes(admin))
                yield value.client_config
                if value._is_down():
                    undoing.pop_all()  # skip the undoing: no broker would answer
            return
        if self._session is None or _addresses(value) not in (None, self._session.kafka):
            pytest.fail(
                f"`kafka_client_config` knows nothing about the cluster of your fixture `{name}`: let that return a "
                "Cluster, or give it another name",
                pytrace=False,
            )
        request.node.stash[_SESSION_TOPIC] = True
        passwords: dict[str, str] = {}
        with self._undoing(passwords):
            yield partial(client_config, self._session, self._session_admin, passwords)

    def reader(self, request: pytest.FixtureRequest) -> Reader:
        """Return a reader of the test's own cluster, or else of the one behind the fixture `kafka`."""
        name = "kafka_cluster" if "kafka_cluster" in request.fixturenames else "kafka"
        value = self._value_of(name, "kafka_reader", request)
        if isinstance(value, Cluster):
            return value
        if self._session is not None and _addresses(value) in (None, self._session.kafka):
            request.node.stash[_SESSION_TOPIC] = True
            return _ReaderAt(own_access(self._session), self._session.registry)
        if _addresses(value) is None:
            pytest.fail(
                f"`kafka_reader` reads the cluster of your fixture `{name}`: let that return the addresses of a "
                "Barnabas cluster, a Cluster or a KafkaContainer, or give it another name",
                pytrace=False,
            )
        access = _access_of(name, value)
        return _ReaderAt(Access(access) if isinstance(access, str) else access)

    def _undoing(self, created: Mapping[str, str]) -> AbstractContextManager[None]:
        """In a cluster that workers share, a test can only know that the users which it has `created` are its own."""
        shared = SHARED_DIRECTORY in getattr(self._config, "workerinput", {})
        return undoing_access_changes(self._session_admin(), created.__contains__ if shared else None)

    def _session_admin(self) -> Admin:
        if forks() not in self._admins:
            self._admins[forks()] = self._open.enter_context(Admin(own_access(self.session_cluster())))
        return self._admins[forks()]

    def _wants_registry(self) -> bool:
        """Whether a test of this run will ask for the registry. Without its libraries, only those tests must fail."""
        items = getattr(self._config.pluginmanager.get_plugin("session"), "items", ())
        wanted = self._config.getini("kafka_registry") or any(_uses_ours("schema_registry", item) for item in items)
        return wanted and not missing_libraries()

    def _brokers(self) -> int:
        text = str(self._config.getini("kafka_brokers"))
        if not text.isdecimal():
            raise ValueError(f"kafka_brokers is {text!r}, expected a whole number")
        return int(text)

    def _configs(self) -> dict[str, str]:
        configs = {}
        for line in self._config.getini("kafka_configs"):
            name, equals, value = line.partition("=")
            if not equals:
                raise ValueError(f"kafka_configs has the line {line!r}, expected NAME=VALUE")
            configs[name.strip()] = value
        return configs

    def _listeners(self) -> list[dict[str, object]]:
        """Return the tables of the ini option. Their paths begin at the root directory of pytest."""
        tables = []
        for number, line in enumerate(self._config.getini("kafka_listeners"), 1):
            try:
                table = tomllib.loads(f"table = {line}")["table"]
            except tomllib.TOMLDecodeError:
                table = None
            if not isinstance(table, dict):  # the line may have a password
                raise ValueError(f'line {number} of kafka_listeners is no TOML table such as {{ protocol = "SSL" }}')
            with chdir(self._config.rootpath):
                complete_table(table, LOOPBACK)
            tables.append(table)
        return tables

    def _uses_session_cluster(self, item: pytest.Item) -> bool:
        return self._has_our_address(item) or _uses_ours("schema_registry", item) or _SESSION_TOPIC in item.stash

    def _uses_another_kafka(self, item: pytest.Item) -> bool:
        named = "kafka" in getattr(item, "funcargs", {})
        return _OTHER_TOPIC in item.stash or (
            named and not _uses_ours("kafka", item) and not self._has_our_address(item)
        )

    def _has_our_address(self, item: pytest.Item) -> bool:
        value = getattr(item, "funcargs", {}).get("kafka")
        return self._session is not None and _addresses(value) == self._session.kafka

    # --- Hooks ---

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        self._began_ms = wall_ns() // 1_000_000

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        marked = any(marker.name == "kafka_cluster" for marker in item.own_markers)
        if marked and self._uses_session_cluster(item) and _OWN_CLUSTER not in item.stash:
            pytest.fail(
                "the marker `kafka_cluster` cannot change the cluster that all tests share: use the fixture "
                "`kafka_cluster`, or ini options such as kafka_brokers",
                pytrace=False,
            )
        if _uses_ours("schema_registry", item) and self._uses_another_kafka(item):
            pytest.fail(
                "`schema_registry` is in the cluster that Barnabas starts, but your fixture `kafka` names another "
                "cluster: define `schema_registry` too, for example from Cluster(registry=True).registry",
                pytrace=False,
            )

    @pytest.hookimpl(hookwrapper=True)  # the older kind of wrapper, which pytest 7 knows too
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        report: pytest.TestReport = (yield).get_result()
        if not report.failed:
            return
        if _OWN_CLUSTER in item.stash and call.when != "teardown":
            report.sections.append(("What kafka_cluster did", _explain(item.stash[_OWN_CLUSTER], 0)))
        if self._session is not None and self._uses_session_cluster(item):
            report.sections.append(("What kafka did", _explain(self._session, self._began_ms)))


def _uses_ours(fixture: str, item: pytest.Item) -> bool:
    """Many suites have a fixture of this name already. It uses ours only if it has ours as an argument."""
    for each in reversed(_definitions(item).get(fixture, ())):
        if fixture not in each.argnames:
            return bool(each.func.__module__ == f"{__package__}.plugin")
    return False


def _definitions(item: pytest.Item) -> dict[str, Any]:
    """Return the definitions of each fixture of a test, the nearest one last. pytest has no public name for this."""
    return getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})


def _needed_by(fixture: str, item: pytest.Item) -> list[str]:
    """Return the fixtures that one of a test's fixtures is built on."""
    definitions = _definitions(item)
    names = [fixture]
    for name in names:
        names.extend({needed for each in definitions.get(name, ()) for needed in each.argnames}.difference(names))
    return names


def _addresses(value: object) -> str | None:
    """Return the addresses of the cluster that the value of a fixture stands for, or None if it is something else."""
    if isinstance(value, Cluster):
        return value.bootstrap
    if hasattr(type(value), "get_bootstrap_server"):  # a KafkaContainer
        value = cast(Any, value).get_bootstrap_server()
    given = value.split(",") if isinstance(value, str) else value if isinstance(value, list | tuple) else ()
    places = [str(place).strip().removeprefix("PLAINTEXT://") for place in given]
    return ",".join(places) if places and all(map(is_address, places)) else None


def _access_of(fixture: str, value: object) -> Access | str:
    from .container import KafkaContainer

    if isinstance(value, KafkaContainer):
        value = value._running()  # its Kafka port may have TLS, and then does not name the native one
    if isinstance(value, Cluster):
        return value.access
    return _addresses(value) or _not_ours(fixture, f"whose value has the type {type(value).__name__}")


def _cluster_id(fixture: str, admin: Admin) -> str:
    try:
        return admin.describe_cluster(PROBE_SECONDS).cluster_id
    except NoBrokers:
        _not_ours(fixture, "where no broker of Barnabas answers")


def _not_ours(fixture: str, what: str) -> NoReturn:
    raise pytest.fail.Exception(
        f"`kafka_topic` creates its topic in the cluster of the fixture `{fixture}`, {what}: let it return "
        "the addresses of a Barnabas cluster, a Cluster or a KafkaContainer, or give it another name",
        pytrace=False,
    ) from None


def _marked(item: pytest.Item, name: str, known: tuple[str, ...]) -> dict[str, Any]:
    """Return the arguments of all markers with this name. A test overrides its class, and a class its module."""
    options: dict[str, Any] = {}
    for marker in item.iter_markers(name):
        for wrong in (*marker.args, *(key for key in marker.kwargs if key not in known)):
            raise TypeError(f"the marker has the argument {wrong!r}, expected the keywords {', '.join(known)}")
        options = {**marker.kwargs, **options}
    return options


@contextmanager
def _wrong_options(what: str) -> Iterator[None]:
    """Report a wrong option in one sentence, without a traceback through our code."""
    try:
        yield
    except (TypeError, ValueError) as error:
        raise pytest.fail.Exception(f"{what} are wrong: {error}", pytrace=False) from None


def _explain(formatted: FormattedCluster, since_ms: int) -> str:
    """Return what `barnabas explain` prints about the time since then."""
    config = formatted.config
    events = Tails({node.id: config.data_of(node) for node in config.nodes}).poll()
    lines = [line for found in summarize(event for event in events if event.ms >= since_ms) for line in found.lines()]
    if len(lines) > REPORTED_LINES:
        lines[:-REPORTED_LINES] = [f"({len(lines) - REPORTED_LINES} earlier lines are left out)"]
    return "\n".join(lines) or "no events during this test"
