"""The quorum of controllers: Raft for the metadata log, in which followers fetch the records (KIP-595, KIP-996).

Candidates send votes, but followers fetch records. The fetches show the leader which records its followers have. The
high watermark is the end of the log that a majority has made *durable*. Three rules make this safe:

- An epoch has at most one leader, because a voter votes once per epoch, and makes its vote durable before it sends it.
- The leader's log contains all committed records, because voters refuse a candidate whose log ends before their own
  (Raft §5.4.1).
- A leader commits earlier records only together with a record of its own epoch (§5.4.2): the `LeaderChanged` record
  with which the epoch starts.

`leader_state` has the state of a leader, and `log` the metadata log.

    unattached/following --election timeout--> prospective --majority of pre-votes--> candidate --votes--> leading
      ^                                      |  message from the leader              |                |
      +--------------------------------------+--------- higher epoch ------------------+---- no majority+

Pre-votes do not raise the epoch, so a node that was disconnected cannot disturb a working quorum (KIP-996). A leader
resigns if no majority fetches from it (check-quorum, KAFKA-15489). After a restart, a voter cannot lead again in an
epoch that it led before (KAFKA-10527): it voted for itself in that epoch, and becomes a candidate only in a new one.

No message reveals an epoch that is not durable on this node yet (`after=`). If the leader's log starts beyond the end
of this voter's log, the voter tells its owner that it needs a snapshot (`wants_snapshot`), and continues to fetch.

The log says who votes (KIP-853, `voter_history`). A controller that is not among the voters of its own log is an
*observer*: it fetches the log, and is never a candidate. At its election timeout it only asks the known controllers for
the leader. But it votes if it is asked, and every controller accepts a candidate or a leader that it does not know:
either of the two logs may lack the last change. Only the candidate decides whose votes count.

A recovery from a minority skips many epochs. The lost voters may still return with their disks, and elect a leader. The
others tell that leader their epoch, and a controller whose log is from before the gap is never a candidate.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from ...storage.disk.interface import DiskFull, Generation, OutOfDescriptors
from ...storage.log.log import Log
from ..errors import ErrorCode
from ..events.controller import QuorumLeaderElected, QuorumLeaderResigned, VoterSetChanged
from ..kernel import Address, Context, JobDone, Message, Millis, Timer, address, node_of
from ..messages.envelope import METADATA, PeerGone
from ..messages.quorum import BeginEpoch, EndEpoch, Vote, Voted
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchingController, Synced, SyncedPartition
from ..messages.troubles import Pace
from ..metadata.codec import encode_records
from ..metadata.records import LeaderChanged
from ..replication.follower_role import FollowerRole
from . import state as quorum_state
from .config import CheckpointTimer, ElectionTimer, FetchTimer, LeaderTimer, ParkedTimer, Role
from .config import RaftConfig as RaftConfig
from .election_timeout import ElectionTimeout
from .leader_state import LeaderState, reply_to_fetch
from .log import DIRECTORY as DIRECTORY
from .log import NOTHING, LogBase, QuorumLog
from .state import QuorumState
from .voter_history import VoterHistory
from .voters import ReplicaKey, Voter


class Raft:
    """One voter or observer. The owner passes all inputs to it, and reads committed batches with `read` up to `hw`."""

    def __init__(self, config: RaftConfig) -> None:
        self.config = config
        self.id = config.id
        self._history = VoterHistory(config)
        self.voters = self._history.voters
        self.role: Role = "recovering"
        self.epoch = 0
        self.voted_for = -1
        self._voted_directory = ""
        self.leader = -1
        self._named_endpoint = ""  # of the leader, from the message that named it
        self.hw = 0
        self._needs_snapshot = False  # the leader's log starts beyond the end of this one
        self.epoch_start = -1  # the offset of this leader's LeaderChanged record; -1 while not leading
        self._persisted = Generation(0)  # the flush generation at which the present epoch and vote are durable
        self._granted: set[int] = set()
        self._heard_at = Millis(-1_000_000)  # the time of the last message from the leader of the present epoch
        self._leader_suspected = False  # a connection to the leader was refused: do not wait for the election timeout
        self._trusted_until: int | None = None  # the end of the fetch timeout; None while it does not run
        self._election_timeout = ElectionTimeout(config)
        self._leader_state: LeaderState | None = None  # None unless leading
        self._following: FollowerRole | None = None
        self._fetch_id = 0
        self._fetch_in_flight: Fetch | None = None  # the unanswered fetch
        self._wait_ms = config.fetch_wait_ms  # how long the leader may delay the last fetch
        self._fetch_after_flush = False  # a fetch must be sent as soon as the truncation of the log is durable
        self._reported_durable_end = 0  # the end of the durable log that was last reported to the leader
        self._records = QuorumLog(config.settings)

    # --- Requests of the owner ---

    @property
    def leading(self) -> bool:
        """Whether this voter is the leader, as far as it knows."""
        return self.role == "leading"

    @property
    def votes(self) -> bool:
        """Whether this controller is a voter, as far as it knows."""
        return self.voters.has(self.id, self.config.directory_id)

    @property
    def leader_state(self) -> LeaderState | None:
        """The progress of the followers; None unless leading."""
        return self._leader_state

    @property
    def leader_endpoint(self) -> str:
        """The endpoint of the leader; empty if it is not known."""
        return "" if self.leader < 0 else self._endpoint_of(self.leader, self._named_endpoint)

    def _endpoint_of(self, controller: int, named: str = "") -> str:
        return self.config.controllers.get(controller) or named or self.voters.endpoints.get(controller, "")

    @property
    def log(self) -> Log | None:
        """The log; None until it has been recovered."""
        return self._records.log

    @property
    def wants_snapshot(self) -> bool:
        """Whether this voter needs a snapshot, because the leader's log starts beyond the end of its own. The owner
        then calls `load`.
        """
        return self._needs_snapshot and not self._records.loading

    @property
    def loading(self) -> bool:
        """Whether a snapshot is about to replace the log. Its voters count already."""
        return self._records.loading

    @property
    def log_end(self) -> int:
        """The end of the log, including records that are not committed."""
        return self.log.end if self.log is not None else 0

    @property
    def log_start(self) -> int:
        """The first offset in the log."""
        return self.log.start if self.log is not None else 0

    @property
    def durable_start(self) -> int:
        """The earliest offset at which the log may start after a power failure."""
        return self.log.durable_start if self.log is not None else 0

    def confirmed(self, now: Millis) -> bool:
        """Whether this voter leads, and a majority has fetched from it a short time ago."""
        return self._leader_state is not None and not self._leader_state.silent(now, self.config.confirmed_ms)

    def read(self, offset: int, max_bytes: int) -> bytes:
        """Return whole committed batches from `offset` on; empty at the high watermark."""
        if self.log is None or offset >= self.hw:
            return b""
        return bytes(self.log.read(offset, max_bytes, limit=self.hw))

    def append(self, batch: bytes, ctx: Context) -> int:
        """Append a decision as the leader. It is committed when `hw` reaches the returned end."""
        assert self._leader_state is not None and self.log is not None, "only the leader appends"
        data = bytearray(batch)
        appended = self.log.append(data, self.epoch, ctx.wall)
        self._history.appended(data)
        self._settle_voters("it appended a change of the voters", ctx)
        assert self.votes, "a leader never removes itself"
        self._advance_hw(ctx)
        self._leader_state.answer_all(self.hw, ctx)
        return appended.last_offset + 1

    def probe_disk(self, ctx: Context) -> Generation | None:
        """Write the vote again, so that even an idle disk flushes. No message of the quorum waits for this write.
        Return its generation; None if this controller could not help to commit a record now.
        """
        follows = ctx.now - self._heard_at < self.config.fetch_timeout_ms + ctx.lateness.slack_ms
        if not self.votes or not (self.leading or follows) or ctx.lateness.stalls.flush_hangs(ctx.now):
            return None
        if self._persisted > ctx.disk.synced:
            return self._persisted
        with suppress(DiskFull, OutOfDescriptors):
            return self._write_state(ctx)
        return None

    def trim(self, base: LogBase) -> None:
        """Let the log start at the end of a durable snapshot. May raise `DiskFull`."""
        assert base.end <= self.hw, f"trimming to {base.end}, committed is {self.hw}"
        self._records.trim(base)

    def load(self, base: LogBase, voters: Mapping[int, Voter], ctx: Context) -> None:
        """Replace the log by a durable snapshot from the leader. This may take until the next flush."""
        assert self._leader_state is None, "a leader never loads a snapshot"
        self._history.begin_at(base.end, voters)
        self._settle_voters("it loaded a snapshot", ctx)
        self._records.load(base, ctx.disk)
        if not self._records.loading:
            self._loaded(ctx)

    def _loaded(self, ctx: Context) -> None:
        self._needs_snapshot = False
        self.hw = max(self.hw, self.log_start)
        if self.role == "recovering":
            self._begin(ctx)
        elif self._following is not None:
            self._copy(ctx)

    def _settle_voters(self, cause: str, ctx: Context) -> None:
        """The log has changed: count its last set of voters."""
        if self._history.settle():
            self._granted &= {self.id}  # the other ids may stand for other directories now
            ctx.emit(VoterSetChanged(controller=self.id, voters=sorted(self.voters), votes=self.votes, cause=cause))

    def resign(self, ctx: Context, cause: str = "the controller is stopping") -> None:
        """Stop leading, and name the follower with the longest durable log as successor."""
        if self._leader_state is None:
            return
        ends = {voter: self._leader_state.durable(voter) for voter in self.voters if voter != self.id}
        successors = sorted(ends, key=lambda voter: (-ends[voter], voter))
        for voter in successors:
            self._send(voter, EndEpoch(self.config.cluster_id, self.epoch, self.id, successors), ctx)
        self._unattach(self.epoch, ctx, cause)

    # --- Inputs ---

    def start(
        self,
        ctx: Context,
        newest: LogBase = NOTHING,
        snapshots: Mapping[int, int] | None = None,
        voters: Mapping[int, Voter] | None = None,
    ) -> None:
        """Read the vote, and start to recover the log as a background job. The voter ignores all messages until this is
        done.

        `newest` is the snapshot that the owner has loaded, and `voters` are those in it. `snapshots` maps the ends of
        all snapshots to their epochs.
        """
        state = quorum_state.read(ctx.disk) or QuorumState()
        self.epoch, self.voted_for, self._voted_directory = state.epoch, state.voted_for, state.voted_directory
        self._history.begin_at(newest.end, voters or {})
        self._election_timeout.leader_known(state.epoch)
        if state.epoch > 0:  # what the last process wrote may only be in the page cache, so write it again
            self._persisted = quorum_state.write(ctx.disk, state)
        self._records.recover(newest, snapshots or {}, ctx, fresh=ctx.disk.size(quorum_state.PATH) is None)

    def on_job(self, done: JobDone, ctx: Context) -> bool:
        """Handle the recovered log. Return False if the job belongs to another object. Raises `LostQuorumState`."""
        if not self._records.ours(done):
            return False
        self._records.open(done, ctx)
        assert self.log is not None
        self._history.scan(self.log)
        self._settle_voters("it read its log", ctx)
        self.hw = self._records.committed
        if not self._records.loading:
            self._begin(ctx)
        return True

    def _begin(self, ctx: Context) -> None:
        """The log is ready: take part in the quorum."""
        self.role = "unattached"
        self._reset_election(ctx, soon=self.epoch == 0 or self.config.pre_vote_at_start)
        ctx.set_timer(CheckpointTimer(), 1000)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        """Handle a message of the quorum."""
        if self.role == "recovering":
            return
        match message:
            case Fetch():
                self._on_fetch(sender, message, ctx)
            case Fetched():
                self._on_fetched(message, ctx)
            case Synced():
                self._on_synced_message(message, ctx)
            case Vote():
                self._on_vote(sender, message, ctx)
            case Voted():
                self._on_voted(message, ctx)
            case BeginEpoch():
                self._on_begin_epoch(sender, message, ctx)
            case EndEpoch():
                self._on_end_epoch(message, ctx)
            case PeerGone():
                self._on_peer_gone(message, ctx)
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        match timer:
            case ElectionTimer():
                self._on_election_timeout(ctx)
            case FetchTimer():
                self._fetch_in_flight = None
                self._fetch(ctx)
            case LeaderTimer():
                self._on_leader_timer(ctx)
            case ParkedTimer() if self._leader_state is not None:
                self._leader_state.answer(timer.replica, self.hw, ctx, anyway=True)
            case ParkedTimer():
                pass  # this voter does not lead any more
            case CheckpointTimer():
                if self._following is None or self._following.truncating is None:
                    self._records.checkpoint(ctx.disk)
                if self.log is not None:
                    self.log.tail.expire(ctx.now)
                ctx.set_timer(CheckpointTimer(), 1000)
            case _:
                return False
        return True

    def on_synced(self, generation: Generation, ctx: Context) -> None:
        """Handle a completed flush: more of the log, or this voter's own vote, may be durable."""
        if self.log is None:
            return
        moved, loaded = self._records.synced(generation)
        if loaded:
            self._loaded(ctx)
        if self.role == "candidate" and self._persisted <= generation and self.id not in self._granted:
            self._granted.add(self.id)
            self._count_votes(ctx)
        if self._following is not None:
            if self._following.synced(generation):
                self._truncated(ctx)
                self._fetch(ctx)
            elif self._fetch_after_flush:
                self._fetch(ctx)
            elif moved and self._fetch_in_flight is not None and self.log.durable_end > self._reported_durable_end:
                self._reported_durable_end = self.log.durable_end
                part = SyncedPartition(METADATA, self.epoch, self.log.durable_end)
                self._send(self.leader, Synced(self.id, -1, self.config.directory_id, [part]), ctx)
        if moved and self._leader_state is not None:
            self._advance_hw(ctx)

    # --- Roles ---

    def _become(self, role: Role, ctx: Context) -> None:
        """Change the role, and drop everything that belongs to the old one."""
        if self._leader_state is not None:
            self._leader_state.refuse_all(ctx)
            ctx.cancel_timer(LeaderTimer())
        self._leader_state = None
        self.epoch_start = -1
        if role not in ("following", "prospective"):
            self._following = None
            self._fetch_in_flight = None
            ctx.cancel_timer(FetchTimer())
        self._granted = set()
        self.role = role

    def _persist(self, epoch: int, voted_for: int, ctx: Context, directory_id: str = "") -> None:
        assert epoch >= self.epoch, f"epoch {epoch} after {self.epoch}"
        self.epoch, self.voted_for, self._voted_directory = epoch, voted_for, directory_id
        self._persisted = self._write_state(ctx)

    def _write_state(self, ctx: Context) -> Generation:
        state = QuorumState(self.epoch, self.voted_for, self.leader, voted_directory=self._voted_directory)
        return quorum_state.write(ctx.disk, state)

    def _unattach(self, epoch: int, ctx: Context, cause: str) -> None:
        """There is no known leader: wait for one to announce itself, or for the election timeout."""
        if self.role == "leading":
            ctx.emit(QuorumLeaderResigned(controller=self.id, epoch=self.epoch, cause=cause))
        self._become("unattached", ctx)
        self.leader = -1
        if epoch > self.epoch:
            self._persist(epoch, -1, ctx)
        self._reset_election(ctx)

    def _follow(self, epoch: int, leader: int, endpoint: str, ctx: Context, *, announced: bool = False) -> None:
        """Follow a leader. If it has not `announced` itself, another voter has named it, and it may be dead. `endpoint`
        is empty if the message had none.
        """
        if epoch < self.epoch or leader == self.id or not self._endpoint_of(leader, endpoint):
            return
        if epoch == self.epoch and self.leader == leader and self.role in ("following", "prospective"):
            self._named_endpoint = endpoint or self._named_endpoint
            self._become("following", ctx)
            return
        if epoch == self.epoch and self.role == "leading":
            return
        assert self.log is not None
        self._become("following", ctx)
        self.leader, self._named_endpoint = leader, self._endpoint_of(leader, endpoint)
        if epoch > self.epoch:
            self._persist(epoch, -1, ctx)
        self._leader_suspected = False
        self._needs_snapshot = False
        self._on_leader_contact(ctx, direct=announced)
        self._copy(ctx)

    def _copy(self, ctx: Context) -> None:
        """Fetch from the leader, starting at the end of this log."""
        assert self.log is not None
        lower = partial(self._records.recovery_point.lower_to, disk=ctx.disk)
        self._following = FollowerRole(METADATA, self.log, self.epoch, self.hw, lower)
        self._fetch_in_flight = None
        self._fetch(ctx)

    def _on_leader_contact(self, ctx: Context, *, direct: bool = True) -> None:
        self._heard_at = ctx.now
        self._leader_suspected = False
        self._election_timeout.leader_known(self.epoch)
        if not direct:
            self._reset_election(ctx)
            return
        timeout = self._election_timeout.fetch_timeout(ctx.random)
        self._trusted_until = ctx.now + timeout
        ctx.set_timer(ElectionTimer(), timeout)

    def _reset_election(self, ctx: Context, *, soon: bool = False) -> None:
        """Set the election timer. With `soon` the voters take turns and need not wait for the full timeout
        (`election_timeout`).
        """
        self._trusted_until = None
        delay = self._election_timeout.next_timeout(self.epoch, ctx.random) + ctx.lateness.slack_ms // 2
        if len(self.voters) == 1 and self.votes and self.role != "candidate":  # its own vote must become durable
            delay = 0
        elif soon:
            others = self.voters.without(self.leader)
            place = others.index(self.id) if self.id in others else len(others)
            delay = self._election_timeout.pre_vote_delay(place, ctx.random)
        ctx.set_timer(ElectionTimer(), delay)

    # --- Elections ---

    def _on_election_timeout(self, ctx: Context) -> None:
        if self.role == "leading":
            return
        if self._trusted_until is not None and (
            ctx.now < self._trusted_until + ctx.lateness.allowance_ms(ctx.now)
            or ctx.time.suspends(self.config.fetch_timeout_ms, ctx.now)
        ):
            ctx.set_timer(ElectionTimer(), self.config.retry_ms)
            return
        self._become("prospective", ctx)
        self._granted = {self.id}
        self._election_timeout.pre_vote_started()
        self._reset_election(ctx, soon=self._leader_suspected)
        self._ask_votes(pre=True, ctx=ctx)
        self._count_votes(ctx)

    def _become_candidate(self, ctx: Context) -> None:
        """Raise the epoch and ask for votes. This voter's own vote counts when it is durable."""
        self._become("candidate", ctx)
        self.leader = -1
        self._persist(self.epoch + 1, self.id, ctx, self.config.directory_id)
        self._reset_election(ctx)
        self._ask_votes(pre=False, ctx=ctx)
        if self._persisted <= ctx.disk.synced:
            self._granted.add(self.id)
            self._count_votes(ctx)

    def _ask_votes(self, *, pre: bool, ctx: Context) -> None:
        """Ask the other voters. A pre-vote goes to all known controllers, since any of them may know the leader."""
        assert self.log is not None
        asked = self.voters.keys() | self.config.controllers.keys() if pre else self.voters.keys()
        for number in sorted(asked - {self.id}):
            vote = Vote(
                self.config.cluster_id,
                pre,
                self.epoch,
                self.id,
                self.config.directory_id,
                number,
                self.voters[number].directory_id if self.votes and number in self.voters else "",
                self._records.last_epoch,
                self.log.end,
            )
            self._send(number, vote, ctx)

    def _on_vote(self, sender: Address, vote: Vote, ctx: Context) -> None:
        mine = vote.voter_directory_id == self.config.directory_id
        if vote.cluster_id != self.config.cluster_id or vote.voter != self.id or not (mine or vote.pre):
            return
        assert self.log is not None
        # A voter in a higher epoch can never follow this leader. It gets no pre-vote while the leader works, so only
        # a new election lets it take part again.
        if vote.epoch > self.epoch and (self.leading or not vote.pre):
            self._unattach(vote.epoch, ctx, f"controller {vote.candidate} is a candidate in epoch {vote.epoch}")
        current = (vote.last_epoch, vote.end) >= (self._records.last_epoch, self.log.end)
        if vote.pre:
            granted = mine and vote.epoch >= self.epoch and current and not self._content(ctx)
        else:
            again = self.voted_for == vote.candidate and self._voted_directory in ("", vote.directory_id)
            free = (self.voted_for == -1 or again) and self.leader in (-1, vote.candidate)
            granted = vote.epoch == self.epoch and free and current and self.role != "leading"
            if granted and self.voted_for == -1:
                self._persist(self.epoch, vote.candidate, ctx, vote.directory_id)
            if granted:
                self._reset_election(ctx)
        self._send_voted(sender, ctx, pre=vote.pre, granted=granted)

    def _send_voted(self, to: Address, ctx: Context, *, pre: bool, granted: bool) -> None:
        reply = Voted(pre, self.epoch, granted, self.id, self.config.directory_id, self.leader, self.leader_endpoint)
        ctx.send(to, reply, after=None if pre and granted else self._persisted)

    def _recovered_since(self, epoch: int) -> bool:
        """Whether a recovery lies between this epoch and the present one. Failed elections never skip so many."""
        return self.epoch - epoch > quorum_state.RECOVERY_EPOCHS // 2

    def _content(self, ctx: Context) -> bool:
        """Whether there is a working leader, so that this voter refuses pre-votes."""
        if self.role == "leading":
            return True
        recently = self.config.election_min_ms + self._wait_ms - self.config.fetch_wait_ms + ctx.lateness.slack_ms
        return self.leader >= 0 and not self._leader_suspected and ctx.now - self._heard_at < recently

    def _on_voted(self, reply: Voted, ctx: Context) -> None:
        if reply.epoch > self.epoch:
            self._unattach(reply.epoch, ctx, f"controller {reply.voter} is in the newer epoch {reply.epoch}")
        if (
            reply.leader >= 0
            and reply.epoch == self.epoch
            and not (self._leader_suspected and reply.leader == self.leader)
        ):
            if self.leader != reply.leader:
                self._follow(reply.epoch, reply.leader, reply.leader_endpoint, ctx)
            elif reply.voter == reply.leader:  # this log may have the address of an earlier voter with this id
                self._named_endpoint = reply.leader_endpoint or self._named_endpoint
            if self.role == "following":
                return
        wanted = "prospective" if reply.pre else "candidate"
        counts = reply.granted and self.voters.has(reply.voter, reply.directory_id)
        if counts and self.role == wanted and (reply.pre or reply.epoch == self.epoch):
            self._granted.add(reply.voter)
            self._count_votes(ctx)

    def _count_votes(self, ctx: Context) -> None:
        if not self.votes or not self.voters.is_majority(self._granted):
            return
        if self._recovered_since(self._records.last_epoch):
            return
        if self.role == "prospective":
            self._become_candidate(ctx)
        elif self.role == "candidate":
            self._lead(ctx)

    # --- Leading ---

    def _lead(self, ctx: Context) -> None:
        assert self.log is not None and self.role == "candidate"
        self._become("leading", ctx)
        self.leader, self._named_endpoint = self.id, node_of(ctx.me)
        self._election_timeout.leader_known(self.epoch)
        ctx.cancel_timer(ElectionTimer())
        self._leader_state = LeaderState(self.config, self.voters, self.log, self.epoch, self._persisted, ctx.now)
        self.epoch_start = self.log.end
        ctx.emit(
            QuorumLeaderElected(
                controller=self.id, epoch=self.epoch, cause="a majority of the controllers voted for it"
            )
        )
        self.append(encode_records([LeaderChanged(self.epoch, self.id, sorted(self.voters))]), ctx)
        self._on_leader_timer(ctx)

    def _on_leader_timer(self, ctx: Context) -> None:
        term = self._leader_state
        if term is None:
            return
        term.forget_observers(ctx.now)
        unaware = term.unaware(ctx.now)
        for voter in unaware:
            begin = BeginEpoch(self.config.cluster_id, self.epoch, self.id, self.config.directory_id, node_of(ctx.me))
            self._send(voter, begin, ctx)
        limit = self.config.check_quorum_ms + ctx.lateness.allowance_ms(ctx.now)
        silent = term.silent(ctx.now, limit)
        if silent and not ctx.time.suspends(limit, ctx.now):
            self._unattach(self.epoch, ctx, f"controllers {silent} sent no fetch for {limit} ms")
            return
        ctx.set_timer(LeaderTimer(), max(self.config.retry_ms, 0 if unaware else self.config.idle_fetch_wait_ms))

    def _advance_hw(self, ctx: Context) -> None:
        assert self._leader_state is not None
        hw = self._leader_state.high_watermark(self.hw)
        if hw > self.hw:
            self.hw = hw
            self._leader_state.answer_all(hw, ctx)

    def _on_fetch(self, sender: Address, fetch: Fetch, ctx: Context) -> None:
        key = ReplicaKey(fetch.replica, fetch.directory_id)
        ours = fetch.controller is not None and fetch.controller.cluster_id == self.config.cluster_id
        if len(fetch.wanted) != 1 or not (ours or self.voters.has(*key)):
            return
        wanted = fetch.wanted[0]
        error = ErrorCode.NONE
        if wanted.leader_epoch < self.epoch:
            error = ErrorCode.FENCED_LEADER_EPOCH
        elif wanted.leader_epoch > self.epoch:
            error = ErrorCode.UNKNOWN_LEADER_EPOCH
        elif self._leader_state is None:
            error = ErrorCode.NOT_LEADER_OR_FOLLOWER
        if error is not ErrorCode.NONE or self._leader_state is None or wanted.partition != METADATA:
            part = FetchedPartition(METADATA, error, self.epoch, -1, -1, leader=self.leader)
            reply_to_fetch(sender, fetch, part, self._persisted, ctx)
        elif self._leader_state.on_fetch(sender, fetch, self._records.base, self.hw, ctx):
            self._advance_hw(ctx)
            self._leader_state.delay(key, self.hw, ctx)

    def _on_synced_message(self, message: Synced, ctx: Context) -> None:
        if self._leader_state is None:
            return
        key = ReplicaKey(message.replica, message.directory_id)
        for part in message.partitions:
            if part.partition == METADATA and self._leader_state.on_synced(key, part):
                self._advance_hw(ctx)

    # --- Following ---

    def _fetch(self, ctx: Context, *, idle: bool = False) -> None:
        following = self._following
        if following is None or self._fetch_in_flight is not None or self.leader < 0:
            return
        wanted = None if self._records.loading else following.next_fetch()
        self._fetch_after_flush = wanted is None
        if wanted is None:
            return  # wait until the truncation of the log is durable
        wanted = replace(wanted, last_epoch=self._records.last_epoch)
        self._fetch_id += 1
        self._reported_durable_end = wanted.durable
        self._wait_ms = self.config.idle_fetch_wait_ms if idle else self.config.fetch_wait_ms
        pace, broadcast = Pace.of(ctx.lateness.stalls, ctx.now), self.config.broadcasts.get(self.id, "")
        me = FetchingController(self.config.cluster_id, node_of(ctx.me), broadcast, pace if pace.longest_ms else None)
        fetch = Fetch(self._fetch_id, self.id, -1, self.config.directory_id, 0, 0, self._wait_ms, [wanted], [], me)
        self._fetch_in_flight = fetch
        self._send(self.leader, fetch, ctx)
        ctx.set_timer(FetchTimer(), self._wait_ms + self.config.retry_ms + ctx.lateness.slack_ms // 2)

    def _on_fetched(self, answer: Fetched, ctx: Context) -> None:
        following = self._following
        if self._fetch_in_flight is None or answer.id != self._fetch_in_flight.id or len(answer.partitions) != 1:
            return
        self._fetch_in_flight = None
        part = answer.partitions[0]
        if part.leader_epoch > self.epoch:
            if part.leader >= 0:
                self._follow(part.leader_epoch, part.leader, "", ctx)
            if part.leader_epoch > self.epoch:  # the answer to a pre-vote will name the leader with its endpoint
                self._unattach(part.leader_epoch, ctx, "the quorum is in a newer epoch")
            return
        if following is None or part.leader_epoch != following.epoch:
            return
        if part.error is ErrorCode.OFFSET_OUT_OF_RANGE:
            # The owner will load a snapshot; further fetches tell the leader that this voter is alive.
            self._needs_snapshot = True
            self._become("following", ctx)
            self._on_leader_contact(ctx)
            ctx.set_timer(FetchTimer(), self.config.retry_ms)
            return
        if part.error is not ErrorCode.NONE:
            if part.error is ErrorCode.NOT_LEADER_OR_FOLLOWER and self._trusted_until is not None:
                self._reset_election(ctx)  # the leader has resigned or restarted, and never leads this epoch again
            ctx.set_timer(FetchTimer(), self.config.retry_ms)
            return
        self._needs_snapshot = False
        self._become("following", ctx)
        self._on_leader_contact(ctx)
        idle = part.records is None and part.hw == self.hw == self.log_end
        if part.diverging is not None:
            assert self.log is not None
            following.diverged(*part.diverging)
            cut = following.truncating.offset if following.truncating is not None else self.log.end
            assert cut >= self.hw, f"the leader wants a cut to {cut} below the high watermark {self.hw} (R8)"
            self._truncated(ctx)
        else:
            if following.append_fetched(part):
                assert part.records is not None
                self._history.appended(part.records.data)
                self._settle_voters("it fetched a change of the voters", ctx)
            self.hw = max(self.hw, following.hw)
        self._fetch(ctx, idle=idle)

    def _truncated(self, ctx: Context) -> None:
        self._history.truncated(self.log_end)
        self._settle_voters("the leader's log lacks its last change of the voters", ctx)

    def _on_begin_epoch(self, sender: Address, message: BeginEpoch, ctx: Context) -> None:
        if message.cluster_id != self.config.cluster_id:
            return
        if message.epoch < self.epoch:
            if self._recovered_since(message.epoch):  # its own majority would never tell it
                self._send_voted(sender, ctx, pre=True, granted=False)
            return
        if self._fetch_in_flight is not None and (message.epoch, message.leader) == (self.epoch, self.leader):
            # The leader has not heard from this voter, so the fetch is probably lost. After a pause of this process its
            # timer would wait for seconds. The id stays, in case that the fetch was only slow.
            self._send(self.leader, self._fetch_in_flight, ctx)
        self._follow(message.epoch, message.leader, message.endpoint, ctx, announced=True)

    def _on_end_epoch(self, message: EndEpoch, ctx: Context) -> None:
        if message.cluster_id != self.config.cluster_id or message.epoch != self.epoch:
            return
        if message.leader != self.leader or self.role not in ("following", "prospective"):
            return
        self._unattach(self.epoch, ctx, "the leader is stopping")
        place = message.successors.index(self.id) if self.id in message.successors else len(self.voters)
        ctx.set_timer(ElectionTimer(), place * self.config.election_min_ms)

    def _on_peer_gone(self, message: PeerGone, ctx: Context) -> None:
        """A connection to the leader was refused: start with pre-votes at once, in turn with the other voters."""
        if self.role not in ("following", "prospective") or self.leader_endpoint != message.node:
            return
        self._leader_suspected = True
        self._reset_election(ctx, soon=True)

    def _send(self, voter: int, message: Message, ctx: Context) -> None:
        endpoint = self.leader_endpoint if voter == self.leader else self._endpoint_of(voter)
        pre = isinstance(message, Vote) and message.pre
        if endpoint:
            ctx.send(address(endpoint, "controller"), message, after=None if pre else self._persisted)
