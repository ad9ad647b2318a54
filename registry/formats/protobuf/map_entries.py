"""Accepts text in which a map is written out as a message with `option map_entry = true`.

Tools that print a descriptor member by member write such text. protoc refuses the option in text, but not in a
descriptor. So a mark takes its place while the text is compiled.
"""

from __future__ import annotations

import re

from google.protobuf.descriptor_pb2 import DescriptorProto

from .compiler import File, Imports, compile_schema

_MARK = DescriptorProto.ReservedRange(start=536_870_001, end=536_870_002)
_OPTION_OR_SKIPPED = re.compile(
    r"""(\boption\s++map_entry\s*+=\s*+true\s*+;)|//[^\n]*|/\*.*?(?:\*/|\Z)|(["'])(?:\\.|(?!\2)[^\\\n])*+\2?""",
    re.DOTALL,
)


def with_maps(schema: File, imports: Imports) -> File:
    """Return a descriptor for such text, and any other schema as it is."""
    if not isinstance(schema, str) or "map_entry" not in schema:
        return schema
    marked = _OPTION_OR_SKIPPED.sub(lambda found: f"reserved {_MARK.start};" if found[1] else found[0], schema)
    if marked == schema:
        return schema
    file = compile_schema(marked, imports)[-1]
    messages = list(file.message_type)
    for message in messages:
        messages += message.nested_type
        if list(message.reserved_range) == [_MARK]:
            message.ClearField("reserved_range")
            message.options.map_entry = True
    return file
