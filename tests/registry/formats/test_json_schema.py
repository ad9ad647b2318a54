"""JSON Schemas and values: examples, and random ones against the library `jsonschema` on the original text."""

import json
import random
from pathlib import Path

import pytest
from jsonschema import Draft7Validator, Draft202012Validator

from barnabas.registry.formats import parse
from barnabas.registry.formats.schema import InvalidSchema, InvalidValue, Source
from support.schema_changes import SEEDS, damaged, parsed

INT = {"type": "integer"}


def accepts(schema, value):
    try:
        schema.encode(json.dumps(value).encode())
    except InvalidValue:
        return False
    return True


@pytest.mark.parametrize(
    ("schema", "words"),
    [
        ({"properties": {"a": {"type": "int"}}}, '`#/properties/a` has "int" as `type`'),
        ({"anyOf": [INT, 3]}, "`#/anyOf/1` is 3, expected a schema"),
        ({"required": True}, "as `required`"),
        ({"minLength": -1}, "as `minLength`"),
        ({"pattern": "(a"}, "invalid pattern"),
        ({"$ref": "#/$defs/A", "$defs": {"A": {"$ref": "#/$defs/B"}}}, r"refers to `#/\$defs/B`, which does not exist"),
        ({"$ref": "#nothing"}, "does not exist"),
        ({"$id": "urn:a", "$ref": "//["}, "no URI"),
        ("string", "expected a schema"),
    ],
)
def test_an_invalid_schema_is_refused_with_its_place(schema, words):
    with pytest.raises(InvalidSchema, match=words):
        parsed("JSON", schema)


@pytest.mark.parametrize(
    "schema",
    [
        {"$ref": "#/$defs/a~1b%20c", "$defs": {"a/b c": INT}},
        {"$ref": "#/components/0", "components": [INT]},
        {"$ref": "#it", "$defs": {"A": INT | {"$anchor": "it"}}},
        {"$ref": "#it", "definitions": {"A": INT | {"$id": "#it"}}},
        {"$id": "app://x/a", "$ref": "app://x/b", "$defs": {"A": INT | {"$id": "app://x/b"}}},
        {"$ref": "in", "$defs": {"B": False, "A": {"$id": "in", "$ref": "#/$defs/B", "$defs": {"B": INT}}}},
        {"$ref": "parts/other.json"},
        {"$ref": "parts/other.json#/$defs/A"},
        {"$ref": "parts/neighbour.json"},
        {"$id": "https://shop.invalid/order", "$ref": "parts/other.json"},
        {"$id": "https://shop.invalid/order", "$ref": "named"},
    ],
)
def test_what_a_reference_leads_to(schema):
    references = [
        Source("parts/other.json", json.dumps({"$ref": "#/$defs/A", "$defs": {"A": INT}})),
        Source("parts/neighbour.json", '{"$ref": "other.json"}'),
        Source("any", json.dumps(INT | {"$id": "https://shop.invalid/named"})),
    ]
    schema = parsed("JSON", schema, references)
    assert (accepts(schema, 1), accepts(schema, "x")) == (True, False)


def test_a_change_in_a_reference_is_found():
    old, new = (parse("JSON", '{"items": {"$ref": "r"}}', [Source("r", text)]) for text in ("{}", json.dumps(INT)))
    assert (len(new.problems_reading(old)), old.problems_reading(new)) == (1, [])


def test_the_normal_form():
    one = parse("JSON", '{"required": ["b", "a"], "default": [2, 1]}')
    assert (one.text, one.normalized) == (
        '{"required":["b","a"],"default":[2,1]}',
        '{"default":[2,1],"required":["a","b"]}',
    )


def test_values_keep_their_digits_and_refusals_name_the_field():
    schema = parsed("JSON", {"items": {"properties": {"a": {"multipleOf": 0.01}}, "additionalProperties": False}})
    assert schema.encode(b'[ {"a":\n19.990} ]') == b'[{"a":19.990}]'
    with pytest.raises(InvalidValue, match=r"`\[1\].a` is 0.001, which breaks `multipleOf` 0.01"):
        schema.encode(b'[{}, {"a": 0.001}]')
    with pytest.raises(InvalidValue, match=r"`\[0\].b` is not allowed"):
        schema.encode(b'[{"b": 1}]')
    with pytest.raises(InvalidValue, match="not JSON"):
        schema.decode(b"{")


def test_a_schema_that_pydantic_wrote():
    """Pydantic 2.14 made the file from a model with a tagged union, recursion, a decimal, a tuple and a set."""
    document = json.loads(Path(__file__).with_name("pydantic_order.json").read_text())
    reader = parsed("JSON", document)
    del document["$defs"]["Dog"]["properties"]["age"]
    writer = parsed("JSON", document)
    assert reader.problems_reading(writer) == []
    [problem] = writer.problems_reading(reader)
    assert problem.startswith("the field `pet.age`")
    order = {"pet": {"kind": "cat", "kittens": [{"kind": "cat"}]}, "price": "1.50", "place": [1, 2.5]}
    assert (accepts(writer, order), accepts(writer, order | {"place": [1]})) == (True, False)


