"""A workload whose topic is deleted and created again with the same name, while its clients go on.

    REBORN  The last topic has no record that was acknowledged before a deletion began.
    GONE    At the end, only the replicas of the last topic have a directory with its name.

Each of these topics has other configs. So a deletion also meets a compaction, or a log that loses old records.
"""

from __future__ import annotations

from random import Random
from typing import ClassVar, Literal, get_args

from ...actors.broker.log_directories import directory_of
from ...actors.clients.commands import AlterCluster, Failure
from ...actors.kernel import Incarnation, Message
from ...actors.messages.admin import DeleteTopic, DeleteTopics
from ...actors.messages.envelope import TopicId
from ...storage.records.batch import Record
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from .one_topic import OneTopic, some_producers

Naming = Literal["name", "id", "ids"]

CONFIGS: tuple[dict[str, str], ...] = (
    {},
    {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.0"},
    {"retention.bytes": "1000"},
    {"message.timestamp.type": "LogAppendTime"},
    {"message.timestamp.before.max.ms": "100"},
    {"segment.ms": "500", "flush.messages": "3"},
)
FOR_EVER_MS = 600_000
"""The client repeats a deletion until it has an answer. If it gave up, a late copy could delete the next topic."""


class Recreate(Command, frozen=True):
    """Delete the topic, and create it with these configs. A `hasty` client does not wait for the first answer."""

    of: ClassVar[str] = "recreated"
    by: Naming
    configs: dict[str, str]
    hasty: bool = False

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, RecreatedTopicWorkload)
        workload.recreate(self)


class WriteNumbered(Command, frozen=True):
    """Write some records with few keys or none, which a compacted topic refuses. Their values are growing numbers."""

    of: ClassVar[str] = "recreated"
    process: str
    index: int
    count: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, RecreatedTopicWorkload)
        numbers = range(workload.number + 1, workload.number + 1 + self.count)
        workload.put(
            self.process, self.index, [Record(b"%d" % (n % 5) if n % 23 else None, b"%40d" % n) for n in numbers]
        )


class RecreatedTopicWorkload(OneTopic):
    """Deletes its topic from time to time. The module's docstring explains the checks."""

    name = topic = "recreated"
    lasts = False

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if (drawn := some_producers(random)) is None:
            return None
        partitions, life_ms = random.choice((1, 2, 4)), random.choice((300, 1_500, 4_000))
        return drawn | {"partitions": partitions, "producers": 1, "every_ms": 120, "life_ms": life_ms}

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        run.machines.stray_grace_ms = 2_000
        self._configs: dict[str, str] = {}
        self._creations = 1  # that have not ended
        self._doomed: set[object] = set()  # the records that were acknowledged before the last deletion began

    def configs(self) -> dict[str, str]:
        return {"segment.bytes": "500", "retention.ms": "-1", **self._configs}

    def begin(self) -> None:
        super().begin()
        life_us = int(self.settings["life_ms"]) * 1000
        self.every(lambda: self.chance.randint(1, 2 * life_us), self._draw_recreation)

    @property
    def growing(self) -> bool:
        return self._creations > 0

    @property
    def ready(self) -> bool:
        return not self._creations

    def settled(self) -> bool:
        return super().settled() and self.ready

    def converged(self) -> str | None:
        metadata = self.run.metadata
        for partition, state in sorted(metadata.partitions.items()):
            if metadata.topics[partition.topic] != self.topic:
                continue
            directory = directory_of(self.topic, partition.index)
            for name in self.run.machines.brokers:
                host = self.world.hosts[name]
                if host.node and int(name[1:]) not in state.replicas and f"{directory}/" in host.disk.list(""):
                    return f"GONE: {name} keeps {directory} of a deleted topic"
        return None

    def draw_put(self, process: str) -> None:
        self.ask(WriteNumbered(process, self.chance.randrange(self.partitions), self.chance.randint(1, 4)))

    def _draw_recreation(self) -> None:
        if not self.run.nemesis.healed:
            self.ask(
                Recreate(self.chance.choice(get_args(Naming)), self.chance.choice(CONFIGS), self.chance.random() < 0.5)
            )

    def recreate(self, command: Recreate) -> None:
        """Delete the topic, unless the last deletion has not ended, or the fault budget allows no new partitions."""
        if not self.ready or not self.run.nemesis.budget.may_grow():
            return
        self._creations, self._configs, self._doomed = 1 + command.hasty, command.configs, set(self.acked)
        metadata = self.run.metadata
        ids = sorted({place.topic for place in metadata.partitions if metadata.topics[place.topic] == self.topic})

        def request(number: int, me: Incarnation) -> DeleteTopic | DeleteTopics:
            if command.by == "ids" and self.run.machines.first_level >= DeleteTopics.since_level:
                return DeleteTopics(number, me, ids)
            return DeleteTopic(number, me, *(("", ids[0]) if command.by == "id" else (self.topic, TopicId(""))))

        self.world.tell(self.admin, "admin", AlterCluster("delete", self.topic, request, FOR_EVER_MS))
        if command.hasty:
            self.make()

    def answered(self, token: object, answer: Message) -> None:
        if token == "delete":
            self.world.at(0, self.make)
        super().answered(token, answer)

    def failed(self, token: object, failure: Failure) -> None:
        if token == "delete":
            self.complaints.append(f"REBORN: the topic is not deleted: {failure.sentence}")
        super().failed(token, failure)

    def created(self) -> None:
        self._creations -= 1
        super().created()

    def look(self, index: int, records: list[Record], end: int) -> None:
        self.run.oracle.premises["REBORN"] += bool(self._doomed)
        if old := [record for record in records if int(record.value or b"") in self._doomed]:
            self.complaints.append(f"REBORN: {self.topic}-{index} has {old[0]} of a deleted topic")
