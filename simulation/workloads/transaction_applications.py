"""The applications of the workload `transactions`: a writer, a member of the pipeline, and a reader.

Each object is one process. A producer whose session is lost begins a new one, unless a newer process has its
transactional id. Then it was a zombie, and its process ends.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Literal, Protocol

import msgspec

from ...actors.clients.commands import Assign, Assignment, ChunksConsumed, Failure, Release, Start, Subscribe, Why
from ...actors.clients.consumer_callbacks import Chunk
from ...actors.clients.consumer_coordinator import AssignedPartition
from ...actors.kernel import Message
from ...actors.messages.consume import LATEST
from ...storage.records.batch import Record
from ..invariants.committed_reads import CommittedReadsChecker
from ..invariants.transactions import TransactionsChecker
from ..kafka_clients.client import Future, spawn
from ..kafka_clients.member import KafkaMember
from ..transaction_history import (
    INPUT,
    OUTPUT,
    Member,
    MustAbort,
    OutcomeUnknown,
    Place,
    Session,
    SessionLost,
    Transaction,
    TransactionalClient,
)
from ..workload import Run
from ..world import Micros, World

Ending = Literal["commit", "abort", "abort_at_once", "commit_once", "die", "die_in_commit"]
"""`abort_at_once` does not wait for acknowledgements. `commit_once` does not repeat an EndTxn without an answer."""


class Plan(msgspec.Struct, frozen=True):
    """The random choices of one transaction."""

    # For a writer, one batch each: topic, partition and keys. A negative key gets a tombstone.
    batches: list[tuple[str, int, list[int]]] = []
    gap_us: Micros = 0  # after each batch; with a gap, the pipeline pauses before it sends its offsets
    pause_us: Micros = 0  # after the last batch
    frozen: bool = False  # the whole process stands still in this pause, and sends no heartbeats
    ending: Ending = "commit"
    late: str = ""  # the API whose next request takes a detour
    late_us: Micros = 0


class Pipeline(Protocol):
    """The workload, as its applications see it."""

    run: Run
    world: World
    complaints: list[str]
    checker: TransactionsChecker
    reads: CommittedReadsChecker
    partitions: int
    trimmed: set[str]
    newest: dict[str, Writer]

    def told(self, transaction: Transaction, commit: bool) -> None: ...


class Process:
    """The parts that all applications share."""

    def __init__(self, workload: Pipeline, name: str) -> None:
        self.workload, self.world, self.name = workload, workload.world, name
        self.host = self.world.hosts[name]

    def tell(self, actor: str, message: Message) -> None:
        """Give a client of this process a command, after the present input."""
        self.world.later(self.host, 0, partial(self.world.tell, self.name, actor, message))

    def wait(self, duration: Micros) -> Future:
        over = Future()
        self.world.later(self.host, duration, over.resolve)
        return over


class Writer(Process):
    """Runs one transaction at a time."""

    client: TransactionalClient
    _session: Session

    def __init__(self, workload: Pipeline, name: str, transactional_id: str, raises_epochs: bool) -> None:
        super().__init__(workload, name)
        self.transactional_id, self._raises_epochs = transactional_id, raises_epochs
        self.detours: dict[str, Micros] = {}  # those of a Kafka client
        self.busy = True
        self._count = 0  # numbers its sessions and transactions
        self.world.later(self.host, 0, lambda: spawn(self._run(None)))

    def transact(self, plan: Plan) -> None:
        """Run a transaction, unless one is running."""
        if not self.busy and self._has_work():
            self.busy = True
            spawn(self._run(plan))

    def _next_name(self) -> str:
        self._count += 1
        return f"{self.name}.{self.host.life}.{self._count}"

    async def _run(self, plan: Plan | None) -> None:
        committed = False
        try:
            if plan is None:
                raise SessionLost
            committed = await self._transaction(plan)
        except SessionLost:
            if plan is not None and self.workload.newest[self.transactional_id] is not self:
                await self.die()
            self._session = Session(self._next_name(), self.transactional_id, self._raises_epochs, self.world.now)
            await self.client.init(self._session)
            self.workload.checker.ready(self._session)
        self.busy = False
        self._ended(committed=committed)

    async def _transaction(self, plan: Plan) -> bool:
        """Return whether the transaction has committed."""
        transaction = Transaction(self._next_name(), self._session)
        await self.client.begin(transaction)
        self.workload.checker.began(transaction)
        self.detours.clear()
        if plan.late:
            self.detours[plan.late] = plan.late_us
        commit = not plan.ending.startswith("abort")
        try:
            await self._work(transaction, plan)
            if plan.ending == "die":
                await self.die()
            if plan.ending != "abort_at_once":
                await self.client.flush()
            if commit:
                if plan.ending == "die_in_commit":
                    spawn(self.die())
                transaction.asked, transaction.asked_at = True, self.world.now
                await self.client.commit(patient=plan.ending != "commit_once")
        except OutcomeUnknown:
            return False
        except MustAbort:
            commit = False
        if not commit:
            transaction.asked = False
            await self.client.abort()
        self.workload.told(transaction, commit)
        return commit

    async def die(self) -> None:
        """End the process, and never return."""
        self.world.later(self.host, 1_000, partial(self.world.crash, self.name))
        await Future()

    # --- For the pipeline to replace ---

    def _has_work(self) -> bool:
        return True

    async def _work(self, transaction: Transaction, plan: Plan) -> None:
        for topic, index, keys in plan.batches:
            records = [transaction.record(b"%d" % abs(key), None if key < 0 else b"." * 40) for key in keys]
            await self.client.send((topic, index), records)
            await self.wait(plan.gap_us)
        await self._pause(plan)

    async def _pause(self, plan: Plan) -> None:
        if plan.frozen:
            self.world.pause(self.name, plan.pause_us)
        await self.wait(plan.pause_us)

    def _ended(self, *, committed: bool) -> None:
        """The producer is ready for the next transaction."""


class Reader(Process):
    """The callbacks of a consumer with `read_committed`. It passes all records to the checker."""

    def __init__(self, workload: Pipeline, name: str) -> None:
        Process.__init__(self, workload, name)
        self.positions: dict[Place, int] = {}
        self._reached: dict[Place, int] = {}  # the highest positions before the last `seek`
        self._generation = 0
        self._at_end: set[Place] = set()  # the partitions whose end it has asked for

    def seek(self, starts: Sequence[tuple[str, int, int]]) -> None:
        """Read these partitions from these offsets, but not from beyond those that it has reached. A replaced leader
        whose lease still lasts would refuse an offset of its successor.
        """
        self._reached |= {at: max(position, self._reached.get(at, 0)) for at, position in self.positions.items()}
        starts = [(topic, index, min(offset, self._reached.get((topic, index), 0))) for topic, index, offset in starts]
        self._generation += 1
        self.positions.clear()
        self._at_end = {(topic, index) for topic, index, offset in starts if offset == LATEST}
        wanted = [Assignment(topic, index, Start(offset), self._generation) for topic, index, offset in starts]
        self.tell("consumer", Assign(wanted))

    def fetched(self, chunk: Chunk) -> None:
        records = chunk.records()
        self.workload.reads.read(chunk, records)
        self._take(chunk, records)
        self.tell("consumer", ChunksConsumed(chunk.size))

    def _take(self, chunk: Chunk, records: list[Record]) -> None:
        if chunk.generation == self._generation:
            self.positions[chunk.topic, chunk.partition] = chunk.next

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        if generation != self._generation:
            return
        place = (topic, partition)
        if place in self.positions and topic not in self.workload.trimmed:
            skipped = Chunk(topic, partition, generation, self.positions[place], hw)
            skipped.next = position
            self.workload.reads.read(skipped, [])
        elif place in self._at_end and place not in self.positions:
            self.workload.reads.positioned(place, position)
        self.positions[place] = position

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        if failure.why is not Why.NO_BROKERS:
            self.workload.complaints.append(f"{self.name} cannot read {topic}-{partition}: {failure.sentence}")

    def offsets(self, token: object, found: dict[Place, tuple[int, int]]) -> None:
        """Never called: this workload does not need this response."""

    def lookup_failed(self, token: object, failure: Failure) -> None:
        """Never called: this workload does not need this response."""

    def closed(self) -> None:
        """Never called: this workload does not need this response."""


class Stage(Writer, Reader):
    """A member of the pipeline. A transaction takes the records that have arrived, writes one output for each, and
    commits the positions. After any other outcome the member reads again from the committed offsets. It gives up a
    partition only between two transactions.
    """

    consumer: KafkaMember

    def __init__(self, workload: Pipeline, name: str, transactional_id: str, raises_epochs: bool) -> None:
        Writer.__init__(self, workload, name, transactional_id, raises_epochs)
        Reader.__init__(self, workload, name)
        self._arrived: dict[Place, list[Record]] = {}
        self._releases: list[Release] = []
        self.tell("consumer", Subscribe([INPUT], ""))

    def _has_work(self) -> bool:
        return any(self._arrived.values())

    async def _work(self, transaction: Transaction, plan: Plan) -> None:
        taken, self._arrived = {place: records for place, records in self._arrived.items() if records}, {}
        epochs = {place: self.consumer.leader_epoch(place) for place in taken}
        member = Member(self.consumer.member, self.consumer.epoch, epochs)
        transaction.offsets = {place: self.positions[place] for place in taken}
        transaction.inputs = [(place[1], record.offset) for place, records in taken.items() for record in records]
        for index in range(self.workload.partitions):
            inputs = [at for at in transaction.inputs if sum(at) % self.workload.partitions == index]
            if inputs:
                await self.client.send((OUTPUT, index), [transaction.record(None, b"%d %d" % at) for at in inputs])
        if not taken:  # the partitions were taken away while the transaction began
            return
        if plan.gap_us:
            await self._pause(plan)
        await self.client.commit_offsets(member)
        if not plan.gap_us:
            await self._pause(plan)

    def _ended(self, *, committed: bool) -> None:
        if not committed:
            self._arrived.clear()
            self.consumer.rewind()
        while self._releases:
            self.tell("consumer", self._releases.pop(0))

    def _take(self, chunk: Chunk, records: list[Record]) -> None:
        self._arrived.setdefault((chunk.topic, chunk.partition), []).extend(records)
        self.positions[chunk.topic, chunk.partition] = chunk.next

    # --- Callbacks of the group ---

    def assigned(self, partitions: Sequence[AssignedPartition]) -> None:
        for each in partitions:
            self.workload.checker.resumed((each.topic, each.partition), each.start.offset)

    def revoking(self, places: Sequence[Place]) -> None:
        self.lost(places, "")
        self._releases.append(Release(places, {}))
        if not self.busy:
            self._ended(committed=True)

    def lost(self, places: Sequence[Place], cause: str) -> None:
        for place in places:
            self._arrived.pop(place, None)

    def alive_for(self, ms: int) -> None:
        """The application goes on without a lease, so that the coordinator must refuse a former member."""

    def committed(self, token: object, failure: Failure | None) -> None:
        """Never called: offsets are committed in transactions."""

    def offsets_committed(self, token: object, found: dict[Place, tuple[int, str]]) -> None:
        """Never called: this workload does not need this response."""

    def group_failed(self, failure: Failure) -> None:
        """Never called: a model that gives up ends the run."""
