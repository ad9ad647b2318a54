"""The users that send the cases to a broker with an authorizer, and their ACLs. Each ACL is for all names."""

from barnabas.actors.messages.acls import CLUSTER as CLUSTER_NAME
from barnabas.actors.messages.acls import WILDCARD, Acl, Operation, Pattern, Permission, ResourceType

TOPIC, GROUP, CLUSTER = ResourceType.TOPIC, ResourceType.GROUP, ResourceType.CLUSTER
TRANSACTIONAL_ID = ResourceType.TRANSACTIONAL_ID
READ, WRITE, CREATE, DELETE = Operation.READ, Operation.WRITE, Operation.CREATE, Operation.DELETE
ALTER, DESCRIBE = Operation.ALTER, Operation.DESCRIBE

Rights = list[tuple[Operation, ResourceType]]

NEEDED: dict[str, Rights] = {
    **{api: [] for api in ("ApiVersions", "DescribeCluster")},
    **{api: [(WRITE, TOPIC)] for api in ("Produce", "InitProducerId")},
    **{api: [(READ, TOPIC)] for api in ("Fetch", "DescribeProducers")},
    **{api: [(DESCRIBE, TOPIC)] for api in ("Metadata", "DescribeTopicPartitions")},
    **{api: [(DESCRIBE, TOPIC)] for api in ("ListOffsets", "OffsetForLeaderEpoch")},
    **{api: [(DELETE, TOPIC)] for api in ("DeleteTopics", "DeleteRecords")},
    "AddPartitionsToTxn": [(WRITE, TRANSACTIONAL_ID), (WRITE, TOPIC)],
    "AddOffsetsToTxn": [(WRITE, TRANSACTIONAL_ID), (READ, GROUP)],
    "TxnOffsetCommit": [(WRITE, TRANSACTIONAL_ID), (READ, GROUP), (READ, TOPIC)],
    "EndTxn": [(WRITE, TRANSACTIONAL_ID)],
    **{api: [(DESCRIBE, TRANSACTIONAL_ID)] for api in ("DescribeTransactions", "ListTransactions")},
    "WriteTxnMarkers": [(ALTER, CLUSTER)],
    "CreateTopics": [(CREATE, TOPIC)],
    "CreatePartitions": [(ALTER, TOPIC)],
    "DescribeConfigs": [(Operation.DESCRIBE_CONFIGS, TOPIC)],
    **{api: [(Operation.ALTER_CONFIGS, TOPIC)] for api in ("AlterConfigs", "IncrementalAlterConfigs")},
    **{api: [(DESCRIBE, GROUP)] for api in ("FindCoordinator", "DescribeGroups", "ListGroups")},
    **{api: [(READ, GROUP)] for api in ("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup")},
    "DeleteGroups": [(DELETE, GROUP)],
    "ConsumerGroupHeartbeat": [(READ, GROUP), (DESCRIBE, TOPIC)],
    "ConsumerGroupDescribe": [(DESCRIBE, GROUP), (DESCRIBE, TOPIC)],
    "OffsetCommit": [(READ, GROUP), (READ, TOPIC)],
    "OffsetFetch": [(DESCRIBE, GROUP), (DESCRIBE, TOPIC)],
    "OffsetDelete": [(DELETE, GROUP), (READ, TOPIC)],
    **{api: [(ALTER, CLUSTER)] for api in ("ElectLeaders", "AlterPartitionReassignments", "UpdateFeatures")},
    **{api: [(ALTER, CLUSTER)] for api in ("CreateAcls", "DeleteAcls", "AlterUserScramCredentials")},
    **{api: [(ALTER, CLUSTER)] for api in ("AddRaftVoter", "RemoveRaftVoter")},
    **{api: [(DESCRIBE, CLUSTER)] for api in ("ListPartitionReassignments", "DescribeLogDirs", "DescribeQuorum")},
    **{api: [(DESCRIBE, CLUSTER)] for api in ("DescribeAcls", "DescribeUserScramCredentials")},
    **{api: [(Operation.DESCRIBE_CONFIGS, CLUSTER)] for api in ("ListConfigResources", "DescribeClientQuotas")},
    "AlterClientQuotas": [(Operation.ALTER_CONFIGS, CLUSTER)],
}
"""The least rights with which a valid request succeeds, for each API that a client may send after its login."""

NO_ACLS, DESCRIBE_ONLY, GROUPS_ONLY, TRANSACTIONS_ONLY = "nobody", "describer", "member", "transactor"

USERS: dict[str, Rights] = {
    NO_ACLS: [],
    DESCRIBE_ONLY: [(DESCRIBE, kind) for kind in (TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID)],
    GROUPS_ONLY: [(Operation.ALL, GROUP)],
    TRANSACTIONS_ONLY: [(Operation.ALL, TRANSACTIONAL_ID)],
    **NEEDED,
}
"""The user with the needed rights has the name of its API."""

PASSWORD = "conformance"


def users_of(api: str) -> list[str]:
    """Return the users that send the cases of an API."""
    if api not in NEEDED:
        return []
    kinds = {kind for _, kind in NEEDED[api]}
    partly = [GROUPS_ONLY] if kinds == {GROUP, TOPIC} else []
    if api in ("Produce", "InitProducerId") or (TRANSACTIONAL_ID in kinds and len(kinds) > 1):
        partly = [TRANSACTIONS_ONLY]
    return [NO_ACLS, DESCRIBE_ONLY, *partly, *([api] if NEEDED[api] else [])]


def acls_of(user: str, rights: Rights) -> list[Acl]:
    """Return the ACLs that give a user these rights on all names."""
    allow = (Pattern.LITERAL, f"User:{user}", WILDCARD)
    return [
        Acl(kind, CLUSTER_NAME if kind is CLUSTER else WILDCARD, *allow, operation, Permission.ALLOW)
        for operation, kind in rights
    ]
