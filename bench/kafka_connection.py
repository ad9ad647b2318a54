"""A blocking connection to a Kafka broker that sends any request in any version, with our own codec."""

from __future__ import annotations

import socket
from types import TracebackType
from typing import Any, Self

from ..storage.disk.interface import Buffer
from ..transport.endpoints import host_and_port
from ..transport.kafka.api_keys import APIS, Api
from ..transport.kafka.codec import Header, read_response, write_request
from ..transport.kafka.wire import Schema

LIMIT = 20.0
"""Seconds that any answer may take."""

BY_NAME = {api.name: api for api in APIS.values()}


class Closed(Exception):
    """The broker has closed the connection."""


class KafkaConnection:
    """A connection. `place` is "HOST:PORT", or several with commas, of which the first one is used."""

    def __init__(self, place: str, timeout: float = LIMIT) -> None:
        self.socket = socket.create_connection(host_and_port(place.split(",", maxsplit=1)[0]), timeout=timeout)
        self.correlation = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.socket.close()

    # --- Messages

    def ask(self, request: Schema, version: int = -1) -> Any:  # noqa: ANN401  # one class per API
        """Send a request and return its response. Version -1 is the newest."""
        return self.hear(self.tell(request, version))

    def tell(self, request: Schema, version: int = -1) -> Header:
        """Send a request. Return its header for `hear`."""
        api: Api = BY_NAME[type(request).__name__.removesuffix("Request")]
        self.correlation += 1
        header = Header(api, api.newest if version < 0 else version, self.correlation, "test")
        self.send(b"".join(write_request(header, request)))
        return header

    def hear(self, header: Header) -> Any:  # noqa: ANN401  # one class per API
        """Return the response to the request with this header, which must be the next one."""
        return read_response(header, memoryview(self.frame()))

    # --- Bytes

    def send(self, data: Buffer) -> None:
        self.socket.sendall(data)

    def frame(self) -> bytes:
        """Return the next frame without its length. Raises Closed."""
        return self._exactly(int.from_bytes(self._exactly(4)))

    def _exactly(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            try:
                piece = self.socket.recv(min(size - len(data), 1 << 16))  # Python allocates all that is asked for
            except ConnectionError:
                piece = b""
            if not piece:
                raise Closed(f"after {len(data)} of {size} bytes")
            data += piece
        return bytes(data)
