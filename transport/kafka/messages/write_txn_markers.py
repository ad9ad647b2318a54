"""Kafka's WriteTxnMarkers (API key 27), version 1.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import Reader, Schema, Writer

KEY = 27
FLEXIBLE_FROM: int | None = 1


class WritableTxnMarkerTopic(Schema):
    name: str = ""
    partition_indexes: list[int] = []


class WritableTxnMarker(Schema):
    producer_id: int = 0
    producer_epoch: int = 0
    transaction_result: bool = False
    topics: list[WritableTxnMarkerTopic] = []
    coordinator_epoch: int = 0


class WriteTxnMarkersRequest(Schema):
    markers: list[WritableTxnMarker] = []


def _read_writable_txn_marker_topic(r: Reader, version: int) -> WritableTxnMarkerTopic:
    value = WritableTxnMarkerTopic()
    value.name = r.string()
    value.partition_indexes = r.values(4, Reader.int32)
    r.tags()
    return value


def _write_writable_txn_marker_topic(w: Writer, value: WritableTxnMarkerTopic, version: int) -> None:
    w.string(value.name)
    w.values(value.partition_indexes, Writer.int32)
    w.tags()


def _read_writable_txn_marker(r: Reader, version: int) -> WritableTxnMarker:
    value = WritableTxnMarker()
    value.producer_id = r.int64()
    value.producer_epoch = r.int16()
    value.transaction_result = r.boolean()
    value.topics = r.array(2, _read_writable_txn_marker_topic, version)
    value.coordinator_epoch = r.int32()
    r.tags()
    return value


def _write_writable_txn_marker(w: Writer, value: WritableTxnMarker, version: int) -> None:
    w.int64(value.producer_id)
    w.int16(value.producer_epoch)
    w.boolean(value.transaction_result)
    w.array(value.topics, _write_writable_txn_marker_topic, version)
    w.int32(value.coordinator_epoch)
    w.tags()


def read_request(r: Reader, version: int) -> WriteTxnMarkersRequest:
    value = WriteTxnMarkersRequest()
    value.markers = r.array(16, _read_writable_txn_marker, version)
    r.tags()
    return value


def write_request(w: Writer, value: WriteTxnMarkersRequest, version: int) -> None:
    w.array(value.markers, _write_writable_txn_marker, version)
    w.tags()


class WritableTxnMarkerPartitionResult(Schema):
    partition_index: int = 0
    error_code: int = 0


class WritableTxnMarkerTopicResult(Schema):
    name: str = ""
    partitions: list[WritableTxnMarkerPartitionResult] = []


class WritableTxnMarkerResult(Schema):
    producer_id: int = 0
    topics: list[WritableTxnMarkerTopicResult] = []


class WriteTxnMarkersResponse(Schema):
    markers: list[WritableTxnMarkerResult] = []


def _read_writable_txn_marker_partition_result(r: Reader, version: int) -> WritableTxnMarkerPartitionResult:
    value = WritableTxnMarkerPartitionResult()
    value.partition_index = r.int32()
    value.error_code = r.int16()
    r.tags()
    return value


def _write_writable_txn_marker_partition_result(
    w: Writer, value: WritableTxnMarkerPartitionResult, version: int
) -> None:
    w.int32(value.partition_index)
    w.int16(value.error_code)
    w.tags()


def _read_writable_txn_marker_topic_result(r: Reader, version: int) -> WritableTxnMarkerTopicResult:
    value = WritableTxnMarkerTopicResult()
    value.name = r.string()
    value.partitions = r.array(6, _read_writable_txn_marker_partition_result, version)
    r.tags()
    return value


def _write_writable_txn_marker_topic_result(w: Writer, value: WritableTxnMarkerTopicResult, version: int) -> None:
    w.string(value.name)
    w.array(value.partitions, _write_writable_txn_marker_partition_result, version)
    w.tags()


def _read_writable_txn_marker_result(r: Reader, version: int) -> WritableTxnMarkerResult:
    value = WritableTxnMarkerResult()
    value.producer_id = r.int64()
    value.topics = r.array(2, _read_writable_txn_marker_topic_result, version)
    r.tags()
    return value


def _write_writable_txn_marker_result(w: Writer, value: WritableTxnMarkerResult, version: int) -> None:
    w.int64(value.producer_id)
    w.array(value.topics, _write_writable_txn_marker_topic_result, version)
    w.tags()


def read_response(r: Reader, version: int) -> WriteTxnMarkersResponse:
    value = WriteTxnMarkersResponse()
    value.markers = r.array(9, _read_writable_txn_marker_result, version)
    r.tags()
    return value


def write_response(w: Writer, value: WriteTxnMarkersResponse, version: int) -> None:
    w.array(value.markers, _write_writable_txn_marker_result, version)
    w.tags()
