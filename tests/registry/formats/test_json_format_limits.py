"""Bad and explosive input for Avro and JSON Schema gets a refusal, in bounded memory."""

from __future__ import annotations

import json
import select
import socket

import pytest

from barnabas.registry.formats import parse
from barnabas.registry.formats.avro.parser import MAX_NAME
from barnabas.registry.formats.json_text import MAX_NESTING, MAX_TOTAL_TEXT, TOO_COMPLEX
from barnabas.registry.formats.schema import InvalidSchema, InvalidValue, Source
from support.limits import at_limit
from support.schema_changes import parsed


@pytest.mark.parametrize("kind", ["AVRO", "JSON"])
@pytest.mark.parametrize(
    "text", ["", '{"type": ', "{}{}", '{"a": NaN}', '{"a": 1e999}', '{"a": "\\ud800"}', "9" * 5_000, "[" * 10_000],
    ids=lambda text: text[:12],
)  # fmt: skip
def test_broken_json(kind, text):
    with pytest.raises(InvalidSchema, match=r"^the schema is (not JSON|not valid Unicode|nested)"):
        parse(kind, text)


@at_limit("json_text.MAX_NESTING", memory_mib=64)
def test_deep_avro_schemas_and_values():
    def arrays(depth):
        return '{"type":"array","items":' * depth + '"int"' + "}" * depth

    deepest = parse("AVRO", arrays(MAX_NESTING))
    value = b"[" * MAX_NESTING + b"1" + b"]" * MAX_NESTING
    assert deepest.decode(deepest.encode(value)) == value
    assert deepest.problems_reading(deepest) == []
    for depth in (MAX_NESTING + 1, 10_000):
        with pytest.raises(InvalidSchema, match="nested more than"):
            parse("AVRO", arrays(depth))
    chain = parse("AVRO", '{"type":"record","name":"Link","fields":[{"name":"next","type":["null","Link"]}]}')
    with pytest.raises(InvalidValue, match="nested more than"):
        chain.decode(b"\2" * 100_000 + b"\0")
    with pytest.raises(InvalidValue, match="nested more than"):
        chain.encode(b'{"next":' * 10_000 + b"null" + b"}" * 10_000)


@at_limit("json_text.MAX_TOTAL_TEXT", memory_mib=64)
def test_the_text_of_all_references_is_limited():
    padded = Source("padded", '"int"'.ljust(MAX_TOTAL_TEXT - 5))
    parse("AVRO", '"int"', [padded])
    with pytest.raises(InvalidSchema, match="characters together"):
        parse("AVRO", '"long"', [padded])


@at_limit("json_text.MAX_STEPS", memory_mib=64)
def test_a_few_bytes_cannot_describe_a_huge_value():
    nulls = parse("AVRO", '{"type":"array","items":"null"}')
    with pytest.raises(InvalidValue, match="steps"):
        nulls.decode(b"\xfe" * 8 + b"\x7f\0")


@at_limit("parser.MAX_NAME", memory_mib=64)
def test_the_length_of_an_avro_name():
    fixed = {"type": "fixed", "namespace": "n" * (MAX_NAME - 2), "size": 1}
    parse("AVRO", json.dumps(fixed | {"name": "F"}))
    aliased = parsed("AVRO", fixed | {"name": "F", "aliases": [f"a{number}" for number in range(1_000)]})
    assert len(aliased.normalized) <= len(aliased.text)
    with pytest.raises(InvalidSchema, match="a name of more than"):
        parse("AVRO", json.dumps(fixed | {"name": "Fx"}))


@at_limit("json_text.MAX_NESTING", memory_mib=64)
def test_deep_json_schemas():
    def arrays(depth, kind):
        return parse("JSON", '{"items":' * (depth - 1) + f'{{"type":"{kind}"}}' + "}" * (depth - 1))

    narrow, wide = arrays(MAX_NESTING, "integer"), arrays(MAX_NESTING, "number")
    assert wide.problems_reading(narrow) == []
    assert "TYPE_NARROWED" in narrow.problems_reading(wide)[0]
    value = b"[" * (MAX_NESTING - 1) + b"1" + b"]" * (MAX_NESTING - 1)
    assert narrow.encode(value) == value
    for depth in (MAX_NESTING + 1, 10_000):
        with pytest.raises(InvalidSchema, match="nested more than"):
            arrays(depth, "integer")


def chain(length, link, last):
    """Return a schema with definitions of which each refers to the next."""
    links = {str(number): link({"$ref": f"#/$defs/{number + 1}"}) for number in range(length)}
    return {"$ref": "#/$defs/0", "$defs": {**links, str(length): last}}


