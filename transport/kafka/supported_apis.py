"""The Kafka APIs that this cluster serves, with their handlers and the versions in ApiVersions responses.

To serve another API, write a coroutine `async def name(request, request) -> response` in a module of `apis/`, using the
generated classes in `messages/`. Each module has a family of APIs. Then add a line to the table below. From then on the
API is advertised with the versions in `api_keys`. Finally run `python tools/kafka_compatibility.py`, which updates the
page about compatibility, and add the API's cases to `tools/kafka_conformance`.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import NamedTuple

from .api_keys import APIS
from .codec import Header
from .request_context import Handler, handler

SERVED = {  # API -> module in `apis`; the coroutine is named like the generated module
    "Produce": "produce",
    "Fetch": "fetch",
    "ListOffsets": "offsets",
    "Metadata": "metadata",
    "ApiVersions": "versions",
    "CreateTopics": "topics",
    "DeleteTopics": "topics",
    "InitProducerId": "producer_ids",
    "OffsetForLeaderEpoch": "offsets",
    "DescribeCluster": "metadata",
    "DescribeTopicPartitions": "metadata",
    "CreatePartitions": "partitions",
    "ElectLeaders": "partitions",
    "AlterPartitionReassignments": "partitions",
    "ListPartitionReassignments": "partitions",
    "DescribeConfigs": "configs",
    "AlterConfigs": "configs",
    "IncrementalAlterConfigs": "configs",
    "DeleteRecords": "logs",
    "DescribeLogDirs": "logs",
    "FindCoordinator": "coordinators",
    "JoinGroup": "classic_groups",
    "SyncGroup": "classic_groups",
    "Heartbeat": "classic_groups",
    "LeaveGroup": "classic_groups",
    "OffsetCommit": "group_offsets",
    "OffsetFetch": "group_offsets",
    "OffsetDelete": "group_offsets",
    "DescribeGroups": "group_admin",
    "ListGroups": "group_admin",
    "DeleteGroups": "group_admin",
    "ConsumerGroupHeartbeat": "consumer_groups",
    "ConsumerGroupDescribe": "consumer_groups",
    "ListConfigResources": "config_resources",
    "DescribeProducers": "producer_states",
    "ListTransactions": "producer_states",
    "DescribeClientQuotas": "quotas",
    "DescribeAcls": "security",
    "CreateAcls": "security",
    "DeleteAcls": "security",
    "DescribeUserScramCredentials": "security",
    "SaslHandshake": "security",
    "SaslAuthenticate": "security",
}

SERVED_VERSIONS = {api.key: range(api.least, api.newest + 1) for api in APIS.values() if api.name in SERVED}

SHOWN_FROM = {"Produce": 0}
"""Lowest versions that are advertised although this cluster does not serve them. Old releases of librdkafka only
compress if they see Produce 0 (KAFKA-18659), but then send version 7.
"""


class AdvertisedApi(NamedTuple):
    """One API in an ApiVersions response."""

    key: int
    name: str
    least: int
    newest: int


def shown() -> list[AdvertisedApi]:
    """Return the advertised APIs, in the order of their keys."""
    return [
        AdvertisedApi(api.key, api.name, SHOWN_FROM.get(api.name, api.least), api.newest)
        for api in APIS.values()
        if api.name in SERVED
    ]


def handler_of(header: Header) -> Handler:
    """Return the handler of a request for an API that is served."""
    return _handler(header.api.key)


@cache
def _handler(key: int) -> Handler:
    api = APIS[key]
    module = import_module(f".apis.{SERVED[api.name]}", __package__)
    return handler(getattr(module, api.module))
