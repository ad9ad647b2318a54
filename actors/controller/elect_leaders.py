"""Elects preferred leaders, and unclean ones.

The preferred leader of a partition is its first replica. It becomes the leader if it is in sync and running; nothing
else changes.

An unclean election gives up records that only the unavailable replicas have. It happens only to a partition without a
leader, on request or if its topic sets `unclean.leader.election.enable`. The new leader is then the only in-sync
replica. When the others return, they truncate their logs to match the leader's. The controller cannot know how many
records are lost; a client can compare the end offsets of the replicas before (`DescribeLogs`).
"""

from __future__ import annotations

from msgspec.structs import replace

from ..errors import ErrorCode
from ..messages.admin import MAX_PER_REQUEST, ElectLeaders, PartitionOutcome
from ..metadata.elr_election import best_first
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord, PartitionChanged
from ..metadata.state import PartitionState
from .admin_requests import AdminRequestRefused, AdminResult
from .reassignments import partition_called


def elect(image: MetadataImage, request: ElectLeaders) -> AdminResult:
    """Elect leaders. Raises `AdminRequestRefused`; errors of single partitions are in the result."""
    if request.partitions is None:
        if request.unclean:
            reason = "An unclean election may lose records: name each partition."
            raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        return _elect_all_preferred(image)
    if len(request.partitions) > MAX_PER_REQUEST:
        reason = (
            f"A request elects at most {MAX_PER_REQUEST} leaders, this one has {len(request.partitions)} partitions."
        )
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    records: list[MetadataRecord] = []
    outcomes: list[PartitionOutcome] = []
    for topic, index in dict.fromkeys((topic, index) for topic, index in request.partitions):
        try:
            state = partition_called(image, topic, index)
            records.append(_unclean(image, state, request) if request.unclean else preferred(image, state))
            outcomes.append(PartitionOutcome(topic, index))
        except AdminRequestRefused as refused:
            outcomes.append(PartitionOutcome(topic, index, refused.error, refused.reason))
    kind = "unclean election" if request.unclean else "election of the preferred leader"
    return AdminResult(records, f"a client asked for an {kind}", outcomes=outcomes)


def preferred(image: MetadataImage, state: PartitionState) -> PartitionChanged:
    """Return the record that makes the preferred leader the leader. Raises `AdminRequestRefused` if it already is, or
    is not available.
    """
    first, name = state.replicas[0], image.name(state.partition)
    if state.leader == first:
        raise AdminRequestRefused(
            ErrorCode.ELECTION_NOT_NEEDED, f"Broker {first}, the preferred leader, leads {name} already."
        )
    if first not in state.isr or not image.may_lead(first):
        why = "is not in sync" if image.may_lead(first) else "is not up"
        raise AdminRequestRefused(
            ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, f"Broker {first}, the preferred leader of {name}, {why}."
        )
    return _led_by(state, first)


def _elect_all_preferred(image: MetadataImage) -> AdminResult:
    """Elect the preferred leader of every partition where this is possible, up to the limit for one request."""
    records: list[MetadataRecord] = []
    outcomes: list[PartitionOutcome] = []
    for partition in sorted(image.partitions):
        state = image.partitions[partition]
        if may_return(image, state) and len(records) < MAX_PER_REQUEST:
            records.append(_led_by(state, state.replicas[0]))
            outcomes.append(PartitionOutcome(image.topics[partition.topic].name, partition.index))
    return AdminResult(records, "a client asked for an election of all preferred leaders", outcomes=outcomes)


def may_return(image: MetadataImage, state: PartitionState) -> bool:
    """Whether another replica leads although the preferred leader is available."""
    first = state.replicas[0]
    return first not in (state.leader, -1) and first in state.isr and image.may_lead(first)


def _led_by(state: PartitionState, leader: int) -> PartitionChanged:
    return _changed(replace(state, leader=leader))


def _unclean(image: MetadataImage, state: PartitionState, request: ElectLeaders) -> PartitionChanged:
    name = image.name(state.partition)
    if state.leader != -1:
        raise AdminRequestRefused(
            ErrorCode.ELECTION_NOT_NEEDED, f"Broker {state.leader} leads {name}: an unclean election is not needed."
        )
    up = unclean_candidates(image, state)
    wanted = [leader for topic, index, leader in request.leaders if (topic, index) == _topic_and_index(image, state)]
    if wanted and wanted[0] not in up:
        raise AdminRequestRefused(
            ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, f"Broker {wanted[0]} is not a replica of {name} that is up."
        )
    if not up:
        raise AdminRequestRefused(
            ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, f"No replica of {name} is up: start one of them."
        )
    return unclean_change(state, wanted[0] if wanted else up[0])


def unclean_candidates(image: MetadataImage, state: PartitionState) -> list[int]:
    """Return the running replicas. Those that were in sync last come first, because they probably lack least."""
    ranked = dict.fromkeys((*best_first(state), *state.last_known_elr, *state.replicas))
    return [replica for replica in ranked if image.may_lead_partition(state, replica)]


def unclean_change(state: PartitionState, leader: int) -> PartitionChanged:
    """Return the record that makes this replica the leader and the only in-sync replica."""
    return _changed(replace(state, leader=leader, isr=(leader,), elr=(), last_known_elr=()), unclean=True)


def _topic_and_index(image: MetadataImage, state: PartitionState) -> tuple[str, int]:
    return image.topics[state.partition.topic].name, state.partition.index


def _changed(after: PartitionState, *, unclean: bool = False) -> PartitionChanged:
    return PartitionChanged(
        partition=after.partition,
        leader=after.leader,
        leader_epoch=after.leader_epoch + 1,
        partition_epoch=after.partition_epoch + 1,
        isr=list(after.isr),
        elr=list(after.elr),
        last_known_elr=list(after.last_known_elr),
        unclean=unclean,
        target=list(after.target),
        adding=list(after.adding),
        offline=list(after.offline),
    )
