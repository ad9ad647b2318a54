"""Sends the markers of committed decisions, and repeats each until its partition or group has committed it."""

from __future__ import annotations

from ..coordinator.deadlines import Deadlines
from ..coordinator.transaction_lookup import coordinator_of_key, leader_address
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, address, node_of
from ..messages.coordinators import CoordinatorKind, FindCoordinator
from ..messages.envelope import Partition
from ..messages.produce import Produced
from ..messages.transactions import EndOffsets, OffsetsEnded, TransactionState, WriteMarkers
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import GROUP_OFFSETS
from .records import Transaction
from .state import Participants

FIRST_RETRY_MS = 100
LONGEST_RETRY_MS = 400  # readers wait for a marker, also after its partition was without a leader for long

_GROUP_BITS = 20  # the low bits of a request id; enough for `MAX_PARTICIPANTS`


class _Ending:
    """The missing markers of one transaction. Each group has a request id of its own, after that of the partitions."""

    def __init__(self, name: str, transaction: Transaction, participants: Participants, request: int) -> None:
        self.name = name
        self.transaction = transaction
        self.request = request
        self.known_at = participants.known_at
        self.partitions = {each: None for each in participants.members if not isinstance(each, str)}
        self.groups = dict(enumerate((each for each in participants.members if isinstance(each, str)), request + 1))
        self.retry_ms = FIRST_RETRY_MS


class MarkerChannel:
    """The endings of one shard. Methods return the ids whose markers are now all committed."""

    def __init__(self, coordinator_epoch: int) -> None:
        self._coordinator_epoch = coordinator_epoch
        self._endings: dict[int, _Ending] = {}  # by request id
        self.retries: Deadlines[int] = Deadlines()

    def begin(
        self, name: str, transaction: Transaction, participants: Participants, image: MetadataImage, ctx: Context
    ) -> list[str]:
        """Send the markers of a decision that is committed."""
        return self._send(self._new_ending(name, transaction, participants, ctx), image, ctx)

    def finish_later(self, name: str, transaction: Transaction, ctx: Context) -> None:
        """Let `repeat` return an id once more: the log has refused the record of its completion."""
        ending = self._new_ending(name, transaction, Participants(transaction.number), ctx)
        self.retries.set(ending.request, Millis(ctx.now + FIRST_RETRY_MS))

    def repeat(self, image: MetadataImage, ctx: Context) -> list[str]:
        """Send the markers again that are overdue."""
        return [
            name for request in self.retries.due(ctx.now) for name in self._send(self._endings[request], image, ctx)
        ]

    def answered(self, answer: Produced | OffsetsEnded) -> list[str]:
        """Take note of committed markers. After an error the marker is repeated in its time."""
        ending = self._endings.get(answer.id >> _GROUP_BITS << _GROUP_BITS)
        if ending is None:
            return []
        if isinstance(answer, Produced):
            for batch in answer.batches:
                if batch.error is ErrorCode.NONE:
                    ending.partitions.pop(batch.partition, None)
        elif answer.error in (ErrorCode.NONE, ErrorCode.INVALID_GROUP_ID):  # such a group cannot have offsets
            ending.groups.pop(answer.id, None)
        return self._finished(ending)

    def _new_ending(self, name: str, transaction: Transaction, participants: Participants, ctx: Context) -> _Ending:
        # The id is random, because a late answer may be meant for an earlier leader epoch or transaction (KAFKA-16352).
        request = ctx.random.getrandbits(62 - _GROUP_BITS) << _GROUP_BITS
        ending = self._endings[request] = _Ending(name, transaction, participants, request)
        return ending

    def _finished(self, ending: _Ending) -> list[str]:
        if ending.partitions or ending.groups:
            return []
        del self._endings[ending.request]
        self.retries.drop(ending.request)
        return [ending.name]

    def _send(self, ending: _Ending, image: MetadataImage, ctx: Context) -> list[str]:
        one = ending.transaction
        commit = one.state is TransactionState.PREPARE_COMMIT
        by_leader: dict[Address, list[Partition]] = {}
        for partition in list(ending.partitions):
            if leader := leader_address(partition, "broker", image):
                by_leader.setdefault(leader, []).append(partition)
            elif partition not in image.partitions and image.end >= ending.known_at:
                del ending.partitions[partition]  # its topic is deleted
        for leader, partitions in by_leader.items():
            epoch = self._coordinator_epoch
            ctx.send(leader, WriteMarkers(ending.request, *one.in_markers, commit, one.number, epoch, partitions))
        for request, group in ending.groups.items():
            if coordinator := _group_coordinator(group, image, ctx):
                ctx.send(coordinator, EndOffsets(request, group, -1, *one.in_markers, commit, one.number))
        self.retries.set(ending.request, Millis(ctx.now + ending.retry_ms))
        ending.retry_ms = min(2 * ending.retry_ms, LONGEST_RETRY_MS)
        return self._finished(ending)


def _group_coordinator(group: str, image: MetadataImage, ctx: Context) -> Address | None:
    """Return the coordinator of a group. If no group has had one yet, have the broker create their topic."""
    if image.topic(GROUP_OFFSETS) is None:
        ctx.send(address(node_of(ctx.me), "broker"), FindCoordinator(0, CoordinatorKind.GROUP, []))
    return coordinator_of_key(CoordinatorKind.GROUP, group, image)
