"""Elects a leader after a power failure, when no replica can prove that its log is complete.

A member of the ELR has every committed record, if its disk has kept what it reported as durable. Some members can prove
this, because their page cache has not been lost: the broker never stopped, stopped cleanly, or only its process failed.
After a power failure, only the disk is left. A disk may have reported bytes as durable that were not, or may have
damaged the last records, which looks like an incomplete write. The log then ends too early, but looks complete. Such a
member makes a *claim*: the epoch of its last record and the end of its log.

Every committed record was on at least min.insync.replicas disks, and fewer disks than this are assumed to fail in this
way. So enough members must have returned to be sure that one of them is complete. Then the member with the longest log
becomes the leader. The logs are compared by epoch first, as in Raft (§5.4.1). So the new leader has every committed
record that any of them has. Members that could prove nothing at all are in `last_known_elr`, and already count as
failed. A member that needs no claim becomes the leader at once.

The epochs alone mislead in one case (Raft, figure 8). A leader of epoch 3 commits records of epoch 1 without writing
one of its own, and an older disk ends with abandoned records of epoch 2. So if epochs lie between its last record and
its own, a leader reports that log to the controller before it commits it (`InheritedLog`). A claim that reaches the end
of this log then counts as one of the leader's epoch. A controller of 0.3.0 accepts the report, and ignores it.

If all records of a log have been deleted, its epoch checkpoint still has the epoch of the last one. A replica that
started a new log and has received nothing yet does not know this epoch. Then only the end of its log counts: records
are deleted only after their commit, so a log that ends before the start of such a log lacks committed records.

After a recovery from a minority of the voters, nobody knows which replicas were in sync last. All of them are then in
the ELR, although any one may be the only complete one. So all must make a claim, and the longest log wins.

The disadvantage: if too many ELR members never return, the partition has no leader until an administrator acts. It
could not accept writes in this case anyway.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from .state import Claim, InheritedLog, PartitionState


def choose_eligible(state: PartitionState, eligible: Callable[[int], bool], min_insync: int) -> int:
    """Return the ELR member that may become the leader; -1 if none may yet."""
    claims = {claim.broker: claim for claim in state.claims}
    members = [replica for replica in state.replicas if replica in state.elr]
    for member in members:
        if member not in claims and eligible(member) and not state.recovered:
            return member
    able = [claims[member] for member in members if member in claims and eligible(member)]
    if not able:
        return -1
    begun = max((claims[member].end for member in members if member in claims and claims[member].epoch < 0), default=0)
    rank = partial(_log, begun=begun, inherited=state.inherited)
    best = max(able, key=rank)
    witnesses = sum(rank(claims[member]) <= rank(best) for member in members if member in claims)
    enough = witnesses >= _needed(state, min_insync)
    return best.broker if enough else -1


def best_first(state: PartitionState) -> list[int]:
    """Return the brokers with a claim, first those whose logs probably lack least."""
    rank = partial(_log, begun=0, inherited=state.inherited)
    return [claim.broker for claim in sorted(state.claims, key=rank, reverse=True)]


def _needed(state: PartitionState, min_insync: int) -> int:
    """Return how many claims are necessary so that at least one of them is right."""
    if state.recovered:
        return len(state.elr)
    return max(1, min(min_insync - len(state.last_known_elr), len(state.elr)))


def _log(claim: Claim, begun: int, inherited: InheritedLog | None) -> tuple[int, int, int]:
    """Return the sort key of a log. An empty log starts and ends at `begun`."""
    epoch = claim.epoch if claim.end >= begun else -2
    if inherited is not None and epoch == inherited.epoch and claim.end >= inherited.end:
        return inherited.leader_epoch, epoch, claim.end
    return epoch, epoch, claim.end


def kept(claims: Sequence[Claim], elr: Sequence[int]) -> tuple[Claim, ...]:
    """Return the newest claim of each ELR member. Claims of other replicas are dropped."""
    newest = {claim.broker: claim for claim in claims if claim.broker in elr}
    return tuple(newest[broker] for broker in sorted(newest))
