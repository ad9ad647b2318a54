"""Shake in pytest.

The ordinary session shows which tests pass. After it, when its fixtures are gone, each further run is a child process
`pytest NODEID`. So it has new fixtures of every scope, and can be ended. The plan comes from a clean run of that kind,
because a test makes other requests alone than after other tests.
"""

import gc
import os
import shlex
import signal
import sys
import threading
from collections.abc import Generator, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, fields, replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from ...cluster.cluster import watchers
from ...cluster.directory.layout import FormattedCluster
from ..fixtures import _marked, _uses_ours, _wrong_options
from ..plugin import SHAKE_CUE, SHAKE_STAGE
from .engine import Outcome, shake
from .plan import Options
from .runs import Command, Stage

_OURS = ("kafka", "kafka_topic", "kafka_cluster", "kafka_reader", "kafka_client_config")
_KEYWORDS = ("when", *(each.name for each in fields(Options) if each.name != "only"))
_WHEN = ("always", "asked", "never")
_LEFT_OUT = ("--kafka-shake", "--kafka-fault", "--", "--pyargs", "--pdb", "--trace")
_MARKED = pytest.StashKey[tuple[str, Options]]()


class Shaker:
    """Chooses tests where they run, and shakes them in the main process. Reports carry the choice there."""

    def __init__(self, config: pytest.Config, environment: Mapping[str, str]) -> None:
        self._config, self._environment = config, environment
        try:
            self._options = Options(only=config.getoption("kafka_fault"))
        except ValueError as error:
            raise pytest.UsageError(f"--kafka-fault: {error}") from None
        self._asked = config.getoption("kafka_shake") or self._options.only is not None
        self._starts = self._starts_before = 0  # of clusters in this process: in all, and before the present test
        self._with_cluster: set[str] = set()  # the suite's fixtures that have started one
        self._reports: dict[str, list[pytest.TestReport]] = {}
        self._outcomes: dict[str, Outcome] = {}
        self._given: list[str] = []  # the user's options
        self._interrupted = False
        if self._asked:
            watchers.append(self._count)
            config.add_cleanup(partial(watchers.remove, self._count))

    def pytest_addoption(self, parser: pytest.Parser) -> None:
        """pytest calls this hook also for a plugin that comes late. Nothing else gives the parser."""
        self._parser = parser

    # --- Where tests run ---

    def _count(self, _: FormattedCluster) -> None:
        self._starts += 1

    def set_up(self, item: pytest.Item) -> None:
        with _wrong_options("the options of the marker `kafka_shake`"):
            given = _marked(item, "kafka_shake", _KEYWORDS)
            when = given.pop("when", "always" if item.get_closest_marker("kafka_shake") else "asked")
            if when not in _WHEN:
                raise ValueError(f"when is {when!r}, expected one of: {', '.join(_WHEN)}")
            item.stash[_MARKED] = when, replace(self._options, **given)
        self._starts_before = self._starts

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef: "pytest.FixtureDef[object]") -> Generator[None, Any, None]:
        before = self._starts
        yield
        if self._starts > before:
            self._with_cluster.add(fixturedef.argname)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, None]:
        report = (yield).get_result()
        if _MARKED not in item.stash:
            return
        when, options = item.stash[_MARKED]
        has_cluster = (
            self._starts > self._starts_before
            or not self._with_cluster.isdisjoint(getattr(item, "fixturenames", ()))
            or any(_uses_ours(name, item) for name in _OURS)
        )
        if when == "always" or (self._asked and has_cluster):
            inside = [node.name for node in item.listchain() if node.path == item.path][1:]  # xdist changes node ids
            target = "::".join([os.path.relpath(item.path, self._config.invocation_params.dir), *inside])
            report.kafka_shake = {"target": target, "never": when == "never", "options": asdict(options)}

    # --- In the main process ---

    def note(self, report: pytest.TestReport) -> None:
        self._reports.setdefault(report.nodeid, []).append(report)

    def shake_all(self, session: pytest.Session) -> None:
        tests, stop = list(self._reports.values()), threading.Event()
        self._given = options_among([*map(str, self._config.invocation_params.args)], self._parser)
        workers = len(self._config.getoption("tx", None) or ()) or 1
        if tests and (terminal := self._config.pluginmanager.get_plugin("terminalreporter")):
            terminal.write_line(f"\nshaking {len(tests)} test{'s' * (len(tests) > 1)}")
            terminal.flush()
        with ThreadPoolExecutor(workers) as pool:
            try:
                for reports, outcome in zip(tests, pool.map(partial(self._shake, stop), tests), strict=True):
                    self._outcomes[reports[-1].nodeid] = outcome
                    if outcome.findings:
                        self._config.hook.pytest_runtest_logreport(report=self._failure(reports[-1], outcome))
                    if session.shouldfail:  # as with -x
                        break
            except KeyboardInterrupt:  # the hook that calls this method must not raise
                self._interrupted = True
            finally:
                stop.set()
                pool.shutdown(cancel_futures=True)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._interrupted:
            session.exitstatus = pytest.ExitCode.INTERRUPTED

    def _shake(self, stop: threading.Event, reports: list[pytest.TestReport]) -> Outcome:
        chosen = reports[-1].kafka_shake
        if chosen["never"]:
            return Outcome(remarks=["its marker leaves it out"])
        if any(report.failed for report in reports):
            return Outcome(remarks=["it fails without a fault"])
        if not any(report.when == "call" and report.passed for report in reports):
            return Outcome(remarks=["it was skipped, or is expected to fail"])
        seconds = sum(report.duration for report in reports)
        return shake(partial(self._child, chosen["target"]), Options(**chosen["options"]), seconds, stop)

    @contextmanager
    def _child(self, target: str, stage: Stage) -> Iterator[Command]:
        config, directory = self._config, stage.directory
        own = {  # by the name in `config.option`; a run must not write the files of the session
            "cacheclear": ["-o", f"cache_dir={directory / 'cache'}"],
            "log_file": [f"--log-file={directory / 'log'}"],
            "xmlpath": ["--junitxml="],
            "numprocesses": ["-n0"],
            "no_cov": ["--no-cov"],
        }
        words = [sys.executable, *["-P"] * (Path(sys.argv[0]).name == "pytest"), "-m", "pytest", *self._given]
        words += [word for name, more in own.items() if hasattr(config.option, name) for word in more]
        words += ["-c", str(config.inipath)] if config.inipath else []  # another one may be closer to the test
        words += [f"--basetemp={directory / 'base'}", target]  # a bare `--cov` would take the next word
        places = {SHAKE_STAGE: str(directory), "TMPDIR": str(directory)}  # also a killed run leaves nothing
        yield Command(words, {**self._environment, **places}, config.invocation_params.dir, SHAKE_CUE)

    def _failure(self, last: pytest.TestReport, outcome: Outcome) -> pytest.TestReport:
        """Return the findings as a failure of the test, which every other plugin then reports in its own way."""
        program = [Path(sys.executable).name, "-m", "pytest"] if sys.argv[0].endswith("__main__.py") else ["pytest"]

        def command(shot: str) -> str:
            return shlex.join([*program, *self._given, f"--kafka-fault={shot}", last.kafka_shake["target"]])

        texts = [each.text(command, "@pytest.mark.kafka_shake(repeats=True)") for each in outcome.findings]
        shown = outcome.findings if self._options.only else []
        sections = [(f"The run with {each.shot.name}", each.run.output) for each in shown]
        return pytest.TestReport(last.nodeid, last.location, {}, "failed", "\n\n".join(texts), "call", sections)

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:  # noqa: ANN401 - pytest 7 does not export its class
        if not self._reports and not self._asked:
            return
        terminalreporter.section("Kafka shake")
        stopped = Outcome(remarks=["the session was stopped"])
        outcomes = {test: self._outcomes.get(test, stopped) for test in self._reports}
        for test, outcome in outcomes.items():
            terminalreporter.line(f"{test}: " + "\n".join(outcome.lines()))
        shaken, found = sum(each.shaken for each in outcomes.values()), sum(len(o.findings) for o in outcomes.values())
        terminalreporter.line(f"tests shaken: {shaken}, not shaken: {len(outcomes) - shaken}, findings: {found}")


