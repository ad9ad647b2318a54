"""Follows the metadata broadcast, so that a broker knows all decisions of the controllers.

Broadcast messages may be lost, late, duplicated or reordered. The image still reaches the state of the log, at most
`SILENCE_MS` and one round trip later:

- A message that continues the image is applied; parts that are already known are skipped. A message that comes too
  early is kept.
- After a gap or a long silence, the follower asks a controller for the missing range. It sends one such request at a
  time, after a random delay of up to 50 ms, so that brokers that miss the same message do not all ask at once. It asks
  the active controller first, then the others in turn; all of them know the committed records. If the controller fails
  meanwhile, the request goes to the next one at once.
- A new controller epoch is not a gap. Controllers broadcast only committed records, so any message that continues the
  image is right.
- Messages with an older controller epoch are ignored: their sender does not know that it was replaced.
- The number of kept messages is limited. Beyond it, all are dropped and fetched again.
- A snapshot comes in pieces. It replaces the whole image if it is newer.

The owner passes messages and timers to this object. The result says whether the image has changed, and `take_changed`
returns the changed partitions. A batch that was damaged on the network counts as lost. An intact batch that cannot be
applied stops the node (R12), as at the controllers.
"""

from __future__ import annotations

from ...storage.records.batch import InvalidBatch
from ..errors import ErrorCode
from ..kernel import Context, Millis, Payload, Timer
from ..messages.envelope import Partition
from ..messages.metadata import SILENCE_MS, FetchMetadata, MetadataRange, MetadataSnapshot, MetadataUpdate
from .broker_configs import ALL_BROKERS
from .codec import decode_batches
from .controller_channel import ControllerChannel
from .image import MetadataImage
from .records import (
    BrokersConfigured,
    ClusterDefaults,
    MetadataRecord,
    PartitionChanged,
    PartitionCreated,
    TopicConfigured,
    TopicDeleted,
)
from .snapshot import BadSnapshot
from .snapshot_pieces import SnapshotPieces

JITTER_MS = 50
RETRY_MS = 250
MAX_EARLY = 4096  # broadcasts that are kept behind a gap; more are dropped, and fetched later


class MetadataFetchDue(Timer, frozen=True):
    """The random delay before a request is over."""


class MetadataFetchLost(Timer, frozen=True):
    """The request was not answered in time: ask the next controller."""


class MetadataSilence(Timer, frozen=True):
    """There was no broadcast for `SILENCE_MS`."""


