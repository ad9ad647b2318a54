"""The messages between actors. Each conversation has a module; `catalogue` finds all messages in them.

Each message is a frozen, tagged, array-like struct. New fields are added last, with defaults. Offsets and epochs are
plain integers, and -1 has the same meaning as in Kafka. `end` is always the offset after the last record. Times are in
milliseconds.

The receiver compares epochs exactly. If the sender's epoch is older, the answer is a FENCED error: the sender is
outdated. If it is newer, the answer is an UNKNOWN error: the receiver is outdated, and the sender should try again. No
actor takes a leader epoch or a broker epoch from a message of another actor: only committed metadata raises them.

This module keeps the public classes of releases 0.1.0 and 0.2.0 at their path. New code imports them from where they
are defined.
"""

from ..errors import ErrorCode
from ..kernel import Message
from .admin import LogDescription
from .describe_cluster import BrokerDescription, Described, PartitionDescription, TopicDescription
from .envelope import Partition

BrokerPicture, LogPicture = BrokerDescription, LogDescription
PartitionPicture, TopicPicture = PartitionDescription, TopicDescription

__all__ = [
    "BrokerDescription", "BrokerPicture", "Described", "ErrorCode", "LogDescription", "LogPicture", "Message",
    "Partition", "PartitionDescription", "PartitionPicture", "TopicDescription", "TopicPicture",
]  # fmt: skip
