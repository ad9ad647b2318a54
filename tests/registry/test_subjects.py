"""The state that follows from the records of `_schemas`, also from late, foreign and compacted ones."""

import asyncio
import json
from random import Random

import pytest

from barnabas.registry import records
from barnabas.registry.errors import RegistryError
from barnabas.registry.lookup import MAX_SCHEMA_BYTES, Candidate, Lookup
from barnabas.registry.parsed_schemas import MAX_REFERENCED_TEXT, MAX_REFERENCES, sources_of
from barnabas.registry.records import HIGHEST_ID, Config, HighestId, Key, Reference, Version, key_of
from barnabas.registry.subjects import Subjects
from support.limits import at_limit


def version(subject, number, schema_id, text='"int"', *references):
    made = Version(subject=subject, version=number, id=schema_id, schema=text, references=references)
    return key_of(made), made


def replayed(log):
    subjects = Subjects()
    for key, value in log:
        if (change := records.decode(key, value)) is not None:
            subjects.apply(*change)
    return subjects


def state(*changes):
    return replayed(records.encode(*change) for change in changes)


def test_records_have_the_bytes_that_other_registries_use():
    assert records.encode(*version("s", 2, 7)) == (
        b'{"keytype":"SCHEMA","subject":"s","version":2,"magic":1}',
        b'{"subject":"s","version":2,"id":7,"schema":"\\"int\\"","deleted":false}',
    )
    assert records.encode(Key("CONFIG"), Config("FULL")) == (
        b'{"keytype":"CONFIG","subject":null,"magic":0}',
        b'{"compatibilityLevel":"FULL"}',
    )


def test_the_records_of_another_registry_are_read_and_others_are_skipped():
    log = [records.encode(*version("s", number, number, f'"{number}"')) for number in (1, 2, 3)]
    log += [
        (b'{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}', b'{"subject":"s","version":2}'),
        (b'{"keytype":"NOOP","magic":0}', None),
        (b'{"keytype":"CONTEXT","magic":0}', b"{}"),
        (b'{"keytype":"CONFIG","subject":null,"magic":0}', b'{"compatibilityLevel":"SOMETIMES"}'),
        (b'{"keytype":"SCHEMA","subject":"s","version":9,"magic":1}', log[0][1]),
        (None, b"hello"),
        (b"\xff", b"[" * 10_000),
    ]
    subjects = replayed(log)
    assert [(one.version, one.deleted) for one in subjects.versions("s", deleted=True)] == [
        (1, True),
        (2, True),
        (3, False),
    ]
    assert (subjects.level("s"), subjects.highest_id) == ("BACKWARD", 3)


def foreign(subject, number, schema_id, text='"int"', **more):
    key = {"keytype": "SCHEMA", "subject": subject, "version": number, "magic": 1}
    value = {"subject": subject, "version": number, "id": schema_id, "schema": text, "deleted": False, **more}
    return json.dumps(key).encode(), json.dumps(value).encode()


@pytest.mark.parametrize("before", [[], [records.encode(HIGHEST_ID, HighestId(1))]], ids=["foreign", "ours"])
def test_each_context_has_its_own_ids(before):
    subjects = replayed([*before, foreign("a", 1, 1), foreign(":.test:b", 1, 1, '"long"')])
    assert [subjects.with_id(1, context).schema for context in ("", ":.test:")] == ['"int"', '"long"']
    assert not subjects.overruled


def test_a_record_is_written_back_with_all_its_fields():
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT", "disabled": False}
    more = {"ruleSet": {"domainRules": [rule]}, "md5": "A" * 22 + "==", "unknown": [1], "later": {"a": 1.50}}
    key, value = foreign("s", 1, 1, **more)
    assert json.loads(records.encode(*records.decode(key, value))[1]) == json.loads(value)
    assert records.decode(key, value)[1].guid == bytes(16)
    assert records.decode(*foreign("s", 1, 1, references=None, schemaType=None)) == version("s", 1, 1)


@pytest.mark.parametrize(
    "more", [{"schemaType": "XML"}, {"ruleSet": {"laterRules": [{}]}}, {"id": 1}], ids=["format", "rule", "id"]
)
def test_a_version_that_is_not_understood_is_refused_and_keeps_its_id_and_its_record(more):
    subjects = replayed([foreign("other", 1, 1, '"long"'), foreign("s", 1, 7, **more)])
    assert (subjects.highest_id, subjects.overruled) == (more.get("id", 7), {})
    with pytest.raises(RegistryError, match="another registry"):
        subjects.version("s", 1)
    subjects.apply(Key("SCHEMA", "s", 1), None)
    subjects.require_readable("s")


