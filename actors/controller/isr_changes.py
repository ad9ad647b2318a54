"""Decides changes of the ISR that partition leaders propose: a compare-and-set on the partition epoch (KIP-497).

The leader of a partition repeats its proposal until it gets the result. So the controller accepts a proposal that
matches the present ISR, with any partition epoch (KAFKA-14144). If the proposal has an older epoch, the leader gets the
committed state back. If it has a *newer* epoch than this controller knows, this controller is outdated: it answers
NOT_CONTROLLER and does not decide (KAFKA-14154).

The proposal names each member with its broker epoch. So a proposal with a replica that has restarted in the meantime is
refused (KIP-903). Fenced and stopping brokers cannot join the ISR (KIP-841). The leader itself must check that a new
member has reached the high watermark in this leader epoch (P18).
"""

from __future__ import annotations

from collections.abc import Set

from ..errors import ErrorCode
from ..kernel import Message
from ..messages.brokers import AlteredPartition, AlterPartition, IsrChange, PartitionsAltered
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord, PartitionChanged
from ..metadata.state import InheritedLog, PartitionState
from .partition_elections import isr_change
from .write_queue import ControllerResult


def alter(image: MetadataImage, message: AlterPartition, replaced: Set[int] = frozenset()) -> ControllerResult:
    """Decide all proposals of one request. A refused proposal does not affect the others.

    The `replaced` brokers have given way to quicker ones, and join only an ISR with too few other members. Leaders
    hold them back too, but hear of such brokers only with their next heartbeat.
    """
    error = broker_error(image, message.broker, message.broker_epoch)
    if error is not ErrorCode.NONE:
        return ControllerResult([], reply=lambda: PartitionsAltered(message.id, error, [], leader=image.controller))
    verdicts: dict[Partition, ErrorCode] = {}
    records: list[MetadataRecord] = []
    for change in message.changes:
        partition = Partition(*change.partition)
        if partition in verdicts:
            continue  # only the first proposal per partition and request counts
        verdict = _check(image, message.broker, change, replaced)
        if isinstance(verdict, PartitionChanged):
            records.append(verdict)
        verdicts[partition] = ErrorCode.NONE if isinstance(verdict, PartitionChanged) else verdict

    def reply() -> Message:
        results = [_result(image, partition, verdict) for partition, verdict in verdicts.items()]
        return PartitionsAltered(message.id, ErrorCode.NONE, results, leader=image.controller)

    return ControllerResult(records, f"broker {message.broker}, the leader, proposed it", reply)


def broker_error(image: MetadataImage, broker: int, epoch: int) -> ErrorCode:
    """Check a broker's id and epoch. The epoch must match exactly: an older one belongs to an earlier start of the
    broker, and a newer one shows that this controller is outdated.
    """
    state = image.brokers.get(broker)
    if epoch >= image.end:
        return ErrorCode.NOT_CONTROLLER  # the broker has registered with a newer controller
    if state is None:
        return ErrorCode.BROKER_ID_NOT_REGISTERED
    if epoch > state.epoch:
        return ErrorCode.NOT_CONTROLLER
    return ErrorCode.NONE if epoch == state.epoch else ErrorCode.STALE_BROKER_EPOCH


def _check(image: MetadataImage, broker: int, change: IsrChange, replaced: Set[int]) -> PartitionChanged | ErrorCode:
    """Return the change as a record, or an error, or NONE if the proposal changes nothing."""
    state = image.partitions.get(Partition(*change.partition))
    if state is None:
        return ErrorCode.UNKNOWN_TOPIC_ID
    error = _epoch_error(state, broker, change)
    if error is not ErrorCode.NONE:
        return error
    members = [member for member, _ in change.isr]
    inherited = state.inherited if change.inherited is None else InheritedLog(change.leader_epoch, *change.inherited)
    if set(members) == set(state.isr) and len(members) == len(state.isr) and inherited == state.inherited:
        return ErrorCode.NONE
    if change.partition_epoch < state.partition_epoch:
        return ErrorCode.INVALID_UPDATE_VERSION
    if len(set(members)) != len(members) or broker not in members or not set(members) <= set(state.replicas):
        return ErrorCode.INVALID_REQUEST
    for member, epoch in change.isr:
        if not _eligible(image, state, member, epoch):
            return ErrorCode.INELIGIBLE_REPLICA
    if ({*members} - {*state.isr}) & replaced and len({*state.isr} - replaced) >= image.min_insync(state):
        return ErrorCode.INELIGIBLE_REPLICA
    record = isr_change(image, state, members, inherited)
    assert record is not None, f"{change!r} changes {state!r}"
    return record


def _epoch_error(state: PartitionState, broker: int, change: IsrChange) -> ErrorCode:
    if change.leader_epoch > state.leader_epoch or change.partition_epoch > state.partition_epoch:
        return ErrorCode.NOT_CONTROLLER
    if change.leader_epoch < state.leader_epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    return ErrorCode.NONE if broker == state.leader else ErrorCode.INVALID_REQUEST


def _eligible(image: MetadataImage, state: PartitionState, member: int, epoch: int) -> bool:
    """Whether a broker may be in the ISR: registered with exactly this epoch, unfenced and with usable files. A
    stopping broker may stay for a while, but not join.
    """
    known = image.brokers.get(member)
    if known is None or known.epoch != epoch or known.fenced or member in state.offline:
        return False
    return member in state.isr or not known.stopping


def _result(image: MetadataImage, partition: Partition, verdict: ErrorCode) -> AlteredPartition:
    state = image.partitions.get(partition)
    if state is None:
        return AlteredPartition(partition, verdict)
    return AlteredPartition(
        partition, verdict, state.leader_epoch, state.partition_epoch, list(state.isr), image.min_insync(state)
    )
