"""Kafka's RemoveRaftVoter (API key 81), version 0.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import NO_UUID, Reader, Schema, Writer

KEY = 81
FLEXIBLE_FROM: int | None = 0


class RemoveRaftVoterRequest(Schema):
    cluster_id: str | None = ""
    voter_id: int = 0
    voter_directory_id: bytes = NO_UUID


def read_request(r: Reader, version: int) -> RemoveRaftVoterRequest:
    value = RemoveRaftVoterRequest()
    value.cluster_id = r.nullable_string()
    value.voter_id = r.int32()
    value.voter_directory_id = r.uuid()
    r.tags()
    return value


def write_request(w: Writer, value: RemoveRaftVoterRequest, version: int) -> None:
    w.nullable_string(value.cluster_id)
    w.int32(value.voter_id)
    w.uuid(value.voter_directory_id)
    w.tags()


class RemoveRaftVoterResponse(Schema):
    throttle_time_ms: int = 0
    error_code: int = 0
    error_message: str | None = ""


def read_response(r: Reader, version: int) -> RemoveRaftVoterResponse:
    value = RemoveRaftVoterResponse()
    value.throttle_time_ms = r.int32()
    value.error_code = r.int16()
    value.error_message = r.nullable_string()
    r.tags()
    return value


def write_response(w: Writer, value: RemoveRaftVoterResponse, version: int) -> None:
    w.int32(value.throttle_time_ms)
    w.int16(value.error_code)
    w.nullable_string(value.error_message)
    w.tags()
