"""Computes a plan that balances replicas after brokers were added or removed, and moves as few as possible.

A completely new assignment would balance the last replica, but move half of the data. So the plan starts from the
present assignment, and moves a replica for one of four reasons only, in this order:

    its broker is being removed         it moves to the first broker on the ring that has room
    it shares its rack with another     it moves to the first broker on the ring in an unused rack,
    replica of the partition            as long as there is one
    a broker is new, or has too few     the broker takes partitions for which it comes early on the ring,
    replicas                            from the brokers with the most replicas, until it has the mean
    a broker exceeds its load bound     it moves to the first broker on the ring with less than the mean

So a broker that joins N others takes about 1/(N+1) of the replicas, and nothing moves between the others. When a broker
is removed, only its own replicas move. No broker has more than 1.25 times the mean, unless racks or replication factors
leave no choice.

A broker that takes a replica also takes its place in the order of replicas, including the place of the preferred
leader. So a new broker leads its share of partitions. Afterwards the leaders of each topic are balanced, which moves no
data.

The same cluster always gives the same plan. So users can review a plan before they execute it, and compute it again
when a part of it is done.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Generic, TypeVar

from .hash_ring import name_of, ring_of
from .placement import Candidate, even_out, led_by, load_bound

Key = TypeVar("Key", bound=tuple[str, int])
"""A partition: the id of its topic, and its index."""

_FULL = 1 << 40
LITTLE = (4, 5)  # of the mean: a broker with fewer replicas gets more


def rebalanced(
    replicas: Mapping[Key, Sequence[int]], candidates: Sequence[Candidate], *, leaders: bool = True
) -> dict[Key, tuple[int, ...]]:
    """Return the partitions to change, with their new replicas, the preferred leader first.

    `candidates` are the brokers that may have replicas; replicas on other brokers move to them. There must be at least
    as many candidates as the highest replication factor. Without `leaders`, the plan contains only necessary moves.
    """
    plan = _Plan(replicas, candidates)
    for key in plan.order:
        plan.vacate(key)
    for key in plan.order:
        plan.spread_over_racks(key)
    plan.fill()
    plan.relieve()
    if leaders:
        plan.even_out_leaders()
    return {key: tuple(members) for key, members in plan.sets.items() if tuple(members) != tuple(replicas[key])}


def vacated(
    replicas: Mapping[Key, Sequence[int]], keys: Sequence[Key], candidates: Sequence[Candidate]
) -> dict[Key, tuple[int, ...]]:
    """Return new replicas for these partitions, where brokers that are not candidates are replaced."""
    plan = _Plan(replicas, candidates, keys)
    for key in keys:
        plan.vacate(key)
    return {key: tuple(plan.sets[key]) for key in keys}


def extended(
    replicas: Mapping[Key, Sequence[int]], keys: Sequence[Key], count: int, candidates: Sequence[Candidate]
) -> dict[Key, tuple[int, ...]]:
    """Return `count` replicas for each of these partitions: the present ones, and more from the candidates. The new
    replicas get their share of the preferred leaders.
    """
    plan = _Plan(replicas, candidates, keys)
    plan.extend(count)
    plan.even_out_leaders(together=True)  # many topics have only one partition
    plan.even_out_leaders()
    return {key: tuple(plan.sets[key]) for key in keys}


class _Plan(Generic[Key]):
    """The planned replicas, and the resulting load of each broker."""

    def __init__(
        self, replicas: Mapping[Key, Sequence[int]], candidates: Sequence[Candidate], keys: Sequence[Key] | None = None
    ) -> None:
        self.order = sorted(replicas) if keys is None else list(keys)
        self.sets = {key: list(replicas[key]) for key in self.order}  # the planned replicas of each partition
        self._racks = {candidate.broker: candidate.rack for candidate in candidates}
        self._ring = ring_of(tuple(sorted(self._racks)))
        held = Counter(chain.from_iterable(replicas.values()))
        total = held.total()
        self._mean = total / len(self._racks)
        self._goal = int(self._mean)  # the mean number of replicas per broker, rounded down
        self._bound = load_bound(total, len(self._racks))  # the most replicas that a broker should have
        self._load = {each.broker: held[each.broker] + (_FULL if each.down else 0) for each in candidates}

    # --- The four reasons to move a replica

    def vacate(self, key: Key) -> None:
        """Move the replicas of a partition away from brokers that are not candidates."""
        for broker in list(self.sets[key]):
            if broker not in self._racks:
                taker = self._first(key, broker, self._goal + 1)
                assert taker is not None, f"{len(self._racks)} brokers cannot keep {self.sets[key]} of {key}"
                self._move_replica(key, broker, taker)

    def spread_over_racks(self, key: Key) -> None:
        """Move replicas that share a rack, as long as there is a rack without a replica."""
        for broker in self.sets[key][1:]:
            rack = self._racks[broker]
            others = {self._racks[other] for other in self.sets[key] if other != broker}
            if rack and rack in others:
                taker = self._first(key, broker, self._bound)
                if taker is not None and self._racks[taker] not in others:
                    self._move_replica(key, broker, taker)

    def fill(self) -> None:
        """Give more partitions to brokers with too few replicas. They first take from brokers above the mean. If racks
        prevent this, they take from any broker that has more replicas.
        """
        poor = {broker for broker in self._load if self._is_underloaded(broker)}
        near = self._by_nearness(poor) if poor else []
        for key, broker in near:
            self._move_replica_to(key, broker, least=self._goal)
        for key, broker in near:
            self._move_replica_to(key, broker, least=self._load[broker] + 1)

    def relieve(self) -> None:
        """Move replicas away from brokers that exceed their load bound."""
        for key in self.order:
            for broker in list(self.sets[key]):
                if self._bound < self._load[broker] < _FULL:
                    taker = self._first(key, broker, self._goal + 1)
                    lighter = taker is not None and self._load[taker] < self._load[broker] - 1
                    if taker is not None and lighter and self._fits(key, broker, taker):
                        self._move_replica(key, broker, taker)

    def extend(self, count: int) -> None:
        """Add replicas until each partition has so many."""
        total = sum(self._load.values()) + sum(count - len(members) for members in self.sets.values())
        for key in self.order:
            while len(self.sets[key]) < count:
                taker = self._first(key, None, total // len(self._racks))
                assert taker is not None, f"{len(self._racks)} brokers cannot have {count} replicas of {key}"
                self.sets[key].append(taker)
                self._load[taker] += 1

    def even_out_leaders(self, *, together: bool = False) -> None:
        """Balance the preferred leaders of each topic, or of all `together`. Only the order of replicas changes."""
        topics: dict[str, list[Key]] = {}
        for key in self.order:
            topics.setdefault("" if together else key[0], []).append(key)
        for keys in topics.values():
            sets = [self.sets[key] for key in keys]
            leaders = [members[0] for members in sets]
            even_out(sets, leaders, Counter(leaders))
            for key, leader in zip(keys, leaders, strict=True):
                self.sets[key] = list(led_by(leader, self.sets[key]))

    # --- Helpers

    def _is_underloaded(self, broker: int) -> bool:
        """Whether the broker has far fewer replicas than its share. The share is the mean of all brokers, or less if
        its rack is small: a rack gets one replica of each partition.
        """
        rack = self._racks[broker]
        fellows = sum(other == rack for other in self._racks.values())
        share = min(self._mean, len(self.sets) / fellows) if rack else self._mean
        return self._load[broker] * LITTLE[1] < share * LITTLE[0]

    def _move_replica_to(self, key: Key, taker: int, least: int) -> None:
        """Move a replica to `taker` if it has room. The replica comes from the member with the highest load, if this
        load is above `least`.
        """
        if self._load[taker] < self._goal and taker not in self.sets[key]:
            giver = self._most_loaded(key, taker)
            if giver is not None and self._load[giver] % _FULL > least:
                self._move_replica(key, giver, taker)

    def _move_replica(self, key: Key, giver: int, taker: int) -> None:
        members = self.sets[key]
        members[members.index(giver)] = taker
        if giver in self._load:
            self._load[giver] -= 1
        self._load[taker] += 1

    def _first(self, key: Key, instead_of: int | None, room: int) -> int | None:
        """Return the first broker on the ring that has its own rack and a load below `room`, or the one with the
        smallest disadvantage. None if all brokers already have a replica.
        """
        stay = [broker for broker in self.sets[key] if broker != instead_of]
        racks = {self._racks.get(broker, "") for broker in stay} - {""}
        best, least = None, (True, True, 0)
        for broker in self._ring.walk(name_of(*key)):
            if broker in self.sets[key]:
                continue
            full = self._load[broker] >= room
            against = (self._racks[broker] in racks, full, self._load[broker] if full else 0)
            if best is None or against < least:
                best, least = broker, against
            if against == (False, False, 0):
                break
        return best

    def _most_loaded(self, key: Key, taker: int) -> int | None:
        """Return the member with the highest load that `taker` can replace without sharing a rack; None if it can
        replace no member.
        """
        givers = [broker for broker in self.sets[key] if self._fits(key, broker, taker)]
        return max(givers, key=lambda broker: (self._load[broker] % _FULL, -broker), default=None)

    def _fits(self, key: Key, giver: int, taker: int) -> bool:
        """Whether the partition still has replicas in as many racks as before."""
        rack = self._racks[taker]
        stay = {self._racks[broker] for broker in self.sets[key] if broker != giver}
        return not rack or rack not in stay or self._racks[giver] in stay

    def _by_nearness(self, brokers: set[int]) -> list[tuple[Key, int]]:
        """Return pairs of partitions and brokers, ordered by how early the broker comes on the partition's way around
        the ring.
        """
        met: list[tuple[int, Key, int]] = []
        for key in self.order:
            left = len(brokers)
            for place, broker in enumerate(self._ring.walk(name_of(*key))):
                if broker in brokers:
                    met.append((place, key, broker))
                    left -= 1
                    if not left:
                        break
        return [(key, broker) for _, key, broker in sorted(met)]
