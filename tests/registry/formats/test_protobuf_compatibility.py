"""A table of changes to Protobuf schemas, with the levels that allow each.

The verdicts follow Protobuf's language guide and Confluent's documented rules.
BACKWARD means that the new schema reads the old records, FORWARD the opposite, and FULL both.
"""

from __future__ import annotations

import re

import pytest
from protobuf_batches import compile_all

from barnabas.registry.formats.protobuf import ProtobufSchema, parse
from barnabas.registry.formats.schema import Source

FULL = {"BACKWARD", "FORWARD", "FULL"}
BACKWARD = {"BACKWARD"}
FORWARD = {"FORWARD"}
NONE: set[str] = set()

TYPES = "enum E { E0 = 0; } enum F { F0 = 0; } message X { repeated int32 x = 1; } message Y { repeated int32 x = 1; }"


def proto3(fields: str, rest: str = TYPES) -> str:
    return f'syntax = "proto3"; PACKAGE message M {{ {fields} }} {rest}'


def proto2(fields: str, rest: str = TYPES) -> str:
    return proto3(fields, rest).replace("proto3", "proto2")


def edition(fields: str, rest: str = TYPES) -> str:
    return proto3(fields, rest).replace('syntax = "proto3"', 'edition = "2023"')


def of_type(old: str, new: str) -> tuple[str, str]:
    return proto3(f"{old} a = 1;"), proto3(f"{new} a = 1;")


A, B, C = "int32 a = 1;", "string b = 2;", "bool c = 3;"
ENCODING = r"M\.a = 1: .* differ in their encoding \(FIELD_(SCALAR_)?KIND_CHANGED"
REPEATED = r"M\.a = 1: it is repeated only for .*FIELD_NUMERIC_LABEL_CHANGED"
ONEOF = r"M\.b = 2: it shares the oneof o with .*M\.a = 1, .*_ONEOF"
GROUP = "optional group G = 1 {{ optional {} g = 2; }}"
TIME = 'import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";'

