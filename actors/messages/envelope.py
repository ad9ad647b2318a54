"""The parts of every message: identifiers, the envelope, and messages about connections."""

from typing import NamedTuple, NewType

import msgspec

from ..errors import ErrorCode
from ..kernel import Incarnation, Message, Sender
from ..levels import HIGHEST_LEVEL

TopicId = NewType("TopicId", str)  # 22 characters: a UUID in base64url, in Kafka's format

VERSION = "0.2.0"
"""The name of the protocol: the first release that spoke it. Nodes refuse every other name, so it stays in later
releases. Cluster levels extend the protocol (`levels`).
"""


class Partition(NamedTuple):
    """A partition, by the id of its topic. A topic that is deleted and created again has another id."""

    topic: TopicId
    index: int  # type: ignore[assignment]  # hides tuple.index, which nobody needs


METADATA = Partition(TopicId("AAAAAAAAAAAAAAAAAAAAAQ"), 0)  # Kafka's own id for __cluster_metadata


class Part(msgspec.Struct, frozen=True, array_like=True):
    """Base class of the structs inside messages."""


class TopicName(Part, frozen=True):
    """A topic's id and name, and its number of partitions."""

    id: TopicId
    name: str
    partitions: int


class Envelope(msgspec.Struct, frozen=True, array_like=True):
    """The data around each message on the network. The version is the first field in every release.

    `to_incarnation` is the incarnation of the receiver, or 0 if the sender does not know it yet. A receiver with
    another incarnation drops the message and answers with `Reborn`.
    """

    version: str
    sender: str  # "<endpoint>/<actor>" of the sender, for traces only; answers do not use it
    incarnation: Incarnation
    to: str  # the name of the receiving actor
    to_incarnation: Incarnation
    body: Message
    highest_level: int = HIGHEST_LEVEL  # the highest cluster level that the sender knows


class Reborn(Message, frozen=True):
    """The message was meant for an earlier process of this node. This envelope has the incarnation of the present
    process.
    """

    sent_by = Sender.CLIENT


class Denied(Message, frozen=True):
    """The gate of a secure node has refused the request with this id. Requests about records and groups get their usual
    answer with the error instead.
    """

    sent_by = Sender.NODE
    since_level = 2

    id: int
    error: ErrorCode
    reason: str


class PeerGone(Message, frozen=True):
    """Local only: the connection to `node` has closed, and no process listens there any more. This report may be late,
    false or missing.

    `disconnected_at` is the time of the disconnection on this node's monotonic clock; -1: not known.
    """

    sent_by = Sender.LOCAL

    node: str
    incarnation: Incarnation
    disconnected_at: int = -1


class PeerBack(Message, frozen=True):
    """Local only: the connection to `node` was interrupted and is open again, perhaps to a new process.

    Messages in both directions may be lost, so the receiver should repeat its requests without waiting for a timeout.
    This report may be late, false or missing, so only actions that may be repeated should follow from it.
    """

    sent_by = Sender.LOCAL

    node: str


class RouteGone(Message, frozen=True):
    """Local only: the connection on which requests of `route` arrived has closed.

    The client may have failed, or may return on another connection. Like `PeerGone`, this report may be late, false or
    missing.
    """

    sent_by = Sender.LOCAL

    route: str
