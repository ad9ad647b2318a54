"""Messages to find a coordinator, and to create the topic that stores its state.

The name of a group or transactional id determines the partition that stores its state (`internal_topics`). The leader
of this partition is the coordinator. So a client that follows the leadership digest can find the coordinator itself,
once the topic exists. `FindCoordinator` is for other clients, and for the first use of a cluster.
"""

from enum import IntEnum

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, TopicId


class CoordinatorKind(IntEnum):
    """Kafka's key types in FindCoordinator."""

    GROUP = 0
    TRANSACTION = 1


class FindCoordinator(Message, frozen=True):
    """Asks any broker for the coordinators of these groups or transactional ids.

    If the topic for their state does not exist, the broker has it created, and answers within `MAX_WAIT_MS`
    (`coordinator_lookup`).
    """

    sent_by = Sender.CLIENT

    id: int
    kind: CoordinatorKind
    keys: list[str]


class CoordinatorPlace(Part, frozen=True):
    """The coordinator of one key: the actor `groups` or `transactions` at `endpoint`.

    After COORDINATOR_NOT_AVAILABLE, the client asks again. Requests to the coordinator may name `leader_epoch`, so that
    only this coordinator handles them.
    """

    key: str
    error: ErrorCode
    broker: int = -1
    endpoint: str = ""
    leader_epoch: int = -1
    reason: str = ""


class CoordinatorsFound(Message, frozen=True):
    """The answer to `FindCoordinator`, with one entry per key in the same order."""

    sent_by = Sender.BROKER

    id: int
    places: list[CoordinatorPlace]


class CreateInternalTopic(Message, frozen=True):
    """A broker asks the active controller to create an internal topic. A repeated request has no further effect."""

    sent_by = Sender.BROKER

    id: int
    broker: int
    broker_epoch: int
    name: str


class InternalTopicCreated(Message, frozen=True):
    """The answer to `CreateInternalTopic`: the topic exists, or an error, after which the broker asks again."""

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    topic_id: TopicId = TopicId("")
    leader: int = -1  # the id of the active controller; -1: not known
    reason: str = ""
