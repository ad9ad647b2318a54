"""Kafka's AddRaftVoter (API key 80), versions 0 to 1.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import NO_UUID, Reader, Schema, Writer

KEY = 80
FLEXIBLE_FROM: int | None = 0


class Listener(Schema):
    name: str = ""
    host: str = ""
    port: int = 0


class AddRaftVoterRequest(Schema):
    cluster_id: str | None = ""
    timeout_ms: int = 0
    voter_id: int = 0
    voter_directory_id: bytes = NO_UUID
    listeners: list[Listener] = []
    ack_when_committed: bool = True


def _read_listener(r: Reader, version: int) -> Listener:
    value = Listener()
    value.name = r.string()
    value.host = r.string()
    value.port = r.uint16()
    r.tags()
    return value


def _write_listener(w: Writer, value: Listener, version: int) -> None:
    w.string(value.name)
    w.string(value.host)
    w.uint16(value.port)
    w.tags()


def read_request(r: Reader, version: int) -> AddRaftVoterRequest:
    value = AddRaftVoterRequest()
    value.cluster_id = r.nullable_string()
    value.timeout_ms = r.int32()
    value.voter_id = r.int32()
    value.voter_directory_id = r.uuid()
    value.listeners = r.array(4, _read_listener, version)
    if version >= 1:
        value.ack_when_committed = r.boolean()
    r.tags()
    return value


def write_request(w: Writer, value: AddRaftVoterRequest, version: int) -> None:
    w.nullable_string(value.cluster_id)
    w.int32(value.timeout_ms)
    w.int32(value.voter_id)
    w.uuid(value.voter_directory_id)
    w.array(value.listeners, _write_listener, version)
    if version >= 1:
        w.boolean(value.ack_when_committed)
    w.tags()


class AddRaftVoterResponse(Schema):
    throttle_time_ms: int = 0
    error_code: int = 0
    error_message: str | None = ""


def read_response(r: Reader, version: int) -> AddRaftVoterResponse:
    value = AddRaftVoterResponse()
    value.throttle_time_ms = r.int32()
    value.error_code = r.int16()
    value.error_message = r.nullable_string()
    r.tags()
    return value


def write_response(w: Writer, value: AddRaftVoterResponse, version: int) -> None:
    w.int32(value.throttle_time_ms)
    w.int16(value.error_code)
    w.nullable_string(value.error_message)
    w.tags()
