"""Contexts, aliases, GUIDs, metadata and rules, with the default strictness."""

import json

import pytest

from barnabas.cluster.directory.event_file import Tails
from barnabas.registry.highest_id import read_highest_ids, write_highest_id
from barnabas.registry.lookup import MAX_SCHEMA_BYTES
from support.real_clusters import eventually
from support.registry import Refusal, record

HIDE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT", "tags": ["PII"], "disabled": False}


def test_the_settings_of_a_context_hold_for_its_subjects_only(rest, subject):
    inside = f":.{subject}:{subject}"
    for name in (subject, inside):
        rest.register(name, '"int"')
    rest("PUT", f"/contexts/.{subject}/config", {"compatibility": "NONE"})
    assert rest.register(subject, '"string"') == Refusal(409) != rest.register(inside, '"string"')
    assert rest("PUT", f"/mode/:.{subject}:", {"mode": "IMPORT"}) == Refusal(42205)
    rest("PUT", f"/mode/:.{subject}:", {"mode": "READONLY"})
    assert rest.register(inside, '"long"') == rest("DELETE", f"/subjects/{inside}") == Refusal(42205)
    assert rest.register(subject, '"long"') != Refusal(42205)


def test_a_list_has_the_subjects_of_the_context_that_it_names(rest, subject):
    inside = f":.{subject}:{subject}"
    numbers = [rest.register(name, '"int"') for name in (subject, inside)]
    assert numbers[0] != numbers[1] and f".{subject}" in rest("GET", "/contexts")
    assert rest("GET", f"/subjects?subjectPrefix={subject}&limit=0") == [subject]
    assert rest("GET", f"/contexts/{subject}/subjects") == [inside]
    assert rest("GET", f"/subjects?subjectPrefix=:*:{subject}") == [inside, subject]
    assert rest("DELETE", f"/contexts/.{subject}") == Refusal(42211)
    assert rest("GET", "/contexts/a:b/subjects") == Refusal(400)


def test_a_reference_leads_into_the_context_of_its_schema(rest, subject):
    rest.register(subject, record("Base", "outside"))
    rest.register(f":.{subject}:{subject}", record("Base", "inside"))
    references = [{"name": "Base", "subject": subject, "version": 1}]
    number = rest.register(f":.{subject}:user", '"Base"', references=references)
    assert "inside" in rest("GET", f"/schemas/ids/{number}?format=resolved")["schema"]
    assert rest("DELETE", f"/subjects/:.{subject}:{subject}") == Refusal(42206)
    assert rest("DELETE", f"/subjects/{subject}") == [1]


def test_a_new_subject_does_not_change_what_a_stored_reference_means(rest, subject):
    rest.register(subject, record("Base", "outside"))
    rest.register(f":.{subject}:user", '"Base"', references=[{"name": "Base", "subject": subject, "version": 1}])
    assert rest.register(f":.{subject}:{subject}", record("Base", "inside")) == Refusal(42205)
    assert isinstance(rest.register(f":.{subject}-2:{subject}", record("Base", "inside")), int)


def test_a_guid_with_rules_is_not_given_to_a_version_without_them(rest, subject):
    schema, strings = record("R", doc=subject), {"hideTRANSFORM": "WRITEREADENCRYPTPII"}
    rest.register(f":.{subject}:s", schema, ruleSet={"domainRules": [HIDE]})
    assert rest.register(subject, schema, metadata={"properties": strings}) == Refusal(42205)


def test_the_file_has_the_highest_id_of_each_context(tmp_path):
    for number, context in ((3, ""), (1, ":.a b:"), (4, "")):
        write_highest_id(tmp_path, number, context)
    assert read_highest_ids(tmp_path) == {"": 4, ":.a b:": 1}


def test_an_alias_stands_for_its_subject_but_has_its_own_settings(rest, subject):
    rest("PUT", f"/config/{subject}-alias", {"alias": subject})
    number = rest.register(f"{subject}-alias", record("R", doc=subject))
    assert rest("GET", f"/schemas/ids/{number}/subjects") == [subject]
    assert rest("DELETE", f"/config/{subject}-alias") == {"alias": subject, "compatibilityLevel": "BACKWARD"}
    assert rest("GET", f"/subjects/{subject}-alias/versions") == Refusal(40401)


