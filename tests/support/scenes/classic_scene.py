"""A client of the classic protocol for tests. It sends requests on command, and records the answers."""

from __future__ import annotations

from collections.abc import Collection
from struct import pack

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    JoinProtocol,
    LeaveGroup,
    LeavingMember,
    MemberLeft,
    SyncAssignment,
    SyncGroup,
)
from barnabas.actors.messages.offsets import OffsetsCommitted
from support.scenes.group_scene import Scene

RANGE = JoinProtocol("range", b"range of it")
STICKY = JoinProtocol("sticky", b"sticky of it")


def subscription(topic: str, owned: Collection[int] = (), user_data: bytes = b"") -> bytes:
    """Return the metadata of a Kafka consumer that reads one topic and still owns these partitions of it."""
    name = pack(">h", len(topic.encode())) + topic.encode()
    has = pack(">i", 1) + name + pack(f">i{len(owned)}i", len(owned), *sorted(owned))
    return pack(">hi", 1, 1) + name + pack(">i", len(user_data) or -1) + user_data + has


class Classic:
    """A client of the classic protocol; `sender` is its connection."""

    def __init__(
        self, scene: Scene, name: str, *, instance: str = "", protocols: list[JoinProtocol] | None = None
    ) -> None:
        self.scene = scene
        self.name = name
        self.sender = f"@{name}/client"
        self.instance = instance
        self.protocols = [RANGE] if protocols is None else protocols
        self.member = ""
        self.generation = -1
        self.request = 0
        self.seen = 0

    def join(self, **said: object) -> GroupJoined | None:
        """Join, with a member id if the coordinator asks for one. Return the answer if it came at once."""
        fields: dict[str, object] = {
            "member": self.member,
            "session_timeout_ms": 10_000,
            "rebalance_timeout_ms": 30_000,
            "protocol_type": "consumer",
            "protocols": self.protocols,
            "instance": self.instance,
            "client_id": self.name,
            "host": "here",
            "needs_id": True,
            **said,
        }
        self.request += 1
        self.seen = len(self.scene.answers)
        self.scene.hear(JoinGroup(self.request, "g", -1, **fields), self.sender)  # type: ignore[arg-type]
        answer = self.joined()
        if answer is not None and answer.error is ErrorCode.MEMBER_ID_REQUIRED:
            self.member = answer.member
            return self.join(**said)
        return answer

    def joined(self) -> GroupJoined | None:
        """Return the answer to the newest JoinGroup, if there is one."""
        answer = self._newest(GroupJoined)
        if answer is not None and answer.error is ErrorCode.NONE:
            self.member, self.generation = answer.member, answer.generation
        return answer

    def sync(self, **shares: bytes) -> GroupSynced | None:
        """Fetch the assignment. The leader sends the assignments of all members."""
        self.request += 1
        self.seen = len(self.scene.answers)
        given = [SyncAssignment(member, share) for member, share in shares.items()]
        request = SyncGroup(self.request, "g", -1, self.member, self.generation, self.instance, assignments=given)
        self.scene.hear(request, self.sender)
        return self.synced()

    def synced(self) -> GroupSynced | None:
        return self._newest(GroupSynced)

    def beat(self, generation: int | None = None) -> ErrorCode:
        number = self.generation if generation is None else generation
        request = ClassicHeartbeat(1, "g", -1, self.member, number, self.instance)
        return self.scene.ask(request, ClassicHeartbeatDone, self.sender).error

    def leave(self) -> list[MemberLeft]:
        request = LeaveGroup(1, "g", -1, [LeavingMember(self.member, self.instance, "done")])
        return self.scene.ask(request, GroupLeft, self.sender).members

    def commit(self, offset: int, **said: object) -> OffsetsCommitted:
        fields = {"member": self.member, "epoch": self.generation, "instance": self.instance, **said}
        return self.scene.commit_offset(offset, **fields)

    def _newest(self, kind: type) -> object:
        found = [a for to, a in self.scene.answers[self.seen :] if to == self.sender and isinstance(a, kind)]
        return found[-1] if found else None


def formed(scene: Scene, *names: str, **said: object) -> list[Classic]:
    """Return a stable group of these members, with the first one as leader. Each knows its member id."""
    members = [Classic(scene, name, **said) for name in names]  # type: ignore[arg-type]
    for member in members:
        member.join()
    if len(members) > 1:
        members[0].join()  # it was the only member before
    for member in members:
        member.joined()
    assert len({member.generation for member in members}) == 1, "all are in one generation"
    for member in members[1:]:
        assert member.sync() is None
    members[0].sync(**{member.member: member.name.encode() for member in members})
    assert [member.synced().assignment for member in members] == [name.encode() for name in names]  # type: ignore[union-attr]
    return members
