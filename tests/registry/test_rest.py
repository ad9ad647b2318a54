"""Confluent's REST API, call by call, with its error codes."""

import json
from hashlib import md5
from uuid import UUID

import pytest

from barnabas.registry.service import MAX_BODY
from support.registry import Refusal, record


def test_a_schema_is_found_by_id_by_version_and_by_its_text(rest, subject):
    first, second = record("R", "a", doc=subject), record("R", "a", "b=", doc=subject)
    one, two = rest.register(subject, first), rest.register(subject, second)
    assert two == one + 1
    assert rest.register(subject, json.dumps(json.loads(first), indent=2)) == one
    assert rest.register(f"{subject}-2", first) == one
    assert rest("GET", f"/subjects/{subject}/versions") == [1, 2]
    assert rest("GET", f"/subjects/{subject}/versions?offset=1&limit=5") == [2]
    latest = rest("GET", f"/subjects/{subject}/versions/latest")
    assert latest | {"schema": json.loads(latest["schema"])} == {
        "subject": subject,
        "version": 2,
        "id": two,
        "guid": str(UUID(bytes=md5(latest["schema"].encode()).digest())),
        "schemaType": "AVRO",
        "schema": json.loads(second),
        "deleted": False,
    }
    assert rest("POST", f"/subjects/{subject}", {"schema": second}) | {"deleted": False} == latest
    assert rest("GET", f"/schemas/ids/{two}") | {"id": two} == latest
    assert rest("GET", f"/schemas/ids/{two}/schema") == rest("GET", f"/subjects/{subject}/versions/2/schema")
    assert rest("GET", f"/schemas/ids/{one}/subjects") == [subject, f"{subject}-2"]
    assert rest("GET", f"/schemas/ids/{two}/versions") == [{"subject": subject, "version": 2}]
    assert rest("GET", f"/subjects?subjectPrefix={subject}") == [subject, f"{subject}-2"]
    assert [one["version"] for one in rest("GET", f"/schemas?subjectPrefix={subject}&latestOnly=True")] == [2, 1]
    assert rest("GET", "/schemas/types") == ["AVRO", "JSON", "PROTOBUF"]


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("GET", "/subjects/nobody/versions", None, 40401),
        ("GET", "/subjects/S/versions/2", None, 40402),
        ("GET", "/subjects/S/versions/0", None, 42202),
        ("GET", "/subjects/S/versions/newest", None, 42202),
        ("GET", "/schemas/ids/99999999", None, 40403),
        ("GET", "/schemas/ids/" + "9" * 5000, None, 40403),
        ("GET", "/subjects?limit=many", None, 400),
        ("GET", "/subjects/%ff/versions", None, 400),
        ("GET", "/config/S", None, 40408),
        ("GET", "/mode/S", None, 40409),
        ("GET", "/associations/resources/-/orders", None, 404),
        ("PUT", "/subjects", {}, 405),
        ("POST", "/subjects/S", {"schema": '"long"'}, 40403),
        ("POST", "/subjects/nobody", {"schema": '"long"'}, 40401),
        ("POST", "/subjects/S/versions", b'{"schema": ', 400),
        ("POST", "/subjects/S/versions", b'{"x": ' + b"[" * 10_000, 400),
        ("POST", "/subjects/S/versions", {"schema": {"type": "int"}}, 400),
        ("POST", "/subjects/S/versions", {}, 42201),
        ("POST", "/subjects/S/versions", {"schema": "{"}, 42201),
        ("POST", "/subjects/S/versions", {"schema": "[" * 10_000}, 42201),
        ("POST", "/subjects/S/versions", {"schema": '"int"', "schemaType": "XML"}, 42201),
        ("POST", "/subjects/S/versions", {"schema": '"int"', "ruleSet": {"domainRules": [{}]}}, 42201),
        ("POST", "/subjects/S/versions", {"schema": '"long"', "version": 7}, 42201),
        ("POST", "/subjects/S/versions", {"schema": '"long"', "id": 7}, 42205),
        ("POST", "/subjects/S/versions", {"schema": '"string"'}, 409),
        ("POST", "/subjects/S/versions", {"schema": "{}", "schemaType": "JSON"}, 409),
        ("POST", "/subjects/a%0Ab/versions", {"schema": '"int"'}, 42208),
        ("POST", "/compatibility/subjects/S/versions/9", {"schema": '"int"'}, 40402),
        ("PUT", "/config/S", {"compatibility": "MOSTLY"}, 42203),
        ("PUT", "/config/S", {"validateFields": True}, 42203),
        ("PUT", "/config/S", {}, 42203),
        ("PUT", "/mode/S", {"mode": "QUIET"}, 42204),
        ("PUT", "/mode/S", {"mode": "IMPORT"}, 42205),
        ("DELETE", "/config/S", None, 40401),
        ("DELETE", "/subjects/nobody", None, 40401),
        ("DELETE", "/subjects/S?permanent=true", None, 40405),
        ("DELETE", "/subjects/S/versions/1?permanent=true", None, 40407),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_wrong_call_gets_the_code_of_confluent_and_changes_nothing(rest, subject, method, path, body, code):
    rest.register(subject, '"int"')
    assert rest(method, path.replace("/S", f"/{subject}"), body) == Refusal(code)
    assert rest("GET", f"/subjects/{subject}/versions") == [1]


