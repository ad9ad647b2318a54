"""Selects brokers for the replicas of new partitions: consistent hashing with bounded loads, rack by rack. It also
selects the preferred leaders.

A partition prefers brokers in the order in which they follow its name on the `hash_ring`. Hashing alone gives uneven
loads, so full brokers are skipped (Mirrokni et al. 2016). The limit for a broker is 1.25 times the mean load of the
cluster. (It may have one replica more if too few other brokers are left for a partition.) Within the topic the limit is
the mean, because users look at the distribution of single topics. Racks are more important than load, since the loss of
a rack is worse than an uneven load: two replicas share a rack only if every rack already has one.

The preferred leader is the replica on the broker with the fewest preferred leaders in this topic, then in the cluster,
then the first on the ring. Because partitions are assigned one after the other, the result may be uneven. `even_out`
then passes leaderships on along chains of partitions, until the numbers of leaders in a topic differ by at most one, as
far as the replicas allow.

The functions depend only on their arguments. The result is computed once and recorded; `replica_balancer` handles later
changes.
"""

from __future__ import annotations

import itertools
from collections import deque
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from .hash_ring import name_of, ring_of

LOAD_BOUND = (5, 4)  # 1.25 times the mean


class Candidate(msgspec.Struct, frozen=True):
    """A broker that may get replicas, with its present load. An empty rack means that its rack is not known."""

    broker: int
    rack: str = ""
    replicas: int = 0
    leaders: int = 0  # partitions that have it as preferred leader
    down: bool = False  # keeps its replicas, and gets new ones only if no other broker is available


def place(
    topic_id: str,
    indexes: Sequence[int],
    replication: int,
    candidates: Sequence[Candidate],
    topic_leaders: Mapping[int, int] | None = None,
) -> list[tuple[int, ...]]:
    """Return the replicas for each partition index, the preferred leader first. `topic_leaders` counts the preferred
    leaders of the topic's existing partitions.
    """
    assert 1 <= replication <= len(candidates), f"{replication} replicas on {len(candidates)} brokers"
    chosen = _Choice(candidates, replication * len(indexes))
    sets = [chosen.replicas(name_of(topic_id, index), replication) for index in indexes]
    return _prefer(sets, {c.broker: c.leaders for c in candidates}, dict(topic_leaders or {}))


def load_bound(replicas: int, brokers: int) -> int:
    """Return the most replicas that one broker should have, for this total of replicas and brokers."""
    return -(-replicas * LOAD_BOUND[0] // (brokers * LOAD_BOUND[1]))


class _Choice:
    """The hash ring, and the load that each broker has so far."""

    def __init__(self, candidates: Sequence[Candidate], new: int) -> None:
        self._ring = ring_of(tuple(sorted(candidate.broker for candidate in candidates)))
        self._racks = {candidate.broker: candidate.rack for candidate in candidates}
        self._load = {candidate.broker: candidate.replicas for candidate in candidates}
        self._topic = dict.fromkeys(self._load, 0)
        # A broker with this many replicas is avoided.
        self._bound = load_bound(sum(self._load.values()) + new, len(self._load))
        self._topic_bound = -(-new // len(self._load))  # the same for the new replicas: an even share, rounded up

    def replicas(self, name: str, count: int) -> list[int]:
        """Return the replicas of one partition, in ring order."""
        walk = self._ring.walk(name)
        met: list[int] = []
        taken: list[int] = []
        while len(taken) < count:
            best = self._next(walk, met, taken)
            taken.append(best)
            self._load[best] += 1
            self._topic[best] += 1
        return taken

    def _next(self, walk: Iterator[int], met: list[int], taken: list[int]) -> int:
        """Return the first suitable broker on the ring. If none is fully suitable, return the one with the smallest
        disadvantage.
        """
        racks = {self._racks[broker] for broker in taken} - {""}
        best, least = -1, (True, True, 1 << 62)
        at = 0
        while True:
            if at == len(met):
                broker = next(walk, None)
                if broker is None:
                    return best
                met.append(broker)
            broker = met[at]
            at += 1
            if broker in taken:
                continue
            over = max(0, self._topic[broker] + 1 - self._topic_bound)
            against = (self._racks[broker] in racks, self._load[broker] >= self._bound, over)
            if against == (False, False, 0):
                return broker
            if best == -1 or against < least:
                best, least = broker, against


def _prefer(sets: Sequence[Sequence[int]], cluster: dict[int, int], topic: dict[int, int]) -> list[tuple[int, ...]]:
    leaders = []
    for members in sets:
        leader = min(members, key=lambda b: (topic.get(b, 0), cluster.get(b, 0)))
        topic[leader] = topic.get(leader, 0) + 1
        cluster[leader] = cluster.get(leader, 0) + 1
        leaders.append(leader)
    even_out(sets, leaders, topic)
    return [led_by(leader, members) for leader, members in zip(leaders, sets, strict=True)]


def led_by(leader: int, members: Sequence[int]) -> tuple[int, ...]:
    """Return the replicas with the preferred leader first."""
    return (leader, *(broker for broker in members if broker != leader))


def even_out(sets: Sequence[Sequence[int]], leaders: list[int], counts: dict[int, int]) -> None:
    """Balance leaderships until they differ by at most one, as far as the replicas allow. Changes `leaders` and
    `counts`.

    A broker that leads at least two partitions more than another hands one over, directly or along a chain: b takes one
    from a, and c takes one from b.
    """
    handed: dict[int, dict[int, dict[int, None]]] = {}  # leader -> another possible leader -> the partitions concerned

    def lead(at: int, leader: int) -> None:
        leaders[at] = leader
        for other in sets[at]:
            if other != leader:
                handed.setdefault(leader, {}).setdefault(other, {})[at] = None

    for at, leader in enumerate(leaders):
        lead(at, leader)
    members = {broker for each in sets for broker in each}
    while True:
        least = min((counts.get(broker, 0) for broker in members), default=0)
        rich = [broker for broker in handed if counts.get(broker, 0) >= least + 2]
        chains = (_chain(handed, counts, source) for source in sorted(rich, key=lambda b: (-counts[b], b)))
        chain = next((found for found in chains if found), None)
        if chain is None:
            return
        for giver, taker in itertools.pairwise(chain):
            at = next(iter(handed[giver][taker]))
            for other in sets[at]:
                if other != giver:
                    del handed[giver][other][at]
            lead(at, taker)
        counts[chain[0]] -= 1
        counts[chain[-1]] = counts.get(chain[-1], 0) + 1


def _chain(handed: Mapping[int, Mapping[int, Mapping[int, None]]], counts: Mapping[int, int], source: int) -> list[int]:
    """Return a chain of brokers that starts at `source` and ends at one with at least two leaderships less. Each can
    take a partition from the one before. The result is empty if there is no such chain.
    """
    came = {source: source}
    queue = deque([source])
    while queue:
        giver = queue.popleft()
        for taker in sorted(handed.get(giver, {})):
            if taker in came or not handed[giver][taker]:
                continue
            came[taker] = giver
            if counts.get(taker, 0) + 2 <= counts[source]:
                chain = [taker]
                while chain[-1] != source:
                    chain.append(came[chain[-1]])
                return chain[::-1]
            queue.append(taker)
    return []
