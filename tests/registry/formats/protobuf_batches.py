"""Compiles many Protobuf schemas in one run of protoc, because a process for each is slow."""

from __future__ import annotations

from collections.abc import Sequence

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from barnabas.registry.formats.protobuf.compiler import compile_schema


def compile_all(texts: Sequence[str], references: dict[str, str] | None = None) -> list[list[FileDescriptorProto]]:
    """Return for each text what `compile_schema` would. The texts need different packages."""
    named = {f"{number}.proto": text for number, text in enumerate(texts)}
    imports = "".join(f'import "{name}";' for name in named)
    files = {file.name: file for file in compile_schema(imports, named | (references or {}))}

    def with_imports(file: FileDescriptorProto) -> list[FileDescriptorProto]:
        needed = [each for name in (*file.dependency, *file.option_dependency) for each in with_imports(files[name])]
        return [*{each.name: each for each in needed}.values(), file]

    return [with_imports(files[name]) for name in named]
