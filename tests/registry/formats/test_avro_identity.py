"""All spellings of an Avro schema have one identity, and different schemas have different ones."""

import copy
import json
import random
import runpy
import shutil
from pathlib import Path

import pytest

from barnabas.registry.formats import parse
from barnabas.registry.formats.schema import InvalidSchema, Source
from support.schema_changes import SEEDS, damaged, parsed

TOOL = Path(__file__).parents[3] / "tools" / "registry_formats" / "__main__.py"
DEFAULTS = {"int": [0, 1], "double": [0, 0.0, 1.5, "NaN"], "string": ["", "// é"], "boolean": [True], "null": [None]}
PROPERTIES = [{}, {}, {"x": 1}, {"x": True}, {"x": 1.0}, {"x": {"a": [1], "b": None}, "y": "/*"}]


def random_types(chance):
    """Return the definitions of named types by their full names. Each uses the next one, and others by chance."""
    names = [f"{chance.choice(['', 'a.', 'a.', 'a.b.'])}T{number}" for number in range(chance.randint(1, 4))]
    visible = [name for name in names if "." in name]  # Java cannot name a later type that has no namespace

    def some_type():
        kind = chance.choice([*DEFAULTS, *visible])
        if kind in DEFAULTS and (more := chance.choice(PROPERTIES)):
            return {"type": kind, **more}
        return chance.choice([kind, kind, {"type": "map", "values": kind}, ["bytes", kind]])

    def field(name, kind):
        made = {"name": name, "type": kind, **chance.choice([*PROPERTIES, {"doc": "d"}, {"order": "ignore"}])}
        if isinstance(kind, str) and kind in DEFAULTS and chance.random() < 0.7:
            made["default"] = chance.choice(DEFAULTS[kind])
        return made | chance.choice([{}, {"aliases": ["p", "q"]}])

    types = {}
    for name, following in zip(names, [*names[1:], None], strict=True):
        fields = [field(f"f{number}", some_type()) for number in range(chance.randrange(4))]
        bodies = [{"type": "record", "fields": [*fields, field("next", following or "int")]}]
        if following is None:
            bodies += [{"type": "enum", "symbols": ["P", "Q"], "default": "Q"}, {"type": "fixed", "size": 2}]
        types[name] = chance.choice(bodies) | chance.choice([*PROPERTIES, {"doc": "d"}, {"aliases": ["U", "z.V"]}])
    return types


def spelled(types, chance, root=None, elsewhere=(), *, reorder=True):
    """Return one of the many texts of the first type. A type may be defined at a later use, or twice."""
    defined = set(elsewhere)

    def shuffled(given):
        return dict(chance.sample(list(given.items()), len(given)))

    def attributes(given):
        return shuffled({key: shuffled(value) if key == "x" and isinstance(value, dict) else value
                         for key, value in given.items()})  # fmt: skip

    def spell(given, outer, *, must_define=False):
        if isinstance(given, list):
            return [spell(branch, outer) for branch in given]
        if isinstance(given, dict):
            return attributes(given | ({"values": spell(given["values"], outer)} if "values" in given else {}))
        namespace, _, simple = given.rpartition(".")
        is_leaf = given in types and "fields" not in types[given] and given not in elsewhere
        is_due = given in types and given not in defined and (must_define or not reorder)
        if is_due or (is_leaf and given in defined and chance.random() < 0.3):
            return define(given, outer)
        name = chance.choice([given, simple if namespace == outer else given])
        return chance.choice([name, {"type": name}])

    def define(name, outer):
        defined.add(name)
        namespace, _, simple = name.rpartition(".")
        ways = [{"name": simple, "namespace": namespace}, *[{"name": name, "namespace": "unused"}] * bool(namespace)]
        made = types[name] | chance.choice(ways + [{"name": simple}] * (namespace == outer))
        if "aliases" in made:
            made["aliases"] = chance.sample([chance.choice(["U", f"{namespace}.U"]), "z.V"], 2)
        if "fields" in made:
            made["fields"] = [
                attributes(
                    chance.choice([{}, {"order": "ascending"}, {"aliases": []}])
                    | field
                    | {"type": spell(field["type"], namespace, must_define=field["name"] == "next")}
                )
                for field in made["fields"]
            ]
        return attributes(made)

    document = define(root or next(iter(types)), "")
    text = json.dumps(document, indent=chance.choice([None, 1]), ensure_ascii=chance.random() < 0.5)
    return chance.choice(["", '// "a\n', "/* b */"]) + text


