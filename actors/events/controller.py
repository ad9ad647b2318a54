"""The events that controllers write: what the cluster decided, in plain sentences.

Each change of state emits exactly one event, with its cause. The dashboard, `explain`, the verdicts of `chaos` and the
tests read these events; no actor does. docs/reference/events.md is made from these classes, so their docstrings are for
users.
"""

from __future__ import annotations

from ..kernel import Event
from ..messages.troubles import Trouble


class QuorumLeaderElected(Event, frozen=True):
    """A controller won an election of the metadata quorum."""

    controller: int
    epoch: int

    def sentence(self) -> str:
        return f"controller {self.controller} was elected leader of the quorum in epoch {self.epoch}"


class QuorumLeaderResigned(Event, frozen=True):
    """A controller no longer leads the metadata quorum."""

    controller: int
    epoch: int

    def sentence(self) -> str:
        return f"controller {self.controller} no longer leads the quorum (epoch {self.epoch})"


class VoterAdded(Event, frozen=True):
    """A controller became a voter of the metadata quorum."""

    controller: int
    directory_id: str

    def sentence(self) -> str:
        return f"controller {self.controller} with directory {self.directory_id} was added to the voters"


class VoterRemoved(Event, frozen=True):
    """A controller is no longer a voter of the metadata quorum. If it still runs, it is an observer."""

    controller: int

    def sentence(self) -> str:
        return f"controller {self.controller} was removed from the voters"


class VoterSetChanged(Event, frozen=True):
    """A controller counts other voters from now on. It does so as soon as its own log has the change."""

    controller: int
    voters: list[int]
    votes: bool  # whether this controller is one of them, with its present directory

    def sentence(self) -> str:
        return (
            f"controller {self.controller} is {'a voter' if self.votes else 'an observer'}, with voters {self.voters}"
        )


class ControllersChanged(Event, frozen=True):
    """A broker has learned that the voters have changed."""

    broker: int
    voters: list[int]

    def sentence(self) -> str:
        return f"broker {self.broker} knows the voters {self.voters}"


# --- The controller ------------------------------------------------------------------------------------------------


class ControllerElected(Event, frozen=True):
    """A controller became the active controller: it applied the first record of its epoch and now makes decisions."""

    controller: int
    epoch: int
    offset: int

    def sentence(self) -> str:
        return (
            f"controller {self.controller} is the active controller in epoch {self.epoch}, from metadata offset"
            f" {self.offset}"
        )


class ControllerResigned(Event, frozen=True):
    """A controller is no longer the active controller."""

    controller: int
    epoch: int
    dropped: int  # requests that waited for an answer

    def sentence(self) -> str:
        return f"controller {self.controller} is no longer the active controller (epoch {self.epoch})"


class NodeInTrouble(Event, frozen=True):
    """A node runs, but cannot do its work. It gives up its roles where other nodes can do better. `kind` is `disk` for
    flushes that hang or are slow, `loop` for a process that stands still again and again, and `network` for a leader
    that its followers cannot reach.
    """

    node: int
    kind: str
    since: int  # in ms since 1970

    def sentence(self) -> str:
        return Trouble(self.node, self.kind, self.since).sentence()


class NodeRecovered(Event, frozen=True):
    """A node that was in trouble can work again. It gets its leaderships back after 30 s."""

    node: int

    def sentence(self) -> str:
        return f"node {self.node} can work again"


class BrokerRegisteredEvent(Event, frozen=True):
    """A broker started and registered with the controller. It is fenced until it has caught up with the metadata."""

    broker: int
    broker_epoch: int
    endpoint: str

    def sentence(self) -> str:
        return f"broker {self.broker} registered from {self.endpoint}, broker epoch {self.broker_epoch}"


class BrokerFencedEvent(Event, frozen=True):
    """The controller fenced a broker: the broker may not lead partitions or be in an ISR."""

    broker: int
    broker_epoch: int

    def sentence(self) -> str:
        return f"broker {self.broker} was fenced"


