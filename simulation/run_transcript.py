"""Prints a run as text: one short line for each fault, message and event, so that people can understand a failure.

     4.007113  #3127  b2 > b1        Fetch id=9 replica=2 t0-0 leader_epoch=3 offset=41 last_epoch=2
     4.007113  #3127  b1 !           b1 leads t0-0 in epoch 3 from offset 41 (b2 was fenced)

A message is printed when it arrives. Fields that do not help readers, or that always have the same value, are omitted.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import TYPE_CHECKING

import msgspec

from ..actors.errors import ErrorCode
from ..actors.kernel import Address, Event, Payload, actor_of, node_of
from ..actors.messages.envelope import METADATA, Envelope, Partition
from ..storage.records.batch import InvalidBatch, iter_headers
from .state_views import images_of
from .world import Host, NullObserver, World

if TYPE_CHECKING:
    from .run import Simulation

SILENT = {"cluster_id", "directory_id", "incarnation", "max_wait_ms", "max_bytes", "min_bytes", "session", "boot_id"}
"""Fields that are omitted."""

MANY = 4
"""The most elements of a list that are printed."""

LONG = 40
"""Longer texts are shortened to this length."""


class Story(NullObserver):
    """An observer that prints all messages and events, or only those of one `node` or one `partition`."""

    def __init__(
        self,
        simulation: Simulation,
        tell: Callable[[str], None] = print,
        node: str | None = None,
        partition: str | None = None,
    ) -> None:
        self._faults = simulation.nemesis.log
        self._printed_faults = 0  # the number of faults that are already printed
        self._tell = tell
        self._node = node
        self._partition = partition
        self._names: dict[str, str] = {METADATA.topic: "metadata"}
        # the first observer, so that a message is printed before a checker raises a violation
        simulation.world.observers.insert(0, self)

    # --- The interface for the world ---

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        source = node_of(Address(envelope.sender))
        if self._node is not None and self._node not in (source, target):
            return
        self._learn(world)
        text = self.words(envelope.body)
        if self._partition is not None and self._partition not in text.split():
            return
        controllers = "controller" in (actor_of(Address(envelope.sender)), envelope.to)
        self._line(world, f"{source} {'>>' if controllers else '>'} {target}", text)

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        if self._node is not None and self._node != host.name:
            return
        of = getattr(event, "partition", None)
        if self._partition is not None and of is not None and of != self._partition:
            return
        self._line(world, f"{host.name} !", f"{event.sentence()} ({event.cause})")

    # --- Printing ---

    def finish(self) -> None:
        """Print the faults that happened after the last message."""
        for fault in self._faults[self._printed_faults :]:
            self._tell(f"{fault.time_us / 1e6:11.6f}  {'':7}  {'***':14} {fault.kind} {fault.what}")
        self._printed_faults = len(self._faults)

    def _line(self, world: World, who: str, text: str) -> None:
        if self._printed_faults < len(self._faults):
            self.finish()
        self._tell(f"{world.now / 1e6:11.6f}  {f'#{world.steps}':7}  {who:14} {text}")

    def _learn(self, world: World) -> None:
        """Remember the names of topics as soon as any node knows them."""
        for host in world.hosts.values():
            for _, image in images_of(host):
                for topic_id, topic in image.topics.items():
                    self._names.setdefault(topic_id, topic.name)

    # --- Formatting values ---

    def words(self, value: object) -> str:
        """Format a message: its name and its fields."""
        if isinstance(value, msgspec.Struct):
            return f"{type(value).__name__} {self._fields(value)}".rstrip()
        return self._short(value)

    def _fields(self, struct: msgspec.Struct) -> str:
        words = []
        for field in msgspec.structs.fields(struct):
            value = getattr(struct, field.name)
            if field.name in SILENT or value in (None, [], (), ErrorCode.NONE, field.default):
                continue
            text = self._short(value)
            named = isinstance(value, Partition | Payload | list | tuple) or field.name == "partition"
            words.append(text if named else f"{field.name}={text}")
        return " ".join(words)

    def _short(self, value: object) -> str:
        match value:
            case Partition():
                return f"{self._names.get(value.topic, value.topic[:6])}-{value.index}"
            case Enum():
                return value.name
            case Payload():
                return _records(value)
            case msgspec.Struct():
                return self._fields(value)
            case list():
                return self._several(value)
            case tuple():
                return "(" + ",".join(map(self._short, value)) + ")"
            case float():
                return f"{value:g}"
            case str() if len(value) > LONG:
                return value[:LONG] + "..."
            case _:
                return self._names.get(value, value) if isinstance(value, str) else str(value)

    def _several(self, values: list[object]) -> str:
        words = [self._short(value) for value in values]
        if self._partition is not None:  # if the run is limited to one partition, print only this partition
            words = [text for text in words if self._partition in text.split()] or words
        left_out = len(words) - MANY
        if left_out > 0:
            words[MANY:] = [f"{left_out} more"]
        return f"[ {' | '.join(words)} ]"


def _records(payload: Payload) -> str:
    """Format record batches as a range of offsets, and other bytes as their number."""
    try:
        headers = [header for _, header in iter_headers(payload.data)]
    except InvalidBatch:
        headers = []
    if not headers:
        return f"{len(payload)} B"
    return f"records {headers[0].base_offset}-{headers[-1].next_offset} ({len(payload)} B)"