# name: old schema, new schema, the levels that allow the change, and what each refusal says
CHANGES = {
    "add a field": (proto3(A), proto3(A + B), FULL, ""),
    "remove a field": (proto3(A + B), proto3(A), FULL, ""),
    "remove and reserve a field": (proto3(A + B), proto3(A + 'reserved 2; reserved "b";'), FULL, ""),
    "rename a field": (proto3(A), proto3("int32 z = 1;"), FULL, ""),
    "reorder fields": (proto3(A + B), proto3(B + A), FULL, ""),
    "give a field a new number": (proto3(A), proto3("int32 a = 9;"), FULL, ""),
    "swap the numbers of two types": (proto3(A + B), proto3("int32 a = 2; string b = 1;"), NONE, "their encoding"),
    "int32 to int64": (*of_type("int32", "int64"), FULL, ""),
    "uint64 to int32": (*of_type("uint64", "int32"), FULL, ""),
    "bool to uint32": (*of_type("bool", "uint32"), FULL, ""),
    "sint32 to sint64": (*of_type("sint32", "sint64"), FULL, ""),
    "fixed32 to sfixed32": (*of_type("fixed32", "sfixed32"), FULL, ""),
    "fixed64 to sfixed64": (*of_type("fixed64", "sfixed64"), FULL, ""),
    "string to bytes": (*of_type("string", "bytes"), FULL, ""),
    "enum to int64": (*of_type("E", "int64"), FULL, ""),
    "enum to another enum": (*of_type("E", "F"), FULL, ""),
    "int32 to sint32": (*of_type("int32", "sint32"), NONE, ENCODING),
    "int32 to fixed32": (*of_type("int32", "fixed32"), NONE, ENCODING),
    "fixed32 to fixed64": (*of_type("fixed32", "fixed64"), NONE, ENCODING),
    "fixed32 to float": (*of_type("fixed32", "float"), NONE, ENCODING),
    "float to double": (*of_type("float", "double"), NONE, ENCODING),
    "int32 to string": (*of_type("int32", "string"), NONE, ENCODING),
    "enum to string": (*of_type("E", "string"), NONE, ENCODING),
    "enum to message": (*of_type("E", "X"), NONE, ENCODING),
    "message to bytes": (*of_type("X", "bytes"), NONE, ENCODING),
    "message to its twin": (*of_type("X", "Y"), NONE, r"M\.a .* must keep its message type"),
    "Timestamp to Duration": (
        proto3("google.protobuf.Timestamp a = 1;", TIME),
        proto3("google.protobuf.Duration a = 1;", TIME),
        NONE,
        "must keep its message type",
    ),
    "repeat a string": (*of_type("string", "repeated string"), FULL, ""),
    "repeat a message": (*of_type("X", "repeated X"), FULL, ""),
    "repeat a number": (*of_type("int32", "repeated int32"), BACKWARD, REPEATED),
    "repeated enum to one": (*of_type("repeated E", "E"), FORWARD, REPEATED),
    "repeat an optional number": (*of_type("optional int32", "repeated int32"), NONE, REPEATED),
    "unpack numbers": (proto3("repeated " + A), proto3("repeated int32 a = 1 [packed = false];"), FULL, ""),
    "make a field optional": (*of_type("int32", "optional int32"), FULL, ""),
    "remove an optional field": (proto3(f"optional {A} optional {B}"), proto3(f"optional {A}"), FULL, ""),
    "renumber an optional field": (proto3(f"optional {A}"), proto3("optional int32 a = 2;"), FULL, ""),
    "rename a map": (proto3("map<string, X> a = 1;"), proto3("map<string, X> z = 1;"), FULL, ""),
    "remove a map": (proto3("map<string, X> a = 1;"), proto3(""), FULL, ""),
    "widen a map's value": (*of_type("map<string, int32>", "map<string, int64>"), FULL, ""),
    "change a map's key": (*of_type("map<string, X>", "map<int32, X>"), NONE, r"AEntry\.key .* their encoding"),
    "change a map's value": (*of_type("map<bool, X>", "map<bool, Y>"), NONE, r"AEntry\.value .* message type"),
    "map to its pairs": (
        proto3("map<string, int32> a = 1;", "message P { string k = 1; int32 v = 2; }"),
        proto3("repeated P a = 1;", "message P { string k = 1; int32 v = 2; }"),
        FULL,
        "",
    ),
    "map to other messages": (*of_type("map<string, int32>", "repeated X"), NONE, "must keep its message type"),
    "one field into a new oneof": (proto3(A + B), proto3(f"oneof o {{ {A} {C} }} {B}"), FULL, ""),
    "two fields into a oneof": (proto3(A + B), proto3(f"oneof o {{ {A} {B} }}"), FORWARD, ONEOF),
    "a field into an old oneof": (proto3(f"oneof o {{ {A} }} {B}"), proto3(f"oneof o {{ {A} {B} }}"), FORWARD, ONEOF),
    "a field out of a oneof": (proto3(f"oneof o {{ {A} {B} }}"), proto3(f"oneof o {{ {A} }} {B}"), BACKWARD, ONEOF),
    "merge two oneofs": (
        proto3(f"oneof o {{ {A} }} oneof p {{ {B} }}"),
        proto3(f"oneof o {{ {A} {B} }}"),
        FORWARD,
        ONEOF,
    ),
    "add to a oneof": (proto3(f"oneof o {{ {A} }}"), proto3(f"oneof o {{ {A} {B} }}"), BACKWARD, r"M\.b .* not lose"),
    "remove from a oneof": (proto3(f"oneof o {{ {A} {B} }}"), proto3(f"oneof p {{ {A} }}"), FORWARD, r"M\.b .* lose"),
    "rename a oneof": (proto3(f"oneof o {{ {A} {B} }}"), proto3(f"oneof p {{ {A} {B} }}"), FULL, ""),
    "remove a whole oneof": (proto3(f"oneof o {{ {A} {B} }} {C}"), proto3(C), FULL, ""),
    "add a message": (proto3(A, ""), proto3(A, "message N {}"), BACKWARD, r"\.N: .*MESSAGE_REMOVED"),
    "remove a nested message": (proto3("message N {}"), proto3(""), FORWARD, r"M\.N: .*MESSAGE_REMOVED"),
    "rename a message": (proto3(A, "message N {}"), proto3(A, "message O {}"), NONE, "MESSAGE_REMOVED"),
    "reorder messages": (proto3("message N {} message O {}"), proto3("message O {} message N {}"), FULL, ""),
    "change a nested message": (
        proto3(f"message N {{ {A} }}"),
        proto3("message N { float a = 1; }"),
        NONE,
        r"M\.N\.a .* their encoding",
    ),
    "extend a recursive message": (proto3("M a = 1;"), proto3("M a = 1; repeated M b = 2;"), FULL, ""),
    "add an enum value": (
        proto3("E a = 1;"),
        proto3("E a = 1;", TYPES.replace("E0 = 0;", "E0 = 0; E1 = 1;")),
        FULL,
        "",
    ),
    "remove an enum": (proto3(A, "enum E { E0 = 0; }"), proto3(A, ""), FULL, ""),
    "add a service and an option": (
        proto3(A, ""),
        proto3(A, 'option java_package = "j"; service S { rpc R(M) returns (M); }'),
        FULL,
        "",
    ),
    "add a required field": (proto2(""), proto2(f"required {A}"), NONE, r"M\.a = 1:.*REQUIRED_FIELD"),
    "required to optional": (proto2(f"required {A}"), proto2(f"optional {A}"), BACKWARD, "may leave it out"),
    "optional to required": (proto2(f"optional {A}"), proto2(f"required {A}"), FORWARD, "may leave it out"),
    "change a default": (proto2(f"optional {A}"), proto2("optional int32 a = 1 [default = 4];"), FULL, ""),
    "proto2 to proto3": (proto2(f"optional {A}"), proto3(A), FULL, ""),
    "remove a group": (proto2(GROUP.format("bool")), proto2(""), FULL, ""),
    "change within a group": (proto2(GROUP.format("bool")), proto2(GROUP.format("float")), NONE, r"G\.g .* encoding"),
    "group to message": (
        proto2(GROUP.format("bool")),
        proto2("optional G g = 1; message G { optional bool g = 2; }"),
        NONE,
        r"M\.g .* their encoding",
    ),
    "change an extension": (
        proto2("extensions 1 to 9;", f"extend M {{ optional {A} }}"),
        proto2("extensions 1 to 9;", "extend M { optional string a = 1; }"),
        NONE,
        r"\.a = 1: .* their encoding",
    ),
    "extension to field": (
        proto2("extensions 1;", f"extend M {{ optional {A} }}"),
        proto2(f"optional {A}", ""),
        FULL,
        "",
    ),
    "proto3 to an edition": (proto3(A + B), edition(A + B), FULL, ""),
    "delimit a message": (
        edition("X a = 1;"),
        edition("X a = 1 [features.message_encoding = DELIMITED];"),
        NONE,
        ENCODING,
    ),
    "require by a feature": (
        edition(A),
        edition("int32 a = 1 [features.field_presence = LEGACY_REQUIRED];"),
        FORWARD,
        "may leave it out",
    ),
}

