"""Holds acknowledgements of produce requests with acks=all until the high watermark has passed their records.

Each acknowledgement has the end offset of its batch and a deadline, and is sent exactly once. One `Synced` message may
commit a hundred partitions. So the acknowledgements that are completed while the broker handles one message are sent at
its end (`flush_replies`), in one `Produced` message per request. (`reads` holds the waiting requests of consumers.)

When a leader becomes a follower, the new leader may have its waiting batches, and commit them. A producer that is not
idempotent would write them twice after an error. So its acknowledgements stay *in doubt* until the fetches of this
broker show whether the records are committed or lost. An epoch and an offset identify a record in every replica.
"""

from __future__ import annotations

from collections import deque

import msgspec

from ...storage.log.log import Log
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis
from ..messages.envelope import Partition
from ..messages.produce import Produced, ProducedBatch

DOUBT_MS = 1_000
"""How long an acknowledgement stays in doubt if the new leader does not answer. Later answers on the connection of a
Kafka client wait for it.
"""

_NONE = ErrorCode.NONE  # access to an enum member is slow


class _DelayedProduce(msgspec.Struct, frozen=True):
    end: int
    sender: Address
    request: int
    base_offset: int
    epoch: int
    deadline: Millis
    append_time: int
    idempotent: bool


class _Doubt(msgspec.Struct):
    """The acknowledgements in doubt of one partition, and the answer to those that are not committed."""

    acks: list[_DelayedProduce]
    refusal: ProducedBatch
    until: Millis


class ProducePurgatory:
    """The waiting acknowledgements by partition, in the order of offsets."""

    def __init__(self) -> None:
        self._acks: dict[Partition, deque[_DelayedProduce]] = {}
        self.in_doubt: dict[Partition, _Doubt] = {}
        self._count = 0
        # Completed acknowledgements by sender and request.
        self.ready_replies: dict[tuple[Address, int], list[ProducedBatch]] = {}

    def __len__(self) -> int:
        """The number of waiting acknowledgements."""
        return self._count

    def watch(
        self,
        partition: Partition,
        end: int,
        epoch: int,
        sender: Address,
        request: int,
        base: int,
        deadline: Millis,
        append_time: int = -1,
        idempotent: bool = True,
    ) -> None:
        """Hold an acknowledgement until the high watermark reaches `end`."""
        acks = self._acks.get(partition)
        if acks is None:
            acks = self._acks[partition] = deque()
        self._count += 1
        ack = _DelayedProduce(end, sender, request, base, epoch, deadline, append_time, idempotent)
        if acks and acks[-1].end > end:  # a duplicate of a batch that is already waiting
            place = next(i for i, other in enumerate(acks) if other.end > end)
            acks.insert(place, ack)
        else:
            acks.append(ack)

    def complete(self, partition: Partition, hw: int, epoch: int, log_start: int) -> None:
        """Complete the acknowledgements that the high watermark has passed."""
        acks = self._acks.get(partition)
        while acks and acks[0].end <= hw:
            ack = acks.popleft()
            assert ack.epoch == epoch, f"an acknowledgement of epoch {ack.epoch} in epoch {epoch}"
            self._succeed(ack, partition, log_start)
        if acks is not None and not acks:
            del self._acks[partition]

    def fail(self, partition: Partition, error: ErrorCode, leader: int = -1, epoch: int = -1) -> None:
        """Answer all acknowledgements of a partition with an error. Their records may still be committed later."""
        doubt = self.in_doubt.pop(partition, None)
        for ack in self._acks.pop(partition, ()) if doubt is None else doubt.acks:
            self._leave(ack, ProducedBatch(partition, error, leader=leader, leader_epoch=epoch))

    def hand_over(self, partition: Partition, hw: int, leader: int, epoch: int, now: Millis) -> None:
        """Another broker leads: send idempotent producers there, and keep the other acknowledgements in doubt. Those
        below `hw` were held back on purpose, and only a high watermark of the new leader may complete one.
        """
        refusal = ProducedBatch(partition, ErrorCode.NOT_LEADER_OR_FOLLOWER, leader=leader, leader_epoch=epoch)
        doubt = _Doubt([], refusal, Millis(now + DOUBT_MS))
        for ack in self._acks.pop(partition, ()):
            if ack.idempotent or ack.end <= hw:
                self._leave(ack, refusal)
            else:
                doubt.acks.append(ack)
                doubt.until = min(doubt.until, ack.deadline)
        if doubt.acks:
            self.in_doubt[partition] = doubt

    def resolve(self, partition: Partition, log: Log, hw: int, leader_start: int) -> None:
        """A follower has an answer of its leader: answer the acknowledgements in doubt whose fate is known now. Below
        the start of its log, the leader has compared nothing.
        """
        doubt = self.in_doubt[partition]
        acks, doubt.acks = doubt.acks, []
        for ack in acks:
            if not leader_start < ack.end <= log.end or log.epochs.epoch_at(ack.end - 1) != ack.epoch:
                self._leave(ack, doubt.refusal)
            elif ack.end <= hw:
                self._succeed(ack, partition, log.start)
            else:
                doubt.acks.append(ack)
        if not doubt.acks:
            del self.in_doubt[partition]

    def end_doubts(self, due: Millis | None = None) -> None:
        """Refuse all acknowledgements in doubt, or those that may not wait beyond `due`."""
        for partition, doubt in list(self.in_doubt.items()):
            if due is None or doubt.until <= due:
                self.fail(partition, doubt.refusal.error, doubt.refusal.leader, doubt.refusal.leader_epoch)

    def expire(self, now: Millis) -> None:
        """Answer with REQUEST_TIMED_OUT where the deadline has passed. As in Kafka, the records stay in the log."""
        self.end_doubts(now)
        for partition in list(self._acks):
            kept: deque[_DelayedProduce] = deque()
            for ack in self._acks[partition]:
                if ack.deadline > now:
                    kept.append(ack)
                    continue
                self._leave(ack, ProducedBatch(partition, ErrorCode.REQUEST_TIMED_OUT))
            if kept:
                self._acks[partition] = kept
            else:
                del self._acks[partition]

    def flush_replies(self, ctx: Context) -> None:
        """Send the completed acknowledgements."""
        leaving, self.ready_replies = self.ready_replies, {}
        for (sender, request), batches in leaving.items():
            ctx.send(sender, Produced(request, batches))

    def _succeed(self, ack: _DelayedProduce, partition: Partition, log_start: int) -> None:
        self._leave(ack, ProducedBatch(partition, _NONE, ack.base_offset, log_start, append_time=ack.append_time))

    def _leave(self, ack: _DelayedProduce, batch: ProducedBatch) -> None:
        self._count -= 1
        self.ready_replies.setdefault((ack.sender, ack.request), []).append(batch)
