"""Writes two tables into `docs/concepts/kafka-compatibility.md`: the supported APIs, and the known differences from
Kafka.

python tools/kafka_compatibility.py          # writes the tables
python tools/kafka_compatibility.py --check  # exit code 1 if the page has other tables
"""

from __future__ import annotations

import sys
import tomllib
from pathlib import Path
from textwrap import wrap

from barnabas.transport.kafka.supported_apis import SERVED, SHOWN_FROM, SINCE_LEVEL, shown

PAGE = Path(__file__).resolve().parent.parent / "docs" / "concepts" / "kafka-compatibility.md"
DIFFERENCES = Path(__file__).resolve().parent / "kafka_conformance" / "differences.toml"

NOTES = {
    "Produce": "versions 0 to 2 are shown for old librdkafka, and close the connection, as in Kafka 4",
    "Fetch": "every fetch is a full one: session id 0",
    "FindCoordinator": "groups and transactional ids",
    "WriteTxnMarkers": "only aborts, for administrators",
    "UpdateFeatures": "changes only `barnabas.level`, the [cluster level](../guides/running.md#upgrade)",
    "DescribeQuorum": "brokers are not among the observers; the listener of a voter is its native port",
    "AddRaftVoter": "takes the addresses from the running observer, and always waits for the commit",
    "DescribeGroups": "classic groups only, as in Kafka 4",
    **dict.fromkeys(("DescribeAcls", "CreateAcls", "DeleteAcls"), "SECURITY_DISABLED without an authorizer"),
    "AlterClientQuotas": "of users and client ids",
    **dict.fromkeys(("SaslHandshake", "SaslAuthenticate"), "ILLEGAL_SASL_STATE at a listener without SASL"),
}


def table() -> str:
    """Return the table of the supported APIs, and the list of those that need a cluster level."""
    lines = ["| key | API | versions | |", "| --- | --- | --- | --- |"]
    lines += [
        f"| {api.key} | {api.name} | {api.least} to {api.newest} | {NOTES.get(api.name, '')} |" for api in shown()
    ]
    later = ", ".join(f"{name} {first}" if first else name for name, (first, _) in SINCE_LEVEL.items())
    assert set(NOTES) <= set(SERVED) and set(SHOWN_FROM) <= set(SERVED), "notes are about what is served"
    return "\n".join([*lines, "", *wrap(f"A cluster at level 1 does not have {later}.", 120)])


def differences() -> str:
    """Return the table of the differences that the conformance check allows."""
    explained = tomllib.loads(DIFFERENCES.read_text())
    known = explained["difference"] + explained["authorizer"]
    rows = [
        f"| {each['what']} | {each['noticed_by']} | {'no' if each.get('default_only') else 'yes'} |" for each in known
    ]
    head = '| difference | client program that notices it | remains with `like = "kafka"` |'
    return "\n".join([head, "| --- | --- | --- |", *rows])


def page() -> str:
    """Return the page with the present tables."""
    text = PAGE.read_text()
    for name, content in (("the table", table()), ("the table of differences", differences())):
        begin, end = f"<!-- {name} begins: tools/kafka_compatibility.py -->", f"<!-- {name} ends -->"
        before, _, rest = text.partition(begin)
        _, found, after = rest.partition(end)
        assert found, f"{PAGE.name} lacks {name}"
        text = f"{before}{begin}\n\n{content}\n\n{end}{after}"
    return text


def main(arguments: list[str]) -> int:
    wanted = page()
    stale = wanted != PAGE.read_text()
    if "--check" not in arguments:
        PAGE.write_text(wanted)
    return 1 if stale and "--check" in arguments else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
