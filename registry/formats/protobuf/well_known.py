"""The files that a schema may import without a reference: Google's from the installed packages, and Confluent's."""

from __future__ import annotations

from functools import cache
from importlib.util import find_spec
from pathlib import Path

_DEFINITIONS = {
    "meta": """import "google/protobuf/descriptor.proto";
        message Meta {
          string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4;
        }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }"""
    + "".join(
        f"extend google.protobuf.{owner.title().replace('_', '')}Options {{ Meta {owner}_meta = 1088; }}"
        for owner in ("file", "message", "field", "enum", "enum_value")
    ),
    "type/decimal": "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    "type/variant": "message Variant { bytes metadata = 1; bytes value = 2; }",
    "types/decimal": 'import public "confluent/type/decimal.proto";',  # its path in confluent-kafka for Python
}
CONFLUENT_TEXTS = {
    f"confluent/{path}.proto": f'syntax = "proto3"; package confluent{".type" * ("/" in path)}; {definitions}'
    for path, definitions in _DEFINITIONS.items()
}
"""The names and numbers that Confluent's serializers use, by the path of their import."""


def package_folders(package: str) -> list[Path]:
    """Return the folders of a package without importing it: none if it is not installed."""
    spec = find_spec(package)
    return [Path(folder) for folder in (spec and spec.submodule_search_locations) or ()]


@cache
def well_known_texts() -> dict[str, Path]:
    """Return the files google/protobuf/* and google/type/* by the path of their import."""
    places = [(folder / "_proto", "google/protobuf/**/*.proto") for folder in package_folders("grpc_tools")]
    places += [(folder.parents[1], "google/type/*.proto") for folder in package_folders("google.type")]
    return {path.relative_to(root).as_posix(): path for root, pattern in places for path in root.glob(pattern)}