SCALARS = [None, True, 0, 1, 2, 1.5, "", "a", "ab", "b"]


def random_value(chance, depth=0):
    kind = chance.randrange(3) if depth < 2 else 0
    if kind == 0:
        return chance.choice(SCALARS)
    inner = {name: random_value(chance, depth + 1) for name in chance.sample(["a", "ab", "b"], chance.randrange(4))}
    return inner if kind == 1 else list(inner.values())


def random_schema(shape, change, modern, levels, *, inside=False):
    """The same `shape` with another `change` gives a similar schema. It lacks the lenient `oneOf` and `default`."""
    if levels == 0:
        leaves = [True, False, INT, {"type": "string"}, {"type": "number"}, *[{"$ref": "#"}] * inside]
        usual = shape.choice(leaves)
        return change.choice(leaves) if change.random() < 0.15 else usual

    def same():
        return random_schema(shape, change, modern, shape.randrange(levels), inside=inside)

    def part():
        return random_schema(shape, change, modern, shape.randrange(levels), inside=True)

    def pick(*choices):
        usual = shape.choice(choices)
        return change.choice(choices) if change.random() < 0.3 else usual

    groups = [
        lambda: {"type": pick("object", "array", "integer", "number", ["string", "null"], ["boolean", "object"])},
        lambda: {"enum": pick([0, 1], [1, "a"], [None, [], {"a": 1}])},
        lambda: {pick("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"): pick(0.5, 1, 2)},
        lambda: {pick("min", "max") + pick("Length", "Items", "Properties"): pick(0, 1, 2)},
        lambda: {"pattern": pick("^a", "b"), "uniqueItems": pick(True, False)},
        lambda: {"required": pick(["a"], ["b"], ["a", "b"])},
        lambda: {"properties": {pick("a", "b"): part(), "ab": part()}, "additionalProperties": part()},
        lambda: {"patternProperties": {pick("^a", "^b", "b"): part()}, "properties": {"a": part()}},
        lambda: {"prefixItems" if modern else "items": [part()], "items" if modern else "additionalItems": part()},
        lambda: {
            pick("contains", "propertyNames", *["items"] * modern): part(),
            pick("minContains", "maxContains"): pick(0, 1, 2),
        },
        lambda: {pick("anyOf", "allOf"): [same(), same()]},
        lambda: {"not": same()},
        lambda: {"if": same(), "then": same(), "else": same()},
        lambda: {"dependentRequired" if modern else "dependencies": {"a": pick(["b"], ["ab"])}},
        lambda: {"dependentSchemas" if modern else "dependencies": {"b": same()}},
        lambda: {pick("unevaluatedProperties", "unevaluatedItems"): part(), "allOf": [same()]},
    ]
    made = [group() for group in shape.sample(groups, 2)]
    return {key: value for group in made if change.random() < 0.9 for key, value in group.items()}


def random_document(seed, side):
    library = Draft202012Validator if seed % 2 else Draft7Validator
    schema = random_schema(random.Random(seed), random.Random(f"{seed}{side}"), seed % 2, levels=1 + seed % 3)
    return library, {"$schema": library.META_SCHEMA["$schema"], **schema}


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_compatible_reader_accepts_what_the_writer_allows(seeds):
    shown = 0
    for seed in seeds:
        chance = random.Random(seed)
        (library, old), (_, new) = random_document(seed, "a"), random_document(seed, "b")
        writer, reader = parsed("JSON", old), parsed("JSON", new)
        compatible = not reader.problems_reading(writer)
        for number in range(40 if compatible else 5):
            value = random_value(chance)
            allowed = library(old).is_valid(value)
            assert number >= 5 or accepts(writer, value) == allowed, (seed, value)
            if allowed and compatible:
                assert library(new).is_valid(value), (seed, value)
                shown += old != new
    assert shown > len(seeds)


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_damaged_schema_is_refused_as_the_metaschema_says(seeds):
    for seed in seeds:
        library, whole = random_document(seed, "a")
        given = {"$schema": whole.pop("$schema"), "not": damaged(whole, random.Random(seed))}
        try:
            schema, refusal = parsed("JSON", given), ""
        except InvalidSchema as error:
            schema, refusal = None, str(error)
        if "refers to" not in refusal:  # the metaschema does not follow references
            assert library(library.META_SCHEMA).is_valid(given) == (schema is not None), seed
        if schema is not None:
            normal = parse("JSON", schema.normalized)
            assert (parse("JSON", schema.text).text, normal.normalized) == (schema.text, schema.normalized), seed
            assert normal.problems_reading(schema) == [], seed
