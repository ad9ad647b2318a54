"""Moves one member of a group from its present partitions to its target (KIP-848): it gives up partitions before it
gets new ones.

    STABLE ----the new target lacks an owned partition----> UNREVOKED --the member has given it up----------.
      ^  ^                                                                                                 |
      |  '---------the member owns its whole target------------- (it reaches the next epoch) <-------------'
      |                                                               |
      '--the last partition is free--- UNRELEASED <----other members still own a part of the target

A member reaches the epoch of a target when it has given up all partitions that are not in its target. Until then it
keeps its member epoch, in which it may still commit the offsets of these partitions. It gets a new partition when no
other member owns it any more.

The list of owned partitions in a heartbeat is exact. The member can get more partitions only by the answer to this
heartbeat or to a later one, since it ignores answers to earlier heartbeats. So if an assigned partition is not in the
list, the member never got it, or has given it up.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from ..messages.envelope import Partition
from .records import Member, MemberState


def reconcile(
    member: Member,
    target_epoch: int,
    owned: frozenset[Partition] | None,
    confirmed: int,
    free: Callable[[Partition], bool],
) -> Member:
    """Return the member's state after its heartbeat.

    `owned` None: the owned partitions are unchanged, so the member has given up nothing. `confirmed` is the member
    epoch in the heartbeat. `free` says whether no other member owns a partition.
    """
    has = (member.assigned | member.revoking) if owned is None else owned
    if member.state is MemberState.UNREVOKED and has & member.revoking:
        return member
    if member.state is MemberState.STABLE and member.epoch == target_epoch:
        return member
    kept = member.assigned & member.target
    revoking = (member.assigned | member.revoking) - member.target
    if revoking & has:
        return replace(member, state=MemberState.UNREVOKED, assigned=kept, revoking=revoking & has)
    gained = frozenset(partition for partition in member.target - kept if free(partition))
    return replace(
        member,
        state=MemberState.STABLE if kept | gained == member.target else MemberState.UNRELEASED,
        assigned=kept | gained,
        revoking=frozenset(),
        epoch=target_epoch,
        previous=confirmed if member.epoch != target_epoch else member.previous,
        kept_since={at: epoch for at in kept if 0 < (epoch := member.assigned_at(at)) < target_epoch} or None,
    )
