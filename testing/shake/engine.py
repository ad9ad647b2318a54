"""Shakes one test or command: a clean run, a run for each fault, and a second look at each finding."""

import threading
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from typing import NamedTuple

from ...cluster.doctor.report import printable
from .plan import REFUSED_RECORD, Options, Shot, plan
from .remedies import remedy
from .runs import Launch, Runner
from .traffic import of_application, streams
from .verdict import FINDINGS, Run, Verdict, judge

START_S = 60.0  # for the start of a command and its cluster
SLOWER = 5  # a run may take this many times as long as the clean one to reach its fault
REFUSAL_S = 6.0  # the patience after a refusal, where a test may rightly wait in vain; automatic commits take 5 s

_HEADLINES = {
    "repeat": "the application repeats records",
    "loss": "the application loses records",
    "stall": "the application stalls",
    "exit": "the application gives up",
}


class Finding(NamedTuple):
    shot: Shot
    verdict: Verdict
    run: Run

    def text(self, command: Callable[[str], str], declaration: str) -> str:
        """`command` returns the line that repeats a shot. `declaration` says that repeats are fine."""
        verdict, request = self.verdict, self.verdict.request
        assert request is not None, "a finding has hit a request"
        answer = f" ({', '.join(request.errors)})" if request.errors else ""
        rows = {
            "the broker": self.shot.fault.story.format(verdict.name) + answer,
            "the application": verdict.what,
            "its client": f"{request.client_id} ({request.library or 'an unknown library'})",
            "the test": self.run.complaint,
            "remedy": remedy(self.shot.fault, verdict),
            "or": f"if repeats are fine, say so with {declaration}" * (verdict.kind == "repeat"),
        }
        rows = {label: printable(text) for label, text in rows.items()} | {"run it again": command(self.shot.name)}
        lines = [f"  {label + ':':<17}{text}" for label, text in rows.items() if text]
        return "\n".join([f"{self.shot.fault.name}: {_HEADLINES[verdict.kind]}", *lines])


@dataclass
class Outcome:
    """The result for one test. It was not shaken if no fault has `passed` and there is no finding."""

    passed: list[str] = field(default_factory=list)  # names of shots
    findings: list[Finding] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)  # what was not tried, or gave no verdict
    spared: list[str] = field(default_factory=list)  # topics and groups of the test's own clients

    @property
    def shaken(self) -> bool:
        return bool(self.passed or self.findings)

    def lines(self) -> list[str]:
        found = [each.shot.name for each in self.findings]
        parts = {"FOUND with": found, "withstood": self.passed, "spared": self.spared * self.shaken}
        head = "; ".join(f"{label} {', '.join(names)}" for label, names in parts.items() if names)
        if not self.shaken and len(self.remarks) == 1:
            return [f"NOT SHAKEN: {printable(self.remarks[0])}"]
        return [printable(head) or "NOT SHAKEN", *(f"  {printable(remark)}" for remark in self.remarks)]


def shake(launch: Launch, options: Options, first: Run | float, stop: threading.Event) -> Outcome:
    """`first` is the clean run, or only its seconds if its requests are unknown."""
    limit_s = START_S + SLOWER * (first.seconds if isinstance(first, Run) else first)
    with closing(Runner(launch, limit_s, stop)) as runner:
        clean = first if isinstance(first, Run) else runner.run(None)

        def attempt(shot: Shot | None) -> Run:
            refusal = shot is not None and shot.fault is REFUSED_RECORD
            patience_s = min(options.patience, REFUSAL_S) if refusal else options.patience + clean.seconds
            return runner.run(shot, patience_s + clean.seconds)

        return shake_with(attempt, clean, options)


def shake_with(attempt: Callable[[Shot | None], Run], clean: Run, options: Options) -> Outcome:
    shots = plan(clean.requests, clean.brokers, options)
    if obstacle := _obstacle(clean, shots, options):
        return Outcome(remarks=[obstacle])
    own = {(each.api, each.position) for each in of_application(clean.requests, options.spare)}
    others = [each for each in streams(clean.requests) if (each.api, each.position) not in own]
    outcome = Outcome(
        spared=[f"{'writes to' if each.api == 'Produce' else 'the group'} {each.name}" for each in others]
    )
    for shot in shots[: options.limit]:
        if any(shot[:3] == each.shot[:3] for each in outcome.findings):
            continue  # the same fault at another request of the stream
        verdict = judge(shot, clean, run := attempt(shot), options)
        if verdict.kind in FINDINGS:
            if not (control := attempt(None)).passed:
                outcome.remarks.append(f"it is not repeatable, and fails without a fault too: {control.complaint}")
                break
            if (again := judge(shot, control, attempt(shot), options)).kind == verdict.kind:
                outcome.findings.append(Finding(shot, verdict, run))
            else:
                outcome.remarks.append(f"{shot.name} is not repeatable: first {verdict.kind}, then {again.kind}")
        elif verdict.kind == "passed":
            outcome.passed.append(shot.name)
            if verdict.what:
                outcome.remarks.append(f"{shot.name} went unnoticed by the test: {verdict.what}")
        else:
            result = "was not hit" if verdict.kind == "missed" else "has no verdict"
            outcome.remarks.append(f"{shot.name} {result}: {verdict.what}")
    if left := shots[options.limit :]:
        outcome.remarks.append(f"beyond the limit of {options.limit} faults: {len(left)} more")
    return outcome


def _obstacle(clean: Run, shots: list[Shot], options: Options) -> str:
    if not clean.passed:
        return f"it fails alone, without a fault: {clean.complaint}"
    if not clean.requests:
        return "no Kafka client sent a request"
    if any(request.fault for request in clean.requests):
        return "it injects protocol faults itself"
    if not streams(clean.requests):
        return "no Kafka client wrote or committed"
    if not shots:
        return f"{options.only} does not fit" if options.only else "no fault fits the clients of the application"
    return ""
