"""A model of a consumer with the classic group protocol and an eager assignor: it gives up all partitions before it
joins again. It also joins again when its subscription or the number of partitions changes.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from struct import pack
from typing import Any

from ...actors.errors import ErrorCode
from ...actors.groups.consumer_protocol import (
    CONSUMER_PROTOCOL,
    assigned_partitions,
    encode_assignment,
    subscribed_topics,
)
from ...transport.kafka.messages.heartbeat import HeartbeatRequest
from ...transport.kafka.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from ...transport.kafka.messages.leave_group import LeaveGroupRequest, MemberIdentity
from ...transport.kafka.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from .client import BACKOFF_MS, Place, by_topic
from .member import RESTART_MS, KafkaMember

ASSIGNOR = "roundrobin"

_FORGOTTEN = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID)
"""A late request of an earlier process can fence a static member. Its application then begins again."""

_JOIN_AGAIN = (*_FORGOTTEN, ErrorCode.ILLEGAL_GENERATION, ErrorCode.REBALANCE_IN_PROGRESS)


class ClassicMember(KafkaMember):
    """A member that sends JoinGroup, SyncGroup and Heartbeat."""

    async def take_part(self) -> None:
        while not self.closing:
            known = (self.subscription, dict(self.topics))
            if await self._join():
                await self._send_heartbeats(known)

    async def _join(self) -> bool:
        """Join once, and get an assignment. Return whether this has worked."""
        group, instance, session_ms, rebalance_ms, _ = self.membership
        protocols = [JoinGroupRequestProtocol(ASSIGNOR, self._metadata())]
        join = JoinGroupRequest(group, session_ms, rebalance_ms, self.member, instance, CONSUMER_PROTOCOL, protocols)
        joined = await self.ask_coordinator(join, rebalance_ms)
        if joined is not None and joined.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.member = joined.member_id
            return False
        if not await self._accepted("JoinGroup", joined):
            return False
        self.member, self.epoch = joined.member_id, joined.generation_id
        plan = self._plan(joined.members) if joined.leader == self.member and not joined.skip_assignment else []
        sync = SyncGroupRequest(group, self.epoch, self.member, instance, CONSUMER_PROTOCOL, ASSIGNOR, plan)
        synced = await self.ask_coordinator(sync, rebalance_ms)
        if not await self._accepted("SyncGroup", synced):
            return False
        assigned = assigned_partitions(bytes(synced.assignment)) or {}
        self.reconcile({(topic, index) for topic, indexes in assigned.items() for index in indexes})
        return True

    async def _accepted(self, api: str, response: Any) -> bool:  # noqa: ANN401
        if response is None or not response.error_code:
            return response is not None
        error = response.error_code
        if error not in (*_JOIN_AGAIN, ErrorCode.GROUP_MAX_SIZE_REACHED):
            self.give_up(api, error)
        if error != ErrorCode.REBALANCE_IN_PROGRESS:
            self.lose()
        if error in (*_FORGOTTEN, ErrorCode.GROUP_MAX_SIZE_REACHED):
            self.member = ""
        if api != "Heartbeat":
            await self.rest(RESTART_MS if error == ErrorCode.GROUP_MAX_SIZE_REACHED else BACKOFF_MS)
        return False

    async def _send_heartbeats(self, known: object) -> None:
        """Stay in this generation until the member must join again or close, and has given up its partitions."""
        group, instance, session_ms, rebalance_ms, _ = self.membership
        interval_ms = min(session_ms, rebalance_ms) // 5  # a slow application must have time to join again
        ending = False
        while True:
            ending = ending or self.closing or known != (self.subscription, self.topics)
            if ending:
                self.reconcile(set())
                if not self.owned:
                    return
            await self.rest(interval_ms)
            if ending and not self.owned:
                return
            while (
                beat := await self.ask_coordinator(HeartbeatRequest(group, self.epoch, self.member, instance))
            ) is None:
                if self.closing and not self.owned:
                    return
            ending = not await self._accepted("Heartbeat", beat) or ending

    def _metadata(self) -> bytes:
        """Return the subscription in version 2: topics, no user data, no owned partitions, and the generation."""
        assert self.subscription is not None, "a member begins with its first subscription"
        topics, pattern = self.subscription
        names = [name.encode() for name in self.membership.topics if name in topics or re.fullmatch(pattern, name)]
        listed = b"".join(pack(">h", len(name)) + name for name in names)
        return pack(">hi", 2, len(names)) + listed + pack(">iii", -1, 0, self.epoch or -1)

    def _plan(self, members: Sequence[Any]) -> list[SyncGroupRequestAssignment]:
        """As the leader, give the partitions of each topic to its subscribers in turn."""
        shares: dict[str, list[Place]] = {member.member_id: [] for member in members}
        for name, topic in self.topics.items():
            readers = [each.member_id for each in members if name in (subscribed_topics(bytes(each.metadata)) or ())]
            for index in range(topic.partitions if readers else 0):
                shares[readers[index % len(readers)]].append((name, index))
        return [SyncGroupRequestAssignment(name, encode_assignment(dict(by_topic(at)))) for name, at in shares.items()]

    def farewell(self) -> LeaveGroupRequest | None:
        if not self.member or self.membership.instance is not None:
            return None
        return LeaveGroupRequest(self.membership.group, members=[MemberIdentity(self.member)])
