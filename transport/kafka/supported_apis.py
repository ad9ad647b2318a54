"""The Kafka APIs that this cluster serves, with their handlers and the versions in ApiVersions responses.

CONTRIBUTING.md has the steps to serve another API.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import NamedTuple

from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.transactions import TransactionRequest
from ...actors.messages.voters import AddVoter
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
    "AddPartitionsToTxn": "transactions",
    "AddOffsetsToTxn": "transactions",
    "EndTxn": "transactions",
    "TxnOffsetCommit": "transactions",
    "DescribeTransactions": "transaction_admin",
    "ListTransactions": "transaction_admin",
    "WriteTxnMarkers": "transaction_admin",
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
    "DescribeQuorum": "quorum",
    "AddRaftVoter": "quorum",
    "RemoveRaftVoter": "quorum",
}

TRANSACTIONS_LEVEL = TransactionRequest.since_level
VOTERS_LEVEL = AddVoter.since_level

SINCE_LEVEL = {  # API -> the first version that needs a cluster level above 1, and this level
    "Produce": (12, TRANSACTIONS_LEVEL),
    "AddPartitionsToTxn": (0, TRANSACTIONS_LEVEL),
    "AddOffsetsToTxn": (0, TRANSACTIONS_LEVEL),
    "EndTxn": (0, TRANSACTIONS_LEVEL),
    "TxnOffsetCommit": (0, TRANSACTIONS_LEVEL),
    "DescribeTransactions": (0, TRANSACTIONS_LEVEL),
    "WriteTxnMarkers": (0, TRANSACTIONS_LEVEL),
    "AddRaftVoter": (0, VOTERS_LEVEL),
    "RemoveRaftVoter": (0, VOTERS_LEVEL),
}
"""Below their level, these versions are neither advertised nor served."""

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
        AdvertisedApi(key, APIS[key].name, SHOWN_FROM.get(APIS[key].name, versions[0]), versions[-1])
        for key, versions in served_versions(level).items()
    ]


def handler_of(header: Header, *, guarded: bool = False) -> Handler:
    """Return the handler of a request for an API that is served. If `guarded`, ACLs apply to the request."""
    return _handler(header.api.key, guarded)


@cache
def served_versions(level: int) -> dict[int, range]:
    """Return the versions that are served at this cluster level, by API key."""
    served = {}
    for api in APIS.values():
        first, needed = SINCE_LEVEL.get(api.name, (0, 1))
        if api.name in SERVED and (versions := range(api.least, api.newest + 1 if level >= needed else first)):
            served[api.key] = versions
    return served


@cache
def _handler(key: int, guarded: bool) -> Handler:
    api = APIS[key]
    module = import_module(f".apis.{SERVED[api.name]}", __package__)
    run = handler(getattr(module, api.module))
    return handler(import_module(".access.guard", __package__).guard(api.name, run)) if guarded else run
