"""The events that controllers write when an administrator changes the cluster."""

from __future__ import annotations

from ..kernel import Event


class PartitionsAdded(Event, frozen=True):
    """Partitions were added to a topic."""

    topic: str
    partitions: int
    added: int

    def sentence(self) -> str:
        added = "1 partition was" if self.added == 1 else f"{self.added} partitions were"
        return f"{added} added to topic {self.topic!r}, which now has {self.partitions}"


class ConfigsAltered(Event, frozen=True):
    """Configs of a topic, of a broker, of all brokers, or the topic defaults of the cluster file were altered.

    The value null means: reset to the default.
    """

    of: str  # whose configs: "topic 'orders'", "b1", "all brokers" or "topic defaults"
    changes: dict[str, str | None]

    def sentence(self) -> str:
        told = [
            f"{name} was {'reset to its default' if value is None else f'set to {value}'}"
            for name, value in self.changes.items()
        ]
        whose = f"broker {self.of[1:]}" if self.of[1:].isdecimal() else self.of
        return f"{whose}: {', '.join(told) or 'no config changed'}"


class PartitionMoving(Event, frozen=True):
    """A partition started to move to other brokers."""

    partition: str
    replicas: list[int]
    target: list[int]

    def sentence(self) -> str:
        return f"{self.partition} is moving from brokers {self.replicas} to {self.target}"


class PartitionMoved(Event, frozen=True):
    """A partition has moved to other brokers."""

    partition: str
    before: list[int]
    replicas: list[int]

    def sentence(self) -> str:
        return f"{self.partition} has moved from brokers {self.before} to {self.replicas}"


class MoveCancelled(Event, frozen=True):
    """The move of a partition was cancelled: it stays on its old brokers."""

    partition: str
    replicas: list[int]
    target: list[int]

    def sentence(self) -> str:
        return f"{self.partition} does not move to brokers {self.target}: it stays on {self.replicas}"


class TopicRefused(Event, frozen=True):
    """The controller refused to create a topic. Kafka clients that ask for this topic do not get it automatically."""

    name: str

    def sentence(self) -> str:
        return f"topic {self.name!r} was refused, and will not be created automatically"


class UncleanElection(Event, frozen=True):
    """A replica that may lack committed records became the leader: an administrator asked for it, or the topic has
    `unclean.leader.election.enable`.
    """

    partition: str
    leader: int
    leader_epoch: int

    def sentence(self) -> str:
        return (
            f"broker {self.leader} leads {self.partition} in leader epoch {self.leader_epoch} by an unclean election: "
            f"records that broker {self.leader} does not have are lost"
        )


class BrokerDrainingEvent(Event, frozen=True):
    """A broker is being decommissioned: its replicas move to other brokers."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} is being decommissioned: its replicas move to other brokers"


class BrokerStaysEvent(Event, frozen=True):
    """The decommissioning of a broker was cancelled."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} is no longer being decommissioned"


class BrokerRemovedEvent(Event, frozen=True):
    """A broker without replicas was removed from the cluster."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} was removed from the cluster"


class LevelRaisedEvent(Event, frozen=True):
    """The cluster has a higher level. Releases that do not know it cannot run its nodes any more."""

    level: int

    def sentence(self) -> str:
        return f"the cluster has level {self.level}"
