"""Accepts text in which a map is written out as a message with `option map_entry = true`.

Tools that print a descriptor member by member write such text. protoc refuses the option in text, but not in a
descriptor. So a mark takes its place while the text is compiled.
"""

from __future__ import annotations

import re

from google.protobuf.descriptor_pb2 import DescriptorProto

from .compiler import ROOT, File, Imports, compile_schema

_MARK = DescriptorProto.ReservedRange(start=536_870_001, end=536_870_002)
_OPTION_OR_SKIPPED = re.compile(
    r"""(\boption\s++map_entry\s*+=\s*+true\s*+;)|//[^\n]*|/\*.*?(?:\*/|\Z)|(["'])(?:\\.|(?!\2)[^\\\n])*+\2?""",
    re.DOTALL,
)


def with_maps(schema: File, imports: Imports) -> tuple[File, Imports]:
    """Return the schema and its imports, with a descriptor in place of each such text."""
    files = {**imports, ROOT: schema}
    marked = {path: text for path, file in files.items() if (text := _marked(file))}
    if not marked:
        return schema, imports
    for file in compile_schema(marked.get(ROOT, schema), {path: marked.get(path, imports[path]) for path in imports}):
        if file.name in marked:
            files[file.name] = file
            messages = list(file.message_type)
            for message in messages:
                messages += message.nested_type
                if list(message.reserved_range) == [_MARK]:
                    message.ClearField("reserved_range")
                    message.options.map_entry = True
    return files.pop(ROOT), files


def _marked(file: File) -> str:
    """Return the text with marks, or nothing if it needs none."""
    if not isinstance(file, str) or "map_entry" not in file:
        return ""
    marked = _OPTION_OR_SKIPPED.sub(lambda found: f"reserved {_MARK.start};" if found[1] else found[0], file)
    return "" if marked == file else marked