def test_a_schema_or_a_body_that_is_too_large_is_refused(rest, subject):
    assert rest.register(subject, record("R", doc="x" * (1 << 20))) == Refusal(42201)
    assert rest("POST", f"/subjects/{subject}/versions", b" " * (MAX_BODY + 1)) == Refusal(413)


def test_a_subject_may_have_a_slash_and_any_letters(rest, subject):
    rest.register(f"{subject}%2Fz%C3%B6e%C2%A0.proto", '"int"')
    assert rest("GET", f"/subjects?subjectPrefix={subject}") == [f"{subject}/zöe\xa0.proto"]


V1, V2 = record("R", "a"), record("R", "a=", "b=")
CHANGES = {
    "none": (record("R", "a=", "b=", "c="), {"BACKWARD", "FORWARD", "FULL"}, {"BACKWARD", "FORWARD", "FULL"}),
    "b is needed": (record("R", "a=", "b"), {"BACKWARD", "FORWARD", "FULL"}, {"FORWARD"}),
    "a is gone": (record("R", "b="), {"BACKWARD", "FORWARD", "FULL"}, {"BACKWARD"}),
    "c is needed": (record("R", "a=", "b=", "c"), {"FORWARD"}, {"FORWARD"}),
    "other name": (record("Q", "a=", "b="), set(), set()),
}


@pytest.mark.parametrize("change", CHANGES)
def test_each_level_compares_the_versions_and_directions_that_it_names(rest, subject, change):
    schema, with_latest, with_all = CHANGES[change]
    rest.register(subject, V1)
    rest.register(subject, V2)
    allowed = {"NONE", *with_latest, *(f"{level}_TRANSITIVE" for level in with_all)}
    for level in (f"{name}{end}" for name in ("BACKWARD", "FORWARD", "FULL") for end in ("", "_TRANSITIVE")):
        assert rest("PUT", f"/config/{subject}", {"compatibility": level}) == {"compatibility": level}
        answer = rest("POST", f"/compatibility/subjects/{subject}/versions?verbose=true", {"schema": schema})
        assert (answer["is_compatible"], not answer["messages"]) == (level in allowed,) * 2, level
        latest = rest("POST", f"/compatibility/subjects/{subject}/versions/latest", {"schema": schema})
        assert latest == {"is_compatible": level.removesuffix("_TRANSITIVE") in with_latest}, level
        if level not in allowed:
            assert rest.register(subject, schema) == Refusal(409)
    rest("PUT", f"/config/{subject}", {"compatibility": "none"})
    rest.register(subject, schema)
    assert rest("GET", f"/subjects/{subject}/versions") == [1, 2, 3]


def test_a_refusal_names_the_version_and_the_field(rest, subject):
    rest.register(subject, record("R", "a"))
    assert rest.register(subject, record("R", "a", "amount")) == Refusal(409)
    assert "cannot read data of version 1" in rest.message and "amount" in rest.message


def test_the_level_of_the_registry_holds_for_subjects_without_their_own(rest, subject):
    rest.register(subject, '"int"')
    assert rest("GET", f"/config/{subject}?defaultToGlobal=true") == {"compatibilityLevel": "BACKWARD"}
    rest("PUT", "/config", {"compatibility": "FULL"})
    try:
        assert rest.register(subject, '"long"') == Refusal(409)
        rest("PUT", f"/config/{subject}", {"compatibility": "BACKWARD"})
        assert rest("POST", f"/compatibility/subjects/{subject}/versions", {"schema": '"long"'})["is_compatible"]
        assert rest("DELETE", f"/config/{subject}") == {"compatibilityLevel": "BACKWARD"}
        assert rest.register(subject, '"long"') == Refusal(409)
    finally:
        assert rest("DELETE", "/config") == {"compatibilityLevel": "FULL"}
    assert rest("GET", "/config") == {"compatibilityLevel": "BACKWARD"}


