"""The leader of each partition, as a client knows it, and how the client keeps this up to date.

Every client actor (producer, consumer, admin) owns one `LeadershipCache`. The cache asks any broker for a digest of the
topics that its owner uses, and then follows the broadcast of the controllers. So the client knows a new leader as soon
as its election is committed, not only after a request to the old leader has failed.

Broadcast messages may be lost, late or duplicated, so the cache detects gaps. Each message names its own metadata
offset and that of the previous message. A cache that knows everything up to `previous` may advance to `offset`. After a
gap the cache still takes the leaders from the message, since a higher leader epoch is always right: two leaders never
share an epoch. But its offset stays, and it asks a broker for the missing part. It sends one such request at a time,
after a short random delay, so that a thousand clients that miss the same message do not all ask in the same
millisecond. A long silence counts as a gap.

Two rules always hold. The known leader epoch of a partition only rises, whether it comes from a broadcast, a digest or
an error answer. And an outdated broker cannot bring a deleted topic back. Only a digest from after the deletion can:
the cluster has then returned to a snapshot.

Many clients must not overload a slow cluster. A client without an answer asks the next broker, with growing pauses. The
answer to any of these requests is enough, so slow brokers are not asked again and again. The intervals at which silence
counts as a gap grow too. If another controller starts to send the broadcast and there is no gap, the client refreshes
its digest after a longer random delay.

The users of a secure cluster get no broadcast. When such a client sees a broker die, the first digest may be older than
the election. So for a while it asks the other brokers again, until none of its partitions lacks a living leader.

The owner calls `on_message` for `Leadership` and `LeadershipUpdate`; the result lists the partitions that have a new
leader. It calls `on_timer` for every timer that it does not know itself. The network layer subscribes to the endpoints
in `broadcasts`, which it reads after each turn of the event loop.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from itertools import islice
from typing import NamedTuple

from ..errors import ErrorCode
from ..kernel import Address, Context, Timer, address
from ..messages.envelope import VERSION, Partition, TopicId, TopicName
from ..messages.leadership import BrokerPlace, FetchLeadership, Leadership, LeadershipUpdate, PartitionLeader
from ..messages.metadata import SILENCE_MS
from .commands import Failure, Why

MOST_SILENCE_MS = 4_000  # so that a client without broadcasts still learns of new leaders
JITTER_MS = 50
SUCCESSION_JITTER_MS = 1_000
RETRY_MIN_MS = 20
RETRY_MAX_MS = 500  # a longer pause would delay the end of a failover
ABSENCE_VALID_MS = 5_000  # an older answer does not prove that a topic is still missing
UNANSWERED_MAX_MS = 2_000  # so that a client soon finds a cluster that has returned
FAILOVER_MS = 3_000  # how long a client without broadcasts asks for the successors of a dead broker ...
FAILOVER_RETRY_MS = 100  # ... and its longest pause meanwhile
DELETED_TOPICS = 10_000  # how many ids of deleted topics are remembered
RELEASED_TOPICS = 1_000  # how many topics stay known after their release


class FetchDue(Timer, frozen=True):
    """Time to ask a broker for the present leaders (again)."""


class Silence(Timer, frozen=True):
    """There was no broadcast for `SILENCE_MS` or longer."""


class Leader(NamedTuple):
    """The leader of a partition: the broker's id (-1: no leader) and the leader epoch."""

    broker: int
    epoch: int


class Route(NamedTuple):
    """The address of a partition's leader, and the leader epoch to put into requests."""

    to: Address
    epoch: int


NOBODY = Leader(-1, -1)
_EVERYTHING = ""  # in `Leadership.denied`