class BrokerUnfencedEvent(Event, frozen=True):
    """The controller unfenced a broker: the broker may lead partitions and join ISRs again."""

    broker: int
    broker_epoch: int

    def sentence(self) -> str:
        return f"broker {self.broker} was unfenced"


class BrokerStoppingEvent(Event, frozen=True):
    """A broker is in its controlled shutdown: it hands over its partitions to other leaders before it stops."""

    broker: int
    broker_epoch: int

    def sentence(self) -> str:
        return f"broker {self.broker} started its controlled shutdown"


class PartitionLeaderChanged(Event, frozen=True):
    """A partition has a new leader. `leader` is -1 if it has none."""

    partition: str
    before: int
    leader: int
    leader_epoch: int

    def sentence(self) -> str:
        if self.leader == -1:
            return f"{self.partition} has no leader: broker {self.before} led it, and no eligible replica is up"
        came = "" if self.before == -1 else f" after broker {self.before}"
        return f"broker {self.leader} leads {self.partition}{came} in leader epoch {self.leader_epoch}"


class IsrChanged(Event, frozen=True):
    """The in-sync replicas (ISR) or the eligible leader replicas (ELR) of a partition changed."""

    partition: str
    before: list[int]
    isr: list[int]
    elr: list[int]

    def sentence(self) -> str:
        moves = []
        for verb, brokers in (
            ("joined", [broker for broker in self.isr if broker not in self.before]),
            ("left", [broker for broker in self.before if broker not in self.isr]),
        ):
            if brokers:
                moves.append(f"{' and '.join(f'broker {broker}' for broker in brokers)} {verb} the ISR")
        told = ", ".join(moves) or "the ISR did not change"
        eligible = f", eligible to lead: {self.elr}" if self.elr else ""
        return f"{self.partition}: {told}, now {self.isr}{eligible}"


class TopicCreatedEvent(Event, frozen=True):
    """A topic was created."""

    name: str
    topic_id: str
    partitions: int
    replication: int

    def sentence(self) -> str:
        partitions = "1 partition" if self.partitions == 1 else f"{self.partitions} partitions"
        return f"topic {self.name!r} was created: {partitions}, replication factor {self.replication}"


class TopicDeletedEvent(Event, frozen=True):
    """A topic was deleted, with all its records."""

    name: str
    topic_id: str

    def sentence(self) -> str:
        return f"topic {self.name!r} was deleted"


class ProducerIdsReservedEvent(Event, frozen=True):
    """A broker received a block of producer ids, which it gives to its idempotent producers."""

    broker: int
    end: int

    def sentence(self) -> str:
        return f"broker {self.broker} was given producer ids up to {self.end}"


class DefaultsFixed(Event, frozen=True):
    """The controller stored the topic defaults of a new cluster. Later changes of them are `ConfigsAltered`."""

    partitions: int
    replication: int

    def sentence(self) -> str:
        return f"topics have {self.partitions} partitions and {self.replication} replicas by default"


class MetadataSnapshotWritten(Event, frozen=True):
    """A controller wrote a snapshot of the metadata below offset `end`."""

    end: int
    size: int  # in bytes

    def sentence(self) -> str:
        return f"a metadata snapshot was written at offset {self.end} ({self.size} bytes)"


class MetadataSnapshotLoaded(Event, frozen=True):
    """A controller that was down for a long time loaded a snapshot from the leader of the quorum."""

    end: int

    def sentence(self) -> str:
        return f"a metadata snapshot was loaded at offset {self.end}"


class MetadataLogTrimmed(Event, frozen=True):
    """A controller deleted metadata records below offset `start`. Its snapshots have them."""

    start: int

    def sentence(self) -> str:
        return f"the metadata log now begins at offset {self.start}"


class MetadataSnapshotSkipped(Event, frozen=True):
    """A controller could not write or read a metadata snapshot. It uses its log and older snapshots instead."""

    what: str

    def sentence(self) -> str:
        return f"a metadata snapshot was skipped: {self.what}"