def changed(types, chance):
    """Return the types with one difference that has a meaning."""
    types = copy.deepcopy(types)
    owner = chance.choice([one for made in types.values() for one in (made, *made.get("fields", ()))])
    changes = [{"doc": "other"}, {"x": "1"}, {"x": 1}, {"x": 1.0}, {"x": True}]
    if "name" in owner:
        changes += [{"order": "descending"}, {"aliases": ["p"]}, {"default": 0}, {"default": 0.0}, {"default": None}]
    elif "size" in owner:
        changes += [{"size": 3}]
    elif "symbols" in owner:
        changes += [{"symbols": ["Q", "P"]}, {"default": "P"}]
    else:
        changes += [{"fields": [{"name": "new", "type": "int"}, *owner["fields"]]}, {"type": "error"}]
    owner |= chance.choice([one for one in changes if json.dumps(owner | one) != json.dumps(owner)])
    return types


@pytest.mark.parametrize("seeds", SEEDS)
def test_all_spellings_share_an_identity_that_no_other_schema_has(seeds):
    for seed in seeds:
        chance = random.Random(seed)
        types = random_types(chance)
        first, *others = (parse("AVRO", spelled(types, chance, reorder=number > 1)) for number in range(4))
        *_, last = types
        if len(types) > 1 and "fields" not in types[last]:
            reference = Source(last, spelled(types, chance, last))
            others.append(parse("AVRO", spelled(types, chance, elsewhere=[last]), [reference]))
        others += [parse("AVRO", schema.formatted("resolved")) for schema in others]
        assert {schema.identity for schema in others} == {first.identity}, seed
        assert parse("AVRO", first.text).text == first.text, seed
        for _ in range(3):
            assert parse("AVRO", spelled(changed(types, chance), chance)).identity != first.identity, seed


@pytest.mark.long
def test_javas_library_prints_the_same_text_and_refuses_the_same_schemas():
    tool = runpy.run_path(str(TOOL))
    if not shutil.which("java") or not tool["JARS"].exists():
        pytest.skip("it needs a JDK, and the jars of Avro that `python tools/registry_formats` downloads")
    texts = []
    for seed in range(150):
        chance = random.Random(seed)
        types = random_types(chance)
        texts += [spelled(types, chance), spelled(changed(types, chance), chance, reorder=False)]
        texts.append(json.dumps(damaged(json.loads(parse("AVRO", texts[-1]).text), chance)))
    verdicts = set()
    for number, (text, javas) in enumerate(zip(texts, tool["java"](texts), strict=True)):
        try:
            schema = parse("AVRO", text)
        except InvalidSchema:
            assert number % 3 == 2, text
            continue
        verdicts.add(javas is None)
        assert bool(schema.objection) == (javas is None), text
        assert javas is None or (schema.text, schema.identity) == (javas, parse("AVRO", javas).identity), text
    assert verdicts == {True, False}


def test_a_definition_that_moves_must_not_change_what_a_name_means():
    def fixed(name, size):
        return {"type": "fixed", "name": "F", "namespace": name, "size": size}

    kinds = ["n.F", fixed("", 1), "F", fixed("n", 2)]
    fields = [{"name": f"f{number}", "type": kind} for number, kind in enumerate(kinds)]
    with pytest.raises(InvalidSchema, match="a name means another type"):
        parsed("AVRO", {"type": "record", "name": "n.R", "fields": fields})


def test_a_long_chain_of_references_has_an_identity_but_no_resolved_text():
    def link(number):
        return json.dumps({"type": "record", "name": f"R{number}", "fields": [{"name": "a", "type": f"R{number - 1}"}]})

    references = [Source("R0", '{"type": "fixed", "name": "R0", "size": 1}')]
    schema = parse("AVRO", link(999), references + [Source(f"R{n}", link(n)) for n in range(1, 999)])
    assert schema.identity != parse("AVRO", link(1), references).identity
    with pytest.raises(InvalidSchema, match="nested too deeply"):
        schema.formatted("resolved")