def options_among(words: Sequence[str], parser: pytest.Parser) -> list[str]:
    """Return the words of a command without the paths of tests, the options of shake, and those for a debugger."""

    def paths(count: int) -> list[str]:
        known, others = parser.parse_known_and_unknown_args(words[:count])
        return [word for word in (*known.file_or_dir, *others) if not word.startswith("-")]

    kept, every, found = [], paths(len(words)), 0
    for at, word in enumerate(words):
        if word in every and found < (found := len(paths(at + 1))):  # not the second `app` of `app --cov app`
            continue
        if word.partition("=")[0] not in _LEFT_OUT and not (at and words[at - 1] == "--kafka-fault"):
            kept.append(word)
    return kept


class Shaken:
    """In a child process: attaches each cluster to the stage, and tells the result of the test."""

    def __init__(self, directory: str) -> None:
        self._stage = Stage(Path(directory))
        self._done = False
        watchers.append(self._stage.attach)
        threading.Thread(target=_end_with, args=(os.getppid(),), daemon=True).start()
        gc.freeze()  # collections of the modules' objects take a third of a short run

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        del session.config.args[:-1]  # `addopts` may name more tests

    def pytest_collection_finish(self) -> None:
        gc.freeze()

    def pytest_sessionfinish(self) -> None:
        gc.freeze()

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self) -> None:
        if self._done:  # the next run starts now, so the suite's own hooks come first
            self._stage.tell(None)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        report = (yield).get_result()
        if report.passed:
            self._done = call.when == "teardown"
        elif call.excinfo is None:
            self._stage.tell(report.outcome)
        else:
            kind, first = call.excinfo.type, str(call.excinfo.value).strip().partition("\n")[0]
            self._stage.tell(f"{kind.__module__}.{kind.__name__}: {first[:300]}".removeprefix("builtins."))


def _end_with(parent: int) -> None:
    """A run has its own process group. So it must notice by itself if the session is killed."""
    while os.getppid() == parent:
        threading.Event().wait(0.5)  # tests replace time.sleep
    os.killpg(os.getpid(), signal.SIGKILL)