def test_an_import_of_another_registry_replaces_versions_and_frees_the_ids_of_deleted_ones():
    log = [foreign("gone", 1, 1, deleted=True), foreign("s", 1, 2, '"long"')]
    log += [(b'{"keytype":"CLEAR_SUBJECT","magic":0}', b"{}"), (b'{"keytype":"MODE"}', b'{"mode":"IMPORT"}')]
    subjects = replayed([*log, foreign("s", 1, 1, '"float"')])
    assert (list(subjects.by_name), subjects.with_id(1).schema, subjects.overruled) == (["s"], '"float"', {})


def test_damaged_records_are_skipped_or_read_but_never_raise():
    random, pairs = Random(1), [records.encode(*version("s", 1, 1)), records.encode(HIGHEST_ID, HighestId(3))]
    read = 0
    for _ in range(2_000):
        pair = [bytearray(part) for part in random.choice(pairs)]
        part = random.choice(pair)
        part[random.randrange(len(part))] = random.choice(b'"{}:,019-s\xff')
        read += replayed([map(bytes, pair)]).highest_id > 0
    assert 0 < read < 2_000


@pytest.mark.parametrize(
    "late",
    [
        version("s", 1, 1, '"long"'),
        version("s", 1, 7, '"long"'),
        version("t", 1, 8, '"long"'),
        (HIGHEST_ID, HighestId(7)),
    ],
    ids=["same version", "same version, own id", "same id", "lower highest id"],
)
def test_a_late_record_changes_nothing_and_is_overruled_before_a_compaction(late):
    log = [(HIGHEST_ID, HighestId(9)), version("s", 1, 8)]
    before, after = state(*log), state(*log, late)
    assert (after.by_name, after.highest_id) == (before.by_name, 9)
    log += [late, *after.overruled.items()]
    assert not state(*log).overruled
    compacted = state(*dict(log).items())
    assert (compacted.by_name, compacted.highest_id) == (before.by_name, 9)


def chain(length, text='"int"'):
    """Each subject refers twice to the one before it."""
    links = [version("0", 1, 1, text)]
    for number in range(1, length):
        before = Reference(f"n{number - 1}", str(number - 1), 1)
        links.append(version(str(number), 1, number + 1, text, before, before))
    return state(*links), [Reference("last", str(length - 1), 1)]


@at_limit("parsed_schemas.MAX_REFERENCES", "parsed_schemas.MAX_REFERENCED_TEXT")
def test_each_needed_schema_is_listed_once_and_after_those_that_it_needs():
    names = [source.name for source in sources_of(*chain(MAX_REFERENCES))]
    assert names == [*(f"n{number}" for number in range(MAX_REFERENCES - 1)), "last"]
    with pytest.raises(RegistryError, match="more than 1000 other schemas"):
        sources_of(*chain(MAX_REFERENCES + 1))
    text = "x" * (MAX_REFERENCED_TEXT // 8 - 3)  # the names count too
    assert len(sources_of(*chain(8, text))) == 8
    with pytest.raises(RegistryError, match="characters"):
        sources_of(*chain(8, text + "x"))


def test_of_two_versions_with_one_name_the_one_that_the_schema_names_comes_last():
    old, new = Reference("base", "base", 1), Reference("base", "base", 2)
    subjects = state(version("base", 1, 1, "old"), version("base", 2, 2, "new"), version("middle", 1, 3, "middle", old))
    assert [source.text for source in sources_of(subjects, [new, Reference("m", "middle", 1)])] == [
        "old",
        "middle",
        "new",
    ]


def test_a_stored_schema_is_found_without_parsing_however_it_is_indented():
    subjects, lookup = state(version("s", 1, 5, '{"type":"int","doc":"a  b"}')), Lookup()
    lookup.parsed = None
    candidate = Candidate("AVRO", '{\n  "type": "int",\n  "doc": "a  b"\n}', (), normalize=False)
    assert asyncio.run(lookup.find(subjects, "s", candidate)).version.id == 5


def test_a_circle_in_the_topic_is_refused():
    subjects = state(
        version("a", 1, 1, '"a"', Reference("b", "b", 1)), version("b", 1, 2, '"b"', Reference("a", "a", 1))
    )
    with pytest.raises(RegistryError, match="circle"):
        sources_of(subjects, [Reference("a", "a", 1)])


@at_limit("lookup.MAX_SCHEMA_BYTES", "service.MAX_BODY")
def test_the_largest_schema_is_parsed_and_fits_a_request_with_every_character_escaped():
    from barnabas.registry.service import MAX_BODY

    def content(size):
        text = json.dumps({"type": "int", "doc": ""})
        text = text.replace('""', '"' + "x" * (size - len(text)) + '"')
        return asyncio.run(Lookup().content(Subjects(), "s", Candidate("AVRO", text, (), normalize=False)))

    assert 6 * len(content(MAX_SCHEMA_BYTES)[1]) < MAX_BODY
    with pytest.raises(RegistryError, match="more than 1048576 bytes"):
        content(MAX_SCHEMA_BYTES + 1)
