"""Avro schemas and values: examples, and random ones against the libraries `avro` and `fastavro`."""

import io
import json
import random
from contextlib import suppress
from itertools import count

import avro.schema
import fastavro
import pytest
from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType

from barnabas.registry.formats import parse
from barnabas.registry.formats.avro.model import PRIMITIVES
from barnabas.registry.formats.schema import InvalidSchema, InvalidValue, Source
from support.schema_changes import SEEDS, damaged, parsed


def record(kind="int", name="R", **more):
    return {"type": "record", "name": name, "fields": [{"name": "a", "type": kind, **more}]}


ENUM = {"type": "enum", "name": "E", "symbols": ["P"]}
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}


@pytest.mark.parametrize(
    ("schema", "words"),
    [
        (record("Nothing"), "`R.a` has the type `Nothing`"),
        (record("R", default={}), "wrong default"),
        (record(["int", "int"]), "`R.a` has a union with `int` twice"),
        (record([["int"]]), "union directly inside"),
        (record(record()), "defines `R` a second time"),
        (record(name="a-b"), 'the name "a-b"'),
        (record(name="n..R"), 'the name "n..R"'),
        (record(name="n.1R"), 'the name "n.1R"'),
        (record(name="int"), "primitive"),
        (record(aliases="b"), "as `aliases`"),
        (record(order="up"), "`order`"),
        (record() | {"fields": record()["fields"] * 2}, "the field `a` twice"),
        (ENUM | {"symbols": ["P", "P"]}, "the symbol `P` twice"),
        (ENUM | {"default": "Q"}, "not one of its symbols"),
        ({"type": "fixed", "name": "F", "size": -1}, "the size -1"),
        ({"type": "array"}, "has no `items`"),
    ],
)
def test_an_invalid_schema_is_refused_with_its_place(schema, words):
    with pytest.raises(InvalidSchema, match=words):
        parsed("AVRO", schema)


@pytest.mark.parametrize(
    "schema",
    [
        record("string", default=None),
        record(default=1 << 31),
        record(["int", "null"], default={"int": 1}),
        record(record(name="S"), default={}),
        record(record(name="S", default="x"), default={}),
        record(PRICE, default=0),
    ],
)
def test_a_wrong_default_is_kept_but_never_used(schema):
    reader = parsed("AVRO", schema)
    assert (json.loads(reader.text), reader.problems_reading(parsed("AVRO", schema))) == (schema, [])
    [problem] = reader.problems_reading(parsed("AVRO", schema | {"fields": []}))
    assert "`R.a`: the writer lacks it, and the reader has a default that does not fit" in problem
    with pytest.raises(InvalidValue, match="`a` is missing"):
        reader.encode(b"{}")


@pytest.mark.parametrize("name", ["my-db.2024.orders.Envelope", "Größe"])
def test_names_that_javas_library_writes(name):
    schema = parsed("AVRO", record(["null", name], name, order="DESCENDING"))
    assert parse("AVRO", schema.normalized).decode(b"\2\0") == b'{"a":{"a":null}}'


def test_references():
    enum, inner = Source("n.E", json.dumps(ENUM | {"namespace": "n"})), Source("n.S", json.dumps(record("E", "n.S")))
    schema = parsed("AVRO", record("n.S"), [enum, inner, enum])
    assert schema.decode(b"\0") == b'{"a":{"a":"P"}}'
    wider = Source("n.E", enum.text.replace('"P"', '"P", "Q"'))
    [problem] = schema.problems_reading(parsed("AVRO", record("n.S"), [wider, inner]))
    assert problem.startswith("the field `S.a`")
    with pytest.raises(InvalidSchema, match="defined differently"):
        parsed("AVRO", record("n.S"), [enum, wider, inner])


def test_the_normal_form_drops_only_spelling():
    one = parsed("AVRO", record(["null", "R"], "n.R", aliases=["c", "b"], default=None))
    other = parsed("AVRO", {"namespace": "n"} | record([{"type": "null"}, "n.R"], default=None, aliases=["b", "c"]))
    assert (one.text == other.text, one.normalized == other.normalized) == (False, True)
    assert len({parsed("AVRO", record(**more)).normalized for more in ({}, {"default": 1}, {"doc": "x"})}) == 3
    assert '"namespace":""' in parsed("AVRO", record(ENUM | {"namespace": ""}, "n.R")).normalized


@pytest.mark.parametrize(
    ("schema", "given", "payload", "shown"),
    [
        (["null", "string"], '{"string": "é"}', b"\2\4\xc3\xa9", '"é"'),
        (["int", "long"], '{"long": 1}', b"\2\2", '{"long":1}'),
        (["int", "long"], "2147483648", b"\2\x80\x80\x80\x80\x10", "2147483648"),
        ([record(), record("string", "S")], '{"a": ""}', b"\2\0", '{"S":{"a":""}}'),
        (record(["null", "int"], default=7), "{}", b"\2\x0e", '{"a":7}'),
        (["float", "double"], "0.1", b"\2\x9a\x99\x99\x99\x99\x99\xb9\x3f", "0.1"),
        (["float", "double"], '{"float": 0.1}', b"\0\xcd\xcc\xcc\x3d", '{"float":0.1}'),
        (["double", "long"], "9007199254740993", b"\2\x82" + b"\x80" * 6 + b"\x20", "9007199254740993"),
        ([PRICE, "string"], '"1.5"', b"\2\x061.5", '{"string":"1.5"}'),
        ("float", "0.1", b"\xcd\xcc\xcc\x3d", "0.1"),
        ("float", '"-Infinity"', b"\0\0\x80\xff", '"-Infinity"'),
        ("bytes", '"\\u00ff"', b"\2\xff", '"ÿ"'),
        (PRICE, "-1.5", b"\4\xff\x6a", "-1.50"),
        (PRICE | {"type": "fixed", "name": "F", "size": 3}, "1", b"\0\0\x64", "1.00"),
    ],
)
def test_values(schema, given, payload, shown):
    schema = parsed("AVRO", schema)
    assert (schema.encode(given.encode()), schema.decode(payload).decode()) == (payload, shown)


