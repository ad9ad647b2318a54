"""Kafka's EndTxn (API key 26), versions 0 to 5.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import Reader, Schema, Writer

KEY = 26
FLEXIBLE_FROM: int | None = 3


class EndTxnRequest(Schema):
    transactional_id: str = ""
    producer_id: int = 0
    producer_epoch: int = 0
    committed: bool = False


def read_request(r: Reader, version: int) -> EndTxnRequest:
    value = EndTxnRequest()
    value.transactional_id = r.string()
    value.producer_id = r.int64()
    value.producer_epoch = r.int16()
    value.committed = r.boolean()
    r.tags()
    return value


def write_request(w: Writer, value: EndTxnRequest, version: int) -> None:
    w.string(value.transactional_id)
    w.int64(value.producer_id)
    w.int16(value.producer_epoch)
    w.boolean(value.committed)
    w.tags()


class EndTxnResponse(Schema):
    throttle_time_ms: int = 0
    error_code: int = 0
    producer_id: int = -1
    producer_epoch: int = -1


def read_response(r: Reader, version: int) -> EndTxnResponse:
    value = EndTxnResponse()
    value.throttle_time_ms = r.int32()
    value.error_code = r.int16()
    if version >= 5:
        value.producer_id = r.int64()
        value.producer_epoch = r.int16()
    r.tags()
    return value


def write_response(w: Writer, value: EndTxnResponse, version: int) -> None:
    w.int32(value.throttle_time_ms)
    w.int16(value.error_code)
    if version >= 5:
        w.int64(value.producer_id)
        w.int16(value.producer_epoch)
    w.tags()