def test_normalizing_finds_a_schema_whose_keys_have_another_order(rest, subject):
    schema = {"type": "object", "title": subject}
    turned = {"schemaType": "JSON", "schema": json.dumps(dict(reversed(schema.items())))}
    number = rest.register(subject, json.dumps(schema), schemaType="JSON")
    assert rest("POST", f"/subjects/{subject}", turned) == Refusal(40403)
    assert rest("POST", f"/subjects/{subject}?normalize=True", turned)["id"] == number
    assert rest("PUT", f"/config/{subject}", {"normalize": True}) == {"normalize": True}
    assert rest.register(subject, **turned) == number


def test_a_deleted_schema_keeps_its_id_until_it_is_deleted_permanently(rest, subject):
    first, second = record("R", doc=subject), record("R", "a=", doc=subject)
    one, two = rest.register(subject, first), rest.register(subject, second)
    rest("PUT", f"/config/{subject}", {"compatibility": "FULL"})
    assert rest("DELETE", f"/subjects/{subject}/versions/latest") == 2
    assert rest("DELETE", f"/subjects/{subject}/versions/2") == Refusal(40406)
    assert rest("GET", f"/subjects/{subject}/versions/2") == Refusal(40402)
    assert rest("GET", f"/subjects/{subject}/versions/2?deleted=true")["id"] == two
    assert rest("GET", f"/subjects/{subject}/versions?deletedOnly=true") == [2]
    assert rest.register(subject, second) == two
    assert rest("DELETE", f"/subjects/{subject}") == [1, 3]
    assert rest("DELETE", f"/subjects/{subject}") == Refusal(40404)
    assert rest("GET", f"/config/{subject}") == Refusal(40408)
    assert rest("GET", f"/subjects?subjectPrefix={subject}") == []
    assert rest("GET", f"/subjects?subjectPrefix={subject}&deleted=true") == [subject]
    assert "schema" in rest("GET", f"/schemas/ids/{one}")
    assert rest("DELETE", f"/subjects/{subject}?permanent=true") == [1, 2, 3]
    assert rest("GET", f"/schemas/ids/{one}") == Refusal(40403)
    assert rest.register(subject, first) == two + 1
    assert rest("GET", f"/subjects/{subject}/versions") == [1]


def test_a_version_that_another_needs_cannot_be_deleted(rest, subject):
    user = json.dumps({"type": "record", "name": "Outer", "fields": [{"name": "inner", "type": "Inner"}]})
    references = [{"name": "Inner", "subject": subject, "version": -1}]
    assert rest.register(f"{subject}-user", user, references=references) == Refusal(42201)
    rest.register(subject, record("Inner", "a"))
    number = rest.register(f"{subject}-user", user, references=references)
    assert rest("GET", f"/schemas/ids/{number}")["references"] == [references[0] | {"version": 1}]
    assert rest("GET", f"/subjects/{subject}/versions/1/referencedby") == [number]
    assert rest("DELETE", f"/subjects/{subject}") == rest("DELETE", f"/subjects/{subject}/versions/1") == Refusal(42206)
    rest("DELETE", f"/subjects/{subject}-user")
    assert rest("DELETE", f"/subjects/{subject}") == [1]
    assert rest("DELETE", f"/subjects/{subject}?permanent=true") == Refusal(42206)
    assert rest.register(f"{subject}-other", user, references=[references[0] | {"version": 1}]) == Refusal(42201)


def test_an_import_keeps_ids_and_versions(rest, subject):
    taken = rest.register(f"{subject}-other", record("R", doc=subject))
    assert rest("PUT", f"/mode/{subject}", {"mode": "IMPORT"}) == {"mode": "IMPORT"}
    first, second = record("A", doc=subject), record("B", doc=subject)
    assert rest.register(subject, first) == rest.register(subject, first, id=taken) == Refusal(42205)
    assert rest.register(subject, second, id=taken + 200, version=5) == taken + 200
    assert rest.register(subject, first, id=taken + 100, version=5) == Refusal(42205)
    for _ in range(2):
        assert rest.register(subject, first, id=taken + 100, version=2) == taken + 100
    assert rest("GET", f"/subjects/{subject}/versions") == [2, 5]
    assert rest("DELETE", f"/mode/{subject}") == {"mode": "IMPORT"}
    assert rest.register(subject, record("B", "a=", doc=subject)) == taken + 201


def test_a_read_only_subject_finds_its_schemas_and_changes_nothing(rest, subject):
    number = rest.register(subject, '"int"')
    rest("PUT", f"/mode/{subject}", {"mode": "READONLY"})
    assert rest.register(subject, '"int"') == number
    assert rest.register(subject, '"long"') == rest("DELETE", f"/subjects/{subject}") == Refusal(42205)
    assert (rest("GET", f"/mode/{subject}"), rest("GET", "/mode")) == ({"mode": "READONLY"}, {"mode": "READWRITE"})
