"""Runs a command once with a fault, and ends it if it stalls.

The command may start its clusters itself, and removes their directories. So each run has a directory of its own, the
stage. A new cluster links its rules and its request log to the stage, where the fault already waits.
"""

import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import NamedTuple

import msgspec
import psutil  # type: ignore[import-untyped]

from ...actors.metadata.internal_topics import GROUP_OFFSETS, partition_of
from ...client import Admin
from ...client.errors import BarnabasError
from ...cluster.directory.discovery import existing
from ...cluster.directory.layout import ClusterRefused, FormattedCluster
from ...cluster.directory.own_secrets import own_access
from ...cluster.directory.temporary_directories import DirectoryRemover
from ...cluster.faults.disk_and_clock import REQUESTS, RULES, control_directory
from ...cluster.launch.readiness import await_metadata, wait_until
from ...transport.clock import monotonic, wall_ns
from ...transport.kafka.faults.request_log import Answer, Request, RequestTail, with_answers
from ...transport.kafka.faults.rules import FaultRules
from .plan import MOVED_LEADER, REFUSED_RECORD, REMOVED_MEMBER, Shot
from .traffic import streams, work_of
from .verdict import Run

STEP_S = 0.02  # between two looks at the request log, which is a file
LOOK_S = 0.5  # between two looks at the progress and the child processes
STRIKE_S = 5.0  # for each step of a change in the cluster
EXIT_S = 10.0  # for the exit of a process whose test has passed
GRACE_S = 2.0  # between SIGINT and SIGKILL
LEFT_S = 1.0  # for a test whose consumer has left after a refusal: it can only wait in vain
STALLS = 4  # a run that makes progress is ended after this many times its patience


class Command(NamedTuple):
    words: Sequence[str]
    environment: Mapping[str, str]
    directory: Path | None = None  # None: ours
    cue: str = ""  # it starts early, and waits for a file with this name in the stage; "": it does not wait


