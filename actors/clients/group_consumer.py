"""The consumer in a group: a `ConsumerActor` that reads the partitions that its group assigns.

`ConsumerActor` knows nothing of groups: it gets its assignment as if the application had chosen it.
`ConsumerCoordinator` talks to the group coordinator.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from ..kernel import Address, Context, Message, Timer, node_of
from ..messages.coordinators import CoordinatorsFound
from ..messages.envelope import Partition, PeerBack, PeerGone, Reborn
from ..messages.groups import GroupReply, Plan, PlanTask
from .commands import Close, CommitPositions, LookUpCommitted, Polled, ReadMembership, Release, Start, Subscribe, Why
from .consumer import ConsumerActor, _Reader
from .consumer_callbacks import ConsumerCallbacks, ConsumerSettings
from .consumer_coordinator import ConsumerCoordinator, ConsumerCoordinatorCallbacks, GroupConsumerSettings


class GroupConsumerCallbacks(ConsumerCallbacks, ConsumerCoordinatorCallbacks, Protocol):
    """The callbacks for records and for changes of the group."""


class GroupConsumerActor(ConsumerActor):
    """One consumer in one group. The application sends `Subscribe`; the group assigns the partitions."""

    def __init__(
        self,
        bootstrap: Sequence[str],
        callbacks: GroupConsumerCallbacks,
        settings: ConsumerSettings,
        group: GroupConsumerSettings,
        planner: Callable[[PlanTask], Plan] | None = None,
    ) -> None:
        super().__init__(bootstrap, callbacks, settings)
        self.coordinator = ConsumerCoordinator(group, self.leadership, callbacks, self.assign, planner)
        self._close: Close | None = None  # None: the application has not closed the consumer

    def on_start(self, ctx: Context) -> None:
        super().on_start(ctx)
        self.coordinator.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if self._closed:
            return
        reading = self.coordinator
        match message:
            case GroupReply():
                reading.on_message(message, ctx)
            case Subscribe():
                reading.subscribe(message, ctx)
                for topic in message.topics:
                    self._track_topic(topic, ctx)  # reports a missing topic, and reads the topic when it exists
            case Polled():
                reading.polled(ctx)
            case Release():
                reading.release(message, ctx)
            case CommitPositions():
                reading.commit(message, ctx)
            case ReadMembership(deliver):
                deliver(reading.membership())
            case LookUpCommitted():
                reading.look_up(message, ctx)
            case CoordinatorsFound():
                reading.found(message, ctx)
            case Close():
                self._close = message
                reading.leave(message.timeout_ms, ctx)
            case PeerGone(node=node) | PeerBack(node=node):
                reading.on_peer_gone(node, ctx)
                super().on_message(sender, message, ctx)
            case Reborn():
                reading.on_peer_gone(node_of(sender), ctx)
                super().on_message(sender, message, ctx)
            case _:
                super().on_message(sender, message, ctx)
        self._settle(sender, ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self._closed:
            return
        if not self.coordinator.on_timer(timer, ctx):
            super().on_timer(timer, ctx)
        self._settle(ctx.me, ctx)

    def _seek(self, topic: str, index: int, start: Start, generation: int, ctx: Context) -> None:
        self.coordinator.on_seek(topic, index, start, generation)
        super()._seek(topic, index, start, generation, ctx)

    def _on_leaders_changed(self, partitions: list[Partition], ctx: Context) -> None:
        super()._on_leaders_changed(partitions, ctx)
        self.coordinator.on_leadership_change(partitions, ctx)

    def _on_missing_partition(self, reader: _Reader, partitions: int, ctx: Context) -> None:
        """The coordinator already knows the added partition, and this client does not yet: fetch newer metadata."""
        self.leadership.refresh(ctx)

    def _on_unknown_topic(self, topic: str) -> None:
        """The group assigns only topics that exist: then the metadata of this client is merely late. A denial or
        the silence of all brokers is still reported.
        """
        assigned = any(name == topic for name, _ in self._readers)
        late = self.leadership.answered_about(topic) and self.leadership.no_topic(topic).why is Why.UNKNOWN_TOPIC
        if not (assigned and late):
            super()._on_unknown_topic(topic)

    def _await_new_topic(self, reader: _Reader) -> None:
        """The group decides which member reads the partitions of a new topic."""

    def _settle(self, sender: Address, ctx: Context) -> None:
        self.coordinator.settle(ctx)
        if self._close is not None and self.coordinator.has_left:
            super().on_message(sender, self._close, ctx)
        else:
            self._send_fetches(ctx)
