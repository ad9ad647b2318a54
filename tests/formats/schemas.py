"""The encoded shapes of messages and stored records, and the changes that an earlier release could not read.

    cd tests; CHECKOUT/.venv/bin/python -m formats.schemas NUMBER      # `record` does this too

A struct is a list of fields, because msgspec encodes it by position. Each field is [name, type] or [name, type,
default]. In a type, a struct stands as its name.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import msgspec
from msgspec import inspect

from barnabas.actors.errors import ErrorCode
from barnabas.transport.codec import _Wire

STORING = ("barnabas.actors", "barnabas.storage")
"""The packages whose modules have the decoders of stored structs."""

Schemas = dict[str, Any]


def structs() -> dict[str, type]:
    """Return all structs that the running version decodes, by their names in `schemas`."""
    return _walk()[1]


def schemas() -> Schemas:
    """Return the fields of these structs, and the error codes."""
    return {"errors": [int(code) for code in ErrorCode], "structs": dict(sorted(_walk()[0].items()))}


def _walk() -> tuple[dict[str, Any], dict[str, type]]:
    fields: dict[str, Any] = {}
    classes: dict[str, type] = {}

    def shape(kind: inspect.Type) -> str:
        match kind:
            case inspect.StructType() | inspect.NamedTupleType():
                name = str(getattr(kind, "tag", None) or kind.cls.__name__)
                if getattr(kind, "tag", None) is not None and name[0].isupper():
                    name = f"{'message' if _is_message(kind.cls) else 'record'} {name}"
                if classes.setdefault(name, kind.cls) is not kind.cls:
                    raise AssertionError(f"two structs are called {name}")
                if name not in fields:
                    assert getattr(kind, "array_like", True), f"{name} is not encoded by position"
                    fields[name] = []
                    fields[name] = [[field.name, shape(field.type), *_default(field)] for field in kind.fields]
                return name
            case inspect.UnionType():
                names = sorted(shape(inner) for inner in kind.types)
                return "any message" if "message Reborn" in names else " | ".join(names)
            case inspect.EnumType():
                return "ErrorCode" if kind.cls is ErrorCode else f"one of {sorted(one.value for one in kind.cls)}"
            case inspect.LiteralType():
                return f"one of {sorted(kind.values)}"
            case inspect.CollectionType():
                return f"list[{shape(kind.item_type)}]"
            case inspect.TupleType():
                return f"tuple[{', '.join(map(shape, kind.item_types))}]"
            case inspect.DictType():
                return f"dict[{shape(kind.key_type)}, {shape(kind.value_type)}]"
            case inspect.CustomType():
                return kind.cls.__name__
            case _:
                return type(kind).__name__.removesuffix("Type").lower()

    for name in ("broker.broker", "controller.controller", "groups.group_coordinator"):
        import_module(f"barnabas.actors.{name}")
    modules = [module for name, module in sorted(sys.modules.items()) if name.startswith(STORING)]
    found = [value for module in modules for value in vars(module).values()]
    for root in (_Wire, *(value.type for value in found if isinstance(value, msgspec.msgpack.Decoder))):
        shape(inspect.type_info(root))
    return fields, classes


def _is_message(kind: type) -> bool:
    return any(base.__name__ == "Message" for base in kind.__mro__)


def _default(field: inspect.Field) -> list[str]:
    if field.required:
        return []
    value = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
    return [msgspec.json.encode(value).decode()]


def breaks(released: dict[str, Any], now: dict[str, Any]) -> Iterator[str]:
    """Yield each change of a released struct, except new fields with defaults at its end, and new names of fields."""
    for name, old in released.items():
        new = now.get(name, [])
        if name not in now or len(new) < len(old):
            yield f"{name} is gone, or has lost fields"
        old_names = [field[0] for field in old]
        for before, after in zip(old, new, strict=False):
            moved = before[0] != after[0] and (after[0] in old_names or before[0] in [field[0] for field in new])
            if before[1:] != after[1:] or moved:
                yield f"{name}: {before} has become {after}"
        yield from (f"{name}: the new field {field[0]} has no default" for field in new[len(old) :] if len(field) < 3)


def write(folder: Path) -> None:
    found = schemas()
    rows = ",\n".join(f"{json.dumps(name)}: {json.dumps(fields)}" for name, fields in found["structs"].items())
    (folder / "schemas.json").write_text(f'{{"errors": {found["errors"]}, "structs": {{\n{rows}\n}}}}\n', "utf-8")


if __name__ == "__main__":
    write(Path(__file__).resolve().parent / sys.argv[1])