def backoff_ms(attempt: int, ctx: Context, least: int = RETRY_MIN_MS, most: int = RETRY_MAX_MS) -> int:
    """Exponential backoff with jitter: between half and all of `least * 2**attempt`, at most `most`."""
    full = min(most, least << min(attempt, 16))
    return ctx.random.randint(full // 2, full)


def may_appear(topic: str) -> bool:
    """Whether a topic can have this name. Clients wait for other unknown topics, which may just have been created."""
    return re.fullmatch(r"[A-Za-z0-9._-]{1,249}", topic) is not None


def denied_topics(message: Leadership | LeadershipUpdate, awaited: Collection[str]) -> list[str]:
    """Return those of the awaited topics that the user may not see, by this message. To wait for them is useless."""
    return [topic for topic in message.denied if topic in awaited] if isinstance(message, Leadership) else []


class LeadershipCache:
    """The leaders of all partitions of the topics that the owner uses (with `everything`: of all topics)."""

    def __init__(self, bootstrap: Sequence[str], *, everything: bool = False) -> None:
        assert bootstrap, "at least one bootstrap endpoint"
        self.bootstrap = list(dict.fromkeys(bootstrap))
        # Endpoints of the controllers' PUB sockets, to which the network layer subscribes.
        self.broadcasts: list[str] = []
        self.brokers: dict[int, str] = {}
        self.topics: dict[str, TopicName] = {}
        self.leaders: dict[Partition, Leader] = {}
        self.controllers: dict[int, str] = {}
        self.controller = -1
        self.cluster_id = ""
        self.offset = -1  # the cache knows all metadata that was committed below this offset
        self.controller_epoch = -1
        self.answered = False  # whether any broker has ever answered
        self.why_silent = ""  # a sentence for users if a node runs another release, or its port is a wrong one
        self._all_topics = everything
        self._wanted: dict[str, None] = {}
        self._released: dict[str, None] = {}  # the oldest first
        self._deleted_topics: dict[TopicId, int] = {}  # with a metadata offset at which the topic was gone
        self._requested_topics: dict[int, list[str]] = {}  # the topics of the requests since `_asking_since`
        self._answered_topics: dict[str, int] = {}  # topics about which a broker has answered, with the request's id
        self._denied: dict[str, tuple[int, Failure]] = {}  # topics that the user may not see, with the request's id
        self._answered_at = 0  # when a broker with a lease last answered
        self.last_answer_stale = False  # it came from a broker without a lease
        self._target = -1  # the newest metadata offset that was seen in a message
        self._request: FetchLeadership | None = None
        self._timer_set = False  # the timer for the next request is set
        self._attempt = 0
        self._asking_since = 0  # the first of the requests for which one answer is enough
        self._silence_ms = SILENCE_MS  # how long to wait for an answer; doubles while none comes
        self._dead = ""  # the endpoint of a broker whose successors this client asks for ...
        self._dead_until = 0  # ... until this time
        self._address_index = 0
        self._next_id = 0

    # --- Requests of the owner ---

    def start(self, ctx: Context) -> None:
        """Start: ask the first broker at once."""
        self._next_id = ctx.random.getrandbits(40)
        self._address_index = ctx.random.randrange(len(self.bootstrap))
        self._ask(ctx)

    def want(self, topic: str, ctx: Context) -> None:
        """Follow this topic, and ask for it until it exists or the owner calls `unwant`."""
        self.want_all([topic], ctx)

    def want_all(self, topics: Collection[str], ctx: Context) -> None:
        """Follow several topics, with one request."""
        asking = self._request is not None or self._timer_set
        unknown = [topic for topic in topics if topic not in self.topics]
        ask = any(topic not in self._wanted or not asking for topic in unknown)
        self._wanted.update(dict.fromkeys(topics))
        if ask:
            self._ask(ctx)

    def answered_about(self, topic: str) -> bool:
        """Whether a broker with a lease has lately answered about this topic. If the topic is still unknown then, it
        does not exist.
        """
        return topic in self._answered_topics or topic in self.topics or topic in self._denied

    @property
    def last_request(self) -> int:
        """The id of the newest request so far."""
        return self._next_id

    def missing_after(self, request: int, topic: str) -> bool:
        """Whether the topic does not exist, as a broker with a lease has answered to a later request than this one."""
        return topic not in self.topics and self._answered_topics.get(topic, request) > request

    def no_topic(self, topic: str, error: ErrorCode = ErrorCode.NONE) -> Failure:
        """Return the failure to report when a broker has answered about a topic, and has not listed it."""
        request, denial = self._denied.get(topic, (-1, None))
        if denial is not None and request >= self._answered_topics.get(topic, request):
            return denial
        return Failure(Why.UNKNOWN_TOPIC, f"there is no topic {topic}: create it first, or check its name", error)

    def unreachable(self) -> Failure:
        """Return the failure to report when no broker has answered."""
        if _EVERYTHING in self._denied:
            return self._denied[_EVERYTHING][1]
        places = ", ".join(self.bootstrap)
        silence = f"no broker answers at {places}: is the cluster up, and does it run Barnabas {VERSION} or later?"
        if self.last_answer_stale:
            silence = f"no broker at {places} has contact with an active controller: does a majority of them run?"
        return Failure(Why.NO_BROKERS, self.why_silent or silence)

    def unwant(self, topic: str) -> None:
        """Stop asking for this topic."""
        self._wanted.pop(topic, None)

    def release(self, topic: str) -> None:
        """Stop asking for this topic, and drop it some time later. Without broadcasts its deletion goes unnoticed."""
        self.unwant(topic)
        self._released.pop(topic, None)
        self._released[topic] = None
        if len(self._released) <= RELEASED_TOPICS:
            return
        oldest = next(iter(self._released))
        del self._released[oldest]
        if self._all_topics or oldest in self._wanted:
            return
        self._answered_topics.pop(oldest, None)
        self._denied.pop(oldest, None)
        if (known := self.topics.pop(oldest, None)) is not None:
            for index in range(known.partitions):
                self.leaders.pop(Partition(known.id, index), None)

    def refresh(self, ctx: Context, within_ms: int = JITTER_MS) -> None:
        """The cached metadata has proved outdated: ask soon, unless a request is already outstanding."""
        if self._request is None and not self._timer_set:
            self._refresh_in(ctx.random.randint(0, within_ms), ctx)

    def on_peer_gone(self, endpoint: str, ctx: Context) -> None:
        """A node has died: find the new leaders of its partitions."""
        if self.answered and not self.broadcasts:
            self._dead, self._dead_until = endpoint, ctx.now + FAILOVER_MS
        self.refresh(ctx)

    def _awaits_successor(self, ctx: Context) -> bool:
        return ctx.now < self._dead_until and any(
            self.brokers.get(leader.broker, self._dead) == self._dead for leader in self.leaders.values()
        )

    def route(self, partition: Partition) -> Route | None:
        """Return the address of the leader; None if there is no leader or its endpoint is not known."""
        leader = self.leaders.get(partition, NOBODY)
        endpoint = self.brokers.get(leader.broker)
        return None if endpoint is None else Route(address(endpoint, "broker"), leader.epoch)

    def any_broker(self) -> Address:
        """Return the next broker in turn, from the known brokers and the bootstrap endpoints."""
        endpoints = list(dict.fromkeys([*(self.brokers[b] for b in sorted(self.brokers)), *self.bootstrap]))
        self._address_index += 1
        return address(endpoints[self._address_index % len(endpoints)], "broker")

    def any_controller(self, attempt: int) -> Address | None:
        """Return the active controller at the first attempt, then the others in turn; None while none is known."""
        ids = sorted(self.controllers)
        if not ids:
            return None
        if attempt == 0 and self.controller in self.controllers:
            return address(self.controllers[self.controller], "controller")
        return address(self.controllers[ids[attempt % len(ids)]], "controller")

    def has_all_leaders(self, topic: str) -> bool:
        """Whether the topic is known and each of its partitions has a leader."""
        known = self.topics.get(topic)
        return known is not None and all(
            self.leaders.get(Partition(known.id, i), NOBODY).broker >= 0 for i in range(known.partitions)
        )

    # --- Updates ---

    def hint(self, partition: Partition, leader: int, epoch: int) -> bool:
        """Take the leader that an answer has named. Return False if its epoch is not higher than the known one."""
        return self._update_leader(PartitionLeader(partition, leader, epoch))

    def on_message(self, message: Leadership | LeadershipUpdate, ctx: Context) -> list[Partition]:
        """Take a digest or a broadcast. Return the partitions that have a new leader or epoch, or were deleted."""
        # Before the message, because the owner asks `was_deleted` about all topics that it deletes.
        for topic in list(islice(self._deleted_topics, max(0, len(self._deleted_topics) - DELETED_TOPICS))):
            del self._deleted_topics[topic]
        if isinstance(message, Leadership):
            return self._on_digest(message, ctx)
        return self._on_update(message, ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        if isinstance(timer, FetchDue):
            self._timer_set = False
            if self._attempt and ctx.now - self._answered_at > ABSENCE_VALID_MS:
                self._answered_topics.clear()
            self._request = None
            self._ask(ctx)
            return True
        if isinstance(timer, Silence):
            self._silence_ms = min(2 * self._silence_ms, MOST_SILENCE_MS)
            ctx.set_timer(Silence(), self._silence_ms + ctx.random.randint(0, JITTER_MS))
            self.refresh(ctx)
            return True
        return False

    # --- Digests ---

    def _ask(self, ctx: Context) -> None:
        self._next_id += 1
        if self._attempt == 0:
            self._asking_since = self._next_id
            self._requested_topics.clear()
        topics = None if self._all_topics else list(self._wanted)
        self._requested_topics[self._next_id] = topics or []
        self._request = FetchLeadership(self._next_id, topics)
        to = self.any_broker()
        if ctx.now < self._dead_until and to == address(self._dead, "broker"):
            to = self.any_broker()
        ctx.send(to, self._request)
        # If this broker does not answer, the timer asks the next one. A late answer still counts.
        self._refresh_in(backoff_ms(self._attempt, ctx, most=UNANSWERED_MAX_MS), ctx)
        self._attempt += 1

    def _refresh_in(self, delay_ms: int, ctx: Context) -> None:
        self._timer_set = True
        ctx.set_timer(FetchDue(), delay_ms)

    def _on_digest(self, digest: Leadership, ctx: Context) -> list[Partition]:
        for name, reason in digest.denied.items():
            self._denied[name] = (digest.id, Failure(Why.REFUSED, reason, digest.error))
        if digest.error is not ErrorCode.NONE or self._is_other_cluster(digest.cluster_id):
            return []
        self._denied.pop(_EVERYTHING, None)
        self.answered = True
        self.last_answer_stale = digest.stale
        if not digest.stale:
            self._answered_topics.update(dict.fromkeys(self._requested_topics.get(digest.id, ()), digest.id))
            self._answered_at = ctx.now
        for topic in digest.topics:
            if digest.offset > self._deleted_topics.get(topic.id, digest.offset):
                del self._deleted_topics[topic.id]
        self._target = max(self._target, digest.offset)
        moved = self._merge(digest.brokers, digest.topics, digest.leaders, digest.offset >= self.offset)
        if digest.offset >= self.offset:
            self.offset = digest.offset
            self.controllers = {place.broker: place.endpoint for place in digest.controllers} or self.controllers
            self.controller = digest.controller
            self.broadcasts = list(digest.broadcasts) or self.broadcasts
            if self._request is not None and self._request.id == digest.id and digest.offset >= self._target:
                moved += self._forget_unlisted(digest, self._request.topics)
        if self._request is None or not self._asking_since <= digest.id <= self._request.id:
            return moved
        self._request = None
        if self._awaits_successor(ctx):
            self._refresh_in(backoff_ms(self._attempt, ctx, most=FAILOVER_RETRY_MS), ctx)
        elif self.offset >= self._target and all(topic in self.topics for topic in self._wanted):
            self._timer_set = False
            self._attempt = 0
            ctx.cancel_timer(FetchDue())
        else:
            self._refresh_in(backoff_ms(self._attempt, ctx), ctx)
        ctx.set_timer(Silence(), self._silence_ms + ctx.random.randint(0, JITTER_MS))
        return moved

    def _forget_unlisted(self, digest: Leadership, asked: Iterable[str] | None) -> list[Partition]:
        """Remove topics that were requested but are not in the digest. The broker's metadata is at least as new as
        ours, so these topics were deleted.
        """
        listed = {topic.name for topic in digest.topics}
        listed.update(name for name, (request, _) in self._denied.items() if request == digest.id)  # they may exist
        names = [name for name in (self.topics if asked is None else asked) if name not in listed]
        moved: list[Partition] = []
        for name in names:
            if name in self.topics:
                moved += self._forget(self.topics[name].id)
        return moved

    # --- Broadcasts ---

    def _on_update(self, update: LeadershipUpdate, ctx: Context) -> list[Partition]:
        if self._is_other_cluster(update.cluster_id) or update.controller_epoch < self.controller_epoch:
            return []
        if not self.answered:
            return []  # the first digest gives the offset at which the client starts to follow broadcasts
        # The cluster is active again, so a broker may answer now.
        if self._silence_ms > SILENCE_MS and self._request is not None:
            self._refresh_in(ctx.random.randint(0, JITTER_MS), ctx)
        self._silence_ms = SILENCE_MS
        ctx.set_timer(Silence(), SILENCE_MS + ctx.random.randint(0, JITTER_MS))
        other = self.controller_epoch not in (-1, update.controller_epoch)
        self.controller_epoch = update.controller_epoch
        self.controller = update.controller
        self._target = max(self._target, update.offset)
        contiguous = update.previous <= self.offset
        moved = self._merge(update.brokers, update.topics, update.leaders, contiguous)
        for topic in update.deleted:
            moved += self._forget(topic)
        if contiguous:
            self.offset = max(self.offset, update.offset)
        if not contiguous:
            self.refresh(ctx)
        elif other:
            self.refresh(ctx, SUCCESSION_JITTER_MS)
        return moved

    # --- Cached metadata ---

    def _is_other_cluster(self, cluster_id: str) -> bool:
        self.cluster_id = self.cluster_id or cluster_id
        return cluster_id != self.cluster_id

    def _merge(
        self, brokers: list[BrokerPlace], topics: list[TopicName], leaders: list[PartitionLeader], current: bool
    ) -> list[Partition]:
        """Merge new metadata. With `current` it is at least as new as everything known, so it may replace endpoints and
        topic ids.
        """
        moved: list[Partition] = []
        for place in brokers:
            if current or place.broker not in self.brokers:
                if self.brokers.get(place.broker, place.endpoint) != place.endpoint:
                    moved += [p for p, leader in self.leaders.items() if leader.broker == place.broker]
                self.brokers[place.broker] = place.endpoint
        for topic in topics:
            known = self.topics.get(topic.name)
            if topic.id in self._deleted_topics or (known is not None and known.id != topic.id and not current):
                continue
            if known is not None and known.id != topic.id:
                moved += self._forget(known.id)
            elif known is not None and known.partitions > topic.partitions:
                continue  # partitions are added, never removed
            self.topics[topic.name] = topic
        moved += [leader.partition for leader in leaders if self._update_leader(leader)]
        return moved

    def _update_leader(self, news: PartitionLeader) -> bool:
        known = self.leaders.get(news.partition, NOBODY)
        if news.leader_epoch <= known.epoch or news.partition.topic in self._deleted_topics:
            return False
        self.leaders[news.partition] = Leader(news.leader, news.leader_epoch)
        return True

    def _forget(self, topic: TopicId) -> list[Partition]:
        self._deleted_topics[topic] = self._target
        for name in [name for name, known in self.topics.items() if known.id == topic]:
            del self.topics[name]
        moved = [partition for partition in self.leaders if partition.topic == topic]
        for partition in moved:
            del self.leaders[partition]
        return moved

    def was_deleted(self, topic: TopicId) -> bool:
        """Whether the topic is known to be deleted."""
        return topic in self._deleted_topics
