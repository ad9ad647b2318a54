"""Kafka's DescribeQuorum (API key 55), versions 0 to 2.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import NO_UUID, Reader, Schema, Writer

KEY = 55
FLEXIBLE_FROM: int | None = 0


class PartitionData(Schema):
    partition_index: int = 0


class TopicData(Schema):
    topic_name: str = ""
    partitions: list[PartitionData] = []


class DescribeQuorumRequest(Schema):
    topics: list[TopicData] = []


def _read_partition_data(r: Reader, version: int) -> PartitionData:
    value = PartitionData()
    value.partition_index = r.int32()
    r.tags()
    return value


def _write_partition_data(w: Writer, value: PartitionData, version: int) -> None:
    w.int32(value.partition_index)
    w.tags()


def _read_topic_data(r: Reader, version: int) -> TopicData:
    value = TopicData()
    value.topic_name = r.string()
    value.partitions = r.array(4, _read_partition_data, version)
    r.tags()
    return value


def _write_topic_data(w: Writer, value: TopicData, version: int) -> None:
    w.string(value.topic_name)
    w.array(value.partitions, _write_partition_data, version)
    w.tags()


def read_request(r: Reader, version: int) -> DescribeQuorumRequest:
    value = DescribeQuorumRequest()
    value.topics = r.array(2, _read_topic_data, version)
    r.tags()
    return value


def write_request(w: Writer, value: DescribeQuorumRequest, version: int) -> None:
    w.array(value.topics, _write_topic_data, version)
    w.tags()


class ReplicaState(Schema):
    replica_id: int = 0
    replica_directory_id: bytes = NO_UUID
    log_end_offset: int = 0
    last_fetch_timestamp: int = -1
    last_caught_up_timestamp: int = -1


class PartitionDataResponse(Schema):
    partition_index: int = 0
    error_code: int = 0
    error_message: str | None = ""
    leader_id: int = 0
    leader_epoch: int = 0
    high_watermark: int = 0
    current_voters: list[ReplicaState] = []
    observers: list[ReplicaState] = []


class TopicDataResponse(Schema):
    topic_name: str = ""
    partitions: list[PartitionDataResponse] = []


class Listener(Schema):
    name: str = ""
    host: str = ""
    port: int = 0


class Node(Schema):
    node_id: int = 0
    listeners: list[Listener] = []


class DescribeQuorumResponse(Schema):
    error_code: int = 0
    error_message: str | None = ""
    topics: list[TopicDataResponse] = []
    nodes: list[Node] = []


def _read_replica_state(r: Reader, version: int) -> ReplicaState:
    value = ReplicaState()
    value.replica_id = r.int32()
    if version >= 2:
        value.replica_directory_id = r.uuid()
    value.log_end_offset = r.int64()
    if version >= 1:
        value.last_fetch_timestamp = r.int64()
        value.last_caught_up_timestamp = r.int64()
    r.tags()
    return value


def _write_replica_state(w: Writer, value: ReplicaState, version: int) -> None:
    w.int32(value.replica_id)
    if version >= 2:
        w.uuid(value.replica_directory_id)
    w.int64(value.log_end_offset)
    if version >= 1:
        w.int64(value.last_fetch_timestamp)
        w.int64(value.last_caught_up_timestamp)
    w.tags()


def _read_partition_data_response(r: Reader, version: int) -> PartitionDataResponse:
    value = PartitionDataResponse()
    value.partition_index = r.int32()
    value.error_code = r.int16()
    if version >= 2:
        value.error_message = r.nullable_string()
    value.leader_id = r.int32()
    value.leader_epoch = r.int32()
    value.high_watermark = r.int64()
    value.current_voters = r.array(12, _read_replica_state, version)
    value.observers = r.array(12, _read_replica_state, version)
    r.tags()
    return value


def _write_partition_data_response(w: Writer, value: PartitionDataResponse, version: int) -> None:
    w.int32(value.partition_index)
    w.int16(value.error_code)
    if version >= 2:
        w.nullable_string(value.error_message)
    w.int32(value.leader_id)
    w.int32(value.leader_epoch)
    w.int64(value.high_watermark)
    w.array(value.current_voters, _write_replica_state, version)
    w.array(value.observers, _write_replica_state, version)
    w.tags()


def _read_topic_data_response(r: Reader, version: int) -> TopicDataResponse:
    value = TopicDataResponse()
    value.topic_name = r.string()
    value.partitions = r.array(24, _read_partition_data_response, version)
    r.tags()
    return value


def _write_topic_data_response(w: Writer, value: TopicDataResponse, version: int) -> None:
    w.string(value.topic_name)
    w.array(value.partitions, _write_partition_data_response, version)
    w.tags()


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


def _read_node(r: Reader, version: int) -> Node:
    value = Node()
    value.node_id = r.int32()
    value.listeners = r.array(4, _read_listener, version)
    r.tags()
    return value


def _write_node(w: Writer, value: Node, version: int) -> None:
    w.int32(value.node_id)
    w.array(value.listeners, _write_listener, version)
    w.tags()


def read_response(r: Reader, version: int) -> DescribeQuorumResponse:
    value = DescribeQuorumResponse()
    value.error_code = r.int16()
    if version >= 2:
        value.error_message = r.nullable_string()
    value.topics = r.array(2, _read_topic_data_response, version)
    if version >= 2:
        value.nodes = r.array(5, _read_node, version)
    r.tags()
    return value


def write_response(w: Writer, value: DescribeQuorumResponse, version: int) -> None:
    w.int16(value.error_code)
    if version >= 2:
        w.nullable_string(value.error_message)
    w.array(value.topics, _write_topic_data_response, version)
    if version >= 2:
        w.array(value.nodes, _write_node, version)
    w.tags()