def test_a_guid_names_a_schema_in_all_contexts(rest, subject):
    body = {"schema": record("R", doc=subject)}
    one, other = (rest("POST", f"/subjects/{name}/versions", body) for name in (subject, f":.{subject}:s"))
    assert rest("GET", f"/schemas/guids/{one['guid']}")["schema"] == one["schema"]
    assert rest("GET", f"/schemas/guids/{other['guid']}/ids") == [
        {"context": ".", "id": one["id"]},
        {"context": f".{subject}", "id": other["id"]},
    ]
    assert rest("GET", "/schemas/guids/none") == Refusal(40403)


def test_a_new_version_inherits_the_metadata_and_the_rules_that_it_leaves_out(rest, subject):
    contract = {
        "metadata": {"tags": {"R.a": ["PII"]}, "properties": {"owner": "ann"}},
        "ruleSet": {"domainRules": [HIDE]},
    }
    first, second = record("R", "a", doc=subject), record("R", "a", "b=", doc=subject)
    plain = rest.register(subject, first)
    assert rest("POST", f"/subjects/{subject}/versions", contract)["id"] == plain + 1
    assert [rest.register(subject, second) for _ in range(2)] == [plain + 2] * 2
    assert rest("POST", f"/subjects/{subject}", {"schema": second}).items() >= contract.items()
    assert rest("GET", f"/subjects/{subject}/metadata?key=owner&value=ann")["version"] == 3
    assert [one["version"] for one in rest("GET", f"/schemas?subjectPrefix={subject}&ruleType=ENCRYPT")] == [2, 3]
    assert rest("POST", f"/subjects/{subject}/versions", {"ruleSet": {}}).keys() & contract == {"metadata"}


def test_the_settings_give_defaults_and_overrides_and_groups_of_compatible_versions(rest, subject):
    settings = {
        "compatibilityGroup": "major",
        "defaultMetadata": {"properties": {"major": "1", "owner": "ann"}},
        "overrideRuleSet": {"domainRules": [HIDE]},
    }
    assert rest("PUT", f"/config/{subject}", settings) == settings
    rest.register(subject, '"int"')
    assert rest.register(subject, '"string"') == Refusal(409)
    contract = {"metadata": {"properties": {"major": "2"}}, "ruleSet": {"domainRules": [HIDE | {"disabled": True}]}}
    stored = rest("POST", f"/subjects/{subject}/versions", {"schema": '"string"', **contract})
    assert stored["metadata"] == {"properties": {"major": "2", "owner": "ann"}}
    assert stored["ruleSet"] == settings["overrideRuleSet"]
    assert rest.register(subject, '"string"', **contract) == stored["id"]


@pytest.mark.parametrize(
    ("contract", "words"),
    [
        ({"ruleSet": {"domainRules": [HIDE, HIDE]}}, "twice"),
        ({"ruleSet": {"migrationRules": [HIDE]}}, "not for migration"),
        ({"ruleSet": {"domainRules": [HIDE | {"name": "a b"}]}}, "needs a name"),
        ({"ruleSet": {"domainRules": [HIDE | {"type": None}]}}, "no type"),
        ({"ruleSet": {"domainRules": [HIDE | {"mode": "READ", "onFailure": "ERROR,NONE"}]}}, "two actions"),
        ({"ruleSet": {"laterRules": [HIDE]}}, "laterRules"),
        ({"metadata": {"properties": {"a": [1]}}}, "Expected `str`"),
        ({"metadata": {"properties": {"a": "x" * MAX_SCHEMA_BYTES}}}, "more than"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_wrong_metadata_and_rules_are_refused(rest, subject, contract, words):
    assert rest.register(subject, '"int"', **contract) == Refusal(42201)
    assert words in rest.message


def test_an_event_names_a_version_that_confluent_would_refuse(registry_cluster, rest, subject):
    rest.register(f"{subject}-fine", record("R"))
    number = rest.register(subject, json.dumps({"type": "record", "name": "R", "namespace": "my-shop", "fields": []}))

    node, seen = registry_cluster.nodes[-1], []
    tails = Tails({node: registry_cluster.directory / f"node-{node}"})

    def objections():
        seen.extend(one for one in tails.poll() if one.event == "SchemaOnlyAcceptedHere" and subject in one.sentence)
        return seen

    assert eventually(objections)
    assert [(one.fields["id"], "my-shop" in one.cause) for one in seen] == [(number, True)]
