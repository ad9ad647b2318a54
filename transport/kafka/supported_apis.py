"""The Kafka APIs that this cluster serves, with their handlers and the versions in ApiVersions responses.

CONTRIBUTING.md has the steps to serve another API.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import NamedTuple

from ...actors.levels import HIGHEST_LEVEL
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
    "AlterClientQuotas": "quotas",
    "DescribeAcls": "acls",
    "CreateAcls": "acls",
    "DeleteAcls": "acls",
    "DescribeUserScramCredentials": "users",
    "AlterUserScramCredentials": "users",
    "SaslHandshake": "sasl",
    "SaslAuthenticate": "sasl",
    "UpdateFeatures": "features",
}

SERVED_VERSIONS = {api.key: range(api.least, api.newest + 1) for api in APIS.values() if api.name in SERVED}

SINCE_LEVEL: dict[str, int] = {}
"""The APIs that need a cluster level above 1. Below it, they are neither advertised nor served."""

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


def shown(level: int = HIGHEST_LEVEL) -> list[AdvertisedApi]:
    """Return the APIs that are advertised at this cluster level, in the order of their keys."""
    return [
        AdvertisedApi(api.key, api.name, SHOWN_FROM.get(api.name, api.least), api.newest)
        for api in APIS.values()
        if api.name in SERVED and not waits_for_level(api.key, level)
    ]


def handler_of(header: Header, *, guarded: bool = False) -> Handler:
    """Return the handler of a request for an API that is served. If `guarded`, ACLs apply to the request."""
    return _handler(header.api.key, guarded)


def waits_for_level(key: int, level: int) -> bool:
    """Whether this API needs a higher cluster level."""
    return SINCE_LEVEL.get(APIS[key].name, 1) > level


@cache
def _handler(key: int, guarded: bool) -> Handler:
    api = APIS[key]
    module = import_module(f".apis.{SERVED[api.name]}", __package__)
    run = handler(getattr(module, api.module))
    return handler(import_module(".access.guard", __package__).guard(api.name, run)) if guarded else run
