"""Bad and explosive input for Avro and JSON Schema gets a refusal, in bounded memory."""

from __future__ import annotations

import json

import pytest

from barnabas.registry.formats import parse
from barnabas.registry.formats.avro.parser import MAX_NAME
from barnabas.registry.formats.json_text import MAX_NESTING, MAX_TOTAL_TEXT
from barnabas.registry.formats.schema import InvalidSchema, InvalidValue, Source
from support.limits import at_limit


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
    with pytest.raises(InvalidSchema, match="a name of more than"):
        parse("AVRO", json.dumps(fixed | {"name": "Fx"}))
