"""Changes of JSON Schemas and the levels that accept them. A reader must accept each value that the writer allows."""

import pytest

from support.schema_changes import BACKWARD, FORWARD, FULL, NEITHER, check_change

DRAFT_4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
DRAFT_7 = {"$schema": "http://json-schema.org/draft-07/schema#"}
DRAFT_2019 = {"$schema": "https://json-schema.org/draft/2019-09/schema"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
INT, NUMBER, TEXT, NULL, ARRAY = ({"type": kind} for kind in ("integer", "number", "string", "null", "array"))
ZERO = INT | {"default": 0}


def opened(*required, **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def closed(*required, **properties):
    return opened(*required, **properties) | {"additionalProperties": False}


def rest(schema, **properties):
    return opened(**properties) | {"additionalProperties": schema}


def patterned(patterns, **properties):
    return closed(**properties) | {"patternProperties": patterns}


def tree(leaf):
    return closed(children=ARRAY | {"items": {"$ref": "#"}}, leaf=leaf)


def defined(schema, name="A"):
    return closed(a={"$ref": f"#/$defs/{name}"}) | {"$defs": {name: schema}}


def event(kind, **properties):
    return closed("kind", kind={"const": kind}, **properties)


def extended(**properties):
    return DRAFT_2020 | {"allOf": [opened(a=INT)], "properties": properties, "unevaluatedProperties": False}


def conditional(then):
    return opened() | {"if": {"required": ["a"]}, "then": then}


OPEN_MODEL, CLOSED_MODEL = "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"
CHANGES = {
    "annotations": (opened(a=INT), opened(a=ZERO | {"title": "A"}) | {"description": "new", "$id": "urn:a"}, FULL, ""),
    "open: add an optional property": (opened(a=INT), opened(a=INT, b=INT), FORWARD, f"`b` {OPEN_MODEL}"),
    "open: add a required property": (opened(a=INT), opened("b", a=INT, b=INT), FORWARD, "REQUIRED_ATTRIBUTE_ADDED"),
    "open: add a property with a default": (opened(), opened(b=ZERO), FORWARD, OPEN_MODEL),
    "open: add a property of any value": (opened(), opened(b={}), FULL, ""),
    "open: remove an optional property": (opened(a=INT, b=INT), opened(a=INT), BACKWARD, "`b`"),
    "open: remove a required property": (opened("b", b=INT), opened(), BACKWARD, "`b`"),
    "open: rename a property": (opened(a=INT), opened(b=INT), NEITHER, "`a` `b`"),
    "closed: add an optional property": (closed(a=INT), closed(a=INT, b=INT), BACKWARD, f"`b` {CLOSED_MODEL}"),
    "closed: add a required property": (closed(), closed("b", b=INT), NEITHER, "`b` REQUIRED_ATTRIBUTE_ADDED"),
    "closed: add a required property with a default": (closed(), closed("b", b=ZERO), BACKWARD, ""),
    "closed: remove an optional property": (closed(a=INT, b=INT), closed(a=INT), FORWARD, CLOSED_MODEL),
    "closed: remove a required property": (closed("b", b=INT), closed(), NEITHER, ""),
    "close the model": (opened(a=INT), closed(a=INT), FORWARD, "ADDITIONAL_PROPERTIES_REMOVED"),
    "open the model and add a property": (closed(a=INT), opened(a=INT, b=INT), BACKWARD, ""),
    "partly open: add a property of that type": (rest(TEXT), rest(TEXT, a=TEXT), FULL, ""),
    "partly open: add a property of another type": (rest(TEXT), rest(TEXT, a=INT), NEITHER, "`a`"),
    "widen additional properties": (rest(INT), rest(NUMBER), BACKWARD, "`*`"),
    "add a property that a pattern covers": (patterned({"^s": TEXT}), patterned({"^s": TEXT}, s1=TEXT), FULL, ""),
    "add a pattern": (patterned({"^s": TEXT}), patterned({"^s": TEXT, "^i": INT}), BACKWARD, ""),
    "open: add a pattern": (opened(), opened() | {"patternProperties": {"^s": TEXT}}, FORWARD, "`/^s/`"),
    "add an overlapping pattern": (patterned({"^s": TEXT}), patterned({"^s": TEXT, "^i?s": INT}), NEITHER, ""),
    "require a property": (opened(a=INT), opened("a", a=INT), FORWARD, "`a` REQUIRED_ATTRIBUTE_ADDED"),
    "require a property with a default": (opened(a=ZERO), opened("a", a=ZERO), FULL, ""),
    "add a default to one required property": (opened("a", a=ZERO), opened("a", a=INT), FULL, ""),
    "integer to number": (opened(a=INT), opened(a=NUMBER), BACKWARD, "`a` TYPE_NARROWED"),
    "integer to string": (opened(a=opened(b=INT)), opened(a=opened(b=TEXT)), NEITHER, "`a.b` TYPE_CHANGED"),
    "allow null": (TEXT, {"type": ["string", "null"]}, BACKWARD, "null"),
    "types to anyOf": ({"type": ["string", "null"]}, {"anyOf": [NULL, TEXT]}, FULL, ""),
    "drop the type": (TEXT, {}, BACKWARD, ""),
    "true to an empty schema": (True, {}, FULL, ""),
    "false to a type": (False, TEXT, BACKWARD, ""),
    "add a value": ({"enum": ["a"]}, {"enum": ["a", "b"]}, BACKWARD, '"b" ENUM_ARRAY_NARROWED'),
    "reorder values": ({"enum": ["a", 1]}, {"enum": [1.0, "a"]}, FULL, ""),
    "1 is not true": ({"const": 1}, {"const": True}, NEITHER, ""),
    "const to enum": ({"const": "a"}, {"enum": ["a"]}, FULL, ""),
    "enum to string": ({"enum": ["a"]}, TEXT | {"pattern": "^a"}, BACKWARD, "ENUM_ADDED"),
    "boolean to its values": ({"type": "boolean"}, {"enum": [True, False]}, FULL, ""),
    "raise maxLength": (TEXT | {"maxLength": 5}, TEXT | {"maxLength": 9}, BACKWARD, "MAX_LENGTH_DECREASED"),
    "add minLength": (TEXT, TEXT | {"minLength": 1}, FORWARD, "MIN_LENGTH_ADDED"),
    "add a pattern to a string": (TEXT, TEXT | {"pattern": "^a"}, FORWARD, "PATTERN_ADDED"),
    "change a pattern": (TEXT | {"pattern": "^a"}, TEXT | {"pattern": "^b"}, NEITHER, "PATTERN_CHANGED"),
    "add a format": (TEXT, TEXT | {"format": "date"}, FULL, ""),
    "lower the minimum": (NUMBER | {"minimum": 1}, NUMBER | {"minimum": 0}, BACKWARD, "MINIMUM_INCREASED"),
    "exclude the maximum": (NUMBER | {"maximum": 5}, NUMBER | {"exclusiveMaximum": 5}, FORWARD, "EXCLUSIVE_MAXIMUM"),
    "the same bound of integers": (INT | {"exclusiveMinimum": 0}, INT | {"minimum": 1}, FULL, ""),
    "a finer multipleOf": (NUMBER | {"multipleOf": 0.3}, NUMBER | {"multipleOf": 0.1}, BACKWARD, "MULTIPLE_OF_CHANGED"),
    "widen items": (ARRAY | {"items": INT}, ARRAY | {"items": NUMBER}, BACKWARD, "`[]`"),
    "add maxItems": (ARRAY, ARRAY | {"maxItems": 3}, FORWARD, "MAX_ITEMS_ADDED"),
    "demand unique items": (ARRAY, ARRAY | {"uniqueItems": True}, FORWARD, "UNIQUE_ITEMS_ADDED"),
    "extend an open tuple": (ARRAY | {"items": [INT]}, ARRAY | {"items": [INT, TEXT]}, FORWARD, "`[1]`"),
    "extend a closed tuple": (
        ARRAY | {"prefixItems": [INT], "items": False},
        ARRAY | {"prefixItems": [INT, TEXT], "items": False}, BACKWARD, "",
    ),
    "widen contains": (ARRAY | {"contains": INT}, ARRAY | {"contains": NUMBER}, BACKWARD, "contains"),
    "add minProperties": (opened(), opened() | {"minProperties": 1}, FORWARD, "MIN_PROPERTIES_ADDED"),
    "restrict names": (opened(), opened() | {"propertyNames": {"maxLength": 3}}, FORWARD, "maxLength"),
    "add a dependency": (opened(), opened() | {"dependencies": {"a": ["b"]}}, FORWARD, "`a` `b` DEPENDENCY"),
    "add an alternative": ({"oneOf": [INT, TEXT]}, {"oneOf": [NULL, TEXT, INT]}, BACKWARD, "null SUM_TYPE_NARROWED"),
    "a type to alternatives": (TEXT, {"oneOf": [TEXT, INT]}, BACKWARD, ""),
    "add an event": ({"oneOf": [event("x")]}, {"oneOf": [event("y"), event("x")]}, BACKWARD, "`kind`"),
    "widen one event": (
        {"oneOf": [event("x", a=INT), event("y")]}, {"oneOf": [event("x", a=NUMBER), event("y")]}, BACKWARD, "`a`",
    ),
    "add to allOf": ({"allOf": [TEXT]}, {"allOf": [TEXT, {"maxLength": 3}]}, FORWARD, "MAX_LENGTH_ADDED"),
    "merge allOf": ({"allOf": [opened(a=INT), opened("b", b=INT)]}, opened("b", a=INT, b=INT), FULL, ""),
    "exclude more": ({"not": INT}, {"not": NUMBER}, FORWARD, "NOT_TYPE_EXTENDED"),
    "demand less under a condition": (conditional(opened("b", "c")), conditional(opened("b")), BACKWARD, "`c`"),
    "extract a definition": (closed(a=INT), defined(INT), FULL, ""),
    "rename a definition": (defined(INT), defined(INT, "B"), FULL, ""),
    "widen a definition": (defined(INT), defined(NUMBER), BACKWARD, "`a`"),
    "widen in a recursive schema": (tree(INT), tree(NUMBER), BACKWARD, "`leaf`"),
    "unevaluated: add a property": (extended(), extended(b=INT), BACKWARD, f"`b` {CLOSED_MODEL}"),
    "draft 4 to 7": (
        DRAFT_4 | NUMBER | {"maximum": 5, "exclusiveMaximum": True},
        DRAFT_7 | NUMBER | {"exclusiveMaximum": 5}, FULL, "",
    ),
    "draft 4 has no const": (DRAFT_4 | {"const": 1}, DRAFT_7 | {"const": 1}, FORWARD, ""),
    "draft 7 to 2020": (
        DRAFT_7 | {"items": [INT], "additionalItems": False, "dependencies": {"a": ["b"], "c": opened("d")}},
        DRAFT_2020 | {"prefixItems": [INT], "items": False}
        | {"dependentRequired": {"a": ["b"]}, "dependentSchemas": {"c": opened("d")}},
        FULL, "",
    ),
    "draft 7 ignores what is beside a reference": (
        DRAFT_7 | {"$ref": "#/definitions/A", "maximum": 1, "definitions": {"A": INT}},
        DRAFT_2019 | {"$ref": "#/definitions/A", "maximum": 1, "definitions": {"A": INT}},
        FORWARD, "MAXIMUM_ADDED",
    ),
}  # fmt: skip

# The verdicts against the latest version, and against all.
CHAINS = {
    "closed: a name returns with another type": ([closed(a=INT), closed(), closed(a=TEXT)], BACKWARD, NEITHER),
    "open: a name returns with another type": ([opened(a=INT), opened(), opened(a=TEXT)], FORWARD, NEITHER),
    "require with a default, then drop it": ([opened(a=INT), opened("a", a=ZERO), opened("a", a=INT)], FULL, FORWARD),
    "give a default, then make optional": ([opened("a", a=INT), opened("a", a=ZERO), opened(a=ZERO)], FULL, BACKWARD),
    "closed: add twice": ([closed(), closed(a=INT), closed(a=INT, b=INT)], BACKWARD, BACKWARD),
    "only annotations": ([INT, ZERO, ZERO | {"title": "A"}], FULL, FULL),
}


@pytest.mark.parametrize("name", CHANGES)
def test_change(name):
    old, new, verdict, words = CHANGES[name]
    check_change("JSON", [old, new], verdict, words=words)


@pytest.mark.parametrize("name", CHAINS)
def test_chain(name):
    check_change("JSON", *CHAINS[name])