class MetadataFollower:
    """Keeps a metadata image up to date. `image` comes from a local snapshot, or is empty."""

    def __init__(self, cluster_id: str, controllers: ControllerChannel, image: MetadataImage | None = None) -> None:
        self.cluster_id = cluster_id
        self.controllers = controllers
        self.image = MetadataImage() if image is None else image
        self.known_end = 0  # the highest committed end that any controller has reported
        self.epoch = -1  # the highest controller epoch in any message
        # The controller to ask first; -1: not known. Any controller can answer, so a failed request resets only this
        # choice, and not the channel's.
        self.active = -1
        self.answered = False  # whether any controller has ever answered
        self._early_updates: dict[
            int, MetadataUpdate
        ] = {}  # messages that came too early, by the offset that they continue
        self._request: FetchMetadata | None = None  # the unanswered request
        self._request_endpoint = ""  # the node to which it was sent
        self._sent_at = Millis(0)  # when it was last sent
        self._request_scheduled = False  # a request will be sent within 50 ms
        self._next_id = 0
        self._pieces = SnapshotPieces()  # of a snapshot that is not complete yet
        self._changed: dict[Partition, None] | None = None  # None: all partitions

    @property
    def caught_up(self) -> bool:
        """Whether the image contains everything that controllers have reported as committed. At least one must have
        answered.
        """
        return self.answered and self.image.end >= self.known_end

    def take_changed(self) -> list[Partition] | None:
        """Return the partitions that were created, changed or deleted since the last call; None if it may be any of
        them.
        """
        changed, self._changed = self._changed, {}
        return None if changed is None else sorted(changed)

    # --- Inputs. The results say whether the image has changed, or has just caught up.

    def start(self, ctx: Context) -> None:
        """Ask at once. No random delay is needed, since brokers start at different times."""
        self._await_frames(ctx)
        self._ask(ctx)

    def refresh(self, ctx: Context) -> None:
        """There may be newer metadata: ask soon, unless a request is already outstanding."""
        if self._request is None and not self._request_scheduled:
            self._request_scheduled = True
            ctx.set_timer(MetadataFetchDue(), ctx.random.randint(0, JITTER_MS))

    def on_peer_gone(self, node: str, ctx: Context) -> None:
        """A node has failed: if a request to it is outstanding, ask another controller."""
        if self.controllers.endpoints.get(self.active) == node:
            self.active = -1
        if self._request is not None and self._request_endpoint == node:
            self._ask(ctx)

    def on_update(self, update: MetadataUpdate, ctx: Context) -> bool:
        """Handle a broadcast message."""
        if update.cluster_id != self.cluster_id or update.controller_epoch < self.epoch:
            return False
        self._await_frames(ctx)
        self.epoch, self.active = update.controller_epoch, update.controller
        self.known_end = max(self.known_end, update.offset)
        before = self.image.end
        if update.records is not None and update.offset > self.image.end:
            self._apply_update(update)
        if self.known_end > self.image.end:
            self.refresh(ctx)
            overdue = ctx.now - self._sent_at > RETRY_MS + JITTER_MS
            if self._request is not None and overdue and self.active in self.controllers:
                # After pauses of this process the timer would wait for seconds. The id stays: the answer may be slow.
                self._send(self._request, self.active, ctx)
        return self.image.end > before

    def on_range(self, answer: MetadataRange, ctx: Context) -> bool:
        """Handle the answer with a part of the metadata log."""
        if self._request is None or answer.id != self._request.id:
            return False
        self._finish_request(ctx)
        if answer.error is not ErrorCode.NONE:
            self._retry(ctx)
            return False
        was, before = self.caught_up, self.image.end
        self._on_controller_answer(answer.controller_epoch, answer.leader, answer.committed)
        if answer.records is not None and not self._apply(answer.records):
            self._retry(ctx)
            return False
        self._apply_early()
        self._fetch_rest(before, ctx)
        return self.image.end > before or self.caught_up > was

    def on_snapshot(self, answer: MetadataSnapshot, ctx: Context) -> bool:
        """Handle a piece of a snapshot. The last piece replaces the image."""
        if self._request is None or answer.id != self._request.id:
            return False
        self._finish_request(ctx)
        if not self._pieces.add(answer):
            self._retry(ctx)
            return False
        self._on_controller_answer(answer.controller_epoch, answer.leader, answer.end)
        data = self._pieces.whole(answer)
        if data is None:
            self._ask(ctx)
            return False
        before = self.image.end
        try:
            image = MetadataImage.from_snapshot(data)
        except BadSnapshot:
            self._retry(ctx)
            return False
        if image.end > self.image.end:
            image.static_configs = self.image.static_configs
            self.image, self._changed = image, None
        self._apply_early()
        self._ask(ctx)  # fetch the records behind the snapshot
        return self.image.end > before

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; others are ignored. The result is always False, because a timer alone does not change the
        image.
        """
        match timer:
            case MetadataFetchDue():
                self._request_scheduled = False
                if self._request is None:
                    self._ask(ctx)
            case MetadataFetchLost():
                self._request, self.active = None, -1
                self._ask(ctx)
            case MetadataSilence():
                self._await_frames(ctx)
                self.refresh(ctx)
            case _:
                pass
        return False

    # --- Requests

    def _ask(self, ctx: Context) -> None:
        self._next_id += 1
        pieces = self._pieces
        self._request = FetchMetadata(self._next_id, self.cluster_id, self.image.end, pieces.end, pieces.position)
        controllers = self.controllers
        to = self.active if self.active in controllers else controllers.next_in_turn(FetchMetadata, start=1)
        self._send(self._request, to, ctx)
        ctx.set_timer(MetadataFetchLost(), RETRY_MS + ctx.lateness.slack_ms // 2 + ctx.random.randint(0, JITTER_MS))

    def _send(self, request: FetchMetadata, to: int, ctx: Context) -> None:
        self._request_endpoint, self._sent_at = self.controllers.endpoints[to], ctx.now
        self.controllers.send(to, request, ctx)

    def _finish_request(self, ctx: Context) -> None:
        """The outstanding request was answered: cancel its timeout."""
        self._request = None
        ctx.cancel_timer(MetadataFetchLost())

    def _retry(self, ctx: Context) -> None:
        """The answer could not be used: ask the next controller after a pause."""
        self.active = -1
        self._request_scheduled = True
        ctx.set_timer(MetadataFetchDue(), RETRY_MS + ctx.random.randint(0, JITTER_MS))

    def _fetch_rest(self, before: int, ctx: Context) -> None:
        """Fetch the rest: at once if this answer brought new records, or after a pause if this controller is itself
        behind.
        """
        if self.image.end >= self.known_end:
            return
        if self.image.end > before:
            self._ask(ctx)
        else:
            self._retry(ctx)

    def _await_frames(self, ctx: Context) -> None:
        ctx.set_timer(MetadataSilence(), SILENCE_MS)

    def _on_controller_answer(self, epoch: int, leader: int, committed: int) -> None:
        """Take the active controller's id from an answer, unless the answering controller has an older epoch."""
        self.answered = True
        self.known_end = max(self.known_end, committed)
        if epoch >= self.epoch:
            self.epoch, self.active = epoch, leader

    # --- Applying

    def _apply_update(self, update: MetadataUpdate) -> None:
        """Apply a message and the kept ones that follow it. If it comes too early, keep it."""
        assert update.records is not None
        if update.previous <= self.image.end:
            self._apply(update.records)
            self._apply_early()
            return
        if len(self._early_updates) >= MAX_EARLY:
            self._early_updates.clear()
        self._early_updates[update.previous] = update

    def _apply_early(self) -> None:
        while self._early_updates:
            first = min(self._early_updates)
            if first > self.image.end:
                return
            update = self._early_updates.pop(first)
            if update.records is not None and update.offset > self.image.end:
                self._apply(update.records)

    def _apply(self, records: Payload) -> bool:
        """Apply the new records of whole batches. Return False if they are damaged, or if records before them are
        missing.
        """
        try:
            batches = decode_batches(records.data)
        except InvalidBatch:
            return False
        for first_offset, _, decoded in batches:
            if first_offset < self.image.end:
                continue  # already applied; a batch is always applied as a whole
            if first_offset > self.image.end:
                return False
            self._note(decoded)
            self.image.apply(decoded, first_offset)
        return True

    def _note(self, records: list[MetadataRecord]) -> None:
        if self._changed is None:
            return
        for record in records:
            match record:
                case PartitionChanged(partition=partition) | PartitionCreated(partition=partition):
                    self._changed[Partition(*partition)] = None
                case BrokersConfigured(broker=broker) if broker == ALL_BROKERS:
                    self._changed = None  # a default of all topics may have changed
                    return
                case ClusterDefaults():
                    self._changed = None
                    return
                case TopicDeleted(id=topic_id) | TopicConfigured(id=topic_id):
                    topic = self.image.topics.get(topic_id)
                    count = 0 if topic is None else topic.partitions
                    self._changed.update((Partition(topic_id, index), None) for index in range(count))
                case _:
                    pass
