"""With like="kafka", the registry gives the answers that were recorded from Confluent's server 8.3.1.

Each line in `recorded/` has a request of this project and that server's answer, without messages and times.
`schemas.jsonl` also lacks the ids. The reference page names each line that differs.
"""

import json
import re
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from barnabas import Cluster
from support.registry import Refusal, Rest, record

HERE = Path(__file__).resolve().parent
PAGE = HERE.parents[1] / "docs" / "reference" / "schema-registry.md"


@pytest.fixture(scope="module")
def strict_cluster():
    with Cluster(brokers=1, registry=True, like="kafka") as cluster:
        yield cluster


@pytest.fixture
def rest(strict_cluster):
    return Rest(strict_cluster.registry)


def answer_to(connection, call, without):
    connection.request(call["method"], call["path"], None if call["body"] is None else json.dumps(call["body"]))
    response = connection.getresponse()
    answer = response.read().decode()
    with suppress(ValueError):
        answer = json.loads(answer)
    if isinstance(answer, dict):
        answer = {name: value for name, value in answer.items() if name not in ("message", "messages", *without)}
    return response.status, answer


@pytest.mark.parametrize(("name", "without"), [("calls", ()), ("schemas", ("id",))], ids=["calls", "schemas"])
def test_only_the_answers_differ_that_the_page_names(name, without):
    calls = map(json.loads, (HERE / "recorded" / f"{name}.jsonl").read_text().splitlines())
    with (
        Cluster(brokers=1, registry=True, like="kafka") as cluster,
        closing(HTTPConnection(cluster.registry.removeprefix("http://"), timeout=60)) as connection,
    ):
        answers = [(answer_to(connection, call, without), (call["status"], call["answer"])) for call in calls]
    differing = {line: pair for line, pair in enumerate(answers, 1) if pair[0] != pair[1]}
    assert sorted(differing) == sorted(map(int, re.findall(rf"`{name}.jsonl:(\d+)`", PAGE.read_text()))), differing


# The recording lacks the following cases. They come from reading that server's source.


@pytest.mark.long
def test_a_scope_takes_no_setting_from_the_scopes_above_it(rest, subject):
    rest("PUT", "/config", {"compatibility": "NONE"})
    rest("PUT", f"/config/{subject}", {"normalize": True})
    names = ("other", subject, ":.dev:other")
    levels = [rest("GET", f"/config/{name}?defaultToGlobal=true")["compatibilityLevel"] for name in names]
    assert levels == ["NONE", "BACKWARD", "BACKWARD"]
    assert rest("PUT", "/config", {"compatibility": None}) == {}


@pytest.mark.long
def test_a_subject_keeps_its_settings_until_it_is_deleted_permanently(rest, subject):
    rest.register(subject, '"int"')
    rest("PUT", f"/config/{subject}", {"compatibility": "FULL"})
    rest("DELETE", f"/subjects/{subject}")
    assert rest("GET", f"/config/{subject}") == {"compatibilityLevel": "FULL"}
    rest("DELETE", f"/subjects/{subject}?permanent=true")
    assert rest("GET", f"/config/{subject}") == Refusal(40408)


@pytest.mark.long
def test_a_version_in_the_request_becomes_a_property_that_a_look_up_need_not_know(rest, subject):
    schema = record("R", doc=subject)
    first, second = rest.register(subject, schema), rest.register(subject, schema, version=2)
    assert rest.register(subject, schema, version=2) == Refusal(42201)
    assert rest("GET", f"/schemas/ids/{second}")["metadata"] == {"properties": {"confluent:version": "2"}}
    assert rest.register(subject, schema, version=-1) == second != first


@pytest.mark.long
def test_a_context_counts_its_ids_on_after_a_permanent_deletion_and_a_restart(strict_cluster, rest, subject):
    name = f":.{subject}:s"
    assert rest.register(name, '"int"') == 1
    for how in ("", "?permanent=true"):
        rest("DELETE", f"/subjects/{name}{how}")
    strict_cluster.kill(strict_cluster.nodes[-1])
    strict_cluster.restart(strict_cluster.nodes[-1])
    assert rest.register(name, '"long"') == 2


@pytest.mark.long
def test_an_import_by_default_keeps_the_text_and_the_guid_of_confluent(registry_cluster, subject):
    rest, calls = Rest(registry_cluster.registry), (HERE / "recorded" / "calls.jsonl").read_text().splitlines()
    theirs = json.loads(calls[14])["answer"]
    rest("PUT", f"/mode/{subject}", {"mode": "IMPORT"})
    assert rest("POST", f"/subjects/{subject}/versions", theirs) == theirs
    assert rest("POST", f"/subjects/{subject}", json.loads(calls[14])["body"])["id"] == theirs["id"]
