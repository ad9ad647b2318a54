"""Finds the files that a schema may import without a reference, in the installed packages."""

from __future__ import annotations

import ast
from functools import cache
from importlib.util import find_spec
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorProto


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


@cache
def well_known_descriptors() -> dict[str, FileDescriptorProto]:
    """Return the files confluent/*, if confluent-kafka is installed.

    It has them only as generated modules. An import would load its whole client, so this reads their one constant.
    """
    files = [
        FileDescriptorProto.FromString(ast.literal_eval(node.args[0]))
        for folder in package_folders("confluent_kafka")
        for path in folder.glob("schema_registry/confluent/**/*_pb2.py")
        for node in ast.walk(ast.parse(path.read_bytes()))
        if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "AddSerializedFile"
    ]
    return {file.name: file for file in files}
