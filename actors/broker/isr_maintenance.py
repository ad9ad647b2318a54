"""Maintains the ISR of all partitions that this broker leads. The leader proposes changes, and the controller decides.

`replica` decides which followers should join or leave, and `isr_proposals` sends the proposals to the controller. This
module handles the answers and the committed metadata. Committed metadata always has precedence. An error answer also
contains the committed state, because the controller may already have accepted an earlier copy of the refused proposal
(KAFKA-12686, KAFKA-14144).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ..errors import ErrorCode
from ..kernel import Context
from ..messages.brokers import PartitionsAltered
from ..messages.envelope import Partition
from ..metadata.follower import MetadataFollower
from ..metadata.state import PartitionState
from ..replication.follower_fetches import FollowerFetches
from ..replication.isr_proposals import IsrProposals, ProposalTimer
from ..replication.replica import PartitionLeaderRole, Replica
from .lifecycle import BrokerLifecycle

PROPOSAL_PAUSE_MS = 50


class IsrMaintenance:
    """The ISRs of all partitions that this broker leads. `changed` is called for each replica with a new ISR."""

    def __init__(
        self,
        replicas: dict[Partition, Replica],
        proposals: IsrProposals,
        followers: FollowerFetches,
        lifecycle: BrokerLifecycle,
        metadata: MetadataFollower,
        changed: Callable[[Replica, PartitionLeaderRole, Context], None],
    ) -> None:
        self._replicas = replicas
        self._proposals = proposals
        self._followers = followers
        self._lifecycle = lifecycle
        self._metadata = metadata
        self._changed = changed
        # By broker: the broker epoch of those that could be in sync at the last check.
        self._eligible: dict[int, int] = {}

    def propose(self, ctx: Context) -> None:
        """Send the proposals, unless a request is outstanding."""
        self._proposals.poll(self._lifecycle.broker_epoch, ctx)

    def on_timer(self, ctx: Context) -> None:
        """Send the proposals again: the answer is overdue, or a pause is over."""
        self._proposals.on_timer(self._lifecycle.broker_epoch, ctx)

    def committed(self, replica: Replica, state: PartitionState, ctx: Context) -> bool:
        """Take the ISR from committed metadata within a leader epoch. Return True if it has changed."""
        leading = replica.leading
        if leading is None or not leading.commit(state.isr, state.partition_epoch, replica.min_insync):
            return False
        self._proposals.settle(replica.partition)
        self._changed(replica, leading, ctx)
        return True

    def on_altered(self, answer: PartitionsAltered, ctx: Context) -> None:
        """Handle the controller's answers to the outstanding proposals."""
        sent = self._proposals.answered(answer.id, ctx)
        if not sent:
            return
        if answer.error is not ErrorCode.NONE:
            if answer.leader >= 0:
                self._proposals.controllers.active = answer.leader
            ctx.set_timer(ProposalTimer(), PROPOSAL_PAUSE_MS)
            return
        changed: list[tuple[Replica, PartitionLeaderRole]] = []
        for result in answer.results:
            change = sent.get(result.partition)
            replica = self._replicas.get(result.partition)
            leading = None if replica is None else replica.leading
            if change is None or result.error is ErrorCode.NOT_CONTROLLER:
                continue  # this controller's metadata is older than this broker's, so it has not decided
            self._proposals.decided(change)
            if replica is None or leading is None or leading.epoch != change.leader_epoch:
                continue
            if result.leader_epoch != leading.epoch:
                # The leader epoch has changed; the proposal may be committed, and counts until this broker has applied
                # the new epoch.
                continue
            # An error answer also contains the committed state, which may include an earlier copy of this proposal.
            newer = result.partition_epoch > leading.partition_epoch
            if newer:
                leading.commit(result.isr, result.partition_epoch, result.min_insync)
            elif leading.proposal is change:
                leading.proposal = None
            reported = change.inherited is not None and result.error is ErrorCode.NONE
            if reported:
                leading.inherited = None
            if newer or reported:
                changed.append((replica, leading))
        for replica, leading in changed:  # only now, since this may send a request, which must repeat nothing decided
            self._changed(replica, leading, ctx)
        if any(result.error is ErrorCode.NOT_CONTROLLER for result in answer.results):
            ctx.set_timer(ProposalTimer(), PROPOSAL_PAUSE_MS)
        else:
            self.propose(ctx)

    def report_inherited(self, leading: PartitionLeaderRole, hw: int, ctx: Context) -> None:
        """Tell the controller of the records of earlier epochs that the leader is about to commit."""
        change = leading.propose_inherited(hw, self._followers.eligible)
        if change is not None:
            self._proposals.propose(change)
            self.propose(ctx)

    def consider(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """The metadata of these partitions has changed, or the set of brokers that may be in sync: propose followers
        that have caught up.
        """
        image = self._metadata.image
        eligible = {broker: state.epoch for broker, state in image.brokers.items() if image.may_lead(broker)}
        if eligible != self._eligible:
            self._eligible = eligible
            partitions = list(self._replicas)
        for partition in partitions:
            replica = self._replicas.get(partition)
            if replica is not None and replica.leading is not None:
                self._followers.consider(replica, replica.leading, ctx)
        self.propose(ctx)

    def review(self, replica: Replica, leading: PartitionLeaderRole, lag_ms: int, ctx: Context) -> None:
        """Propose to remove followers that lag for `lag_ms`, or to add those that have caught up. The broker calls this
        once a second.
        """
        frozen = ctx.time.suspends(lag_ms, ctx.now)
        change = (
            None
            if frozen
            else leading.propose_leave(ctx.now, lag_ms + ctx.lateness.allowance_ms(ctx.now), self._followers.eligible)
        )
        if change is not None:
            self._proposals.propose(change)
        elif len(leading.followers) >= len(leading.isr):
            self._followers.consider(replica, leading, ctx)
        self.report_inherited(leading, replica.hw, ctx)  # again, if the controller has refused it
