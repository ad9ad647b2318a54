"""Decommissions brokers: a broker is first drained, and may then be removed.

    serving --DrainBroker--> draining --it has no replicas left--------> drained --stopped, RemoveBroker--> removed
                ^               |
                +---cancel------+

A draining broker gets no new replicas. The active controller moves its replicas and leaderships to the brokers that the
hash ring selects (`replica_balancer`), some partitions at a time. The metadata log records that the broker is draining.
So a new controller continues the work, and the client that started it need not wait. A failed broker can be drained
too: its replicas are copied from the other ones.

The controller refuses to drain a broker if the remaining brokers are too few for the replicas of some partition. It
refuses to remove a broker that still has replicas, or that is running and would register again.
"""

from __future__ import annotations

from contextlib import suppress

from ..errors import ErrorCode
from ..messages.admin import DrainBroker, RemoveBroker
from ..metadata.image import MetadataImage
from ..metadata.records import BrokerDraining, BrokerRemoved, MetadataRecord
from ..metadata.state import BrokerState, PartitionState
from .admin_requests import AdminRequestRefused, AdminResult
from .placement import Candidate
from .reassignments import move_to
from .replica_balancer import vacated
from .write_queue import ControllerResult

MOVES_AT_ONCE = 50
"""How many partitions move at the same time because of draining. More would take too much of the disks and the network
from clients.
"""


def drain(image: MetadataImage, request: DrainBroker) -> AdminResult:
    """Start to drain a broker, or cancel it. Raises `AdminRequestRefused`."""
    state = _registered(image, request.broker)
    if request.cancel:
        if not state.draining:
            raise AdminRequestRefused(
                ErrorCode.INVALID_REQUEST, f"Broker {state.id} is not being decommissioned: nothing to cancel."
            )
        return AdminResult([BrokerDraining(state.id, False)], "a client cancelled its decommissioning")
    if state.draining:
        return AdminResult([], "")
    left = [broker for broker in _remaining_brokers(image) if broker != state.id and not image.brokers[broker].fenced]
    for partition in sorted(image.partitions):
        placed = image.partitions[partition]
        wanted = len(placed.target or placed.replicas)
        if state.id in placed.replicas and wanted > len(left):
            others = (
                "no other broker is" if not left else f"only {_broker_names(left)} {'is' if len(left) == 1 else 'are'}"
            )
            reason = (
                f"Broker {state.id} cannot be decommissioned: {image.name(partition)} has {wanted} replicas, "
                f"and {others} up and not being decommissioned: "
                "add a broker first, or reassign the topic to fewer replicas."
            )
            raise AdminRequestRefused(ErrorCode.POLICY_VIOLATION, reason)
    return AdminResult([BrokerDraining(state.id, True)], "a client asked for it")


def remove(image: MetadataImage, request: RemoveBroker) -> AdminResult:
    """Remove a broker that will not return from the metadata. Raises `AdminRequestRefused`."""
    state = _registered(image, request.broker)
    keeps = [placed for placed in image.partitions.values() if state.id in placed.replicas]
    if keeps:
        first = image.name(min(placed.partition for placed in keeps))
        more = f" and {len(keeps) - 1} more" if len(keeps) > 1 else ""
        reason = f"Broker {state.id} still has replicas of {first}{more}: decommission it first."
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    if not state.fenced:
        raise AdminRequestRefused(
            ErrorCode.INVALID_REQUEST, f"Broker {state.id} is running: stop it first, or it will register again."
        )
    return AdminResult([BrokerRemoved(state.id, state.epoch)], "a client removed it")


def drain_on(image: MetadataImage) -> ControllerResult:
    """Start to move the next partitions of draining brokers."""
    draining = {broker for broker, state in image.brokers.items() if state.draining}
    staying = [image.brokers[broker] for broker in _remaining_brokers(image)]
    up = {state.id for state in staying if not state.fenced}
    room = MOVES_AT_ONCE
    todo: list[PartitionState] = []
    for state in image.partitions.values():
        if draining.isdisjoint(state.original):
            continue
        if not state.moving or not up.issuperset(state.adding):  # or it moves to a broker that has failed
            todo.append(state)
        else:
            room -= 1
    candidates = [Candidate(state.id, state.rack, down=state.fenced) for state in staying]
    chosen = sorted(state.partition for state in todo if len(state.original) <= len(candidates))[: max(0, room)]
    if not chosen:
        return ControllerResult([])
    sets = {partition: state.target or state.replicas for partition, state in image.partitions.items()}
    sets.update((partition, image.partitions[partition].original) for partition in chosen)
    records: list[MetadataRecord] = []
    for partition, target in vacated(sets, chosen, candidates).items():
        # Refused if the partition would have too few in-sync replicas without those being added.
        with suppress(AdminRequestRefused):
            record = move_to(image, image.partitions[partition], target)
            records += [] if record is None else [record]
    return ControllerResult(
        records, f"{_broker_names(sorted(draining))} {'is' if len(draining) == 1 else 'are'} being decommissioned"
    )


def is_draining(image: MetadataImage) -> bool:
    """Whether a draining broker still has replicas."""
    draining = {broker for broker, state in image.brokers.items() if state.draining}
    return bool(draining) and any(not draining.isdisjoint(state.replicas) for state in image.partitions.values())


def _registered(image: MetadataImage, broker: int) -> BrokerState:
    state = image.brokers.get(broker)
    if state is None:
        raise AdminRequestRefused(
            ErrorCode.BROKER_ID_NOT_REGISTERED, f"Broker {broker} is not registered: there are {_all(image)}."
        )
    return state


def _remaining_brokers(image: MetadataImage) -> list[int]:
    return [broker for broker in sorted(image.brokers) if not image.brokers[broker].draining]


def _broker_names(brokers: list[int]) -> str:
    return " and ".join(f"broker {broker}" for broker in brokers)


def _all(image: MetadataImage) -> str:
    return ", ".join(map(str, sorted(image.brokers))) or "none"
