"""Elects partition leaders and maintains the ISR and the eligible leader replicas (ELR), according to KIP-966.

While the ISR has at least min.insync.replicas members, only its members are sure to have all committed records. With
fewer members the high watermark does not advance. So a replica that leaves the ISR then still has every committed
record, and the controller adds it to the ELR. The ISR may become empty; the partition then has no leader. The first ELR
member that returns and proves that its log is complete becomes the leader, without any loss. Members that can prove
this only by the contents of their disks are compared with each other first (`claims`). ISR and ELR together have fewer
than min.insync members only if some members cannot prove their logs. These are listed in `last_known_elr` for
administrators: no election in this module is unclean.

If not all brokers are running, a partition may be created with an ISR smaller than min.insync. Until the other replicas
have joined, nothing can be committed, and the partition is *pristine*: if all members of ISR and ELR lose their disks,
any replica may become the leader. While one of them may still return, the partition waits for it, since it may have
records that were acknowledged with acks=1.

Each function takes an image and returns the records of one decision, and changes nothing. If several brokers fail at
once, they are removed one after the other in the given order, with one record per partition; the result is the same as
with separate decisions (R14, KAFKA-13173).

The leader epoch rises when the leader changes, when a replica is removed, and when the log of a replica is found
damaged: the replacement must prove its log again (KIP-966). An ISR proposal of the leader alone never raises it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec
from msgspec.structs import replace

from ..messages.brokers import RecoveredReplica
from ..messages.envelope import Partition
from ..metadata.elr_election import choose_eligible, kept
from ..metadata.image import MetadataImage
from ..metadata.records import PartitionChanged
from ..metadata.state import Claim, InheritedLog, PartitionState
from .reassignment_steps import arrived

Eligible = Callable[[int], bool]


class Restart(msgspec.Struct, frozen=True):
    """The proofs that a new incarnation of a broker has for the logs on its disk."""

    same_directory: bool  # it has the directory id of the last registration
    same_boot: bool  # the machine has not rebooted, so its page cache has survived
    clean: bool  # the broker stopped cleanly in its last broker epoch
    recovered: dict[Partition, RecoveredReplica]

    def proves(self, partition: Partition, durability: str) -> bool:
        """Whether the replica still has all records that were committed while it was in the ISR or ELR.

        A partition without files on the disk counts as an empty log: with `fsync`, nothing was committed there.
        """
        found = self.recovered.get(partition)
        if not self.same_directory or (found is not None and found.damaged):
            return False
        on_disk = durability == "fsync" and (found is None or found.durable)
        return on_disk or self.clean or self.same_boot

    def has_log(self, partition: Partition) -> bool:
        """Whether the disk has an intact log of this partition, however long."""
        return partition in self.recovered and not self.recovered[partition].damaged

    def claim(self, broker: int, state: PartitionState) -> Claim | None:
        """Return the end of the replica's log if only the disk proves its contents; None if there is a better proof.

        A missing log is no proof: its directory may have been removed, or its topic id may have rotted.
        """
        found = self.recovered.get(state.partition)
        uncut = found is not None and not found.cut
        if (self.clean or self.same_boot) and uncut and not state.recovered:
            return None
        return Claim(broker, -1, 0) if found is None else Claim(broker, found.epoch, found.end)


def choose_leader(state: PartitionState, eligible: Eligible, min_insync: int) -> int:
    """Return the new leader, or -1 if no replica may lead.

    The present leader stays if it can. Otherwise the first in-sync replica is chosen, then a member of the ELR
    (`claims`). In a pristine partition with empty ISR and ELR, it is the first available replica.
    """
    if state.leader in state.isr and eligible(state.leader):
        return state.leader
    for replica in state.replicas:
        if replica in state.isr and eligible(replica):
            return replica
    if state.pristine and not state.isr and not state.elr:
        return next(filter(eligible, state.replicas), -1)
    return choose_eligible(state, eligible, min_insync)


def leave(state: PartitionState, broker: int, min_insync: int, *, proved: bool = True) -> PartitionState:
    """Remove a broker from the ISR. If the ISR is then too small, the broker joins the ELR; without a proof of its log
    it leaves both.
    """
    isr = _without(state.isr, broker)
    elr = _without(state.elr, broker)
    had_place = broker in state.isr or broker in state.elr
    if len(isr) >= min_insync:
        return replace(state, isr=isr, elr=(), last_known_elr=())
    if not had_place:
        return state
    last_known = _without(state.last_known_elr, broker)
    if proved:
        return replace(state, isr=isr, elr=_ordered(state, (*elr, broker)), last_known_elr=last_known)
    return replace(state, isr=isr, elr=elr, last_known_elr=(*last_known, broker)[-min_insync:])


def settle(
    before: PartitionState, after: PartitionState, eligible: Eligible, min_insync: int, *, anew: bool = False
) -> PartitionChanged | None:
    """Elect a leader after changes of the ISR or ELR. Return the whole change as a record; None if nothing has changed.

    With `anew` the leader epoch rises in any case, so that all replicas must prove their logs again.
    """
    leader = choose_leader(after, eligible, min_insync)
    isr, elr, last_known = after.isr, after.elr, after.last_known_elr
    if leader != -1 and leader not in isr:
        isr, elr = _ordered(after, (*isr, leader)), _without(elr, leader)
        last_known = _without(last_known, leader)
    if len(isr) >= min_insync or (after.recovered and leader != -1):  # the losers of that election may lack records
        elr, last_known = (), ()
    claims = kept(after.claims, elr)
    pristine = after.pristine and len(isr) < min_insync
    last_known = last_known[-min_insync:]
    offline = tuple(replica for replica in after.offline if replica in after.replicas)
    settled = replace(
        after,
        leader=leader,
        isr=isr,
        elr=elr,
        last_known_elr=last_known,
        claims=claims,
        pristine=pristine,
        offline=offline,
    )
    if settled == before and not anew:
        return None
    gone = any(replica not in after.replicas for replica in before.replicas)
    return PartitionChanged(
        partition=before.partition,
        leader=leader,
        leader_epoch=before.leader_epoch + (leader != before.leader or gone or anew),
        partition_epoch=before.partition_epoch + 1,
        isr=list(isr),
        elr=list(elr),
        last_known_elr=list(last_known),
        replicas=list(after.replicas) if after.replicas != before.replicas else [],
        target=list(after.target),
        adding=list(after.adding),
        claims=[claim for claim in claims if claim not in before.claims],
        offline=list(offline),
        inherited=after.inherited if after.inherited != before.inherited else None,
    )


def fence_changes(image: MetadataImage, brokers: Sequence[int]) -> list[PartitionChanged]:
    """Fence these brokers in this order: they leave every ISR and lead no partition."""
    fenced = set(brokers)
    changes = []
    for before in hosted(image, fenced):
        min_insync = image.min_insync(before)
        after = before
        for broker in brokers:
            if broker in after.isr:
                after = leave(after, broker, min_insync)
        changes.append(settle(before, after, _others(image, before, fenced), min_insync))
    return [change for change in changes if change is not None]


def registration_changes(image: MetadataImage, broker: int, restart: Restart) -> list[PartitionChanged]:
    """Handle the registration of a new incarnation. It is fenced until its first heartbeat, so it leaves every ISR.
    Where its disk proves nothing, it leaves the ELR too.

    A partition that it led gets another leader or none, and in any case a new leader epoch.
    """
    changes = []
    for before in hosted(image, {broker}):
        min_insync = image.min_insync(before)
        proved = restart.proves(before.partition, image.configs(before.partition.topic).durability)
        proved |= before.recovered and restart.has_log(before.partition)  # it may be the longest one
        after = before
        if broker in before.isr or not proved:
            after = leave(before, broker, min_insync, proved=proved)
        after = replace(after, offline=_without(after.offline, broker))  # a new process opens all of its logs again
        claim = restart.claim(broker, before)
        if claim is not None:
            after = replace(after, claims=(*after.claims, claim))
        change = settle(before, after, _others(image, before, {broker}), min_insync)
        assert before.leader != broker or (change is not None and change.leader_epoch > before.leader_epoch)
        changes.append(change)
    return [change for change in changes if change is not None]


def damage_change(
    image: MetadataImage, broker: int, partition: Partition, leader_epoch: int
) -> PartitionChanged | None:
    """A broker has found its log damaged. It leaves ISR and ELR until it has copied the log again and has caught up.

    The leader epoch rises even if nothing else changes. The leader still remembers how far the broker's old log was.
    Without a new epoch, the leader or a delayed proposal could add the broker to the ISR before its new log has these
    records. A report from an earlier leader epoch is ignored; if the damage still exists, the broker reports it again.
    """
    before = image.partitions.get(partition)
    if before is None or broker not in before.replicas or before.leader_epoch != leader_epoch:
        return None
    min_insync = image.min_insync(before)
    after = leave(before, broker, min_insync, proved=False)
    return settle(before, after, _others(image, before, {broker}), min_insync, anew=True)


def replica_state_change(
    image: MetadataImage, broker: int, partition: Partition, *, offline: bool
) -> PartitionChanged | None:
    """A running broker cannot use its files of one partition, or can use them again. Return None if this is already
    known.

    The files still have the same contents as those of a failed broker. So the broker joins the ELR if the ISR becomes
    too small. The leader epoch rises, so that the leader does not add the replica to the ISR because of its earlier
    progress.
    """
    before = image.partitions.get(partition)
    if before is None or broker not in before.replicas or (broker in before.offline) == offline:
        return None
    min_insync = image.min_insync(before)
    if offline:
        after = leave(before, broker, min_insync) if broker in before.isr else before
        after = replace(after, offline=_ordered(before, (*before.offline, broker)))
    else:
        after = replace(before, offline=_without(before.offline, broker))
    return settle(before, after, _others(image, after, set()), min_insync, anew=True)


def unfence_changes(image: MetadataImage, broker: int) -> list[PartitionChanged]:
    """A broker has returned: it becomes the leader of partitions without one where it is eligible."""
    if image.brokers[broker].stopping:
        return []
    leaderless = [state for state in hosted(image, {broker}) if state.leader == -1]
    changes = [
        settle(before, before, _others(image, before, set(), back=broker), image.min_insync(before))
        for before in leaderless
    ]
    return [change for change in changes if change is not None]


def stop_changes(image: MetadataImage, broker: int) -> list[PartitionChanged]:
    """A broker wants to stop: it hands its leaderships over and leaves every ISR (KIP-841).

    If no replica can take over, but a running one is still catching up, the leader waits for it. If there is no such
    replica (it is the only one, or all others are down or stopping too), waiting would not help. Then the broker joins
    the ELR, the partition has no leader, and the broker leads it again after its restart. So a stop loses no records,
    and partitions keep their leaders during a rolling restart.
    """
    changes = []
    for before in hosted(image, {broker}):
        if broker not in before.isr:
            continue
        eligible = _others(image, before, {broker})
        heir = choose_leader(before, eligible, image.min_insync(before))
        if before.leader == broker and heir == -1 and any(eligible(replica) for replica in before.replicas):
            continue
        min_insync = image.min_insync(before)
        changes.append(settle(before, leave(before, broker, min_insync), eligible, min_insync))
    return [change for change in changes if change is not None]


def give_way(image: MetadataImage, before: PartitionState, broker: int, heirs: set[int]) -> PartitionChanged | None:
    """A running broker cannot do its work: it leaves the ISR, and one of `heirs` replaces it as leader. Return None if
    none of them may lead.
    """
    min_insync = image.min_insync(before)
    eligible = _others(image, before, {*before.replicas} - heirs - ({before.leader} - {broker}))
    change = settle(before, leave(before, broker, min_insync), eligible, min_insync)
    return None if change is None or change.leader == -1 else change


def isr_change(
    image: MetadataImage, before: PartitionState, isr: Sequence[int], inherited: InheritedLog | None = None
) -> PartitionChanged | None:
    """Return the record for a checked proposal of the leader. Replicas that leave join the ELR if the ISR becomes too
    small. The change may complete a reassignment.
    """
    min_insync = image.min_insync(before)
    members = _ordered(before, isr)
    left = [replica for replica in before.isr if replica not in members]
    after = replace(
        before,
        isr=members,
        elr=_ordered(before, [b for b in (*before.elr, *left) if b not in members]),
        last_known_elr=tuple(b for b in before.last_known_elr if b not in members),
        inherited=inherited or before.inherited,
    )
    eligible = _others(image, before, set())
    moved = arrived(after)
    if moved.moving != after.moving and choose_leader(moved, eligible, image.min_insync(moved)) != -1:
        after, min_insync = moved, image.min_insync(moved)
    return settle(before, after, eligible, min_insync)


def _others(image: MetadataImage, state: PartitionState, gone: set[int], back: int = -1) -> Eligible:
    """Return a function that says which brokers may lead without the brokers in `gone`. The broker `back` has just
    returned. A leader that is stopping stays until another replica can take over.
    """
    out, stay = {*gone, *state.offline}, (state.leader, back)
    return lambda broker: broker not in out and (broker in stay or image.may_lead(broker))


def hosted(image: MetadataImage, brokers: set[int]) -> list[PartitionState]:
    """Return the partitions with a replica on one of these brokers, in order."""
    found = [state for state in image.partitions.values() if not brokers.isdisjoint(state.replicas)]
    return sorted(found, key=lambda state: state.partition)


def leads(image: MetadataImage, broker: int) -> int:
    """Return how many partitions a broker leads."""
    return sum(state.leader == broker for state in image.partitions.values())


def _without(members: Sequence[int], broker: int) -> tuple[int, ...]:
    return tuple(member for member in members if member != broker)


def _ordered(state: PartitionState, members: Sequence[int]) -> tuple[int, ...]:
    """Sort brokers in the order of the partition's replicas, which is the order of preference."""
    return tuple(replica for replica in state.replicas if replica in members)
