"""The description of a cluster: `Describe` and its answer."""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, TopicId
from .troubles import Trouble


class Describe(Message, frozen=True):
    """Asks any broker to describe brokers, topics and partitions. `names` selects topics; None: all.

    With `probe`, which only nodes may set, a controller answers after a flush, and only if it votes.
    """

    sent_by = Sender.CLIENT

    id: int
    names: list[str] | None = None
    probe: bool = False


class BrokerDescription(Part, frozen=True):
    """A registered broker, according to the metadata."""

    broker: int
    endpoint: str
    rack: str
    epoch: int
    fenced: bool
    stopping: bool
    listeners: dict[str, str] = {}
    draining: bool = False


class PartitionDescription(Part, frozen=True):
    """A partition, according to the metadata."""

    index: int
    replicas: list[int]
    isr: list[int]
    elr: list[int]
    leader: int
    leader_epoch: int
    partition_epoch: int
    target: list[int] = []  # the new replicas during a reassignment; otherwise empty
    adding: list[int] = []
    offline: list[int] = []  # replicas whose brokers are running, but cannot use their files


class TopicDescription(Part, frozen=True):
    """A topic, according to the metadata. `configs` includes all defaults. `internal`: the topic belongs to the
    cluster.
    """

    id: TopicId
    name: str
    configs: dict[str, str]
    partitions: list[PartitionDescription]
    internal: bool = False


class Described(Message, frozen=True):
    """The answer to `Describe`, at metadata offset `offset`."""

    sent_by = Sender.NODE

    id: int
    error: ErrorCode
    cluster_id: str = ""
    offset: int = -1
    controller: int = -1
    controller_epoch: int = -1
    brokers: list[BrokerDescription] = []
    topics: list[TopicDescription] = []
    level: int = 1  # the cluster level
    # Since when, in ms since 1970, the broker has reached no majority of the controllers; -1: it does. Without a
    # majority `controller` is -1, no leader serves, and everything else is the last known state.
    majority_lost_at: int = -1
    troubles: list[Trouble] = []  # the nodes that run, but cannot do their work
    # Whether a topic with the defaults could be created and written now. Brokers say so, since not every user may see
    # the defaults.
    takes_new_topic: bool = False
