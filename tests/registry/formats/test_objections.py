"""Where the default verdict on a schema or a change differs from Confluent's, and where it no longer does."""

import json
import random
from contextlib import suppress

import pytest
from random_protos import OPTIONS, RandomFile

from barnabas.registry.formats import parse, read
from barnabas.registry.formats.protobuf import WrittenSchema
from barnabas.registry.formats.schema import InvalidSchema, InvalidValue, Source
from support.limits import at_limit
from support.schema_changes import SEEDS

INT, NUMBER, TEXT = ({"type": kind} for kind in ("integer", "number", "string"))
MODERN = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
ENUM = {"type": "enum", "name": "E", "symbols": ["P"]}


def record(*fields, name="R"):
    return {"type": "record", "name": name, "fields": [{"name": "a", "type": "int"} | field for field in fields]}


def decimal(precision, scale):
    return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}


def tagged(tag):
    return {"type": "object", "properties": {"tag": {"const": tag}}, "required": ["tag"]}


def proto(body, head=""):
    return f'syntax = "proto3"; package p; {head} message M {{ {body} }}'


def opened(kind, schema, *references):
    return read(kind, schema if kind == "PROTOBUF" else json.dumps(schema), references, strict=True)


def says(sentence, words):
    return words in sentence and bool(sentence) == bool(words)


@pytest.mark.parametrize(
    ("kind", "schema", "flaw", "objection"),
    [
        ("AVRO", record({"type": "string", "default": None}), "", "`R.a` has the default null, expected string"),
        ("AVRO", record({"type": ["string", "null"], "default": None}), "", ""),
        ("AVRO", record({"type": ENUM, "default": "Q"}), "", ""),
        ("AVRO", record(name="my-shop.R"), "", 'the name "my-shop.R"'),
        ("AVRO", record(name="shop.int"), "", ""),
        ("JSON", {"required": ["a", "a"]}, "different strings", ""),
        ("JSON", {"definitions": {"a": {"$ref": "#/no"}}}, "", ""),
        ("JSON", MODERN | {"$defs": {"a": {"$ref": "#/no"}}}, "", "does not exist"),
        ("JSON", {"$ref": "#/$defs/a", "definitions": {"a": INT}}, "", ""),
        ("JSON", {"items": {"minimum": 0, "exclusiveMinimum": True}}, "", "`#/items` has true as `exclusiveMinimum`"),
        ("JSON", {"pattern": "(?P<a>x)"}, "", "does not know `(?P`"),
        ("JSON", {"pattern": r"\(?P[{]\p{L}{2}"}, "", ""),
        ("PROTOBUF", proto("int32 a = 1; int32 b = 1;"), "has already been used", ""),
        ("PROTOBUF", 'edition = "2023"; message M {}', "", 'line 1, column 1: found "edition"'),
    ],
)
def test_a_schema(kind, schema, flaw, objection):
    schema = opened(kind, schema)
    assert says(schema.flaw, flaw) and says(schema.objection, objection), (schema.flaw, schema.objection)


