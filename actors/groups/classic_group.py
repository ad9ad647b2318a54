"""The state of one group of the classic protocol, in the coordinator's memory: Kafka's state machine, without messages.

    Empty --a member joins--> PreparingRebalance --all have joined, or timeout-----> CompletingRebalance
      ^                        ^      |                                                |        |
      |                        |      '--all members have left--> Empty                |  the leader has sent the
      |                        |                                                       |  assignment, and it is written
      '--the last one leaves---'<--a member joins, leaves, fails or sends no SyncGroup-'        v
                               '<--------------a member joins, leaves or fails--------------- Stable

Each rebalance produces a new *generation*. The group uses a protocol that all members support, and of these the one
that most members prefer. A member that has sent JoinGroup waits for the other members; one that has sent SyncGroup
waits for the leader. The first member of the group is its leader. When the leader is gone, the member that joined next
becomes the leader.

The coordinator writes a generation to the log when its leader has sent the assignment, and it also writes that a group
is empty. So a new coordinator knows the last complete generation, and members that were joining must join again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from enum import Enum
from typing import NamedTuple

import msgspec

from ..kernel import Address
from ..messages.classic_groups import JoinedMember, JoinGroup, JoinProtocol, SyncGroup
from .records import ClassicMember, ClassicValue


class ClassicState(Enum):
    """The states of a group, with Kafka's names."""

    EMPTY = "Empty"
    PREPARING = "PreparingRebalance"
    COMPLETING = "CompletingRebalance"
    STABLE = "Stable"


class JoinRequest(NamedTuple):
    """A JoinGroup or SyncGroup request that waits for other members."""

    sender: Address
    request: JoinGroup | SyncGroup


class LiveMember(msgspec.Struct):
    """A member and its waiting requests. Only `ClassicGroup` changes `protocols` and `joining`, since it keeps counts
    of them.
    """

    member: str
    instance: str
    client_id: str
    host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocols: list[JoinProtocol]
    grace_ms: int | None  # how soon after its connection has closed it is removed; None: only by its session
    assignment: bytes = b""
    joining: JoinRequest | None = None  # its waiting JoinGroup request
    syncing: JoinRequest | None = None  # its waiting SyncGroup request

    @property
    def waiting(self) -> list[JoinRequest]:
        """Its requests that have no answer yet."""
        return [asked for asked in (self.joining, self.syncing) if asked is not None]

    def metadata(self, protocol: str) -> bytes:
        """Return the member's metadata for this protocol, which the leader receives."""
        return next((each.metadata for each in self.protocols if each.name == protocol), b"")