@pytest.mark.parametrize(
    ("schema", "words"),
    [
        ({"$ref": "#"}, "circle"),
        (chain(2, lambda ref: {"anyOf": [{}, {"not": ref}]}, {"$ref": "#/$defs/0"}), "circle"),
        (chain(2_000, lambda ref: ref, {}), "nested more than"),
        (chain(40, lambda ref: {"allOf": [ref, ref]}, {}), "expand to more than"),
        ({"anyOf": [{"pattern": rf"\pL{{1000}}{number}" * 100} for number in range(100)]}, "too complex"),
    ],
)
@at_limit("json_text.MAX_STEPS", memory_mib=64)
def test_circular_and_explosive_schemas_are_refused(schema, words):
    with pytest.raises(InvalidSchema, match=words):
        parsed("JSON", schema)


@at_limit("json_text.MAX_STEPS", memory_mib=64)
def test_a_shared_definition_is_compared_once():
    old, new = (
        parsed("JSON", chain(40, lambda ref: {"properties": {"a": ref, "b": ref}}, {"type": kind}))
        for kind in ("integer", "number")
    )
    assert new.problems_reading(old) == []
    assert "TYPE_NARROWED" in old.problems_reading(new)[0]


@pytest.mark.long
def test_an_alternative_finds_its_counterpart_at_another_position():
    fields = {f"f{number}": {"type": "string"} for number in range(15)}
    events = [{"type": "object", "properties": fields | {"kind": {"const": number}}} for number in range(200)]
    old, new = parsed("JSON", {"oneOf": events[1:]}), parsed("JSON", {"oneOf": events})
    assert new.problems_reading(old) == []
    assert new.objections_reading(parsed("JSON", {"oneOf": events[::-1]})) == []
    assert old.problems_reading(new)[0].startswith("the field `kind`")


@pytest.mark.heavy
@at_limit("json_text.MAX_STEPS", memory_mib=64)
def test_explosive_work_ends():
    choices = [{"anyOf": [{"required": [f"a{number}"]}, {"required": [f"b{number}"]}]} for number in range(40)]
    writer = parsed("JSON", {"type": "object", "allOf": choices})
    assert parsed("JSON", {"type": "object"}).problems_reading(writer) == [TOO_COMPLEX]

    old, new = (parsed("JSON", chain(2_000, lambda ref: {"items": ref}, {"maximum": top})) for top in (1, 2))
    assert new.problems_reading(old) == [TOO_COMPLEX]

    exclusions = parsed("JSON", {"allOf": [{"not": {"const": number}} for number in range(1_000)]})
    assert exclusions.problems_reading(parsed("JSON", {"const": [["x" * 100_000]]})) == [TOO_COMPLEX]

    doubling = parsed("JSON", {"allOf": [{"items": {"$ref": "#"}}] * 2})
    with pytest.raises(InvalidValue, match="steps"):
        doubling.encode(b"[" * 40 + b"]" * 40)

    laughs = {"type": "record", "name": "R0", "fields": []}
    for number in range(40):
        fields = [{"name": name, "type": kind, "default": {}} for name, kind in (("a", laughs), ("b", f"R{number}"))]
        laughs = {"type": "record", "name": f"R{number + 1}", "fields": fields}
    with pytest.raises(InvalidSchema, match="steps"):
        parsed("AVRO", laughs)


def test_no_pattern_backtracks_in_a_comparison():
    writer = parsed("JSON", {"const": "a" * 100 + "!"})
    assert "`pattern`" in parsed("JSON", {"pattern": "^(a+)+$"}).problems_reading(writer)[0]
    assert "UNDECIDED" in parsed("JSON", {"pattern": "^(?=a)(a+)+$"}).problems_reading(writer)[0]


def test_no_url_or_file_is_read(tmp_path):
    file = tmp_path / "other.json"
    file.write_text("{}")
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/other.json"
        for schema in (
            *({keyword: target} for keyword in ("$ref", "$dynamicRef") for target in (url, file.as_uri(), str(file))),
            *({"$id": base, "items": {"$ref": "third.json"}} for base in (url, file.as_uri())),
        ):
            with pytest.raises(InvalidSchema, match="never read"):
                parsed("JSON", schema)
        named = parsed("JSON", {"$schema": url, "$ref": url}, [Source(url, '{"type": "integer"}')])
        assert (named.encode(b"1"), named.problems_reading(parsed("JSON", {"const": 1}))) == (b"1", [])
        assert select.select([server], [], [], 0)[0] == []
        with socket.create_connection(server.getsockname()):  # a visit would have been seen
            assert select.select([server], [], [], 10)[0] == [server]