@pytest.mark.parametrize(
    ("schema", "given", "words"),
    [
        (record({"type": "array", "items": "int"}), '{"a": [1, true]}', r"`a\[1\]` is true, expected int"),
        (record(), '{"a": 1, "b": 1}', "`b` is not in the record R"),
        (record(["null", ENUM]), '{"a": "Q"}', r"expected \[null, E\]"),
        ("float", "1e39", "expected float"),
        ("double", "1e999", "expected double"),
        ("bytes", '"€"', "expected bytes"),
        (["null", PRICE], '"12.34"', "expected a decimal without quotes"),
        (PRICE, "0.001", "does not fit"),
        (PRICE, "1e999999999", "does not fit"),
    ],
)
def test_a_wrong_value_is_refused_with_its_field(schema, given, words):
    with pytest.raises(InvalidValue, match=words):
        parsed("AVRO", schema).encode(given.encode())


def random_schema(shape, change, names, depth=0):
    """The same `shape` with another `change` gives a similar schema."""
    kind = shape.choice(["primitive", "enum", "fixed", *(["record", "record", "array", "map", "union"] * (depth < 3))])
    name, changed = f"n.T{next(names)}", change.random() < 0.15
    if kind == "primitive":
        usual = shape.choice(PRIMITIVES)
        return change.choice(PRIMITIVES) if changed else usual
    if kind in ("enum", "fixed"):
        more = {"symbols": ["P", "Q", "S"][: 2 + changed]} if kind == "enum" else {"size": 1 + changed}
        return {"type": kind, "name": name, **more}
    inner = [random_schema(shape, change, names, depth + 1) for _ in range(3)][changed:]
    if kind == "record":
        fields = [{"name": f"f{len(inner) - index}", "type": part} for index, part in enumerate(inner)]
        return {"type": kind, "name": name, "fields": fields}
    if kind == "union":
        labels = {part if isinstance(part, str) else part.get("name", part["type"]): part
                  for part in inner if not isinstance(part, list)}  # fmt: skip
        return list(labels.values()) or "null"
    return {"type": kind, "items" if kind == "array" else "values": inner[-1]}


def random_payload(schema, chance):
    """Let fastavro write a random value."""

    def value(given):
        if isinstance(given, list):
            return value(chance.choice(given))
        some = range(chance.randrange(3))
        return {
            "record": lambda: {field["name"]: value(field["type"]) for field in given["fields"]},
            "array": lambda: [value(given["items"]) for _ in some],
            "map": lambda: {["string", "n.T1"][index]: value(given["values"]) for index in some},
            "enum": lambda: chance.choice(given["symbols"]),
            "fixed": lambda: chance.randbytes(given["size"]),
            "bytes": lambda: chance.randbytes(len(some)),
            "string": lambda: chance.choice(["", "P", "NaN", "é€"]),
            "int": lambda: chance.choice([0, -64, 64, -(1 << 31)]),
            "long": lambda: chance.choice([1, (1 << 63) - 1, -(1 << 63)]),
            "float": chance.random,
            "double": chance.random,
            "boolean": lambda: bool(some),
            "null": lambda: None,
        }[given if isinstance(given, str) else given["type"]]()

    out = io.BytesIO()
    fastavro.schemaless_writer(out, schema, value(schema))
    return out.getvalue()


@pytest.mark.parametrize("seeds", SEEDS)
def test_random_schemas_agree_with_the_libraries(seeds):
    verdicts = set()
    for seed in seeds:
        chance = random.Random(seed)
        old, new = (random_schema(random.Random(seed), random.Random(f"{seed}{side}"), count()) for side in "ab")
        writer, reader = parsed("AVRO", old), parsed("AVRO", new)
        theirs = ReaderWriterCompatibilityChecker().get_compatibility(
            *(avro.schema.parse(schema.normalized) for schema in (reader, writer))
        )
        compatible = theirs.compatibility is SchemaCompatibilityType.compatible
        assert (not reader.problems_reading(writer)) == compatible, seed
        verdicts.add(compatible)
        payload = random_payload(old, chance)
        assert writer.encode(writer.decode(payload)) == payload, seed
        for _ in range(5):
            cut = chance.randrange(len(payload) + 1)
            with suppress(InvalidValue):
                json.loads(writer.decode(payload[:cut] + chance.randbytes(1) + payload[cut + 1 :]))
            with suppress(InvalidValue):
                writer.encode(json.dumps(damaged(json.loads(writer.decode(payload)), chance)).encode())
    assert verdicts == {True, False}


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_damaged_schema_is_refused_or_whole(seeds):
    for seed in seeds:
        chance = random.Random(seed)
        for _ in range(5):
            given = record(random_schema(chance, chance, count(), 2), aliases=["b"], order="ignore")
            try:
                schema = parsed("AVRO", damaged(given, chance))
            except InvalidSchema:
                continue
            normal = parse("AVRO", schema.normalized)
            assert (parse("AVRO", schema.text).text, normal.normalized) == (schema.text, schema.normalized), seed
            assert normal.problems_reading(schema) == schema.problems_reading(normal) == [], seed
