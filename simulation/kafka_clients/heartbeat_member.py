"""A model of a consumer with the group protocol of KIP-848. A heartbeat has only the fields that have changed, but all
fields after an error.
"""

from __future__ import annotations

from ...actors.errors import ErrorCode
from ...transport.kafka.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from .client import BACKOFF_MS, Place, by_topic
from .member import RESTART_MS, KafkaMember

LEAVING, LEAVING_STATIC = -1, -2  # member epochs

_REMOVED = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.GROUP_ID_NOT_FOUND)
_NO_PLACE = (ErrorCode.GROUP_MAX_SIZE_REACHED, ErrorCode.UNRELEASED_INSTANCE_ID)


class HeartbeatMember(KafkaMember):
    """A member that chooses its own id, and keeps it until its process ends (KIP-1082)."""

    async def take_part(self) -> None:
        self.member = f"{self.setup.host}-{self.random.getrandbits(48):x}"
        while len(self.topics) < len(self.wanted) and not self.closing:  # assignments have only the ids of topics
            await self.rest(BACKOFF_MS)
        told: tuple[object, object] = (None, None)  # the subscription and the partitions that the coordinator knows
        while self.owned or not self.closing:
            state = (self.subscription, set(self.owned))
            response = await self.ask_coordinator(self._heartbeat(state[0] != told[0], state[1] != told[1]))
            told = (None, None)
            if response is None:
                continue
            if response.error_code in _REMOVED + _NO_PLACE:
                self.lose()
                await self.rest(RESTART_MS if response.error_code in _NO_PLACE else BACKOFF_MS)
                continue
            if response.error_code:
                self.give_up(f"ConsumerGroupHeartbeat ({response.error_message})", response.error_code)
            told, self.epoch = state, response.member_epoch
            if response.assignment is not None:
                names = {topic.id: name for name, topic in self.topics.items()}
                assigned = response.assignment.topic_partitions
                target: set[Place] = {(names[each.topic_id], index) for each in assigned for index in each.partitions}
                self.reconcile(target)
            if self.owned == state[1]:
                await self.rest(response.heartbeat_interval_ms)

    def _heartbeat(self, with_subscription: bool, with_partitions: bool) -> ConsumerGroupHeartbeatRequest:
        assert self.subscription is not None, "a member begins with its first subscription"
        request = self._request(self.epoch)
        if with_subscription:
            request.rebalance_timeout_ms = self.membership.rebalance_ms
            request.subscribed_topic_names = list(self.subscription[0])
            request.subscribed_topic_regex = self.subscription[1]
        if with_partitions:
            owned = by_topic(sorted(self.owned))
            request.topic_partitions = [TopicPartitions(self.topics[name].id, indexes) for name, indexes in owned]
        return request

    def _request(self, epoch: int) -> ConsumerGroupHeartbeatRequest:
        group, instance = self.membership.group, self.membership.instance
        return ConsumerGroupHeartbeatRequest(group, self.member, epoch, instance, topic_partitions=None)

    def farewell(self) -> ConsumerGroupHeartbeatRequest:
        return self._request(LEAVING if self.membership.instance is None else LEAVING_STATIC)