@pytest.mark.parametrize(
    ("kind", "old", "new", "problem", "objection"),
    [
        ("AVRO", decimal(10, 2), decimal(12, 2), "", ""),
        ("AVRO", decimal(10, 2), decimal(10, 3), "another scale", ""),
        ("AVRO", record({}, {"name": "b"}), record({"aliases": ["b"]}), "", "AMBIGUOUS_ALIAS"),
        ("AVRO", record(), record({"type": ENUM, "default": "Q"}), "does not fit", ""),
        ("AVRO", record(name="m.R"), [record({}, name="m.R"), record(name="n.R")], "MISSING_DEFAULT", ""),
        ("JSON", {"anyOf": [INT, NUMBER]}, {"oneOf": [INT, NUMBER]}, "fits two alternatives", "COMBINED_TYPE_CHANGED"),
        ("JSON", {"anyOf": [TEXT | {"minLength": 2}, TEXT | {"maxLength": 5}]},
         {"oneOf": [TEXT | {"minLength": 2}, TEXT | {"maxLength": 5}]}, '"aa"', "COMBINED_TYPE_CHANGED"),
        ("JSON", {"anyOf": [tagged(1), tagged(2)]}, {"oneOf": [tagged(1), tagged(2)]}, "", "COMBINED_TYPE_CHANGED"),
        ("JSON", {"anyOf": [tagged(1), {"type": "object"}]}, {"oneOf": [tagged(1), {}]}, '{"tag":1}', "COMBINED_TYPE"),
        ("JSON", {"oneOf": [INT, NUMBER]}, {"oneOf": [NUMBER, INT, TEXT]}, "", ""),
        ("JSON", {"anyOf": [INT, INT | {"maximum": 1}]}, INT, "", "TYPE_CHANGED"),
        ("JSON", TEXT, TEXT | {"minLength": 0}, "", "MIN_LENGTH_ADDED"),
        ("JSON", INT, INT | {"format": "int32"}, "", "TYPE_CHANGED"),
        ("JSON", MODERN | INT, MODERN | INT | {"format": "int32"}, "", ""),
        ("JSON", {"properties": {}}, {"propertyNames": {"maxLength": 3}}, "`<name>`", ""),
        ("JSON", {"not": NUMBER}, {"not": INT}, "", ""),
        ("JSON", {"items": [INT]}, {"items": [INT, INT]}, "TYPE_NARROWED", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
        ("JSON", TEXT | {"connect.type": "bytes"}, NUMBER | {"connect.type": "bytes"}, "TYPE_CHANGED", ""),
        ("PROTOBUF", proto("oneof o { int32 a = 1; int32 b = 2; }"), proto("oneof o { int32 a = 1; } int32 b = 2;"),
         "", "p.M.b = 2: the reader's oneof o lacks it"),
        ("PROTOBUF", proto("repeated int32 a = 1;"), proto("int32 a = 1;"), "LABEL_CHANGED", ""),
        ("PROTOBUF", proto("int32 a = 1; enum E { X = 1; }"), proto("string a = 1;"), "SCALAR_KIND", "SCALAR_KIND"),
    ],
)  # fmt: skip
def test_a_change(kind, old, new, problem, objection):
    old, new = opened(kind, old), opened(kind, new)
    problems, objections = " ".join(new.problems_reading(old)), " ".join(new.objections_reading(old))
    assert says(problems, problem) and says(objections, objection), (problems, objections)


ENTRY = "repeated AEntry a = 1; message AEntry { option map_entry = true; string key = 1; int32 value = 2; }"


@pytest.mark.parametrize(
    ("old", "new", "rule"),
    [
        (ENTRY, "map<string, int64> b = 1;", ""),
        (ENTRY, "map<string, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("message N {} N a = 1;", "message N {} bytes a = 1;", "FIELD_KIND_CHANGED"),
        ("message N {} N a = 1;", "message N {} M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("int32 a = 1; oneof o { int32 b = 2; }", "oneof o { int32 a = 1; int32 b = 2; }", "MOVED_TO_EXISTING_ONEOF"),
    ],
)
def test_confluents_rules_for_protobuf(old, new, rule):
    assert says(" ".join(opened("PROTOBUF", proto(new)).objections_reading(opened("PROTOBUF", proto(old)))), rule)


def test_what_only_protoc_refuses_is_kept_as_written_and_can_encode_records():
    body = """google.protobuf.Timestamp at = 1 [(my.option) = true]; Other other = 3;
        int32 small = 2 [(confluent.field_meta) = {params: [{key: 'connect.type', value: "int16"}]}];"""
    references = [Source("other.proto", f"syntax = 'proto3'; option (unknown) = 1; message Other {{ {ENTRY} }}")]
    schema = parse("PROTOBUF", proto(body, 'import "gogoproto/gogo.proto";'), references)
    assert all(word in schema.text for word in ("gogoproto", "(my.option) = true", '        key: "connect.type",\n'))
    value = b'{"at":"1970-01-01T00:00:01Z","small":2,"other":{"a":{"k":1}}}'
    assert (schema.decode(schema.encode(value)), schema.objection) == (value, "")


def test_a_schema_without_a_descriptor_says_why():
    schema = opened("PROTOBUF", proto("enum E { X = 1; }"))
    with pytest.raises(InvalidSchema, match="no descriptor: The first enum value must be zero"):
        schema.formatted("serialized")
    with pytest.raises(InvalidValue, match="no descriptor"):
        schema.encode(b"{}")


@pytest.mark.long
def test_a_descriptor_keeps_the_indexes_of_its_messages_in_the_strict_mode():
    descriptor = parse("PROTOBUF", proto("message N {} map<string, N> a = 1;")).formatted("serialized")
    assert opened("PROTOBUF", opened("PROTOBUF", descriptor).text).formatted("serialized") == descriptor


def test_the_strict_normal_form_has_full_names_maps_and_sorted_fields():
    one, other = opened("PROTOBUF", proto(f"M b = 2; {ENTRY}")), proto("map<string, int32> a = 1; .p.M b = 2;")
    assert one.text != one.normalized == opened("PROTOBUF", other).text


@pytest.mark.parametrize("seeds", SEEDS)
def test_the_strict_text_of_a_random_or_damaged_file_reads_as_itself(seeds):
    count = 0
    for seed in seeds:
        chance, whole = random.Random(seed), RandomFile(seed).text
        cut = chance.randrange(len(whole))
        for text in (whole, whole[:cut] + chance.choice('{}[]();"=. ') + whole[cut + chance.randrange(9) :]):
            schema = None
            with suppress(InvalidSchema):
                schema = WrittenSchema(text, {"options.proto": OPTIONS})
            if schema is not None:
                again = WrittenSchema(schema.text, {"options.proto": OPTIONS})
                assert (again.text, again.normalized) == (schema.text, schema.normalized), seed
                assert again.objections_reading(schema) == [], seed
                count += 1
    assert count > len(seeds) / 20  # most files have an edition, or groups that Confluent cannot read


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "words"),
    [
        (proto("message A {" * 200 + "}" * 200), "recursion limit"),
        (proto("option (o) = " + "[" * 100 + "1," * 30_000 + "]" * 100 + ";"), "more than 8,388,608 bytes"),
        (proto(f"message {'A' * 30_000} {{ message B {{}} {'B b = 1;' * 3_000} }}"), "names are too long"),
    ],
    ids=["nesting", "indentation", "full names"],
)
def test_a_small_text_cannot_grow_in_the_strict_mode(text, words):
    with at_limit(memory_mib=64), pytest.raises(InvalidSchema, match=words):
        _ = opened("PROTOBUF", text).normalized
