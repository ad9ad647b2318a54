"""The clients for applications: producers, consumers and admins, each one blocking or for asyncio.

Keys and values are bytes; text is encoded as UTF-8. Each name is imported on first use. So a command that only reports
that no cluster is running does not import the consumer, and a program with blocking clients does not import those for
asyncio.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..actors.errors import ErrorCode as ErrorCode
    from ..actors.messages.acls import Acl as Acl
    from ..actors.messages.acls import AclFilter as AclFilter
    from ..actors.messages.acls import Operation as Operation
    from ..actors.messages.acls import Pattern as Pattern
    from ..actors.messages.acls import Permission as Permission
    from ..actors.messages.acls import ResourceType as ResourceType
    from ..actors.messages.admin import ConfigEntry as ConfigEntry
    from ..actors.messages.admin import ConfigSource as ConfigSource
    from ..actors.messages.admin import ConfigSynonym as ConfigSynonym
    from ..actors.messages.admin import ControllersProbed as ControllersProbed
    from ..actors.messages.admin import InvalidCertificate as InvalidCertificate
    from ..actors.messages.admin import LogDescription as LogDescription
    from ..actors.messages.admin import PartitionOutcome as PartitionOutcome
    from ..actors.messages.admin import QuorumDescribed as QuorumDescribed
    from ..actors.messages.admin import QuorumReplica as QuorumReplica
    from ..actors.messages.admin import Reassignment as Reassignment
    from ..actors.messages.describe_cluster import BrokerDescription as BrokerDescription
    from ..actors.messages.describe_cluster import Described as Described
    from ..actors.messages.describe_cluster import PartitionDescription as PartitionDescription
    from ..actors.messages.describe_cluster import TopicDescription as TopicDescription
    from ..actors.messages.envelope import Partition as Partition
    from ..actors.messages.envelope import TopicId as TopicId
    from ..actors.messages.group_admin import GroupDescription as GroupDescription
    from ..actors.messages.group_admin import GroupListing as GroupListing
    from ..actors.messages.group_admin import MemberDescription as MemberDescription
    from ..actors.messages.groups import TopicPartitions as TopicPartitions
    from ..actors.messages.security import AccessExplained as AccessExplained
    from ..actors.messages.security import Quota as Quota
    from ..actors.messages.security import QuotaEntity as QuotaEntity
    from ..actors.messages.security import UserDescription as UserDescription
    from ..actors.messages.troubles import Trouble as Trouble
    from .access import Access as Access
    from .acls import acls_for as acls_for
    from .admin import Admin as Admin
    from .asyncio_admin import AsyncAdmin as AsyncAdmin
    from .asyncio_consumer import AsyncConsumer as AsyncConsumer
    from .asyncio_producer import AsyncProducer as AsyncProducer
    from .asyncio_transaction import AsyncTransaction as AsyncTransaction
    from .consumer import Consumer as Consumer
    from .delivery import FailedRecord as FailedRecord
    from .delivery import RecordMetadata as RecordMetadata
    from .delivery import SendFuture as SendFuture
    from .fetch_buffer import ConsumerRecord as ConsumerRecord
    from .fetch_buffer import TopicPartition as TopicPartition
    from .group_admin import GroupLag as GroupLag
    from .internals.transaction_admin import TransactionDetails as TransactionDetails
    from .internals.transaction_admin import TransactionListing as TransactionListing
    from .producer import Producer as Producer
    from .runtime import Runtime as Runtime
    from .transaction import Transaction as Transaction

_HOMES = {
    "Access": ".access",
    "AccessExplained": "..actors.messages.security",
    "Acl": "..actors.messages.acls",
    "AclFilter": "..actors.messages.acls",
    "Admin": ".admin",
    "AsyncAdmin": ".asyncio_admin",
    "AsyncConsumer": ".asyncio_consumer",
    "AsyncProducer": ".asyncio_producer",
    "AsyncTransaction": ".asyncio_transaction",
    "BrokerDescription": "..actors.messages.describe_cluster",
    "ConfigEntry": "..actors.messages.admin",
    "ConfigSource": "..actors.messages.admin",
    "ConfigSynonym": "..actors.messages.admin",
    "Consumer": ".consumer",
    "ConsumerRecord": ".fetch_buffer",
    "Described": "..actors.messages.describe_cluster",
    "ErrorCode": "..actors.errors",
    "FailedRecord": ".delivery",
    "GroupDescription": "..actors.messages.group_admin",
    "GroupLag": ".group_admin",
    "GroupListing": "..actors.messages.group_admin",
    "LogDescription": "..actors.messages.admin",
    "MemberDescription": "..actors.messages.group_admin",
    "Operation": "..actors.messages.acls",
    "Partition": "..actors.messages.envelope",
    "PartitionDescription": "..actors.messages.describe_cluster",
    "PartitionOutcome": "..actors.messages.admin",
    "Pattern": "..actors.messages.acls",
    "Permission": "..actors.messages.acls",
    "Producer": ".producer",
    "QuorumDescribed": "..actors.messages.admin",
    "QuorumReplica": "..actors.messages.admin",
    "Quota": "..actors.messages.security",
    "QuotaEntity": "..actors.messages.security",
    "Reassignment": "..actors.messages.admin",
    "RecordMetadata": ".delivery",
    "ResourceType": "..actors.messages.acls",
    "Runtime": ".runtime",
    "SendFuture": ".delivery",
    "TopicDescription": "..actors.messages.describe_cluster",
    "TopicId": "..actors.messages.envelope",
    "TopicPartition": ".fetch_buffer",
    "TopicPartitions": "..actors.messages.groups",
    "ControllersProbed": "..actors.messages.admin",
    "InvalidCertificate": "..actors.messages.admin",
    "Trouble": "..actors.messages.troubles",
    "Transaction": ".transaction",
    "TransactionDetails": ".internals.transaction_admin",
    "TransactionListing": ".internals.transaction_admin",
    "UserDescription": "..actors.messages.security",
    "acls_for": ".acls",
}


def __getattr__(name: str) -> object:
    home = _HOMES.get(name)
    if home is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value: object = getattr(import_module(home, __name__), name)
    globals()[name] = value
    return value
