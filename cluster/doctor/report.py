"""Applies the rules, joins their symptoms into one finding for each rule and client, and prints that."""

from collections.abc import Collection, Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from ...transport.kafka.faults.request_log import Request
from .history import History, client_of
from .rules import RULES

EXAMPLES = 3  # of requests in a finding, and of tests in its text
LINE_CHARACTERS = 300


class Evidence(msgspec.Struct, frozen=True):
    """Enough of a request to find it in the log."""

    time: float
    node: int
    connection: str
    client_id: str
    api: str
    topics: list[str]


class Finding(msgspec.Struct):
    """The cases of one rule for one client. `seen` and `requests` describe the first of `count` cases."""

    rule: str
    certain: bool  # False: it is a hint
    client_id: str
    library: str
    seen: str
    risk: str
    remedy: str
    requests: list[Evidence]
    count: int = 0
    tests: list[str] = []


class Report:
    """The findings in all histories so far. Raises ValueError if `skip` has a name that is no rule."""

    def __init__(self, skip: Collection[str] = ()) -> None:
        for name in skip:
            if name not in RULES:
                raise ValueError(f"the doctor has no rule {name!r}, expected one of: {', '.join(RULES)}")
        self._rules = {name: rule for name, rule in RULES.items() if name not in skip}
        self._requests = 0
        self._findings: dict[tuple[object, ...], tuple[Finding, dict[str, None]]] = {}  # each with its tests

    def examine(self, history: History) -> None:
        self._requests += len(history.requests)
        for name, rule in self._rules.items():
            for requests, text, certain in rule.find(history):
                if history.clients and not any(map(history.is_named, requests)):
                    continue
                client, library = client_of(requests[0])
                runs = history.runs_of(requests[0])
                sure = certain and all(run.passed for run in runs)  # a test that ends early leaves its input unread
                evidence = [*map(_evidence, requests[:EXAMPLES])]
                found = Finding(name, sure, client, library, text, rule.risk, rule.remedy_for(library), evidence)
                self._add(found, 1, (run.test for run in runs))

    def add_json(self, text: str) -> None:
        """Add what `json` has returned in another process."""
        other = msgspec.json.decode(text)
        self._requests += other["requests"]
        for finding in msgspec.convert(other["findings"] + other["hints"], list[Finding]):
            self._add(finding, finding.count, finding.tests)

    def _add(self, new: Finding, count: int, tests: Iterable[str]) -> None:
        key = (new.rule, new.certain, new.client_id, new.library)
        finding, known = self._findings.setdefault(key, (msgspec.structs.replace(new, count=0), {}))
        finding.count += count
        known.update(dict.fromkeys(tests))

    def findings(self, *, certain: bool) -> list[Finding]:
        found = (msgspec.structs.replace(finding, tests=[*tests]) for finding, tests in self._findings.values())
        return [finding for finding in found if finding.certain == certain]

    def json(self) -> str:
        findings, hints = self.findings(certain=True), self.findings(certain=False)
        document = {"requests": self._requests, "findings": findings, "hints": hints}
        return msgspec.json.format(msgspec.json.encode(document)).decode()

    def write_json(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self.json() + "\n", "utf-8")

    def lines(self) -> list[str]:
        """Return the report as plain text. The findings come last, where a terminal still shows them."""
        findings, hints = self.findings(certain=True), self.findings(certain=False)
        lines = [line for finding in hints + findings for line in _lines(finding)]
        if hints:
            lines.append("A hint may be harmless, or be about a client with which a test only feeds or reads.")
        lines.append(f"findings: {len(findings)}, hints: {len(hints)}, requests of Kafka clients: {self._requests}")
        return [*map(_as_text, lines)]


def _evidence(request: Request) -> Evidence:
    return Evidence(request.time, request.node, request.connection, request.client_id, request.api, request.topics)


def _lines(finding: Finding) -> Iterator[str]:
    library = f" ({finding.library})" if finding.library else ""
    yield f"{'FINDING' if finding.certain else 'hint'} {finding.rule}: the client {finding.client_id!r}{library}"
    yield f"  seen:    {finding.seen}" + (f" (1 of {finding.count} cases)" if finding.count > 1 else "")
    yield from (f"  test:    {test}" for test in finding.tests[:EXAMPLES])
    if len(finding.tests) > EXAMPLES:
        yield f"           and {len(finding.tests) - EXAMPLES} more"
    for each in finding.requests:
        at = datetime.fromtimestamp(each.time, UTC).time().isoformat("milliseconds")
        yield f"  request: {each.api} at {at} UTC, from {each.connection} to broker {each.node}"
    yield from (f"  risk:    {finding.risk}", f"  remedy:  {finding.remedy}", "")


def _as_text(line: str) -> str:
    return printable(line if len(line) <= LINE_CHARACTERS else line[:LINE_CHARACTERS] + "...")


def printable(line: str) -> str:
    """Show control characters as escapes. Clients choose their names, and must not steer the terminal."""
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in line)
