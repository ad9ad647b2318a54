"""Validates schemas and turns them into descriptors, with protoc in a process of its own.

protoc recurses in native code and reports errors only on standard error, so it must not run in the node. It gets no
folder to search: each file that it may open is named on its command line. So no import can reach the disk.
"""

from __future__ import annotations

import marshal
import re
import resource
import signal
import sys
from collections.abc import Mapping
from pathlib import Path
from subprocess import PIPE, Popen
from tempfile import TemporaryFile
from typing import IO

from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet
from google.protobuf.message import DecodeError, Message

from ..schema import InvalidSchema
from .well_known import CONFLUENT_TEXTS, package_folders, well_known_texts

MAX_COMPILER_MEMORY = 512 << 20  # protoc repeats a long name in each member, so its memory can grow with the square
MAX_COMPILER_MS = 3000  # of processor time, so that a busy machine refuses no more schemas than an idle one
MAX_COMPILED_BYTES = 8 << 20  # the node keeps the descriptors of a schema and of all its imports in memory

ROOT = "default"
"""The file name of the schema itself. A name is no part of a schema, and clients replace it."""

File = str | FileDescriptorProto
"""A schema as .proto text or as a descriptor."""

Imports = Mapping[str, File]

_IMPORT_PATH = re.compile(r"(?!.*(^|/)\.{0,2}(/|$))[^\x00-\x1f\ud800-\udfff:=\\]{1,1024}")
_NO_ERROR = re.compile(r"WARNING: |[IW]\d{4} |.*: warning: ")
_PLACE = re.compile(r"(?:/dev/fd/(\d+)|[^:]*):(\d+):(\d+): ")
_FIRST_DESCRIPTOR = 16  # above those that Python opens in the compiler's process


class OverLimit(InvalidSchema):
    """The schema may be right, but it needs too much time or memory."""


def compile_schema(schema: File, references: Imports) -> list[FileDescriptorProto]:
    """Return the descriptors of the schema's imports, each after its own imports, and last that of the schema."""
    for name in references:
        if name == ROOT or not _IMPORT_PATH.fullmatch(name):
            raise InvalidSchema(f"the name of a reference must be a relative path such as a/b.proto: {name[:200]!r}")
    files: dict[str, File] = {**CONFLUENT_TEXTS, **references, ROOT: schema}
    descriptors = FileDescriptorSet()
    contents: dict[int, bytes] = {}
    names: dict[int, str] = {}
    for number, (name, file) in enumerate(files.items(), _FIRST_DESCRIPTOR + 1):
        if isinstance(file, str):
            contents[number], names[number] = file.encode(), name
        else:
            descriptors.file.append(file)
            descriptors.file[-1].name = name
    contents[_FIRST_DESCRIPTOR] = descriptors.SerializeToString()
    if sum(map(len, contents.values())) > MAX_COMPILED_BYTES:
        raise too_large()
    arguments = [
        "protoc",
        *(f"--proto_path={name}=/dev/fd/{number}" for number, name in names.items()),
        *(f"--proto_path={name}={path}" for name, path in well_known_texts().items() if name not in files),
        f"--descriptor_set_in=/dev/fd/{_FIRST_DESCRIPTOR}",
        "--descriptor_set_out=/dev/fd/1",
        "--include_imports",
        "--retain_options",
        ROOT,
    ]
    try:
        compiled = list(FileDescriptorSet.FromString(_run(arguments, contents, names)).file)
    except DecodeError:
        raise InvalidSchema("the schema is nested too deeply") from None
    if sum(_size_of_names(file, len(file.package)) for file in compiled) > MAX_COMPILED_BYTES:
        raise too_large()
    return compiled


def _size_of_names(descriptor: Message, scope: int) -> int:
    """Add up the lengths of the members' full names, which the node will hold. `scope` is that of the descriptor."""
    size = 0
    for field, members in descriptor.ListFields():
        if field.is_repeated and field.message_type and "name" in field.message_type.fields_by_name:
            for member in members:
                length = scope + 1 + len(member.name)
                size += length + (0 if isinstance(member, FieldDescriptorProto) else _size_of_names(member, length))
    return size


def _run(arguments: list[str], contents: dict[int, bytes], names: dict[int, str]) -> bytes:
    """Return the output of protoc. `contents` and `names` are those of its files, by their file descriptors."""
    limits = {
        resource.RLIMIT_DATA: MAX_COMPILER_MEMORY,
        resource.RLIMIT_CPU: MAX_COMPILER_MS // 1000,
        resource.RLIMIT_FSIZE: MAX_COMPILED_BYTES,
        resource.RLIMIT_CORE: 0,
        resource.RLIMIT_NOFILE: len(contents) + 1024,
    }
    command = [sys.executable, "-I", "-S", str(Path(__file__).with_name("run_protoc.py"))]
    with TemporaryFile() as job, TemporaryFile() as output:
        marshal.dump((str(package_folders("grpc_tools")[0].parent), limits, contents, arguments), job)
        job.seek(0)
        # protoc looks for its input in the current folder first. A signal from the terminal is not meant for it.
        with Popen(command, stdin=job, stdout=output, stderr=PIPE, cwd="/dev", start_new_session=True) as process:
            assert process.stderr
            errors = _first_errors(process.stderr)
            if errors and _PLACE.match(errors[-1]):
                process.kill()  # it would go on for each further mistake
                raise InvalidSchema(_sentence(errors[-1], names))
        output.seek(0)
        compiled = output.read()
    if process.returncode == 0:
        return compiled
    if len(compiled) == MAX_COMPILED_BYTES:
        raise too_large()
    if process.returncode in (-signal.SIGXCPU, -signal.SIGKILL):
        raise OverLimit(f"the schema takes more than {MAX_COMPILER_MS:,} ms to compile")
    if any(re.match("MemoryError|cannot allocate memory|.*std::bad_alloc", line) for line in errors):
        raise OverLimit(f"the schema takes more than {MAX_COMPILER_MEMORY:,} bytes of memory to compile")
    if not errors or process.returncode < 0:
        raise InvalidSchema("protoc cannot read the schema: it is malformed or nested too deeply")
    raise InvalidSchema(_sentence(next((line for line in errors if line.startswith(f"{ROOT}: ")), errors[0]), names))


def _first_errors(stream: IO[bytes]) -> list[str]:
    """Read up to the first error that names a line. A descriptor has no lines, and neither has a crash."""
    errors: list[str] = []
    for whole in stream:
        line = whole[:2000].decode(errors="replace").rstrip()
        if not _NO_ERROR.match(line) and len(errors) < 1000:
            errors.append(line)
            if _PLACE.match(line):
                break
    return errors


def _sentence(error: str, names: dict[int, str]) -> str:
    if place := _PLACE.match(error):
        name = names.get(int(place[1] or 0), "a well-known file")
        error = f"line {place[2]}, column {place[3]}{'' if name == ROOT else f' of {name}'}: {error[place.end() :]}"
    error = re.sub(rf"^({ROOT}: |E\d{{4}} [^]]*] )", "", error)[:500].rstrip(".")
    return error.replace("was not found or had errors", "is neither a reference nor a well-known file")


def too_large() -> OverLimit:
    return OverLimit(f"the schema and its imports have more than {MAX_COMPILED_BYTES:,} bytes")
