"""Checks what brokers answer to clients.

    P7   At the end of a run, every in-sync replica has all acknowledged records.
    P8   An acknowledged write (acks=all) is below the high watermark, and enough replicas are in sync. With durability
         "fsync", all of them have flushed it. If the ISR shrinks within the input that acknowledges, the ISR at the
         start of this input counts: the leader may complete a write first, and then learn of the change.
    P11  The end offset that clients get never decreases from one leader epoch to the next.
    P20  Consumers only get committed records.
    P21  A committed record never changes, so every read of an offset returns the same record.
    P22  The committed batches of a producer have consecutive sequence numbers, and no batch occurs twice.

`acked` has all acknowledged batches. The check of the history and the final check of the logs use it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from ...actors.errors import ErrorCode
from ...actors.messages.consume import LATEST, Consumed, ConsumedPartition, FindOffsets, OffsetsFound
from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.produce import Produce, Produced, ProducedBatch
from ...storage.records.batch import iter_headers, parse_header
from ..oracle import Checker
from ..state_views import LeadingView, broker_epoch_of, leading_of, replicas_of
from ..world import Host, World
from .metadata import MetadataChecker
from .replica_logs import ReplicaLog, ReplicaLogsChecker


class AckedBatch(NamedTuple):
    """A batch that a leader acknowledged with acks=all."""

    base: int
    end: int
    crc: int


class _Request(msgspec.Struct, frozen=True):
    acks: int
    batches: dict[Partition, tuple[int, int]]  # partition -> count and crc
    idempotent: bool = True


class ClientsChecker(Checker):
    """Watches the requests of producers and consumers, and the responses of brokers."""

    looks_at = frozenset(("broker",))
    says = (Produced, Consumed, OffsetsFound)
    hears = (Produce, FindOffsets)

    def __init__(self, metadata: MetadataChecker, copies: ReplicaLogsChecker, *, fsync: bool = True) -> None:
        self.metadata = metadata
        self.copies = copies
        self.fsync = fsync
        self.acked: dict[Partition, dict[int, AckedBatch]] = {}
        self.acknowledged = 0  # the number of batches that were acknowledged with acks=all
        # by client, start of its process, broker and request id
        self._requests: dict[tuple[str, int, str, int], _Request] = {}
        self._latest: dict[tuple[str, int, str, int], tuple[Partition, ...]] = {}
        # by partition: leader epochs, and the highest end offset that clients got in each
        self._reported_ends: dict[Partition, list[tuple[int, int]]] = {}
        self._sequences: dict[tuple[Partition, tuple[int, int]], int] = {}  # the next sequence number of each producer
        self._counted: dict[Partition, int] = {}  # the number of committed batches whose sequence numbers were checked
        # by broker and partition: the leader's state, and its ISR at the end of its last input
        self._last_isr: dict[tuple[str, Partition], tuple[LeadingView, Sequence[int]]] = {}
        self._isr_before: dict[Partition, Sequence[int]] = {}  # at the start of the present input, if it has changed

    # --- Requests ---

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is Produce:
            place = (envelope.sender, envelope.incarnation, target, body.id)
            if place not in self._requests:
                batches, idempotent = {}, False
                for batch in body.batches:
                    header = parse_header(batch.batch.data)
                    batches[batch.partition] = (header.count, header.crc)
                    idempotent |= header.producer_id >= 0
                self._requests[place] = _Request(body.acks, batches, idempotent)
        elif type(body) is FindOffsets and not body.read_committed:  # `committed_reads` checks the others
            place = (envelope.sender, envelope.incarnation, target, body.id)
            asked = Counter(query.partition for query in body.queries)
            self._latest[place] = tuple(
                query.partition
                for query in body.queries
                # if a partition occurs twice in a request, its answers cannot be distinguished
                if query.timestamp == LATEST and asked[query.partition] == 1
            )

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is Produced:
            request = self._requests.get(self._place(source, to, envelope, body.id))
            if request is not None and request.acks == -1:
                for done in body.batches:
                    if done.error is ErrorCode.NONE:
                        self._acknowledged(world, source, request, done)
        elif type(body) is Consumed:
            for part in body.partitions:
                if part.error is ErrorCode.NONE:
                    self._served(world.hosts[source], part)
        elif type(body) is OffsetsFound:
            asked = self._latest.get(self._place(source, to, envelope, body.id), ())
            for found in body.offsets:
                if found.error is ErrorCode.NONE and found.partition in asked:
                    self._end_reported(world.hosts[source], found.partition, found.offset)

    @staticmethod
    def _place(source: str, to: str, envelope: Envelope, request: int) -> tuple[str, int, str, int]:
        client = f"{to.removeprefix('@').partition('#')[0]}/{envelope.to}"
        return client, envelope.to_incarnation, source, request

    # --- Responses ---

    def _acknowledged(self, world: World, source: str, request: _Request, done: ProducedBatch) -> None:
        if done.partition not in request.batches:
            return
        count, crc = request.batches[done.partition]
        end = done.base_offset + count
        host = world.hosts[source]
        copy = self.copies.copies.get((source, done.partition))
        replica = replicas_of(host).get(done.partition)
        leading = leading_of(replica) if replica is not None else None
        if copy is not None and done.partition in self.copies.closed:
            replica, leading = self.copies.closed[done.partition], copy.leading
        self.premise("P8")
        what = f"{source} acknowledged {done.base_offset}-{end} of {_name(done.partition)}"
        if leading is None and not request.idempotent and copy is not None:
            self._handed_over(copy, done, count, crc, what)
            return
        if copy is None or leading is None or replica is None:
            self.violated("P8", f"{what}, which it does not lead")
        if end > replica.hw:
            self.violated("P8", f"{what} above its high watermark {replica.hw}")
        isr: Sequence[int] = leading.isr
        if len(isr) < leading.min_insync:
            isr = self._isr_before.get(done.partition, isr)
        if len(isr) < leading.min_insync:
            self.violated("P8", f"{what} while only {leading.isr} are in sync")
        if done.append_time >= 0 and (line := copy.mirror.line_at(done.base_offset)) is not None:
            crc = line.crc  # the leader has put its time into the batch
        if not copy.blind:
            repeated = end <= (copy.moved[0] if copy in self.copies.changed else copy.hw)
            if not self.fsync:
                earlier = isr if repeated else self._restarted(world, leading)
                isr = [each for each in isr if each not in earlier or self._still_counts(world, each, done.partition)]
            self._everywhere(copy, isr, AckedBatch(done.base_offset, end, crc), what)
        acked = self.acked.setdefault(done.partition, {})
        if done.base_offset not in acked:
            self.acknowledged += 1
        acked[done.base_offset] = AckedBatch(done.base_offset, end, crc)

    def _handed_over(self, copy: ReplicaLog, done: ProducedBatch, count: int, crc: int, what: str) -> None:
        """A former leader acknowledges a batch when it has learnt that the next one has committed it."""
        line = self.copies.history(copy.partition).committed.get(done.base_offset)
        if self.copies.seen(copy.partition) and (line is None or (line.end - line.base, line.crc) != (count, crc)):
            self.violated("P8", f"{what}, which it does not lead, and where {line} is committed")

    def _restarted(self, world: World, leading: LeadingView) -> list[int]:
        """Return the followers whose progress was reported by a process that has ended since."""
        brokers = self.metadata.brokers
        return [
            member
            for member, progress in leading.followers.items()
            if member in brokers and progress.broker_epoch != broker_epoch_of(world.hosts[brokers[member].endpoint])
        ]

    def _still_counts(self, world: World, member: int, partition: Partition) -> bool:
        """Whether this replica could be elected. With durability "os", a power failure may have taken a committed batch
        from it. A leader that has not heard of that yet rightly answers a repetition of the batch, or answers late.
        """
        state, copy = self.metadata.partitions.get(partition), self.copies.member(member, partition)
        if state is None or copy is None:
            return True
        return member in (*state.isr, *state.elr) and self.copies.judged(world.hosts[copy.host], member, copy)

    def _everywhere(self, copy: ReplicaLog, isr: Sequence[int], acked: AckedBatch, what: str) -> None:
        """Check that the leader and all in-sync replicas have an acknowledged batch.

        Retention deletes old records from each log separately, so a later leader may still have a batch that an earlier
        one deleted. If the producer repeats this batch, the later leader acknowledges it. Then the other replicas need
        not have the batch, but it must be a committed one. P9 guarantees that only committed batches are deleted, and
        P2 that all logs have the same history.
        """
        ends = self.copies.history(copy.partition).ends
        line = copy.mirror.line_at(acked.base)
        if acked.base < copy.mirror.begin:
            return  # the batch was deleted in the meantime
        if line is None or (line.base, line.end, line.crc) != acked:
            self.violated("P8", f"{what}, where its log has {line}")
        for member in isr:
            other = self.copies.member(member, copy.partition)
            if other is None or self.copies.lossy(other):
                continue
            has = other.durable if self.fsync else other.mirror.end
            expired = acked.base < other.mirror.begin and ends.get(line.end) == line.chain
            if has < acked.end or not (expired or other.mirror.chain_below(line.end) == line.chain):
                how = "durable" if self.fsync else "written"
                self.violated("P8", f"{what}, but {other.host} of {isr} has only {has} {how}")

    def _served(self, host: Host, part: ConsumedPartition) -> None:
        replica = replicas_of(host).get(part.partition)
        if replica is None:
            return
        hw = replica.hw
        history = self.copies.history(part.partition)
        if part.records is not None and len(part.records):
            for position, header in iter_headers(part.records.data):
                del position
                self.premise("P20")
                where = f"{host.name} served {header.base_offset}-{header.next_offset} of {_name(part.partition)}"
                if header.next_offset > hw:
                    self.violated("P20", f"{where} above its high watermark {hw}")
                line = history.committed.get(header.base_offset)
                if line is None and not self.copies.seen(part.partition):
                    continue
                self.premise("P21")
                compacted = replica.log.compacted  # `log_contents` checks the records of compacted logs
                reported = (header.next_offset, line.crc if compacted and line is not None else header.crc)
                if line is None or (line.end, line.crc) != reported:
                    self.violated("P21", f"{where}, where {line} is committed")
        if part.hw >= 0:
            if part.hw > hw:
                self.violated("P20", f"{host.name} told the high watermark {part.hw}, it is {hw}")
            self._end_reported(host, part.partition, part.hw)

    def _end_reported(self, host: Host, partition: Partition, end: int) -> None:
        replica = replicas_of(host).get(partition)
        leading = leading_of(replica) if replica is not None else None
        if leading is None:
            return
        self.premise("P11")
        reported = self._reported_ends.setdefault(partition, [])
        highest = max((value for epoch, value in reported if epoch <= leading.epoch), default=-1)
        if end < highest:
            what = f"{host.name} told the end {end} of {_name(partition)} in epoch {leading.epoch}"
            self.violated("P11", f"{what}, {highest} was told before")
        if end > highest:
            reported[:] = [(epoch, value) for epoch, value in reported if epoch != leading.epoch]
            reported.append((leading.epoch, end))

    # --- After each input ---

    def handled(self, world: World, host: Host) -> None:
        self._isr_before.clear()
        for copy in self.copies.changed:
            if copy.leading is not None:
                role, isr = self._last_isr.get((host.name, copy.partition), (None, ()))
                if role is copy.leading:
                    self._isr_before[copy.partition] = isr
                self._last_isr[host.name, copy.partition] = (copy.leading, copy.leading.isr)
            if copy.leading is not None and copy.moved[1] > copy.moved[0]:
                self._sequence(copy)

    def _sequence(self, copy: ReplicaLog) -> None:
        committed = self.copies.history(copy.partition).order
        seen = self._counted.get(copy.partition, 0)
        self._counted[copy.partition] = len(committed)
        for line in committed[seen:]:
            if line.sequence < 0:
                continue
            self.premise("P22")
            place = (copy.partition, line.producer)
            expected = self._sequences.get(place, 0)
            if line.sequence != expected:
                self.violated(
                    "P22",
                    f"producer {line.producer} has sequence {line.sequence} committed at {line.base} of"
                    f" {_name(copy.partition)}, expected {expected}",
                )
            self._sequences[place] = (line.sequence + line.end - line.base) & 0x7FFFFFFF

    # --- The final check ---

    def at_rest(self, world: World) -> None:
        """P7: Check that every in-sync replica has all acknowledged records."""
        for partition in sorted(self.acked):
            state = self.metadata.partitions.get(partition)
            if state is None:
                continue
            for member in state.isr:
                copy = self.copies.member(member, partition)
                if copy is not None and copy.blind:
                    continue  # the disk is damaged, and the broker has not noticed it yet
                for acked in self.acked[partition].values():
                    if copy is not None and acked.base < copy.mirror.begin:
                        continue  # the batch was deleted; `log_contents` checks whether that was right
                    self.premise("P7")
                    line = copy.mirror.line_at(acked.base) if copy is not None else None
                    if line is None or (line.end, line.crc) != (acked.end, acked.crc):
                        self.violated("P7", f"{acked} of {_name(partition)} was acknowledged, {member} has {line}")


def _name(partition: Partition) -> str:
    return f"{partition.topic[:6]}-{partition.index}"
