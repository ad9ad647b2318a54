"""Plays the application of one consumer in the simulated group.

It is the callback object of a real `GroupConsumerActor`. It remembers its partitions and the position in each. It
releases revoked partitions at once or, like slow applications, later. It commits its positions when the workload
requests that. If its consumer leads the group, it also assigns the partitions to all members. It adds the records that
it got, and the outcomes of its commits, to the workload's statistics and to the history.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Protocol

from ...actors.clients.commands import ChunksConsumed, CommitPositions, Failure, Release
from ...actors.clients.consumer_callbacks import Chunk
from ...actors.clients.consumer_coordinator import AssignedPartition
from ...actors.clients.group_consumer import GroupConsumerActor
from ...actors.errors import ErrorCode
from ...actors.groups.records import grouped
from ...actors.kernel import Message
from ...actors.messages.envelope import Partition
from ...actors.messages.groups import Plan, PlanShare, PlanTask
from ..history import NEVER, Op, Outcome
from ..swarm import Settings
from ..world import Micros, World

Place = tuple[str, int]
"""A topic, and the index of a partition."""

GROUP = "g"
COMMIT_TIMEOUT_MS = 8_000


class Group(Protocol):
    """The workload, as its applications see it."""

    world: World
    settings: Settings
    history: list[Op]
    complaints: list[str]
    failures: dict[str, int]
    kept: int

    def figure(self, name: str) -> int: ...
    def tell(self, application: Application, message: Message) -> None: ...
    def subscribe(self, application: Application) -> None: ...
    def gone(self, application: Application) -> None: ...
    def spoilt(self, name: str, plan: Plan) -> Plan: ...
    def deliver(self, place: Place, first: int, end: int) -> None: ...
    def note(self, op: Op) -> None: ...


class Application:
    """The application of one process of a member. After a restart, the member gets a new one."""

    def __init__(self, workload: Group, process: str, life: int) -> None:
        self.workload = workload
        self.process = process
        self.life = life
        self.actor: GroupConsumerActor | None = None
        self.owned: dict[Place, int] = {}  # owned partitions, each with the generation of its assignment
        self.positions: dict[Place, int] = {}
        self.leaving = False
        self._lease_until: Micros = 0
        self._held: list[Chunk] = []  # records that arrived when the consumer was perhaps not a member any more
        # The commits that have no outcome yet, by token: when each was called, and its offsets.
        self._keeping: dict[object, tuple[Micros, dict[Place, tuple[int, str]]]] = {}

    def plan(self, task: PlanTask) -> Plan:
        """As the leader of the group, assign the partitions to the members in turn. Sometimes the result is
        deliberately incomplete.
        """
        workload = self.workload
        members = {member.member: member for member in task.members}
        shares: dict[str, set[Partition]] = {name: set() for name in members}
        for topic in task.topics:
            readers = [name for name, member in members.items() if topic.id in member.topics]
            for index in range(topic.partitions):
                shares[readers[index % len(readers)]].add(Partition(topic.id, index))
        plan = Plan(task.group_epoch, [PlanShare(name, grouped(share)) for name, share in shares.items()])
        return workload.spoilt(self.process, plan)

    # --- Records ---

    def fetched(self, chunk: Chunk) -> None:
        if self.workload.world.now > self._lease_until:
            self._held.append(chunk)
        else:
            self._read(chunk)

    def alive_for(self, lease_ms: int) -> None:
        self._lease_until = self.workload.world.now + lease_ms * 1000
        held, self._held = self._held, []
        for chunk in held:
            self._read(chunk)

    def _read(self, chunk: Chunk) -> None:
        place = (chunk.topic, chunk.partition)
        workload = self.workload
        workload.world.at(0, partial(workload.tell, self, ChunksConsumed(chunk.size)))
        if self.owned.get(place) != chunk.generation:
            return
        read = [(record.offset, (record.value or b"").decode("ascii", "replace")) for record in chunk.records()]
        now = workload.world.now
        workload.history.append(Op(self.process, "poll", f"{place[0]}-{place[1]}", now, now, read=read))
        workload.deliver(place, chunk.first, chunk.next)
        self.positions[place] = chunk.next

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        place = (topic, partition)
        if self.owned.get(place) != generation or any((held.topic, held.partition) == place for held in self._held):
            return
        before = self.positions.get(place)
        if before is not None and position > before:
            self.workload.deliver(place, before, position)  # these offsets contain no records for applications
        self.positions[place] = max(position, before or 0)

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        workload = self.workload
        if partition >= 0:  # otherwise no broker was reachable, or the topics do not exist yet
            workload.complaints.append(f"{self.process} cannot read {topic}-{partition}: {failure.sentence}")

    def offsets(self, token: object, found: dict[Place, tuple[int, int]]) -> None:
        """Never called: this application does not need this response."""

    # --- Assignments ---

    def assigned(self, given: Sequence[AssignedPartition]) -> None:
        workload = self.workload
        for topic, index, start, generation in given:
            place = (topic, index)
            self.owned[place] = generation
            self.positions.pop(place, None)
            if start.offset >= 0:
                self.positions[place] = start.offset
            now = workload.world.now
            workload.history.append(Op(self.process, "assign", f"{topic}-{index}", now, now))

    def revoking(self, places: Sequence[Place]) -> None:
        last = {place: self.positions[place] for place in places if place in self.positions}
        self._drop(places)
        workload = self.workload
        last = last if workload.settings["releases"] else {}
        for (topic, index), offset in last.items():  # the consumer does not report the outcome of these commits
            now = workload.world.now
            workload.note(
                Op(self.process, "commit", f"{topic}-{index}", now, NEVER, "info", offset=offset, group=GROUP)
            )
        workload.world.at(workload.figure("slow_us"), partial(workload.tell, self, Release(list(places), last)))

    def lost(self, places: Sequence[Place], reason: str) -> None:
        self._drop(places)

    def group_failed(self, failure: Failure) -> None:
        workload = self.workload
        workload.failures[f"group {failure.error.name}"] = workload.failures.get(f"group {failure.error.name}", 0) + 1
        if failure.error is ErrorCode.GROUP_MAX_SIZE_REACHED:
            workload.world.at(1_000_000, partial(workload.subscribe, self))
        else:
            workload.complaints.append(f"{self.process} is out of its group: {failure.sentence}")

    def _drop(self, places: Sequence[Place]) -> None:
        for place in places:
            self.owned.pop(place, None)
            self.positions.pop(place, None)

    # --- Commits ---

    def keep(self, number: int) -> None:
        """Commit the positions of all owned partitions. The metadata of each commit is unique."""
        offsets = {place: (at, f"{self.process}-{self.life}-{number}") for place, at in sorted(self.positions.items())}
        if not offsets or self.leaving:
            return
        self._keeping[number] = (self.workload.world.now, offsets)
        self.workload.tell(self, CommitPositions(number, offsets, COMMIT_TIMEOUT_MS))

    def committed(self, token: object, failure: Failure | None) -> None:
        """Note the outcome of a commit. After a refusal the outcome is still unknown, because an earlier attempt of the
        same commit may have succeeded.
        """
        self.workload.kept += failure is None
        self._over(token, "ok" if failure is None else "info")

    def forget(self) -> None:
        """The process has ended: the outcomes of its pending commits are unknown."""
        for token in [*self._keeping]:
            self._over(token, "info")

    @property
    def waits(self) -> bool:
        """Whether a commit has no outcome yet."""
        return bool(self._keeping)

    def _over(self, token: object, outcome: Outcome) -> None:
        called, offsets = self._keeping.pop(token)
        done = NEVER if outcome == "info" else self.workload.world.now
        for (topic, index), (offset, _) in offsets.items():
            key = f"{topic}-{index}"
            self.workload.note(Op(self.process, "commit", key, called, done, outcome, offset=offset, group=GROUP))

    def offsets_committed(self, token: object, found: dict[Place, tuple[int, str]]) -> None:
        """Never called: this application does not need this response."""

    def lookup_failed(self, token: object, failure: Failure) -> None:
        """Never called: this application does not need this response."""

    def closed(self) -> None:
        self.workload.world.at(0, partial(self.workload.gone, self))
