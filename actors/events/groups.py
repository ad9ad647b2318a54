"""The events that group coordinators write."""

from __future__ import annotations

from ..kernel import Event


def _counted(count: int, noun: str) -> str:
    return f"1 {noun}" if count == 1 else f"{count or 'no'} {noun}s"


class CoordinatorLoaded(Event, frozen=True):
    """A coordinator has loaded a partition of `__consumer_offsets` and now serves the groups in it."""

    partition: str
    epoch: int
    groups: int
    members: int
    offsets: int

    def sentence(self) -> str:
        return (
            f"the coordinator of {self.partition} is ready in epoch {self.epoch}: {_counted(self.groups, 'group')},"
            f" {_counted(self.members, 'member')}, {_counted(self.offsets, 'committed offset')}"
        )


class CoordinatorFailed(Event, frozen=True):
    """A coordinator cannot read a partition of its topic. The groups or transactional ids in it have no coordinator."""

    partition: str
    epoch: int

    def sentence(self) -> str:
        return f"the coordinator of {self.partition} cannot read its records (epoch {self.epoch})"


class CoordinatorLeft(Event, frozen=True):
    """A broker stopped coordinating the groups in a partition of `__consumer_offsets`."""

    partition: str
    epoch: int
    groups: int
    unanswered: int  # requests that waited; their clients must find the new coordinator

    def sentence(self) -> str:
        return f"the coordinator of {self.partition} gave up {_counted(self.groups, 'group')} (epoch {self.epoch})"


class MemberJoined(Event, frozen=True):
    """A member joined a group."""

    group: str
    member: str
    client: str
    members: int  # including this one

    def sentence(self) -> str:
        client = f" ({self.client})" if self.client else ""
        return f"{self.member}{client} joined group {self.group}, which now has {_counted(self.members, 'member')}"


class MemberGone(Event, frozen=True):
    """A member left a group, or the coordinator removed it."""

    group: str
    member: str
    members: int  # that remain

    def sentence(self) -> str:
        return f"{self.member} is no longer in group {self.group}, which now has {_counted(self.members, 'member')}"


class GroupAssigned(Event, frozen=True):
    """A group has a new assignment of partitions. Its members learn about it with their next heartbeats."""

    group: str
    epoch: int
    assignor: str
    members: int
    partitions: int  # -1 in classic groups, whose members compute the assignment

    def sentence(self) -> str:
        partitions = "" if self.partitions < 0 else f", {_counted(self.partitions, 'partition')}"
        return (
            f"group {self.group} has a new assignment in epoch {self.epoch} for {_counted(self.members, 'member')}"
            f" (assignor {self.assignor}{partitions})"
        )


class GroupSettled(Event, frozen=True):
    """A group is stable: every member has exactly the partitions that are assigned to it."""

    group: str
    epoch: int
    members: int

    def sentence(self) -> str:
        return f"group {self.group} is stable in epoch {self.epoch} with {_counted(self.members, 'member')}"


class GroupConverted(Event, frozen=True):
    """A group with members changed between the classic protocol and the consumer protocol (KIP-848)."""

    group: str
    protocol: str  # "consumer" or "classic"
    members: int

    def sentence(self) -> str:
        return f"group {self.group} changed to the {self.protocol} protocol with {_counted(self.members, 'member')}"


class PlanRefused(Event, frozen=True):
    """The group leader did not send a valid assignment, so the coordinator asks another member or uses an assignor."""

    group: str
    epoch: int
    member: str
    successor: str  # the next member, or the name of the assignor

    def sentence(self) -> str:
        return (
            f"{self.successor} computes the assignment of group {self.group} for epoch {self.epoch} instead of"
            f" {self.member}"
        )


class GroupDeletedEvent(Event, frozen=True):
    """A group was deleted, with its committed offsets."""

    group: str
    offsets: int

    def sentence(self) -> str:
        return f"group {self.group} was deleted, with {_counted(self.offsets, 'committed offset')}"


class OffsetsExpired(Event, frozen=True):
    """Committed offsets of a group expired."""

    group: str
    offsets: int

    def sentence(self) -> str:
        return f"group {self.group} lost {_counted(self.offsets, 'committed offset')}, which had expired"


class TransactionalOffsetsDropped(Event, frozen=True):
    """A group's coordinator dropped the offsets of a transaction, because the end of this transaction was lost."""

    group: str
    producer_id: int
    offsets: int

    def sentence(self) -> str:
        return f"group {self.group} lost {_counted(self.offsets, 'uncommitted offset')} of producer {self.producer_id}"
