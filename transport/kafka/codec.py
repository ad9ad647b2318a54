"""Encodes and decodes Kafka requests and responses: the header, and the body with the generated file of the API.

A generated file is imported when its API is first used. Importing all files would delay each start by a quarter of a
second, and take some megabytes of memory in each node. The API key and version of a request are checked before anything
else is read.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cache
from importlib import import_module
from typing import Any, NamedTuple

import msgspec

from ...storage.disk.interface import Buffer
from .api_keys import API_VERSIONS, APIS, Api
from .wire import CompactReader, CompactWriter, Malformed, Reader, Records, Schema, Writer

HEADER_LEAST = 10  # bytes: API key, version, correlation id, and the length of the client id


class Messages(NamedTuple):
    """The functions that encode and decode the messages of one Kafka API. They come from a generated file."""

    api: Api
    flexible_from: int  # the first flexible version (KIP-482)
    read_request: Callable[[Reader, int], Any]
    write_request: Callable[[Writer, Any, int], None]
    read_response: Callable[[Reader, int], Any]
    write_response: Callable[[Writer, Any, int], None]


@cache
def messages(api: Api) -> Messages:
    """Import the generated code for the messages of an API."""
    module = import_module(f".messages.{api.module}", __package__)
    flexible = module.FLEXIBLE_FROM
    return Messages(
        api,
        api.newest + 1 if flexible is None else flexible,
        module.read_request,
        module.write_request,
        module.read_response,
        module.write_response,
    )


class Header(msgspec.Struct, frozen=True):
    """The header of a request. The response must repeat the correlation id."""

    api: Api
    version: int
    correlation: int
    client: str | None


class UnknownApi(Malformed):
    """The API, or this version of it, is not supported. There is no response that the client could read."""

    def __init__(self, key: int, version: int, correlation: int) -> None:
        known = APIS.get(key)
        what = f"API key {key}" if known is None else f"{known.name} version {version}"
        super().__init__(f"{what} is not served")
        self.key, self.version, self.correlation = key, version, correlation


def read_header(frame: memoryview) -> tuple[Header, Reader]:
    """Read the header of a request. Return it with a reader for the body. Raises Malformed or UnknownApi."""
    start = Reader(frame)
    key, version, correlation = start.int16(), start.int16(), start.int32()
    api = APIS.get(key)
    if api is None or not api.least <= version <= api.newest:
        raise UnknownApi(key, version, correlation)
    client = start.nullable_string()  # this field has the old encoding in all versions
    if version < messages(api).flexible_from:
        return Header(api, version, correlation, client), start
    reader = CompactReader(frame, start.position)
    reader.tags()
    return Header(api, version, correlation, client), reader


def read_request(header: Header, reader: Reader) -> Any:  # noqa: ANN401  # one class per API
    """Read the body of a request. Like Kafka, ignore any bytes after it."""
    return messages(header.api).read_request(reader, header.version)


def write_response(header: Header, response: Schema) -> list[Records]:
    """Encode a response as a complete frame, including its length. The parts must be sent one after the other.

    Record batches in the response may still be in the log. They are read when they are sent.
    """
    return _with_length(_written(header, response, sliced=False).parts())


async def write_response_in_slices(
    header: Header, response: Schema, next_turn: Callable[[], Awaitable[None]]
) -> list[Records]:
    """Like `write_response`, but await `next_turn` before each slice of a long array."""
    return _with_length(await _written(header, response, sliced=True).finish(next_turn))


def _written(header: Header, response: Schema, *, sliced: bool) -> Writer:
    spoken = messages(header.api)
    flexible = header.version >= spoken.flexible_from
    writer = (CompactWriter if flexible else Writer)(sliced=sliced)
    writer.int32(0)  # the length
    writer.int32(header.correlation)
    if flexible and header.api.key != API_VERSIONS:  # a client that asks for versions may not know tagged fields
        writer.tags()
    spoken.write_response(writer, response, header.version)
    return writer


def _with_length(parts: list[Records]) -> list[Records]:
    size = sum(map(len, parts)) - 4
    assert isinstance(parts[0], bytearray), "a writer begins with its own bytes"
    parts[0][:4] = size.to_bytes(4)
    return parts


def write_request(header: Header, request: Schema) -> list[Buffer]:
    """Encode a request as a complete frame. Only tests and tools need this."""
    spoken = messages(header.api)
    start = Writer()
    start.int16(header.api.key)
    start.int16(header.version)
    start.int32(header.correlation)
    start.nullable_string(header.client)
    flexible = header.version >= spoken.flexible_from
    writer = CompactWriter() if flexible else Writer()
    if flexible:
        writer.tags()
    spoken.write_request(writer, request, header.version)
    parts = [*start.buffers(), *writer.buffers()]
    return [sum(map(len, parts)).to_bytes(4), *parts]


def read_response(header: Header, frame: memoryview) -> Any:  # noqa: ANN401  # one class per API
    """Decode the response to a request with this header. `frame` does not contain the length. Raises Malformed."""
    spoken = messages(header.api)
    start = Reader(frame)
    correlation = start.int32()
    if correlation != header.correlation:
        raise Malformed(f"correlation id {header.correlation} expected, found {correlation}")
    if header.version < spoken.flexible_from:
        return spoken.read_response(start, header.version)
    reader = CompactReader(frame, start.position)
    if header.api.key != API_VERSIONS:
        reader.tags()
    return spoken.read_response(reader, header.version)