class ClassicGroup:
    """A classic group with its members and its current generation. The module's docstring shows its states."""

    def __init__(self, name: str, value: ClassicValue | None = None) -> None:
        self.name = name
        self.state = ClassicState.EMPTY
        self.generation = 0
        self.protocol_type = ""
        self.protocol = ""
        self.leader = ""
        self.members: dict[str, LiveMember] = {}  # in the order in which they joined
        self.static: dict[str, str] = {}
        self.pending_members: dict[str, None] = {}  # member ids that were assigned, but have not joined yet
        self._joined: set[str] = set()  # members with a waiting JoinGroup request
        self._protocol_support: Counter[str] = Counter()  # how many members support each protocol
        if value is not None:
            self._load(value)

    def _load(self, value: ClassicValue) -> None:
        self.generation, self.protocol_type = value.generation, value.protocol_type
        self.protocol, self.leader = value.protocol, value.leader
        for stored in value.members:
            self.add(
                LiveMember(
                    stored.member,
                    stored.instance,
                    stored.client_id,
                    stored.host,
                    stored.rebalance_timeout_ms,
                    stored.session_timeout_ms,
                    list(stored.protocols),
                    stored.grace_ms,
                    stored.assignment,
                )
            )
        self.state = ClassicState.STABLE if self.members else ClassicState.EMPTY

    def value(self, stamp: int) -> ClassicValue:
        """Return the record to write for this group: its generation, or that it is empty since `stamp`."""
        members = [
            ClassicMember(
                member.member,
                member.instance,
                member.client_id,
                member.host,
                member.rebalance_timeout_ms,
                member.session_timeout_ms,
                [JoinProtocol(self.protocol, member.metadata(self.protocol))],
                member.assignment,
                member.grace_ms,
            )
            for member in self.members.values()
        ]
        return ClassicValue(
            self.generation, self.protocol_type, self.protocol, self.leader, members, 0 if members else stamp
        )

    # --- Members ---

    def add(self, member: LiveMember) -> None:
        """Add a member. The first member becomes the leader."""
        self.pending_members.pop(member.member, None)
        self.members[member.member] = member
        self._protocol_support.update(_names(member.protocols))
        if member.instance:
            self.static[member.instance] = member.member
        self.leader = self.leader or member.member

    def remove(self, name: str) -> LiveMember | None:
        """Remove a member. If it was the leader, the member that joined first among the others becomes the leader."""
        self.pending_members.pop(name, None)
        member = self.members.pop(name, None)
        if member is None:
            return None
        self._joined.discard(name)
        self._protocol_support.subtract(_names(member.protocols))
        if self.static.get(member.instance) == name:
            del self.static[member.instance]
        if self.leader == name:
            self.leader = next(iter(self.members), "")
        return member

    def rename(self, old: str, new: str) -> LiveMember:
        """Give a static member its new member id after a restart. It keeps its place in the group."""
        member = self.members[old]
        self.let_join(member, None)
        member.member = new
        self.members = {new if name == old else name: each for name, each in self.members.items()}
        self.static[member.instance] = new
        if self.leader == old:
            self.leader = new
        return member

    def let_join(self, member: LiveMember, request: JoinRequest | None) -> None:
        """Store the waiting JoinGroup request of a member; None: it has none any more."""
        member.joining = request
        if request is None:
            self._joined.discard(member.member)
        else:
            self._joined.add(member.member)

    # --- Protocols ---

    def know(self, member: LiveMember, protocols: list[JoinProtocol]) -> None:
        """Set the protocols that a member supports."""
        self._protocol_support.subtract(_names(member.protocols))
        self._protocol_support.update(_names(protocols))
        member.protocols = protocols

    def fits(self, protocol_type: str, protocols: list[JoinProtocol], without: str = "") -> bool:
        """Whether a member with these protocols can join: it needs the same protocol type, and a protocol that all
        members support.
        """
        left_out = self.members.get(without)
        others = len(self.members) - (left_out is not None)
        if not others:
            return True
        known = set() if left_out is None else _names(left_out.protocols)
        common = any(self._protocol_support[name] - (name in known) == others for name in _names(protocols))
        return protocol_type == self.protocol_type and common

    def elect_protocol(self) -> str:
        """Return the protocol that most members prefer among those that all support. In a tie the preference of the
        oldest member decides.
        """
        common = {name for name, count in self._protocol_support.items() if count == len(self.members)}
        votes = Counter(
            next(each.name for each in member.protocols if each.name in common) for member in self.members.values()
        )
        return votes.most_common(1)[0][0]

    # --- Rebalances ---

    @property
    def all_joined(self) -> bool:
        """Whether all expected members have joined."""
        return not self.pending_members and len(self._joined) == len(self.members)

    @property
    def rebalance_timeout_ms(self) -> int:
        """The longest rebalance timeout of all members."""
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    def next_generation(self) -> None:
        """Start a new generation after all members have joined. Without members the group becomes empty."""
        self.generation += 1
        for member in self.members.values():
            member.assignment = b""
        if self.members:
            self.protocol = self.elect_protocol()
            self.state = ClassicState.COMPLETING
        else:
            self.protocol = self.leader = ""
            self.state = ClassicState.EMPTY

    def joined_members(self) -> list[JoinedMember]:
        """Return the members and their metadata, from which the leader computes the assignment."""
        return [
            JoinedMember(member.member, member.instance, member.metadata(self.protocol))
            for member in self.members.values()
        ]


def _names(protocols: Iterable[JoinProtocol]) -> set[str]:
    return {protocol.name for protocol in protocols}
