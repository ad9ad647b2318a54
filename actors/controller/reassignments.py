"""Starts, cancels and lists reassignments of partitions.

A request may contain many partitions; an error for one does not affect the others. To start a reassignment, the
controller only changes the list of replicas. The further steps follow from the ISR changes that partition leaders
propose (`partition_elections.isr_change`, `reassignment_steps`). So a reassignment depends neither on the client that
started it nor on one controller; a new controller continues it.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import ErrorCode
from ..messages.admin import (
    MAX_PER_REQUEST,
    ListReassignments,
    PartitionOutcome,
    PartitionTarget,
    Reassign,
    Reassignment,
    ReassignmentsListed,
)
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord, PartitionChanged
from ..metadata.state import PartitionState
from .admin_requests import AdminRequestRefused, AdminResult, topic_named
from .partition_elections import settle
from .reassignment_steps import left_with, towards


def reassign(image: MetadataImage, request: Reassign) -> AdminResult:
    """Start or cancel reassignments. Raises `AdminRequestRefused`; errors of single partitions are in the result."""
    if len(request.targets) > MAX_PER_REQUEST:
        reason = (
            f"A request moves at most {MAX_PER_REQUEST} partitions, this one has {len(request.targets)}: send several."
        )
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    records: list[MetadataRecord] = []
    outcomes: list[PartitionOutcome] = []
    seen: set[tuple[str, int]] = set()
    for target in request.targets:
        try:
            if (target.topic, target.index) in seen:
                reason = f"{target.topic}-{target.index} is named twice: one target per partition and request."
                raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
            seen.add((target.topic, target.index))
            record = _move(image, target)
            if record is not None:
                records.append(record)
            outcomes.append(PartitionOutcome(target.topic, target.index))
        except AdminRequestRefused as refused:
            outcomes.append(PartitionOutcome(target.topic, target.index, refused.error, refused.reason))
    return AdminResult(records, "a client asked for it", outcomes=outcomes)


def partition_called(image: MetadataImage, topic: str, index: int) -> PartitionState:
    """Return a partition by topic name and index. Raises `AdminRequestRefused` if it does not exist."""
    state = image.partitions.get(Partition(topic_named(image, topic).id, index))
    if state is None:
        raise AdminRequestRefused(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Topic {topic!r} has no partition {index}.")
    return state


def move_to(image: MetadataImage, state: PartitionState, target: Sequence[int]) -> PartitionChanged | None:
    """Return the record that starts a reassignment; None if the partition already has this target. Raises
    `AdminRequestRefused`.
    """
    after = towards(state, target)
    min_insync = image.min_insync(after)
    left = left_with(state, after)
    nobody = not (after.isr or after.elr or after.last_known_elr)
    if left is not None and (left < min_insync or nobody):
        reason = (
            f"{image.name(state.partition)} would be left with {left} in sync of the {min_insync} that it needs: "
            "wait until more of its replicas are in sync."
        )
        raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)
    return settle(state, after, lambda b: b == state.leader or image.may_lead_partition(state, b), min_insync)


def _move(image: MetadataImage, target: PartitionTarget) -> PartitionChanged | None:
    state = partition_called(image, target.topic, target.index)
    if target.replicas is None:
        if not state.moving:
            reason = f"{target.topic}-{target.index} does not move: there is nothing to cancel."
            raise AdminRequestRefused(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, reason)
        return move_to(image, state, state.original)
    check_replicas(image, target.replicas, state.replicas)
    return move_to(image, state, target.replicas)


def check_replicas(image: MetadataImage, replicas: Sequence[int], before: Sequence[int] = ()) -> None:
    """Raise `AdminRequestRefused` if these brokers cannot be the replicas of a partition. `before` are its present
    replicas.
    """
    if not replicas:
        raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, "A partition needs at least one replica.")
    for broker in replicas:
        if replicas.count(broker) > 1:
            raise AdminRequestRefused(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"Broker {broker} is named twice in {list(replicas)}."
            )
        if broker in image.brokers and image.brokers[broker].draining and broker not in before:
            reason = f"Broker {broker} is being decommissioned: it gets no new replicas."
            raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)
        if broker not in image.brokers:
            there_are = ", ".join(map(str, sorted(image.brokers))) or "none"
            reason = f"Broker {broker} is not registered: there are {there_are}."
            raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)


def list_reassignments(image: MetadataImage, request: ListReassignments) -> ReassignmentsListed:
    """Return the running reassignments according to this image."""
    if request.partitions is None:
        states = [image.partitions[partition] for partition in sorted(image.partitions)]
    else:
        asked = [(image.topic(name), index) for name, index in request.partitions]
        found = [None if topic is None else image.partitions.get(Partition(topic.id, at)) for topic, at in asked]
        states = [state for state in found if state is not None]
    moving = [
        Reassignment(
            image.topics[state.partition.topic].name,
            state.partition.index,
            list(state.replicas),
            list(state.adding),
            list(state.removing),
            list(state.isr),
        )
        for state in states
        if state.moving
    ]
    return ReassignmentsListed(request.id, ErrorCode.NONE, image.end, moving)
