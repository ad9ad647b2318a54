"""Clients learn the brokers, topics and partition leaders: from a broadcast, or from any broker."""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, Partition, TopicId, TopicName

TOPIC_LEADERSHIP = "L"


class BrokerPlace(Part, frozen=True):
    """The endpoint of a broker or controller."""

    broker: int
    endpoint: str


class PartitionLeader(Part, frozen=True):
    """The leader of a partition; `leader` is -1 if the partition has no leader."""

    partition: Partition
    leader: int
    leader_epoch: int


class LeadershipUpdate(Message, frozen=True):
    """Broadcasts changed leaders and topics to clients. It continues the client's knowledge from metadata offset
    `previous` to `offset`.
    """

    sent_by = Sender.CONTROLLER

    cluster_id: str
    controller: int
    controller_epoch: int
    previous: int
    offset: int
    brokers: list[BrokerPlace] = []
    topics: list[TopicName] = []
    leaders: list[PartitionLeader] = []
    deleted: list[TopicId] = []


class FetchLeadership(Message, frozen=True):
    """Asks any broker for the leaders of all partitions of these topics (None: of all topics)."""

    sent_by = Sender.CLIENT

    id: int
    topics: list[str] | None


class Leadership(Message, frozen=True):
    """The answer to `FetchLeadership`: brokers, topics and leaders at metadata offset `offset`. A requested topic that
    is not listed does not exist at this offset.
    """

    sent_by = Sender.NODE

    id: int
    error: ErrorCode
    cluster_id: str = ""
    offset: int = -1
    brokers: list[BrokerPlace] = []
    topics: list[TopicName] = []
    leaders: list[PartitionLeader] = []
    controllers: list[BrokerPlace] = []
    controller: int = -1
    broadcasts: list[str] = []  # endpoints of the controllers' PUB sockets
    stale: bool = False  # the broker has no lease, so a topic that it does not list may exist by now
    # Only with an error, from the gate of a secure node: why the client may not see these requested topics. The digest
    # of the others follows. The name "" means that the client may see nothing.
    denied: dict[str, str] = {}
