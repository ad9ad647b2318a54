"""For the tests of Avro and JSON Schema: checks a change through the registry's own levels, and damages JSON."""

import asyncio
import json

import pytest

from barnabas.registry.formats import parse
from barnabas.registry.lookup import Lookup
from barnabas.registry.records import LEVELS, Config, Key, Version, key_of
from barnabas.registry.subjects import Subjects

FULL, BACKWARD, FORWARD, NEITHER = {"BACKWARD", "FORWARD", "FULL"}, {"BACKWARD"}, {"FORWARD"}, set()
SEEDS = [range(40), pytest.param(range(40, 540), marks=pytest.mark.search)]
_JUNK = [None, True, -1, 0, 1.5, 10**30, "", "a", "int", "R", "record", "a.", [], [[]], ["a", "a"], {}, {"type": {}}]


def parsed(kind, schema, references=()):
    return parse(kind, json.dumps(schema), references)


def problems_by_level(kind, schemas):
    """Return for each level why it refuses the last schema after the others."""
    subjects, lookup = Subjects(), Lookup()
    *earlier, last = (parsed(kind, schema).text for schema in schemas)
    for number, text in enumerate(earlier, 1):
        version = Version(subject="s", version=number, id=number, schema_type=kind, schema=text)
        subjects.apply(key_of(version), version)

    async def ask():
        found = {}
        for level in LEVELS:
            subjects.apply(Key("CONFIG", "s"), Config(level))
            found[level] = await lookup.problems(subjects, "s", (kind, last, ()))
        return found

    return asyncio.run(ask())


def check_change(kind, schemas, with_latest, with_all=None, words=""):
    """The verdicts are the levels that accept the change. A refusal must have all of the words."""
    found = problems_by_level(kind, schemas)
    transitive = {f"{level}_TRANSITIVE" for level in (with_latest if with_all is None else with_all)}
    assert {level for level, problems in found.items() if not problems} == {"NONE", *with_latest, *transitive}, found
    for word in words.split():
        assert word in " ".join(found["FULL_TRANSITIVE"])


def damaged(document, chance):
    """Return the JSON with one part replaced or removed."""
    if not isinstance(document, dict | list) or not document or chance.random() < 0.1:
        return chance.choice(_JUNK)
    copy = document.copy()
    key = chance.choice(list(copy) if isinstance(copy, dict) else range(len(copy)))
    if chance.random() < 0.1:
        del copy[key]
    else:
        copy[key] = damaged(copy[key], chance)
    return copy
