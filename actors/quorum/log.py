"""A voter's metadata log: recovers it at the start, trims it behind a snapshot, or replaces it by a snapshot.

The log starts at 0, or exactly at the end of a snapshot that replaces the earlier records (R9). This snapshot is the
`base` of the log. If there are no records after it, its last epoch counts as the last epoch of the log. Otherwise a
voter with an empty log would lose elections that it must win, and would vote for candidates that lack committed
records.

Trimming moves only the start of the log. Loading a snapshot from the leader replaces the whole log, which must end
before the end of the snapshot. First the recovery point is lowered durably. So if a power failure leaves parts of the
old log, they are treated as an incomplete write and not as damage. Then the log is emptied. The snapshot was already
durable before these steps. So a voter that finds a snapshot beyond the end of its log at the start was interrupted
while loading, and loads it then.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...storage.disk.interface import Disk, Generation
from ...storage.log.log import Log, encode_metadata
from ...storage.log.recovery import METADATA, Recovered, RecoverLog
from ...storage.log.settings import LogSettings
from ..kernel import Context, JobDone
from ..metadata.snapshot import path_of
from .recovery_point import RecoveryPoint
from .state import MUST_NOT_VOTE, PATH, LostQuorumState

DIRECTORY = "metadata/__cluster_metadata-0"
METADATA_TOPIC_ID = bytes(15) + b"\x01"


class LogBase(NamedTuple):
    """The start of the log: the end of the snapshot that replaces the earlier records, and the epoch of the last of
    them.
    """

    end: int = 0
    epoch: int = -1


NOTHING = LogBase()


class QuorumLog:
    """The metadata log with its base. `log` is None until it has been recovered."""

    def __init__(self, settings: LogSettings) -> None:
        self.log: Log | None = None
        self.base = NOTHING
        self.recovery_point = RecoveryPoint()
        self._settings = settings
        self._newest = NOTHING  # the end and the epoch of the newest snapshot
        self._snapshots: Mapping[int, int] = {}  # the epoch of each snapshot, by its end offset
        self._never_voted = True  # this voter has never voted
        # The snapshot to load, and the flush generation at which the lowered recovery point is durable.
        self._loading: tuple[Generation, LogBase] | None = None

    @property
    def last_epoch(self) -> int:
        """The epoch of the last record, which may be part of the snapshot only."""
        assert self.log is not None
        return self.base.epoch if self.log.end == self.base.end else self.log.last_epoch

    @property
    def loading(self) -> bool:
        """Whether the log will soon be replaced by a snapshot. Nothing may be appended then."""
        return self._loading is not None

    # --- Recovery

    def recover(self, newest: LogBase, snapshots: Mapping[int, int], ctx: Context, *, fresh: bool) -> None:
        """Start to recover the log as a background job. `newest` is the snapshot that the owner has loaded; `snapshots`
        maps the ends of all snapshots to their epochs. `fresh`: this voter has never voted.
        """
        self._newest, self._snapshots, self._never_voted = newest, snapshots, fresh
        known = self.recovery_point.read(ctx.disk, fresh=fresh)
        ctx.submit(RecoverLog(DIRECTORY, known, settings=self._settings))

    @staticmethod
    def ours(done: JobDone) -> bool:
        """Whether this is the result of the job that `recover` has started."""
        return isinstance(done.job, RecoverLog) and done.job.directory == DIRECTORY

    def open(self, done: JobDone, ctx: Context) -> None:
        """Open the recovered log. Raises `LostQuorumState` if this controller must not vote with it."""
        recovered = done.result
        if not isinstance(recovered, Recovered) or recovered.corrupt is not None:
            why = done.error or (recovered.corrupt if isinstance(recovered, Recovered) else "no result")
            raise LostQuorumState(f"the metadata log is damaged ({why}){MUST_NOT_VOTE}")
        if self._newest.end < recovered.start:
            raise LostQuorumState(
                f"the metadata log begins at {recovered.start}, no snapshot that reaches it can be read{MUST_NOT_VOTE}"
            )
        if self._never_voted and recovered.end > 0:  # a vote is always durable before the first record arrives
            raise LostQuorumState(f"{PATH} is missing{MUST_NOT_VOTE}")
        self._remove_damaged_topic_id(ctx.disk)
        self.log = Log.open(ctx.disk, DIRECTORY, METADATA_TOPIC_ID, self._settings, recovered)
        self.base = LogBase(self.log.start, self._snapshots.get(self.log.start, -1))
        if self._newest.end > self.log.end:  # the process ended while it was loading this snapshot
            path = path_of(*self._newest)  # and perhaps before the snapshot was durable
            written = ctx.disk.replace(path, ctx.disk.read(path, 0, ctx.disk.size(path) or 0))
            self.load(self._newest, ctx.disk, written)

    @staticmethod
    def _remove_damaged_topic_id(disk: Disk) -> None:
        """Delete a damaged topic id file. `Log.open` writes it again, since the metadata log always has the same id."""
        path = f"{DIRECTORY}/{METADATA}"
        size = disk.size(path)
        if size is not None and disk.read(path, 0, size) != encode_metadata(METADATA_TOPIC_ID):
            disk.delete(path)

    @property
    def committed(self) -> int:
        """The end of the records that are known to be committed at the start."""
        assert self.log is not None
        if self.loading:  # the snapshot is the leader's, and proves nothing about the records that it replaces
            return self.log.start
        return max(self.log.start, self._newest.end)

    # --- Snapshots

    def trim(self, base: LogBase) -> None:
        """Let the log start at the end of a durable snapshot, and delete earlier segments. May raise `DiskFull`."""
        assert self.log is not None
        if self.log.start < base.end:
            self.log.advance_start(base.end)
            self.base = base
            self.log.roll()  # so that the next trim can delete whole segments
            self.log.delete_segments_before(base.end)

    def load(self, base: LogBase, disk: Disk, written: Generation | None = None) -> None:
        """Replace the log by a snapshot from the leader, which must end beyond the end of this log. The snapshot is
        durable, or will be with the generation `written`.
        """
        assert self.log is not None
        assert base.end > self.log.end, f"a snapshot of {base.end} for a log that ends at {self.log.end}"
        after = max(filter(None, (self.recovery_point.lower_to(0, disk), written)), default=None)
        self._loading = (after or Generation(0), base)
        if after is None:
            self._empty()

    def _empty(self) -> None:
        assert self.log is not None and self._loading is not None
        (_, base), self._loading = self._loading, None
        self.log.reset_to(base.end)
        self.base = base

    # --- Durability

    def synced(self, generation: Generation) -> tuple[bool, bool]:
        """Handle a completed flush. Return whether more of the log is durable, and whether a snapshot has just replaced
        the log.
        """
        assert self.log is not None
        moved = not self.log.settled and self.log.synced(generation)  # beside a broker, most flushes are for records
        if self._loading is None or generation < self._loading[0]:
            return moved, False
        self._empty()
        return True, True

    def checkpoint(self, disk: Disk) -> None:
        """Write the recovery point to disk, except while the log is being replaced."""
        if self.log is not None and self._loading is None:
            self.recovery_point.raise_to(self.log.recovery_point, disk)
