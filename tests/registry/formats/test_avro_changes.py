"""Changes of Avro schemas and the levels that accept them, by "Schema Resolution" in the specification."""

import pytest

from support.schema_changes import BACKWARD, FORWARD, FULL, NEITHER, check_change


def field(name, kind="int", **more):
    return {"name": name, "type": kind, **more}


def record(*fields, name="R", **more):
    return {"type": "record", "name": name, "fields": list(fields), **more}


def of(kind):
    return record(field("a", kind))


def enum(symbols, name="E", **more):
    return {"type": "enum", "name": name, "symbols": list(symbols), **more}


def fixed(size, name="F", **more):
    return {"type": "fixed", "name": name, "size": size, **more}


def array(items):
    return {"type": "array", "items": items}


def mapping(values):
    return {"type": "map", "values": values}


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


def decimal(precision, scale):
    return logical("bytes", "decimal", precision=precision, scale=scale)


def linked(kind):
    return record(field("next", ["null", "R"]), field("a", kind))


A, B, B0 = field("a"), field("b"), field("b", default=0)
X, Y = record(A, name="X"), record(B, name="Y")

CHANGES = {
    "nothing": (record(A), record(A), FULL, ""),
    "a doc": (record(A), record(field("a", doc="new"), doc="new"), FULL, ""),
    "add a field with a default": (record(A), record(A, B0), FULL, ""),
    "add a field": (record(A), record(A, B), FORWARD, "`R.b` READER_FIELD_MISSING_DEFAULT_VALUE"),
    "add a nullable field": (record(A), record(A, field("b", ["null", "int"])), FORWARD, "`R.b`"),
    "add a field with the default null": (record(A), record(A, field("b", ["null", "int"], default=None)), FULL, ""),
    "add a field whose enum has a default": (record(A), record(A, field("b", enum("P", default="P"))), FORWARD, "R.b"),
    "remove a field with a default": (record(A, B0), record(A), FULL, ""),
    "remove a field": (record(A, B), record(A), BACKWARD, "`R.b`"),
    "reorder fields": (record(A, B), record(B, A), FULL, ""),
    "change a default": (record(B0), record(field("b", default=1)), FULL, ""),
    "remove a default": (record(B0), record(B), FULL, ""),
    "rename a field": (record(A), record(B), NEITHER, "`R.a` `R.b`"),
    "rename a field with an alias": (record(A), record(field("b", aliases=["a"])), BACKWARD, "`R.a`"),
    "an alias of another type": (record(A), record(field("b", "string", aliases=["a"], default="")), NEITHER, "R.b"),
    "rename a record": (record(A), record(A, name="S"), NEITHER, "NAME_MISMATCH"),
    "rename a record with an alias": (record(A), record(A, name="S", aliases=["R"]), BACKWARD, ""),
    "an alias within the namespace": (record(name="n.R"), record(name="S", namespace="n", aliases=["R"]), BACKWARD, ""),
    "an alias of another namespace": (record(name="n.R"), record(name="m.S", aliases=["R"]), NEITHER, ""),
    "a full alias": (record(name="n.R"), record(name="m.S", aliases=["n.R"]), BACKWARD, ""),
    "change the namespace": (record(A, namespace="n"), record(A, namespace="m"), FULL, ""),
    "int to long": (of("int"), of("long"), BACKWARD, "`R.a` int long TYPE_MISMATCH"),
    "int to float": (of("int"), of("float"), BACKWARD, ""),
    "int to double": (of("int"), of("double"), BACKWARD, ""),
    "long to float": (of("long"), of("float"), BACKWARD, ""),
    "long to double": (of("long"), of("double"), BACKWARD, ""),
    "double to float": (of("double"), of("float"), FORWARD, ""),
    "string to bytes": (of("string"), of("bytes"), FULL, ""),
    "int to string": (of("int"), of("string"), NEITHER, ""),
    "boolean to int": (of("boolean"), of("int"), NEITHER, ""),
    "a primitive as an object": ("string", {"type": "string"}, FULL, ""),
    "make a field nullable": (of("int"), of(["null", "int"]), BACKWARD, "`R.a` null"),
    "a union of one": (of("int"), of(["int"]), FULL, ""),
    "add a branch": (of(["null", "int"]), of(["null", "int", "string"]), BACKWARD, "string MISSING_UNION_BRANCH"),
    "reorder branches": (of(["null", "int"]), of(["int", "null"]), FULL, ""),
    "promote a branch": (of(["null", "int"]), of(["null", "long"]), BACKWARD, ""),
    "branches to their common type": (of(["int", "long"]), of("long"), FULL, ""),
    "add a record to a union": ([X], [X, Y], BACKWARD, "Y"),
    "add a field inside a union": ([X, Y], [X, record(A, B, name="Y")], FORWARD, "`Y.a`"),
    "two namespaces in a union": ([X, record(B, name="n.X")], [record(B, name="n.X"), X], FULL, ""),
    "add a symbol": (of(enum("PQ")), of(enum("PQS")), BACKWARD, "`R.a` S MISSING_ENUM_SYMBOLS"),
    "add a symbol beside a default": (enum("PQ", default="P"), enum("PQS", default="P"), FULL, ""),
    "remove a symbol": (enum("PQ"), enum("P"), FORWARD, "Q"),
    "remove a symbol and add a default": (enum("PQ"), enum("P", default="P"), FULL, ""),
    "reorder symbols": (enum("PQ"), enum("QP"), FULL, ""),
    "rename an enum": (enum("P"), enum("P", name="G"), NEITHER, "NAME_MISMATCH"),
    "enum to string": (of(enum("P")), of("string"), NEITHER, ""),
    "resize a fixed": (of(fixed(4)), of(fixed(8)), NEITHER, "`R.a` FIXED_SIZE_MISMATCH"),
    "rename a fixed with an alias": (fixed(4), fixed(4, name="G", aliases=["F"]), BACKWARD, ""),
    "fixed to bytes": (fixed(4), "bytes", NEITHER, ""),
    "promote items": (of(array("int")), of(array("long")), BACKWARD, "`R.a`"),
    "narrow the values of a map": (mapping("double"), mapping("int"), FORWARD, ""),
    "array to map": (array("int"), mapping("int"), NEITHER, ""),
    "add a nested field": (of(array(X)), of(array(record(A, B, name="X"))), FORWARD, "`X.b`"),
    "promote in a recursive record": (linked("int"), linked("long"), BACKWARD, "`R.a`"),
    "long to timestamp": ("long", logical("long", "timestamp-millis"), FULL, ""),
    "bytes to decimal": ("bytes", decimal(9, 2), FULL, ""),
    "the scale of a decimal": (of(decimal(9, 2)), of(decimal(9, 3)), NEITHER, "`R.a` decimal"),
    "the precision of a decimal": (decimal(9, 2), decimal(10, 2), FULL, ""),
    "an invalid decimal is bytes": (decimal(9, 2), decimal(2, 9), FULL, ""),
}

# The verdicts against the latest version, and against all.
CHAINS = {
    "add a field, then drop its default": ([record(A), record(A, B0), record(A, B)], FULL, FORWARD),
    "give a default, then remove the field": ([record(A, B), record(A, B0), record(A)], FULL, BACKWARD),
    "a name with a new type": (
        [record(B0), record(), record(field("b", "string", default=""))],
        FULL,
        NEITHER,
    ),
    "promote twice": (["int", "long", "double"], BACKWARD, BACKWARD),
    "rename twice": ([enum("P"), enum("P", "G", aliases=["E"]), enum("P", "H", aliases=["G"])], BACKWARD, NEITHER),
    "add defaults only": ([record(A), record(A, B0), record(A, B0, field("c", default=1))], FULL, FULL),
}


@pytest.mark.parametrize("name", CHANGES)
def test_change(name):
    old, new, verdict, words = CHANGES[name]
    check_change("AVRO", [old, new], verdict, words=words)


@pytest.mark.parametrize("name", CHAINS)
def test_chain(name):
    check_change("AVRO", *CHAINS[name])
