"""Adds and removes voters, one at a time, and describes the quorum (KIP-853).

A change is safe if the last one is committed, and so is a record of the leader's own epoch. The write queue ensures
both. This module ensures that the quorum goes on working: the new set counts at once, so a majority of it must be there
to commit the change. A voter proves this with a fetch that arrives after the request, since an earlier one may be from
a process that has died meanwhile. A new voter must prove it in any case.

The request waits for these fetches outside the write queue, so that brokers can be fenced meanwhile. Refusals go
through the queue too: it remembers them, so that a late copy of a refused request changes nothing.

A leader never removes itself. It resigns, and the client repeats the request at its successor.
"""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from ..errors import ErrorCode
from ..kernel import Address, Context, Incarnation, Message, Millis, Timer
from ..messages.admin import AdminDone, QuorumDescribed, QuorumReplica
from ..messages.voters import RECENT_MS, AddVoter, DescribeQuorum, VoterChange
from ..metadata.image import MetadataImage
from ..metadata.records import VotersChanged
from ..quorum.leader_state import LeaderState, Progress
from ..quorum.voters import ReplicaKey, Voter, VoterSet
from .admin_requests import AdminRequestRefused, AdminResult, decide_once
from .write_queue import ControllerResult, Quorum, WriteQueue, WriteRequest

MAX_WAIT_MS = 60_000  # no other change can begin while a request waits
LATER = ErrorCode.OPERATION_NOT_ATTEMPTED


class VoterChangeTimer(Timer, frozen=True):
    """A change of the voters has waited long enough."""


class _Waiting(NamedTuple):
    sender: Address
    request: VoterChange
    since: Millis

    @property
    def deadline(self) -> int:
        return self.since + min(self.request.wait_ms, MAX_WAIT_MS)


