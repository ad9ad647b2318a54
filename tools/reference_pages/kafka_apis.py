"""Two tables of the manual: the supported APIs, and the known differences from Kafka."""

from __future__ import annotations

import tomllib
from pathlib import Path
from textwrap import wrap

from barnabas.transport.kafka.supported_apis import SERVED, SHOWN_FROM, SINCE_LEVEL, shown

DIFFERENCES = Path(__file__).resolve().parents[1] / "kafka_conformance" / "differences.toml"

NOTES = {
    "Produce": "versions 0 to 2 are shown for old librdkafka, and close the connection, as in Kafka 4",
    "Fetch": "every fetch is a full one: session id 0",
    "FindCoordinator": "groups and transactional ids",
    "WriteTxnMarkers": "only aborts, for administrators",
    "UpdateFeatures": "changes only `barnabas.level`, the [cluster level](../guides/upgrade.md)",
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
