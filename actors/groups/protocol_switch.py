"""Passes each request of a member to the protocol of its group, and converts the group first if necessary.

`migration` computes the converted group. Sessions and waiting requests move only after its records are appended, so a
conversion that cannot be written changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from ..errors import ErrorCode
from ..events.groups import GroupConverted
from ..kernel import Address, Context
from ..messages.classic_groups import ClassicHeartbeat
from ..messages.group_admin import CLASSIC, CONSUMER
from ..messages.groups import LEAVING, GroupHeartbeat, GroupReply, GroupRequest
from .classic_checks import mixed_member, rebalancing
from .classic_group import ClassicGroup
from .classic_group_requests import ClassicGroupRequests
from .consumer_group_heartbeats import ConsumerGroupHeartbeats, left
from .coordinator_result import CoordinatorResult, CoordinatorShard, refusal
from .migration import downgraded, upgraded
from .mixed_group_requests import MixedGroupRequests
from .records import ClassicKey, Entry, GroupKey, MemberKey
from .state import ConsumerGroup, Group


class ProtocolSwitch:
    """Both protocols for the groups of one partition. `serve` handles a request again after a conversion."""

    def __init__(
        self,
        shard: CoordinatorShard,
        classic: ClassicGroupRequests,
        heartbeats: ConsumerGroupHeartbeats,
        serve: Callable[[Address, GroupRequest, Context], None],
    ) -> None:
        self._shard = shard
        self._classic = classic
        self._heartbeats = heartbeats
        self._mixed = MixedGroupRequests(shard, heartbeats)
        self._serve = serve

    def heartbeat(self, group: Group, sender: Address, request: GroupHeartbeat, ctx: Context) -> None:
        """Handle a request of the heartbeat protocol. Raises `GroupRequestRefused`."""
        live = self._classic.live(group.name)
        if live is not None and live.members:
            self._upgrade(group, live, sender, request, ctx)
        elif group.consumer is not None and self._leaves_last(group.name, group.consumer, request):
            self._convert_back(group, group.consumer, (sender, left(request)), request.member, ctx)
        else:
            self._classic.forget(group.name)
            self._heartbeats.on_request(group, sender, request, ctx)

    def classic_request(self, group: Group, sender: Address, request: GroupRequest, ctx: Context) -> None:
        """Handle a request of the classic protocol. Raises `GroupRequestRefused`."""
        state = group.consumer
        if state is None or not state.members:
            self._classic.serve(group, sender, request, ctx)
        elif (
            isinstance(request, ClassicHeartbeat)
            and state.classic_members == len(state.members)
            and self._at_rest(group.name, state)
        ):
            self._downgrade(group, state, sender, request, ctx)
        else:
            self._mixed.serve(group, sender, request, ctx)

    def _upgrade(
        self, group: Group, live: ClassicGroup, sender: Address, request: GroupHeartbeat, ctx: Context
    ) -> None:
        name = group.name
        after = Group(name)
        state = after.consumer = upgraded(live, self._shard.topics)
        self._heartbeats.try_request(after, request, ctx)

        def applied(ctx: Context) -> None:
            self._heartbeats.loaded([self._shard.groups[name]], ctx)
            for member in live.members:
                self._classic.sessions.hand_over((name, member), self._heartbeats.sessions)
            self._classic.forget(name)
            self._serve(sender, request, ctx)
            for member, each in live.members.items():
                for client, asked in each.waiting:
                    self._shard.when_writable(partial(self._serve, client, replace(asked, member=member)), ctx)

        def refused(ctx: Context) -> None:
            reason = f"The coordinator cannot write the new protocol of group {name} now: try again."
            ctx.send(sender, refusal(request, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason))

        entries = [*group.kind_to_forget(), Entry(GroupKey(name), state.value)]
        entries += [Entry(MemberKey(name, member_id), member) for member_id, member in state.members.items()]
        cause = "a member of this protocol asked to join"
        event = GroupConverted(group=name, protocol=CONSUMER, members=after.size, cause=cause)
        self._shard.write(name, CoordinatorResult(entries, (), [event], applied), ctx, refused)

    def _at_rest(self, name: str, state: ConsumerGroup) -> bool:
        return state.stable and not any(self._heartbeats.awaits_step((name, member)) for member in state.members)

    def _leaves_last(self, name: str, state: ConsumerGroup, request: GroupHeartbeat) -> bool:
        """Whether this request leaves only classic members in a group that is at rest."""
        if request.member_epoch != LEAVING or not 0 < state.classic_members == len(state.members) - 1:
            return False
        member = state.members.get(request.member)
        if member is None or member.classic is not None or not self._at_rest(name, state):
            return False
        return not self._heartbeats.is_overtaken(request)

    def _downgrade(
        self, group: Group, state: ConsumerGroup, sender: Address, request: ClassicHeartbeat, ctx: Context
    ) -> None:
        speaker = mixed_member(state, request, request.generation)
        self._heartbeats.heard_from((group.name, request.member), speaker, sender, ctx)
        again = rebalancing()
        self._convert_back(group, state, (sender, refusal(request, again.error, again.reason)), None, ctx)

    def _convert_back(
        self, group: Group, state: ConsumerGroup, reply: tuple[Address, GroupReply], leaving: str | None, ctx: Context
    ) -> None:
        """Make the group a classic one, and start a rebalance. Its members then use their own assignor again, and have
        a leader that watches the topics.
        """
        name, members = group.name, list(state.members)

        def applied(ctx: Context) -> None:
            self._classic.loaded([self._shard.groups[name]], ctx)
            for member in members:
                self._heartbeats.sessions.hand_over((name, member), self._classic.sessions)
            self._heartbeats.forget_group(name, members)
            self._classic.rebalance(name, ctx, leaving)

        entries = [*group.kind_to_forget(), Entry(ClassicKey(name), downgraded(name, state, self._shard.topics))]
        event = GroupConverted(
            group=name, protocol=CLASSIC, members=state.classic_members, cause="all its members use it"
        )
        self._shard.write(name, CoordinatorResult(entries, [reply], [event], applied), ctx, None)
