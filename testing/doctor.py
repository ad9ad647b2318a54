"""`pytest --kafka-doctor`: examines the requests to the clusters of the fixtures, and tells which test has sent each.

The cluster of the session is examined as a whole and at the end, by the process that has started it: one test may feed
a topic that the next one reads. Workers of xdist hand their findings and the times of their tests to the main process.
"""

import re
from bisect import bisect_right
from collections import deque
from collections.abc import Generator, Sequence
from functools import cache
from typing import Any

import pytest

from ..cluster.directory.layout import FormattedCluster
from ..cluster.doctor.history import History, Run, RunsOf, connection_of
from ..cluster.doctor.report import Report
from ..cluster.faults.disk_and_clock import request_directory
from ..transport.clock import wall_ns
from ..transport.kafka.faults.request_log import Answer, Request, RequestTail, read_requests, with_answers
from .fixtures import SHARED_DIRECTORY, Fixtures

KEPT_LINES = 200_000  # of the session's log, in memory; a request with its answer has two

_OUTPUT = "barnabas_doctor"  # a key of `workeroutput`
_UNIQUE = re.compile(r"(?<![0-9a-f])[0-9a-f]{12}(?![0-9a-f])")  # the end of the name of a `kafka_topic`


class Doctor:
    """The doctor of one pytest process."""

    def __init__(self, config: pytest.Config, fixtures: Fixtures) -> None:
        try:
            self._report = Report([*config.getini("kafka_doctor_skip"), *config.getoption("kafka_doctor_skip")])
        except ValueError as wrong:
            raise pytest.UsageError(str(wrong)) from None
        self._clients = [*config.getini("kafka_doctor_clients"), *config.getoption("kafka_doctor_client")]
        self._config, self._fixtures = config, fixtures
        self._borrows = SHARED_DIRECTORY in getattr(config, "workerinput", {})  # the main process has the cluster
        self._runs: list[list[Run]] = [[]]  # of this process, and then of each worker
        self._run = Run(0, 0, "", "", passed=True)  # the present one
        self._tail: RequestTail | None = None  # None: this process has started no cluster for the session
        self._lines: deque[Request | Answer] = deque(maxlen=KEPT_LINES)
        self._problems: list[str] = []
        fixtures.log_requests = True
        fixtures.before_stop.append(self._examine_own)

    def _examine_own(self, item: pytest.Item, cluster: FormattedCluster) -> None:
        self._report.examine(History(read_requests(request_directory(cluster)), self._clients, lambda _: [self._run]))

    def _read_log(self) -> None:
        """Read the new lines before the brokers replace their files."""
        if self._tail is None and self._fixtures.started is not None and not self._borrows:
            self._tail = RequestTail(request_directory(self._fixtures.started))
            self._config.add_cleanup(self._tail.close)
        if self._tail is not None:
            self._lines += self._tail.poll()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self._run = Run(wall_ns() / 1e9, 0, item.nodeid, "", passed=True)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        values = getattr(item, "funcargs", None) or {}
        topic = values.get("kafka_topic")
        self._run = self._run._replace(
            end=wall_ns() / 1e9,
            topic=topic if isinstance(topic, str) else self._run.topic,
            passed=self._run.passed and call.excinfo is None,
        )
        # Beside the tests of other workers, one that does not use the cluster must not get the blame.
        if call.when == "teardown" and (not self._borrows or any(name.startswith("kafka") for name in values)):
            self._runs[0].append(self._run)
        yield

    def pytest_runtest_logfinish(self) -> None:
        self._read_log()

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: object) -> None:
        if output := getattr(node, "workeroutput", {}).pop(_OUTPUT, None):  # a worker that has crashed has none
            self._report.add_json(output[0])
            self._runs.append([Run(*run) for run in output[1]])

    @pytest.hookimpl(trylast=True)  # after the end of the session's fixtures, and of the workers
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        self._read_log()
        requests = with_answers(self._lines)
        self._report.examine(History(requests, self._clients, attribution(self._runs, requests)))
        if (output := getattr(self._config, "workeroutput", None)) is not None:
            output[_OUTPUT] = self._report.json(), [tuple(run) for run in self._runs[0] if self._borrows]
            return
        if self._report.findings(certain=True) and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        if path := self._config.getoption("kafka_doctor_json"):
            try:
                self._report.write_json(self._config.invocation_params.dir / path)
            except OSError as error:
                self._problems.append(f"cannot write {path}: {error.strerror}")
                session.exitstatus = pytest.ExitCode.USAGE_ERROR

    def pytest_terminal_summary(self, terminalreporter: "pytest.TerminalReporter") -> None:
        terminalreporter.section("Kafka doctor", red=bool(self._report.findings(certain=True)))
        for line in self._report.lines() + self._problems:
            terminalreporter.line(line)


def attribution(workers: Sequence[Sequence[Run]], requests: Sequence[Request]) -> RunsOf:
    """Attribute a request to the tests that ran at its time. Among several, choose the one whose `kafka_topic` is in
    the name of a topic or a group on the request's connection.
    """
    named: dict[tuple[int, str], set[str]] = {}
    unique = cache(_UNIQUE.findall)
    for request in requests:
        for name in (*request.topics, *request.groups):
            named.setdefault(connection_of(request), set()).update(unique(name))

    def runs_of(request: Request) -> Sequence[Run]:
        begun = ((runs, bisect_right(runs, request.time, key=lambda run: run.start)) for runs in workers)
        running = [runs[count - 1] for runs, count in begun if count and request.time <= runs[count - 1].end]
        return [run for run in running if run.topic[-12:] in named.get(connection_of(request), ())] or running

    return runs_of
