"""The cluster as a backup sees it: its metadata, and reads from the leaders of its partitions.

The methods are generators. They yield an `Exchange` for a `Courier`, and get its answers. So the same code runs with
sockets and in the simulator.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from itertools import count
from random import Random
from typing import TypeVar

from ...actors.clients.courier import Answers, Exchange
from ...actors.errors import ErrorCode
from ...actors.kernel import Address, Incarnation, Message, address
from ...actors.messages.admin import ElectLeaders, PartitionsDone
from ...actors.messages.consume import Consume, Consumed, ConsumedPartition, ConsumePartition
from ...actors.messages.envelope import Denied, Partition
from ...actors.messages.epoch_ends import EpochEndsFound, EpochQuery, FindEpochEnds, FoundEpochEnd
from ...actors.messages.leadership import FetchLeadership, Leadership
from ...actors.messages.metadata import FetchMetadata, MetadataRange, MetadataSnapshot
from ...actors.metadata.codec import UnreadableMetadata, decode_batches
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.snapshot import BadSnapshot
from ...actors.metadata.snapshot_pieces import SnapshotPieces
from .manifest import BackupError

T = TypeVar("T")
Steps = Generator[Exchange, Answers, T]

PAUSE_MS = 50


class Again(Exception):
    """A request has failed. The backup gets new metadata, and tries again. The message says what was wrong."""


class Source:
    """`timeout_ms` is the time for one answer."""

    def __init__(self, bootstrap: Sequence[str], random: Random, timeout_ms: int) -> None:
        self.image = MetadataImage()
        self.cluster_id = ""
        self._bootstrap = list(bootstrap)
        self._random = random
        self._timeout_ms = timeout_ms
        self._ids = count(random.getrandbits(40))
        self._client = Incarnation(random.getrandbits(62))
        self._controller: Address | None = None  # None: the active one is not known

    def _ask(self, requests: Sequence[tuple[Address, Callable[[int], Message]]]) -> Steps[list[Message | None]]:
        numbered = {(number := next(self._ids)): (to, make(number)) for to, make in requests}
        answers = (yield Exchange(numbered, self._timeout_ms)) if numbered else {}
        for answer in answers.values():
            if isinstance(answer, Denied):
                raise BackupError(answer.reason)
        return [answers.get(number) for number in numbered]

    # --- Metadata ---

    def refresh(self) -> Steps[None]:
        """Get all metadata that was committed before this call. Raises Again.

        A replaced controller may not know of its successor. So this writes to the metadata log first: an election in
        no partition, of which only the answer is stored.
        """
        controller, self._controller = self._controller or (yield from self._find_controller()), None
        if not self.image.end:
            yield from self._fetch(controller, 1)  # so that a user hears of the right that a backup needs
        [done] = yield from self._ask([(controller, lambda number: ElectLeaders(number, self._client, []))])
        if not isinstance(done, PartitionsDone) or done.error:
            raise Again("no controller is active")
        yield from self._fetch(controller, done.offset)
        self._controller = controller

    def _find_controller(self) -> Steps[Address]:
        known = [broker.endpoint for broker in self.image.brokers.values() if not broker.fenced]
        broker = self._random.choice(sorted({*known, *self._bootstrap}))
        [found] = yield from self._ask([(address(broker, "broker"), lambda number: FetchLeadership(number, []))])
        if not isinstance(found, Leadership) or found.error:
            raise Again(f"the broker at {broker} does not answer")
        self.cluster_id = self.cluster_id or found.cluster_id
        for place in found.controllers:
            if place.broker == found.controller:
                return address(place.endpoint, "controller")
        raise Again("no controller is active")

    def _fetch(self, controller: Address, end: int) -> Steps[None]:
        pieces = SnapshotPieces()

        def request(number: int) -> Message:
            return FetchMetadata(number, self.cluster_id, self.image.end, pieces.end, pieces.position)

        while self.image.end < end:
            [answer] = yield from self._ask([(controller, request)])
            try:
                if isinstance(answer, MetadataRange) and answer.records is not None:
                    for offset, _, records in decode_batches(answer.records.data):
                        self.image.apply(records, offset)
                elif not isinstance(answer, MetadataSnapshot) or not pieces.add(answer):
                    raise Again("the active controller does not send its metadata")
                elif (snapshot := pieces.whole(answer)) is not None:
                    self.image = MetadataImage.from_snapshot(snapshot)
            except (UnreadableMetadata, BadSnapshot) as error:
                raise BackupError(str(error)) from None

    # --- Partitions ---

    def leader(self, partition: Partition) -> Address:
        """Raises Again if there is none."""
        broker = self.image.brokers.get(self.image.partitions[partition].leader)
        if broker is None:
            raise Again(f"{self.image.name(partition)} has no leader")
        return address(broker.endpoint, "broker")

    def epoch(self, partition: Partition) -> int:
        return self.image.partitions[partition].leader_epoch

    def read(self, offsets: Mapping[Partition, int], max_bytes: int) -> Steps[dict[Partition, ConsumedPartition]]:
        """Ask all leaders at once, each for up to `max_bytes` or one batch. Only OFFSET_OUT_OF_RANGE is returned as an
        error: the others raise Again.
        """
        wanted: dict[Address, list[ConsumePartition]] = {}
        for partition, offset in offsets.items():
            part = ConsumePartition(partition, self.epoch(partition), offset, max_bytes)
            wanted.setdefault(self.leader(partition), []).append(part)

        def request(parts: list[ConsumePartition]) -> Callable[[int], Message]:
            return lambda number: Consume(number, 0, 0, max_bytes, parts, verbatim=True)

        answers = yield from self._ask([(leader, request(parts)) for leader, parts in wanted.items()])
        found = {part.partition: part for each in answers if isinstance(each, Consumed) for part in each.partitions}
        for partition in offsets:
            answer = found.get(partition)
            if answer is None or answer.error not in (ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE) or answer.hw < 0:
                raise Again(f"the leader of {self.image.name(partition)} does not serve it")
            if not answer.error and answer.cleaning is None:
                raise BackupError(f"broker {answer.leader} runs a release without backups: upgrade it first.")
        return found

    def bounds(self, partitions: Sequence[Partition]) -> Steps[dict[Partition, ConsumedPartition]]:
        """Return the start, the last stable offset and the high watermark of each: a read out of range has all."""
        return (yield from self.read(dict.fromkeys(partitions, -1), 0))

    def epoch_end(self, partition: Partition, epoch: int) -> Steps[FoundEpochEnd]:
        """Return where a leader epoch ends in the log of the leader. Raises Again."""
        queries = [EpochQuery(partition, self.epoch(partition), epoch)]
        [found] = yield from self._ask([(self.leader(partition), lambda number: FindEpochEnds(number, queries))])
        if not isinstance(found, EpochEndsFound) or found.ends[0].error:
            raise Again(f"the leader of {self.image.name(partition)} does not serve it")
        return found.ends[0]
