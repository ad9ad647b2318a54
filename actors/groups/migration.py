"""Converts a group with members from the classic protocol to the heartbeat protocol (KIP-848), and back.

    classic group --a member of the heartbeat protocol joins--> consumer group with classic members
          ^                                                                     |
          '-------------only classic members are left, and all are stable-------'

Each conversion is one batch of records, so the next coordinator finds a group of one kind or the other. No partition
changes its owner in a conversion. `mixed_group_requests` serves the classic members in between.

The way back waits until the group is stable. Then all members have the same epoch, which becomes the generation, and
every partition has an owner. So no commit is refused, and the stored generation is complete if the coordinator fails.

A stable group also goes back at once when its last member of the heartbeat protocol leaves. The stored generation still
lists that member, as it lists a classic member that has left. If the coordinator fails before the next generation, the
session of that member ends, and the others get its partitions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ..errors import ErrorCode
from ..messages.envelope import Partition
from ..messages.groups import UNIFORM
from .classic_group import ClassicGroup, LiveMember
from .consumer_group_draft import FIRST_EPOCH
from .consumer_protocol import (
    CONSUMER_PROTOCOL,
    assigned_partitions,
    encode_assignment,
    has_user_data,
    owned_partitions,
    subscribed_topics,
)
from .coordinator_result import GroupRequestRefused
from .records import ClassicMembership, ClassicValue, GroupValue, Member, MemberState, grouped
from .state import ConsumerGroup
from .topics import Topics

STANDARD_ASSIGNORS = frozenset(("range", "roundrobin", "sticky", "cooperative-sticky"))
"""Members with these assignors work without the user data of an assignment, although some clients send it."""


def upgraded(group: ClassicGroup, topics: Topics) -> ConsumerGroup:
    """Return a classic group as a consumer group that waits for its next assignment. Raises `GroupRequestRefused` if
    the coordinator cannot assign partitions to its members.
    """
    if group.protocol_type != CONSUMER_PROTOCOL:
        raise _stays_classic(group, "its members are not consumers")
    epoch = max(group.generation, FIRST_EPOCH)
    state = ConsumerGroup(GroupValue(epoch + 1, epoch, UNIFORM, "", len(group.members), 0))
    held = _held(group, topics)
    for age, (name, member) in enumerate(group.members.items(), 1):
        subscribed = subscribed_topics(member.protocols[0].metadata)
        if subscribed is None:
            raise _stays_classic(group, f"the subscription of {name} cannot be read")
        converted = Member(
            joined=age,
            epoch=group.generation,
            previous=group.generation,
            state=MemberState.STABLE,
            assigned=frozenset(held[name]),
            revoking=frozenset(),
            target=frozenset(held[name]),
            topics=tuple(sorted(set(subscribed))),
            pattern="",
            assignor="",
            instance=member.instance,
            rack="",
            client_id=member.client_id,
            host=member.host,
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            grace_ms=member.grace_ms,
            metadata=b"",
            classic=ClassicMembership(member.session_timeout_ms, member.protocols),
        )
        state.put(name, converted)
    return state


def _held(group: ClassicGroup, topics: Topics) -> dict[str, list[Partition]]:
    """Return the partitions that each member may be reading.

    The assignment alone does not show this. A cooperative member (KIP-429) keeps the partitions that its JoinGroup
    listed during the whole rebalance, and gives some up only after an assignment without them.
    """
    owners: dict[Partition, str] = {}
    for name, member in group.members.items():
        for partition in _known(group, owned_partitions(member.protocols[0].metadata), topics):
            owners[partition] = name
    for name, member in group.members.items():
        assigned = assigned_partitions(member.assignment) if member.assignment else {}
        if assigned is None:
            raise _stays_classic(group, f"the assignment of {name} cannot be read")
        if group.protocol not in STANDARD_ASSIGNORS and has_user_data(member.assignment):
            raise _stays_classic(group, f"its assignor {group.protocol} sends data of its own to the members")
        for partition in _known(group, assigned, topics):
            owners[partition] = name
    held: dict[str, list[Partition]] = {name: [] for name in group.members}
    for partition, name in owners.items():
        held[name].append(partition)
    return held


def _known(group: ClassicGroup, named: Mapping[str, Sequence[int]], topics: Topics) -> frozenset[Partition]:
    """Return the partitions of a member, or let the conversion wait. A member may know a topic before its coordinator
    does, which would then take the partitions for free ones. If the topic was deleted, the members soon rebalance.
    """
    for name, indexes in named.items():
        if indexes and name not in topics.by_name:
            reason = f"A member of group {group.name} reads a topic that the coordinator does not know yet: try again."
            raise GroupRequestRefused(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, reason)
    return by_id(named, topics)


def _stays_classic(group: ClassicGroup, why: str) -> GroupRequestRefused:
    reason = f"Group {group.name} keeps the classic protocol until it has no members: {why}."
    return GroupRequestRefused(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, reason)


def downgraded(name: str, state: ConsumerGroup, topics: Topics) -> ClassicValue:
    """Return a stable consumer group as a generation. A member of the heartbeat protocol must be leaving."""
    group = ClassicGroup(name)
    model = next(member.classic for member in state.members.values() if member.classic is not None)
    for member_id, member in state.members.items():
        classic = member.classic or model
        group.add(
            LiveMember(
                member_id,
                member.instance if member.classic else "",
                member.client_id,
                member.host,
                member.rebalance_timeout_ms,
                classic.session_timeout_ms,
                classic.protocols,
                member.grace_ms,
                assignment_of(member, topics),
            )
        )
    group.generation, group.protocol_type, group.protocol = state.value.epoch, CONSUMER_PROTOCOL, group.elect_protocol()
    return group.value(0)


def assignment_of(member: Member, topics: Topics) -> bytes:
    """Return the member's partitions as the leader of a classic group would send them."""
    existing = [share for share in grouped(member.assigned) if share.topic in topics.by_id]
    return encode_assignment({topics.name(share.topic): share.partitions for share in existing})


def by_id(named: Mapping[str, Iterable[int]], topics: Topics) -> frozenset[Partition]:
    """Convert partitions by topic name, and leave out topics that do not exist."""
    known = topics.by_name
    return frozenset(Partition(known[name].id, index) for name in named if name in known for index in named[name])
