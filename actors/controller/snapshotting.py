"""Writes and loads metadata snapshots, and deletes the part of the metadata log that they replace.

After every `records` records, the controller writes its applied state to a file. At first this snapshot only saves time
after a restart, since the log still has everything. When the snapshot is durable and has been read back successfully,
the log may be shortened. The controller deletes the log up to the end of the *previous* snapshot. So there are always
two snapshots to start from, and a follower that is only a little behind still finds its records in the log. The log
starts exactly at the end of a snapshot, or at 0 (R9, KAFKA-14238, KAFKA-14240).

If a controller's log ends before the start of the leader's log, it asks the leader for a snapshot, piece by piece. It
continues to send `Fetch` requests meanwhile, so that both know that the other is alive. It first makes the snapshot
durable, then empties its log (`raft.load`), then takes the new state. After a crash in between, it finds a snapshot
beyond the end of its log, and continues from there. A leader never loads a snapshot: its log is complete.

If the disk is full, the controller writes no snapshot, and a restart takes longer. Any other disk error stops the node.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from ...storage.disk.interface import DiskFull, DiskReader, Generation, StorageError
from ..events.controller import (
    MetadataLogTrimmed,
    MetadataSnapshotLoaded,
    MetadataSnapshotSkipped,
    MetadataSnapshotWritten,
)
from ..kernel import Address, Context, Timer, address
from ..messages.metadata import FetchMetadata, MetadataRange, MetadataSnapshot
from ..metadata.image import MetadataImage, load_latest
from ..metadata.snapshot import BadSnapshot, bases, decode_snapshot, path_of, write_snapshot
from ..metadata.snapshot_pieces import SnapshotPieces
from ..quorum.log import LogBase
from ..quorum.voters import Voter

AGAIN_MS = 250


class SnapshotTimer(Timer, frozen=True):
    """A piece of the snapshot did not arrive in time."""


class Trimmable(Protocol):
    """The part of Raft that this module uses."""

    @property
    def leader_endpoint(self) -> str: ...
    @property
    def wants_snapshot(self) -> bool: ...
    @property
    def leading(self) -> bool: ...
    @property
    def log_start(self) -> int: ...
    @property
    def durable_start(self) -> int: ...
    @property
    def log_end(self) -> int: ...
    def trim(self, base: LogBase) -> None: ...
    def load(self, base: LogBase, voters: Mapping[int, Voter], ctx: Context) -> None: ...


class Snapshots:
    """The snapshots of one controller: it writes one after every `records` records."""

    def __init__(self, records: int, cluster_id: str, raft: Trimmable) -> None:
        self.records = records
        self._cluster_id = cluster_id
        self._raft = raft
        self._end = 0  # the end offset of the last snapshot, written or tried
        self._writing: tuple[Generation, LogBase] | None = None  # written, but not durable yet
        self._verified = LogBase()  # the newest snapshot that this process has read back
        self._pieces = SnapshotPieces()
        self._request: FetchMetadata | None = None
        self._next_id = 0
        self._received: tuple[Generation, MetadataImage] | None = None  # received from the leader, but not durable yet

    def start(self, ctx: Context) -> tuple[MetadataImage, dict[int, int]]:
        """Return the newest image that can be read, and the end offset and epoch of all snapshots."""
        image, skipped = load_latest(ctx.disk)
        for what in skipped:
            ctx.emit(MetadataSnapshotSkipped(what=what, cause="the snapshot is damaged"))
        self._end = image.end
        self._verified = LogBase(image.end, image.controller_epoch)
        return image, bases(ctx.disk)

    # --- Writing

    def consider(self, image: MetadataImage, ctx: Context) -> None:
        """Write a snapshot if enough records have been applied; ask the leader for one if Raft needs it."""
        if self._raft.wants_snapshot and self._request is None and self._received is None:
            self._ask(ctx)
        if image.end - self._end < self.records or self._writing is not None or self._received is not None:
            return
        if ctx.levels.stored(ctx.disk) < image.level:
            return  # earlier releases cannot read this snapshot
        self._end = image.end
        data = image.to_snapshot()
        base = LogBase(image.end, image.controller_epoch)
        try:
            generation = write_snapshot(ctx.disk, data, *base, needed=self._raft.durable_start)
        except DiskFull as error:
            ctx.emit(MetadataSnapshotSkipped(what=str(error), cause="the disk is full"))
            return
        self._writing = (generation, base)
        ctx.emit(
            MetadataSnapshotWritten(
                end=image.end, size=len(data), cause=f"{self.records} records were written since the last one"
            )
        )

    def on_synced(self, generation: Generation, ctx: Context) -> MetadataImage | None:
        """Handle a completed flush. If a snapshot from the leader is now durable, return it: it is the new state."""
        if self._writing is not None and generation >= self._writing[0]:
            _, written = self._writing
            self._writing = None
            self._trim_behind(written, ctx)
        if self._received is None or generation < self._received[0]:
            return None
        _, image = self._received
        self._received = None
        if self._raft.leading or image.end <= self._raft.log_end:
            return None
        self._end = image.end
        self._verified = LogBase(image.end, image.controller_epoch)
        self._raft.load(self._verified, image.voter_set, ctx)
        cause = "the leader's metadata log begins after the end of this controller's log"
        ctx.emit(MetadataSnapshotLoaded(end=image.end, cause=cause))
        return image

    def _trim_behind(self, written: LogBase, ctx: Context) -> None:
        try:
            verify(ctx.disk, written)
        except (BadSnapshot, StorageError) as error:
            ctx.emit(
                MetadataSnapshotSkipped(
                    what=str(error), cause="the snapshot on disk differs from what the controller wrote"
                )
            )
            return
        earlier, self._verified = self._verified, written
        if not self._raft.log_start < earlier.end:
            return
        try:
            self._raft.trim(earlier)
        except DiskFull as error:
            ctx.emit(MetadataSnapshotSkipped(what=str(error), cause="the disk is full"))
            return
        cause = f"snapshots at offsets {earlier.end} and {written.end} are on disk"
        ctx.emit(MetadataLogTrimmed(start=earlier.end, cause=cause))

    # --- Snapshots from the leader

    def _ask(self, ctx: Context) -> None:
        endpoint = self._raft.leader_endpoint
        ctx.set_timer(SnapshotTimer(), AGAIN_MS)
        if not endpoint:
            return
        self._next_id += 1
        pieces = self._pieces
        self._request = FetchMetadata(self._next_id, self._cluster_id, self._raft.log_end, pieces.end, pieces.position)
        ctx.send(address(endpoint, "controller"), self._request)

    def on_timer(self, ctx: Context) -> None:
        """Ask again, if the snapshot is still needed."""
        self._request = None

    def on_answer(self, sender: Address, answer: MetadataSnapshot | MetadataRange, ctx: Context) -> None:
        """Handle a piece of the snapshot. A `MetadataRange` instead says that no snapshot is needed."""
        if self._request is None or answer.id != self._request.id:
            return
        self._request = None
        ctx.cancel_timer(SnapshotTimer())
        if isinstance(answer, MetadataRange) or not self._pieces.add(answer):
            ctx.set_timer(SnapshotTimer(), AGAIN_MS)
            return
        data = self._pieces.whole(answer)
        if data is None:
            self._ask(ctx)
            return
        try:
            image = MetadataImage.from_snapshot(data)
            if image.end > self._raft.log_end:
                generation = write_snapshot(
                    ctx.disk, data, image.end, image.controller_epoch, needed=self._raft.durable_start
                )
                self._received = (generation, image)
        except (BadSnapshot, DiskFull) as error:
            ctx.emit(MetadataSnapshotSkipped(what=str(error), cause="the leader sent this snapshot"))
            ctx.set_timer(SnapshotTimer(), AGAIN_MS)


def verify(reader: DiskReader, base: LogBase) -> None:
    """Read a snapshot back. Raises `BadSnapshot` or `StorageError` if it is damaged."""
    path = path_of(*base)
    snapshot = decode_snapshot(reader.read(path, 0, reader.size(path) or 0))
    if (snapshot.end, snapshot.controller_epoch) != tuple(base):
        raise BadSnapshot(f"{path} holds the snapshot of {snapshot.end}")
