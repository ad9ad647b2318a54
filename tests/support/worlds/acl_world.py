"""One simulated broker with an authorizer, and Kafka clients that have a principal without a login."""

from __future__ import annotations

from functools import cache
from typing import Any, get_args, get_origin, get_type_hints

from msgspec.structs import astuple

from barnabas.actors.access_refusals import AccessRefusals
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS, Identity
from barnabas.bench.kafka_connection import BY_NAME
from barnabas.transport.kafka.entries.layouts import schema_of
from barnabas.transport.kafka.messages.create_acls import AclCreation, CreateAclsRequest
from barnabas.transport.kafka.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from barnabas.transport.kafka.metadata_view import uuid_of
from barnabas.transport.kafka.wire import Schema
from support.kafka_client import batch
from support.worlds.kafka_world import ONE_NODE, KafkaCluster, SimulatedKafkaClient

WITH_AUTHORIZER = {AUTHORIZER: STANDARD_AUTHORIZER, SUPER_USERS: "User:root"}

VALUES = {
    "acks": -1, "count": 2, "member_id": "", "num_partitions": 1, "replication_factor": 1, "resource_type": 2,
    "partition_max_bytes": 1 << 20, "timeout_ms": 10_000, "rebalance_timeout_ms": 600_000, "replica_id": -1,
    "records": batch(b"v", timestamp=1_700_000_000_000), "offset": 1, "timestamp": -1, "replicas": [1],
    "protocol_type": "consumer", "transactional_id": None, "configuration_keys": None, "forgotten_topics_data": [],
    "committed_offset": 1, "operation": 3, "permission_type": 3, "principal": "User:eve", "host": "*", "mechanism": 1,
    "iterations": 4096, "salt": b"salt", "salted_password": bytes(32), "entity_type": "user", "entity_name": "eve",
    "resource_type_filter": 1, "resource_name_filter": None, "principal_filter": None, "host_filter": None,
    "session_timeout_ms": 600_000, "include_authorized_operations": True, "include_topic_authorized_operations": True,
}  # fmt: skip
OF_API = {
    "CreateTopics": {"assignments": [], "configs": []},
    "CreatePartitions": {"assignments": None},
    **{api: {"name": "retention.ms", "value": "86400000"} for api in ("AlterConfigs", "IncrementalAlterConfigs")},
    "ConsumerGroupHeartbeat": {"member_id": "m", "topic_partitions": []},
    "AlterClientQuotas": {"key": "producer_byte_rate", "value": 1000.0},
    "DescribeClientQuotas": {"components": []},
    "AlterUserScramCredentials": {"deletions": []},
    "DeleteAcls": {"principal_filter": "User:eve"},
    "ListGroups": {"states_filter": [], "types_filter": []},
    "ListConfigResources": {"resource_types": []},
    **{api: {"transactional_id": "payments"} for api in ("AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn")},
    "AddPartitionsToTxn": {"v3_and_below_transactional_id": "payments"},
    "DescribeTransactions": {"transactional_ids": ["payments"]},
    "ListTransactions": {"state_filters": [], "producer_id_filters": []},
    "SaslHandshake": {"mechanism": "PLAIN"},
}
_GROUP_FIELDS = {"group_id", "key", "coordinator_keys", "groups", "group_ids", "groups_names"}
_hints = cache(get_type_hints)


class AclCluster(KafkaCluster):
    """`root` is a client of a super user, and `refusals` has the causes of the refusals."""

    def __init__(self, level: int = 2) -> None:
        super().__init__(shape=ONE_NODE, level=level)
        self.machines.static_configs |= WITH_AUTHORIZER
        self.machines.start()
        self.refusals: list[str] = []
        self.serve()

    def serve(self) -> None:
        """Wait for the broker after its start."""
        self.until(lambda: self.listener("b1").serving, 30_000)
        state = self.listener("b1").core.state
        self.view = state.view
        clock = iter(range(0, 1 << 60, 60)).__next__  # no refusal is omitted
        state.access_refusals = AccessRefusals(lambda event: self.refusals.append(event.cause), clock)
        self.root = self.connect_as("root")

    def connect_as(self, user: str) -> SimulatedKafkaClient:
        streams = self.listener("b1").streams
        before, client = set(streams), self.connect("b1")
        self.until(lambda: bool(streams.keys() - before))
        [route] = streams.keys() - before
        streams[route].connection.session.identity = Identity(f"User:{user}", "10.0.0.7")
        return client

    def grant(self, acls: list[Any]) -> None:
        answer = self.root.ask(CreateAclsRequest([AclCreation(*astuple(acl)) for acl in acls]))
        assert not any(result.error_code for result in answer.results), answer

    def revoke(self, acls: list[Any]) -> None:
        answer = self.root.ask(DeleteAclsRequest([DeleteAclsFilter(*astuple(acl)) for acl in acls]))
        assert [len(result.matching_acls) for result in answer.filter_results] == [1] * len(acls), answer

    def request(self, api: str, topic: str, group: str = "", *, by_id: bool = False, **values: object) -> Any:
        """Return a valid request about this topic and group, made from its class: each list has one element."""
        known = self.view.topic(topic)
        names = dict.fromkeys(("name", "topic", "resource_name"), topic)
        if known is not None and (by_id or api == "Fetch"):
            names |= {"topic_id": uuid_of(known.id), "name": None}
        given = names | VALUES | OF_API.get(api, {}) | values

        def build(kind: type[Schema]) -> Schema:
            fields = {}
            for name in kind.__struct_fields__:
                hint = _hints(kind)[name]
                listed = next((one for one in (hint, *get_args(hint)) if get_origin(one) is list), None)
                element = listed and get_args(listed)[0]
                word = group if name in _GROUP_FIELDS else topic
                if name in given:
                    fields[name] = given[name]
                elif element is not None:
                    fields[name] = [word if element is str else 0 if element is int else build(element)]
                elif name in _GROUP_FIELDS:
                    fields[name] = group
            return kind(**fields)

        return build(schema_of(BY_NAME[api], "Request"))
