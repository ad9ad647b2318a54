"""The rule of each served API: the operations and resources that Apache Kafka demands for it.

A rule refuses what a request names. A handler that lists topics or groups filters them itself, with the methods of its
context, and so does one whose decision depends on the moment at which it reads the metadata.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from ....actors.messages.acls import Operation
from ..entries.refusals import Refusal
from ..request_context import RequestContext
from ..wire import Schema
from . import answers, checks
from .checks import Check, on_cluster, on_config_resource, on_group, on_topic

READ, WRITE, DELETE, ALTER = Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER
DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS = Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS


class Rule(NamedTuple):
    """The checks of a request, and of the entries that `entries.layouts` lists for its API."""

    whole: Check | None = None
    group: Check | None = None
    topic: Check | None = None
    emptied: bool = False  # the handler runs even if all topics are refused, for the error of the group or session
    answer: Callable[[Any, Refusal, RequestContext], Awaitable[Schema]] | None = None  # after a refusal of the whole


OPEN = Rule()
"""Every client may send the request."""

IN_HANDLER = Rule()
"""The handler checks each topic, group or transactional id when it describes it."""

RULES: dict[str, Rule] = {
    "ApiVersions": OPEN,
    "SaslHandshake": OPEN,
    "SaslAuthenticate": OPEN,
    "DescribeCluster": OPEN,
    # Records
    "Produce": Rule(checks.transactional_id, topic=on_topic(WRITE)),  # `short_produce` has this rule too
    "InitProducerId": Rule(checks.producer_id),
    "Fetch": Rule(topic=checks.fetched_topic, emptied=True),
    "ListOffsets": Rule(topic=on_topic(DESCRIBE)),
    "OffsetForLeaderEpoch": Rule(topic=checks.epoch_of_topic),
    "DeleteRecords": Rule(topic=on_topic(DELETE)),
    "DescribeProducers": Rule(topic=on_topic(READ)),
    # Transactions
    "AddPartitionsToTxn": Rule(checks.transactional_id),  # the handler checks the topics
    "AddOffsetsToTxn": Rule(checks.transaction_and_group),
    "TxnOffsetCommit": Rule(checks.transaction_and_group, topic=on_topic(READ)),
    "EndTxn": Rule(checks.transactional_id),
    "DescribeTransactions": IN_HANDLER,
    "ListTransactions": IN_HANDLER,
    "WriteTxnMarkers": Rule(checks.markers),
    # Topics and configs
    "Metadata": IN_HANDLER,
    "DescribeTopicPartitions": IN_HANDLER,
    "CreateTopics": Rule(topic=checks.created_topic),
    "DeleteTopics": Rule(topic=checks.deleted_topic),
    "CreatePartitions": Rule(topic=on_topic(ALTER)),
    "DescribeConfigs": Rule(topic=on_config_resource(DESCRIBE_CONFIGS)),
    "AlterConfigs": Rule(topic=on_config_resource(ALTER_CONFIGS)),
    "IncrementalAlterConfigs": Rule(topic=on_config_resource(ALTER_CONFIGS)),
    # Groups
    "FindCoordinator": Rule(checks.only_coordinator_key, group=checks.coordinator_key),
    "JoinGroup": Rule(checks.joined_group),
    "SyncGroup": Rule(on_group(READ)),
    "Heartbeat": Rule(on_group(READ)),
    "LeaveGroup": Rule(on_group(READ)),
    "ConsumerGroupHeartbeat": Rule(checks.group_of_heartbeat),  # the handler checks topics, the coordinator patterns
    "OffsetCommit": Rule(on_group(READ), topic=on_topic(READ)),
    "OffsetFetch": Rule(checks.only_group_of_offsets, on_group(DESCRIBE), on_topic(DESCRIBE), emptied=True),
    "OffsetDelete": Rule(on_group(DELETE), topic=on_topic(READ), emptied=True),
    "DescribeGroups": Rule(group=on_group(DESCRIBE)),
    "ConsumerGroupDescribe": Rule(group=on_group(DESCRIBE)),
    "DeleteGroups": Rule(group=on_group(DELETE)),
    "ListGroups": IN_HANDLER,
    # The cluster. With these rights, a client sees the names of all topics.
    "ElectLeaders": Rule(on_cluster(ALTER), answer=answers.for_each_partition),
    "AlterPartitionReassignments": Rule(on_cluster(ALTER), answer=answers.for_each_partition),
    "ListPartitionReassignments": Rule(on_cluster(DESCRIBE), answer=answers.list_reassignments),
    "DescribeLogDirs": Rule(on_cluster(DESCRIBE)),
    "ListConfigResources": Rule(on_cluster(DESCRIBE_CONFIGS)),
    "UpdateFeatures": Rule(on_cluster(ALTER)),
    "DescribeQuorum": Rule(on_cluster(DESCRIBE)),
    "AddRaftVoter": Rule(on_cluster(ALTER)),
    "RemoveRaftVoter": Rule(on_cluster(ALTER)),
    "DescribeAcls": Rule(on_cluster(DESCRIBE)),
    "CreateAcls": Rule(on_cluster(ALTER), answer=answers.create_acls),
    "DeleteAcls": Rule(on_cluster(ALTER), answer=answers.delete_acls),
    "DescribeUserScramCredentials": Rule(on_cluster(DESCRIBE), answer=answers.describe_users),
    "AlterUserScramCredentials": Rule(on_cluster(ALTER), answer=answers.alter_users),
    "DescribeClientQuotas": Rule(on_cluster(DESCRIBE_CONFIGS), answer=answers.describe_quotas),
    "AlterClientQuotas": Rule(on_cluster(ALTER_CONFIGS), answer=answers.alter_quotas),
}