# name: three versions, the levels that allow the third after the second, and the transitive levels that allow it
CHAINS = {
    "add fields": (proto3(A), proto3(A + B), proto3(A + B + C), FULL, FULL),
    "reuse a number for another type": (proto3(A), proto3(""), proto3("string a = 1;"), FULL, NONE),
    "reuse a number for a like type": (proto3(A), proto3(""), proto3("bool z = 1;"), FULL, FULL),
    "bring a field back in a oneof": (proto3(A + B), proto3(A), proto3(f"oneof o {{ {A} {B} }}"), FULL, FORWARD),
    "drop a required field in steps": (proto2(f"required {A}"), proto2(f"optional {A}"), proto2(""), FULL, NONE),
    "add a message, then a field": (proto3(A, ""), proto3(A), proto3(A + B), FULL, BACKWARD),
}


@pytest.fixture(scope="module")
def versions() -> dict[str, list[ProtobufSchema]]:
    rows = {name: row[:2] for name, row in CHANGES.items()} | {name: row[:3] for name, row in CHAINS.items()}
    schemas: dict[str, list[ProtobufSchema]] = {name: [] for name in rows}
    for version in range(3):
        texts = {
            name: row[version].replace("PACKAGE", f"package p{number};")
            for number, (name, row) in enumerate(rows.items())
            if version < len(row)
        }
        for name, files in zip(texts, compile_all(list(texts.values())), strict=True):
            schemas[name].append(ProtobufSchema(files))
    return schemas


def levels(new: ProtobufSchema, *earlier: ProtobufSchema) -> set[str]:
    backward = not any(new.problems_reading(old) for old in earlier)
    forward = not any(old.problems_reading(new) for old in earlier)
    return FULL if backward and forward else BACKWARD if backward else FORWARD if forward else NONE


@pytest.mark.xdist_group("protobuf changes")
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_has_its_verdict_at_each_level(change, versions):
    old, new = versions[change]
    *_, allowed, reason = CHANGES[change]
    assert levels(new, old) == allowed
    for problems in (new.problems_reading(old), old.problems_reading(new)):
        assert not problems or re.search(reason, " ".join(problems)), problems


@pytest.mark.xdist_group("protobuf changes")
@pytest.mark.parametrize("chain", CHAINS)
def test_a_transitive_level_also_compares_with_the_first_version(chain, versions):
    first, second, third = versions[chain]
    assert (levels(third, second), levels(third, second, first)) == CHAINS[chain][3:]


def test_the_package_must_stay():
    old, new = (parse(f'syntax = "proto3";\npackage {name};\n') for name in "ab")
    assert new.problems_reading(old) == [
        "the package: it is 'b' for the reader and 'a' for the writer, but must stay (PACKAGE_CHANGED)"
    ]


@pytest.mark.long
def test_a_change_in_an_imported_message_counts():
    text = 'syntax = "proto3"; import "x.proto"; message M { map<string, X> x = 1; }'
    old, wider, other = (
        parse(text, [Source("x.proto", f'syntax = "proto3"; message X {{ X next = 1; {kind} a = 2; }}')])
        for kind in ("int32", "int64", "string")
    )
    assert levels(wider, old) == FULL
    assert other.problems_reading(old) == [
        "X.a = 2: the reader's string and the writer's int32 differ in their encoding (FIELD_SCALAR_KIND_CHANGED)"
    ]
