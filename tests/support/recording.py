"""A context that records the effects of an actor, and a quorum of one with manual commits.

These are for tests of a single actor. Tests of conversations between actors use a simulated world.
"""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import TypeVar

from barnabas.actors.controlled_time import ControlledTime
from barnabas.actors.kernel import Actor, Address, Context, Event, Incarnation, JobDone, Message, Millis, Timer
from barnabas.actors.lateness import Lateness
from barnabas.actors.levels import Levels
from barnabas.actors.metadata.codec import encode_records
from barnabas.actors.metadata.records import LeaderChanged
from barnabas.actors.quorum.log import LogBase
from barnabas.actors.quorum.voters import Voter, VoterSet
from barnabas.storage.disk.interface import Disk, Generation, JobId
from barnabas.storage.disk.jobs import Job
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.records.batch import iter_headers, patch

M = TypeVar("M")


class Recording(Context):
    """Stores effects in lists. Time passes only in `sleep`, which fires due timers."""

    def __init__(self, me: str = "n1/actor", seed: int = 0) -> None:
        self._me, self._random, self._disk = Address(me), Random(seed), MemoryDisk(Random(seed))
        self._now, self._wall = Millis(1_000), Millis(1_700_000_000_000)
        self.sent: list[tuple[Address, Message]] = []
        self.published: list[tuple[str, Message]] = []
        self.timers: dict[Timer, Millis] = {}
        self.events: list[Event] = []
        self.jobs: list[Job] = []
        self.stopped: str | None = None
        self._lateness = Lateness()
        self._levels = Levels(me.rpartition("/")[0])

    @property
    def me(self) -> Address:
        return self._me

    @property
    def incarnation(self) -> Incarnation:
        return Incarnation(1)

    @property
    def now(self) -> Millis:
        return self._now

    @property
    def lateness(self) -> Lateness:
        return self._lateness

    @property
    def levels(self) -> Levels:
        return self._levels

    @property
    def wall(self) -> Millis:
        return self._wall

    @property
    def random(self) -> Random:
        return self._random

    @property
    def time(self) -> ControlledTime:
        return ControlledTime()

    @property
    def disk(self) -> Disk:
        return self._disk

    def send(self, to: Address, message: Message, after: Generation | None = None) -> None:
        self.sent.append((to, message))

    def publish(self, topic: str, message: Message) -> None:
        self.published.append((topic, message))

    def set_timer(self, timer: Timer, delay_ms: int) -> None:
        assert delay_ms >= 0, f"{timer!r} in {delay_ms} ms"
        self.timers.pop(timer, None)
        self.timers[timer] = Millis(self._now + delay_ms)

    def cancel_timer(self, timer: Timer) -> None:
        self.timers.pop(timer, None)

    def submit(self, job: Job) -> JobId:
        self.jobs.append(job)
        return JobId(len(self.jobs))

    def emit(self, event: Event) -> None:
        assert event.sentence(), f"{event!r} says nothing"
        self.events.append(event)

    def stop(self, reason: str) -> None:
        self.stopped = reason

    def sleep(self, ms: int, actor: Actor | None = None) -> None:
        """Advance the time, and fire the actor's timers in order. Without an actor the timers stay set."""
        end = self._now + ms
        while actor is not None and self.timers:
            timer, due = min(self.timers.items(), key=lambda item: item[1])
            if due > end:
                break
            self._to(max(due, self._now))
            del self.timers[timer]
            actor.on_timer(timer, self)
        self._to(end)

    def _to(self, now: int) -> None:
        self._wall = Millis(self._wall + now - self._now)
        self._now = Millis(now)

    def drain(self, kind: type[M]) -> list[M]:
        """Return every message of this kind that was sent or published since the last call."""
        found: list[M] = [message for _, message in [*self.sent, *self.published] if isinstance(message, kind)]
        self.sent = [item for item in self.sent if not isinstance(item[1], kind)]
        self.published = [item for item in self.published if not isinstance(item[1], kind)]
        return found


class OneVoter:
    """Replaces `Raft` for a quorum of one: commits at once or, if `manual`, in `commit`."""

    def __init__(self, voter: int = 1, *, manual: bool = False) -> None:
        self.voter = voter
        self.voters = VoterSet({voter: Voter(f"c{voter}", f"d{voter}", f"tcp://c{voter}:9")})
        self.leader_state = None
        self.manual = manual
        self.epoch, self.leader, self.epoch_start, self.hw = 0, -1, -1, 0
        self.leading = False
        self.log_start, self.log_end = 0, 0
        self.resigned = self.wants_snapshot = False
        self._batches: list[tuple[int, int, bytes]] = []  # base, next, bytes

    @property
    def leader_endpoint(self) -> str:
        return self.voters.endpoints.get(self.leader, "")

    @property
    def durable_start(self) -> int:
        return self.log_start

    def win(self, ctx: Context, epoch: int | None = None) -> None:
        """Become leader in the next epoch, or in a later one."""
        self.epoch = self.epoch + 1 if epoch is None else epoch
        self.leader, self.leading, self.epoch_start = self.voter, True, self.log_end
        self.append(encode_records([LeaderChanged(self.epoch, self.voter, [1])]), ctx)

    def lose(self, leader: int = 2) -> None:
        """Another controller leads, and uncommitted records are lost."""
        self.epoch += 1
        self.leader, self.leading, self.epoch_start = leader, False, -1
        self._batches = [batch for batch in self._batches if batch[1] <= self.hw]
        self.log_end = self.hw

    def commit(self) -> None:
        """Commit everything that was appended."""
        self.hw = self.log_end

    def replicated(self, batch: bytes) -> None:
        """Append a committed batch from another leader."""
        self._add(batch)
        self.commit()

    def read(self, offset: int, max_bytes: int) -> bytes:
        assert offset >= self.log_start, f"read at {offset}, log starts at {self.log_start}"
        data = b""
        for base, following, batch in self._batches:
            if base >= offset and following <= self.hw and (not data or len(data) + len(batch) <= max_bytes):
                data += batch
        return data

    def append(self, batch: bytes, ctx: Context) -> int:
        assert self.leading, "only the leader appends"
        self._add(batch)
        if not self.manual:
            self.commit()
        return self.log_end

    def _add(self, batch: bytes) -> None:
        data = bytearray(batch)
        patch(data, self.log_end, self.epoch)
        [(_, header)] = iter_headers(data)
        self._batches.append((self.log_end, header.next_offset, bytes(data)))
        self.log_end = header.next_offset

    def confirmed(self, now: Millis) -> bool:
        return self.leading

    def resign(self, ctx: Context, cause: str = "") -> None:
        self.resigned = True
        self.lose(leader=-1)

    def trim(self, base: LogBase) -> None:
        self.log_start = base.end
        self._batches = [batch for batch in self._batches if batch[0] >= base.end]

    def load(self, base: LogBase, voters: Mapping[int, Voter], ctx: Context) -> None:
        self.log_start = self.log_end = self.hw = base.end
        self._batches, self.wants_snapshot = [], False

    def start(self, ctx: Context, newest: LogBase, snapshots: Mapping[int, int], voters: Mapping[int, Voter]) -> None:
        """Nothing to recover."""

    def on_job(self, done: JobDone, ctx: Context) -> bool:
        return False

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        """There are no other voters."""

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        return False

    def on_synced(self, generation: Generation, ctx: Context) -> None:
        """`commit` does this."""