class VoterChanges:
    """The changes of the voters in one epoch of the active controller."""

    def __init__(self, raft: Quorum, image: MetadataImage, queue: WriteQueue) -> None:
        self._raft = raft
        self._image = image
        self._queue = queue
        # By client and id: the requests for the present change, before and after they have entered the write queue.
        self.waiting: dict[tuple[Incarnation, int], _Waiting] = {}
        self._queued: dict[tuple[Incarnation, int], VoterChange] = {}

    @property
    def _term(self) -> LeaderState:
        assert self._raft.leader_state is not None, "the active controller leads"
        return self._raft.leader_state

    def on_request(self, sender: Address, request: VoterChange, ctx: Context) -> None:
        """Take a request. Call `advance` afterwards."""
        key, new = (request.client, request.id), _Waiting(sender, request, ctx.now)
        running = [*self._queued.values(), *(each.request for each in self.waiting.values())]
        other = next((each for each in running if (type(each), each.voter) != (type(request), request.voter)), None)
        if key in self._image.requests or key in self._queued:
            self._submit(new, None, ctx)  # it gets the answer of its first copy
        elif key in self.waiting:
            self.waiting[key] = self.waiting[key]._replace(sender=sender)
        elif other is not None:
            reason = f"Controller {other.voter} is being {_verb(other)}, and only one voter can change at a time."
            self._submit(new, AdminRequestRefused(LATER, reason), ctx)
        else:
            self.waiting[key] = new

    def advance(self, ctx: Context) -> None:
        """Pass on the waiting requests that can be decided now. This controller may resign."""
        for key, waiting in list(self.waiting.items()):
            refusal = None
            try:
                voters = self._new_voters(waiting, ctx)
            except AdminRequestRefused as refused:
                if refused.error is LATER and ctx.now < waiting.deadline:
                    continue
                refusal = refused
            else:
                if self._raft.leader not in voters and key not in self._image.requests:
                    self._raft.resign(ctx, "it is to be removed from the voters")
                    return
            del self.waiting[key]
            if self._submit(waiting, refusal, ctx) and refusal is None:
                self._queued[key] = waiting.request
        if self.waiting:
            ctx.set_timer(VoterChangeTimer(), min(each.deadline for each in self.waiting.values()) - ctx.now)

    def fail_all(self, ctx: Context) -> None:
        """The leadership is lost: send the clients of the waiting requests to the next leader."""
        for sender, request, _ in self.waiting.values():
            reason = "This controller is not active."
            ctx.send(sender, AdminDone(request.id, ErrorCode.NOT_CONTROLLER, reason, leader=self._raft.leader))

    # --- Decisions

    def _submit(self, waiting: _Waiting, refusal: AdminRequestRefused | None, ctx: Context) -> bool:
        write = WriteRequest(partial(self._decide, waiting, refusal), waiting.sender, waiting.request)
        return self._queue.submit(write, ctx)

    def _decide(self, waiting: _Waiting, refusal: AdminRequestRefused | None, ctx: Context) -> ControllerResult:
        def rule() -> AdminResult:
            if refusal is not None:
                raise refusal
            return AdminResult([VotersChanged(dict(self._new_voters(waiting, ctx)))], "a client asked for it")

        def reply() -> Message | None:
            self._queued.pop((waiting.request.client, waiting.request.id), None)
            return decided.reply()

        decided = decide_once(self._image, waiting.request, rule, ctx)
        return decided._replace(reply=reply)

    def _new_voters(self, waiting: _Waiting, ctx: Context) -> VoterSet:
        """Return the voters after the change. Raises `AdminRequestRefused`."""
        request = waiting.request
        if self._image.level < VotersChanged.since_level:
            reason = f"The voters cannot change at cluster level {self._image.level}: run `barnabas cluster upgrade`."
            raise AdminRequestRefused(ErrorCode.UNSUPPORTED_VERSION, reason)
        since = max(waiting.since, ctx.now - RECENT_MS - ctx.lateness.slack_ms)
        voters = self._with(request, since) if isinstance(request, AddVoter) else self._without(request)
        present = [voter for voter in voters if self._caught_up(voters.key_of(voter), since)]
        if not voters.is_majority(present):
            raise AdminRequestRefused(
                LATER,
                f"Controller {request.voter} cannot be {_verb(request)}: the voters would be {sorted(voters)}, and "
                f"without {sorted(voters.keys() - present)}, which are down or behind, they have no majority.",
            )
        return voters

    def _with(self, request: VoterChange, since: int) -> VoterSet:
        term, voter = self._term, request.voter
        if voter in term.voters:
            reason = f"Controller {voter} is a voter already, with directory {term.voters[voter].directory_id}."
            raise AdminRequestRefused(ErrorCode.DUPLICATE_VOTER, reason)
        fetching = {
            key: progress.origin
            for key, progress in term.followers.items()
            if key.id == voter and request.directory_id in ("", key.directory_id)
            if progress.origin is not None and progress.fetched_at is not None and progress.fetched_at >= since
        }
        if not fetching:
            which = f" with directory {request.directory_id}" if request.directory_id else ""
            raise AdminRequestRefused(LATER, f"No controller {voter}{which} fetches the metadata log: start it first.")
        if len(fetching) > 1:
            directories = " and ".join(sorted(key.directory_id for key in fetching))
            reason = f"Several controllers have the id {voter}, with the directories {directories}: name one."
            raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        [(key, origin)] = fetching.items()
        if (listed := term.config.controllers.get(voter, origin.endpoint)) != origin.endpoint:
            raise AdminRequestRefused(
                ErrorCode.INVALID_REQUEST,
                f"Controller {voter} listens at {origin.endpoint}, but the cluster file of controller {term.config.id} "
                f"says {listed}: restart the nodes with the right file, or give the controller another id.",
            )
        if not self._caught_up(key, since):
            raise AdminRequestRefused(LATER, f"Controller {voter} has not caught up with the metadata log yet.")
        return VoterSet(term.voters | {voter: Voter(origin.endpoint, key.directory_id, origin.broadcast)})

    def _without(self, request: VoterChange) -> VoterSet:
        voters, voter = self._term.voters, request.voter
        if voter not in voters:
            reason = f"Controller {voter} is not a voter: the voters are {sorted(voters)}."
            raise AdminRequestRefused(ErrorCode.VOTER_NOT_FOUND, reason)
        if request.directory_id not in ("", voters[voter].directory_id):
            reason = (
                f"Controller {voter} votes with directory {voters[voter].directory_id}, not {request.directory_id}."
            )
            raise AdminRequestRefused(ErrorCode.VOTER_NOT_FOUND, reason)
        if len(voters) == 1:
            reason = f"Controller {voter} is the last voter: add another one first."
            raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        return VoterSet({other: voters[other] for other in voters.without(voter)})

    def _caught_up(self, key: ReplicaKey, since: int) -> bool:
        if key == (self._term.config.id, self._term.config.directory_id):
            return True
        progress = self._term.followers.get(key)
        return progress is not None and progress.caught_up_at is not None and progress.caught_up_at >= since

    # --- The description

    def describe(self, request: DescribeQuorum, ctx: Context) -> QuorumDescribed:
        """Return the voters and the observers, sorted by id."""
        term, raft = self._term, self._raft
        me = Progress(ctx.now, end=term.log.end, fetched_at=ctx.now, caught_up_at=ctx.now)

        def wall(at: Millis | None) -> int:
            return -1 if at is None else ctx.wall - (ctx.now - at)

        def replica(key: ReplicaKey, endpoint: str, broadcast: str) -> QuorumReplica:
            seen = me if key == term.voters.key_of(raft.leader) else term.followers.get(key, Progress(ctx.now))
            caught_up = self._caught_up(key, ctx.now - RECENT_MS - ctx.lateness.slack_ms)
            return QuorumReplica(
                *key, endpoint, broadcast, seen.end, wall(seen.fetched_at), wall(seen.caught_up_at), caught_up
            )

        voters = [replica(term.voters.key_of(n), v.endpoint, v.broadcast) for n, v in sorted(term.voters.items())]
        observers = [
            replica(key, origin.endpoint, origin.broadcast)
            for key in sorted(term.followers)
            if not term.voters.has(*key) and (origin := term.followers[key].origin) is not None
        ]
        return QuorumDescribed(
            request.id, ErrorCode.NONE, "", raft.leader, self._image.end, raft.epoch, raft.hw, voters, observers
        )


def _verb(change: VoterChange) -> str:
    return "added" if isinstance(change, AddVoter) else "removed"