class Stage:
    """The directory that one run shares with its clusters and its command."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def attach(self, cluster: FormattedCluster) -> None:
        """Call this for a new cluster that allows faults, before its first Kafka client."""
        for name in (RULES, REQUESTS):
            (self.directory / name).mkdir(exist_ok=True)
            link = control_directory(cluster) / name
            shutil.rmtree(link, ignore_errors=True)
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(self.directory / name)
        self._note("clusters", (str(cluster.directory.absolute()), len(cluster.config.brokers)))

    def clusters(self) -> list[tuple[str, int]]:
        """Return the directory and the number of brokers of each cluster."""
        return [msgspec.json.decode(line, type=tuple[str, int]) for line in self._lines("clusters")]

    def tell(self, complaint: str | None) -> None:
        """Give the result of a test (None: it passed). The first one counts, in place of the exit code."""
        self._note("results", (wall_ns() / 1e9, complaint))

    def result(self) -> tuple[float, str | None] | None:
        """Return the time and the complaint from `tell`, or None."""
        lines = self._lines("results")
        return msgspec.json.decode(lines[0], type=tuple[float, str | None]) if lines else None

    def _note(self, name: str, value: object) -> None:
        with (self.directory / name).open("ab", buffering=0) as file:
            file.write(msgspec.json.encode(value) + b"\n")

    def _lines(self, name: str) -> list[bytes]:
        path = self.directory / name
        return path.read_bytes().split(b"\n")[:-1] if path.exists() else []


Launch = Callable[[Stage], AbstractContextManager[Command]]
"""Prepares a run. Either it attaches a new cluster to the stage, or its command does."""


class _Prepared(NamedTuple):
    stage: Stage
    command: Command
    family: "_Family | None"  # None: a command without a cue must not start before its fault
    files: ExitStack
    processes: ExitStack


class Runner:
    """Runs a command again and again. Each run has `limit_s` to reach its fault. `stop` causes InterruptedError."""

    def __init__(self, launch: Launch, limit_s: float, stop: threading.Event) -> None:
        self._launch, self._limit_s, self._stop = launch, limit_s, stop
        self._cleaner = ThreadPoolExecutor()
        self._next: _Prepared | None = None  # a command that waits for its cue; None: there is none

    def close(self) -> None:
        if self._next is not None:
            with self._next.files:
                self._next.processes.close()
        self._cleaner.shutdown()

    def _prepare(self) -> _Prepared:
        stage = Stage(Path(tempfile.mkdtemp(prefix="shake-")))
        with ExitStack() as files, ExitStack() as processes:
            remover = DirectoryRemover(stage.directory, written_by_threads=False)
            files.callback(lambda: remover.remove())  # noqa: PLW0108 - its collection would remove the directory
            command = processes.enter_context(self._launch(stage))
            family = processes.enter_context(closing(_Family(command, stage))) if command.cue else None
            return _Prepared(stage, command, family, files.pop_all(), processes.pop_all())

    def run(self, shot: Shot | None, patience_s: float = 0.0) -> Run:
        """After the fault, the command has `patience_s` for each progress."""
        (stage, command, family, files, processes), self._next = self._next or self._prepare(), None
        with files, processes:
            rules = FaultRules(stage.directory / RULES)
            armed = "" if shot is None else rules.add(shot.rule)
            if family is None:
                family = processes.enter_context(closing(_Family(command, stage)))
            else:
                (stage.directory / command.cue).touch()
                self._next = self._prepare() if shot else None  # many tests need only their clean run
            requests = self._watch(family, stage, shot, patience_s, partial(rules.remove, armed))
            code, now, result = family.process.poll(), wall_ns() / 1e9, stage.result()
            brokers = max((count for _, count in stage.clusters()), default=0)
            if result and result[1] is None:  # its fixtures are gone, so the next run need not wait for its exit
                files.push(processes.pop_all())
                files.callback(family.wait, EXIT_S)
                self._cleaner.submit(files.pop_all().close)
                return Run(requests, True, result[0], brokers=brokers)
            processes.close()
            output = (stage.directory / "output").read_text("utf-8", "replace")
        ending = "it made no progress, and was ended" if code is None else _failure_of(code, output)
        finished, complaint = result or (now, ending)
        return Run(requests, complaint is None, finished, code is None and not result, complaint or "", output, brokers)

    def _watch(
        self, family: "_Family", stage: Stage, shot: Shot | None, patience_s: float, release: Callable[[], None]
    ) -> list[Request]:
        """Return the requests when the command has ended, has passed, or has used up its time."""
        lines: list[Request | Answer] = []
        deadline, last_deadline, look, work = monotonic() + self._limit_s, inf, 0.0, None
        with closing(RequestTail(stage.directory / REQUESTS)) as tail:
            while family.process.poll() is None and monotonic() < deadline:
                if self._stop.wait(STEP_S):
                    raise InterruptedError("shake was stopped")
                if (result := stage.result()) and result[1] is None:
                    break
                lines += (new := tail.poll())
                if shot and last_deadline == inf and any(isinstance(line, Request) and line.fault for line in new):
                    if shot.fault.holds:
                        _strike(shot, with_answers(lines), stage)
                        release()
                    last_deadline, look = monotonic() + STALLS * patience_s, 0.0
                if shot and shot.fault is REFUSED_RECORD and last_deadline < inf and any(map(_leaves, new)):
                    deadline = last_deadline = min(last_deadline, monotonic() + LEFT_S)
                if monotonic() > look:
                    look = monotonic() + LOOK_S
                    family.look()
                    if last_deadline < inf and work != (work := work_of(with_answers(lines), spare=())):
                        deadline = min(last_deadline, monotonic() + patience_s)
            family.look()
            return with_answers(lines + tail.poll())


def _failure_of(code: int, output: str) -> str | None:
    """Return the exit code with the last line of the output, or None after a success."""
    last = output.strip().rpartition("\n")[2].strip()
    return f"exit code {code}" + (last and f": {last[:300]}") if code else None


def _leaves(line: Request | Answer) -> bool:
    return isinstance(line, Request) and (line.api == "LeaveGroup" or line.body.get("member_epoch") == -1)


def _strike(shot: Shot, requests: Sequence[Request], stage: Stage) -> None:
    """Change the cluster while it holds the request. If that fails, the answer shows that the fault has missed."""
    held = next(request for request in requests if request.fault)
    names = [each.name for each in streams(requests) if (each.api, each.position) == (shot.api, shot.stream)]
    name = next((name for name in names if name in (*held.groups, *held.topics)), (held.groups or held.topics)[0])
    for directory, _ in reversed(stage.clusters()):
        with suppress(BarnabasError, ClusterRefused, OSError), Admin(own_access(existing(Path(directory)))) as admin:
            if shot.fault is REMOVED_MEMBER:
                admin.remove_group_members(name, STRIKE_S)
            elif shot.fault is MOVED_LEADER:
                _move(admin, name, next(index for topic, index in held.partitions if topic == name))
            else:
                [topic] = admin.describe_topics([GROUP_OFFSETS], STRIKE_S)
                _move(admin, GROUP_OFFSETS, partition_of(name, len(topic.partitions)))


def _move(admin: Admin, topic: str, index: int) -> None:
    """Give a partition another leader, as an operator does before a restart."""
    [description] = admin.describe_topics([topic], STRIKE_S)
    serving = [each.broker for each in admin.describe_cluster(STRIKE_S).brokers if not each.fenced]
    for found in description.partitions:
        others = [node for node in (*found.isr, *serving) if node != found.leader]
        if found.index == index and others:
            replicas = list(dict.fromkeys([others[0], *found.replicas]))[: len(found.replicas)]
            admin.reassign({(topic, index): replicas}, STRIKE_S)
            wait_until(lambda: not admin.reassignments(STRIKE_S), "the replicas have not moved", STRIKE_S)
            admin.elect_leaders([(topic, index)], STRIKE_S)
            await_metadata(admin, STRIKE_S)


class _Family:
    """A command with all processes that it starts: those in its process group, and those that `look` has seen."""

    def __init__(self, command: Command, stage: Stage) -> None:
        with (stage.directory / "output").open("wb") as file:
            self.process = subprocess.Popen(
                command.words,
                cwd=command.directory,
                env=command.environment,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )
        self._seen: set[psutil.Process] = set()

    def look(self) -> None:
        with suppress(psutil.Error):
            self._seen.update(psutil.Process(self.process.pid).children(recursive=True))

    def wait(self, seconds: float) -> None:
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)

    def close(self) -> None:
        """Let the command clean up as after Ctrl-C, and then kill what is left."""
        try:
            if self.process.poll() is None:
                self.look()
                self._signal(signal.SIGINT)
                self.wait(GRACE_S)
        finally:
            self._signal(signal.SIGKILL)
            for process in self._seen:
                with suppress(psutil.Error):  # psutil knows if the id belongs to another process now
                    process.kill()
            self.process.wait()

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)
