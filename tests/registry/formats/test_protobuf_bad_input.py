"""Bad Protobuf schemas get a sentence, and cost the node neither its life, nor much memory, nor a file."""

from __future__ import annotations

import base64
import os
import sys
import tempfile
from functools import partial

import psutil
import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from barnabas.registry import formats
from barnabas.registry.formats.protobuf import compiler
from barnabas.registry.formats.schema import InvalidSchema, Source
from barnabas.storage.records.plain import varint
from support.limits import at_limit

parse = partial(formats.parse, "PROTOBUF")
PROTO3 = 'syntax = "proto3";'
OPTION = f"""{PROTO3} import "google/protobuf/descriptor.proto";
    message R {{ R r = 1; }} extend google.protobuf.FileOptions {{ R o = 5000; }}"""


def descriptor(text: str, unknown_option: bytes = b"") -> str:
    file = text_format.Parse(text, FileDescriptorProto())
    if unknown_option:
        file.options.MergeFromString(unknown_option)
    return base64.b64encode(file.SerializeToString()).decode()


def nested_descriptor(depth: int) -> str:
    message = b""
    for tag in [b"\x1a"] * depth + [b"\x22"]:  # nested_type, and around them all message_type
        message += b"\x0a\x01A" * (len(message) % 2)  # an even length is the zigzag varint of its half
        message = tag + varint(len(message) // 2) + message
    return base64.b64encode(message).decode()


@pytest.fixture(autouse=True)
def nothing_is_left(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    yield
    assert list(tmp_path.iterdir()) == []
    assert [child for child in psutil.Process().children() if "run_protoc.py" in " ".join(command_of(child))] == []


def command_of(process: psutil.Process) -> list[str]:
    try:
        return process.cmdline()
    except psutil.Error:  # a process of another test has ended
        return []


NEITHER = "neither .proto text nor a FileDescriptorProto"
NO_IMPORT = "is neither a reference nor a well-known file"
QUICK = {
    "empty": (" \n", "is empty"),
    "broken text": (f"{PROTO3}\nmessage A {{ int32 a = ; }}", "line 2, column 23: Expected field number"),
    "half a surrogate": (f"{PROTO3} // \ud800", "not valid Unicode"),
    "broken base64": ("abc", NEITHER),
    "base64 of zeros": ("AAAA", NEITHER),
    "base64 of another message": ("+AEB", "has no field of a FileDescriptorProto"),
    "cut descriptor": (descriptor('message_type { name: "Abcdefgh" }')[:8], NEITHER),
    "deep descriptor": (nested_descriptor(10_000), NEITHER),
    "deep messages": (PROTO3 + "message A {" * 10_000 + "}" * 10_000, "recursion limit"),
    "deep option": (OPTION + "option (o) = {" + "r {" * 10_000 + "}" * 10_001 + ";", "nested too deeply"),
    "text in a name": (descriptor('message_type { name: "A {} message B" }'), "^Invalid symbol name"),
}
MORE = {
    "a number twice": (f"{PROTO3} message A {{ int32 a = 1; int32 b = 1; }}", "number 1 has already been used"),
    "unknown type": (f"{PROTO3} message A {{ B b = 1; }}", '"B" is not defined'),
    "unknown edition": ('edition = "1999";', "Unknown edition"),
    "JSON": ('{"type": "record"}', "line 1, column 1"),
    "a million mistakes": ("\x01;" * 500_000, "line 1, column 1"),
    "deep groups": ("message A {" + "optional group G = 1 {" * 10_000 + "}" * 10_001, "recursion limit|memory"),
    "deep name of an option": (OPTION + "option (o)" + ".r" * 10_000 + " = {};", "nested too deeply"),
    "imports itself": (f'{PROTO3} import "default";', "recursively imports itself"),
    "descriptor imports itself": (descriptor('name: "a.proto" dependency: "a.proto"'), NO_IMPORT),
    "unknown syntax": (descriptor('syntax: "proto9"'), "syntax"),
    "no such oneof": (
        descriptor('message_type { name: "A" field { name: "a" number: 1 type: TYPE_BOOL oneof_index: 7 } }'),
        "out of range",
    ),
    "no such import": (descriptor("public_dependency: 3"), "Invalid public dependency"),
    "enum without values": (descriptor('enum_type { name: "E" }'), "at least one value"),
    "group of a foreign message": (
        descriptor('message_type { name: "A" field { name: "g" number: 1 type: TYPE_GROUP type_name: ".A" } }'),
        "needs a message of that name",
    ),
    "unknown option": (descriptor('package: "a"', b"\xc0\xb8\x02\x01"), "an option that no import defines"),
    "too much for the library": (
        "message A {" + "".join(f"required bool a{n} = {n};" for n in range(1, 100)) + "}",
        "Too many required fields",
    ),
}


@pytest.mark.parametrize("case", [*QUICK, *(pytest.param(case, marks=pytest.mark.long) for case in MORE)])
def test_a_bad_schema_is_refused_with_its_reason(case):
    text, reason = (QUICK | MORE)[case]
    with at_limit(memory_mib=64), pytest.raises(InvalidSchema, match=reason):
        parse(text)


@pytest.mark.parametrize(
    "way",
    [
        "absolute",
        *(pytest.param(way, marks=pytest.mark.long) for way in ("name", "relative", "through a well-known folder")),
    ],
)
def test_an_import_of_a_valid_file_on_the_disk_is_not_followed(way, tmp_path_factory, monkeypatch):
    file = tmp_path_factory.mktemp("imports") / "x.proto"
    file.write_text(f"{PROTO3} message X {{}}")
    monkeypatch.chdir(file.parent)
    path = {
        "absolute": str(file),
        "name": file.name,
        "relative": os.path.relpath(file, "/dev"),
        "through a well-known folder": "google/protobuf" + "/.." * 30 + str(file),
    }[way]
    for text in (f'{PROTO3} import "{path}"; message A {{ X x = 1; }}', descriptor(f'dependency: "{path}"')):
        with pytest.raises(InvalidSchema, match=NO_IMPORT):
            parse(text)


@pytest.mark.parametrize("name", ["", "/x", "../x", "a/../x", "a//x", "a/", "a=b", "a:b", "a\0", "\ud800", "default"])
def test_the_name_of_a_reference_is_a_plain_relative_path(name):
    with pytest.raises(InvalidSchema, match="must be a relative path"):
        parse(PROTO3, [Source(name, PROTO3)])


def test_a_circle_of_imports_is_refused_with_the_name_of_the_reference():
    references = [Source("a.proto", 'import "b.proto";'), Source("b.proto", 'import "a.proto";')]
    with pytest.raises(InvalidSchema, match=r"of a\.proto: .* a\.proto -> b\.proto -> a\.proto"):
        parse('import "a.proto";', references)


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces the cap")
@at_limit("compiler.MAX_COMPILER_MEMORY", memory_mib=64)
def test_a_long_name_with_many_members_ends_at_the_memory_of_the_compiler():
    fields = "".join(f"bool a{number} = {number};" for number in range(20_000, 50_000))
    with pytest.raises(InvalidSchema, match="bytes of memory"):
        parse(f"{PROTO3} message {'A' * 60_000} {{ {fields} }}")


@pytest.mark.long
@at_limit("compiler.MAX_COMPILER_MS", memory_mib=64)
def test_ranges_that_protoc_compares_in_pairs_end_at_its_processor_time(monkeypatch):
    monkeypatch.setattr(compiler, "MAX_COMPILER_MS", 1000)
    with pytest.raises(InvalidSchema, match="more than 1,000 ms"):
        parse(f"{PROTO3} message A {{ reserved {','.join(map(str, range(1, 140_000)))}; }}")


@pytest.mark.long
@at_limit("compiler.MAX_COMPILED_BYTES", memory_mib=128)
def test_the_size_of_a_schema_with_its_imports_is_limited_before_and_after_compiling():
    references = [Source(f"{number}.proto", PROTO3 + " " * 1_000_000) for number in range(9)]
    assert parse(PROTO3 + "\n", references[:8]).text == PROTO3 + "\n"
    with pytest.raises(InvalidSchema, match="more than 8,388,608 bytes"):
        parse(PROTO3, references)
    fields = "".join(f"B b{number} = {number};" for number in range(1, 400))
    with pytest.raises(InvalidSchema, match="more than 8,388,608 bytes"):
        parse(f"{PROTO3} message {'A' * 30_000} {{ message B {{}} {fields} }}")


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        f"message {'A' * 20_000} {{ {''.join(f'message B{number} {{}}' for number in range(5000))} }}",
        f"""import "google/protobuf/descriptor.proto"; message R {{ repeated int32 {"r" * 50_000} = 1; }}
        extend google.protobuf.FileOptions {{ optional R o = 5000; }}
        option (o) = {{ {"r" * 50_000}: [{"1," * 20_000} 1] }};""",
    ],
    ids=["full names", "text of an option"],
)
def test_a_small_descriptor_cannot_grow_in_the_node(text):
    with at_limit(memory_mib=64), pytest.raises(InvalidSchema, match="more than 8,388,608 bytes"):
        parse(text)
