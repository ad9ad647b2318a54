"""Makes plans that spread replicas evenly over brokers. `Admin.reassign` executes a plan.

    description = admin.describe_cluster()
    plan = plan_of(description)                       # {(topic, partition): replicas}, without unchanged partitions
    refused = admin.reassign(plan)

A plan moves as few replicas as possible. A new plan that is made in the middle of the moves has only the moves that are
still missing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from ..actors.controller.placement import Candidate
from ..actors.controller.replica_balancer import extended, rebalanced
from ..actors.messages.describe_cluster import Described, PartitionDescription
from .errors import Refused

Place = tuple[str, int]
Plan = dict[Place, tuple[int, ...]]


def plan_of(
    description: Described, brokers: Collection[int] | None = None, topics: Collection[str] | None = None
) -> Plan:
    """Plan how these brokers should share the replicas evenly. None means all brokers that are not being
    decommissioned.

    With `topics`, the plan moves and balances only the partitions of these topics. Raises Refused if there are too few
    brokers, or if one of them is not registered.
    """
    known = {broker.broker: broker for broker in description.brokers}
    chosen = [number for number in known if not known[number].draining] if brokers is None else list(brokers)
    for number in chosen:
        if number not in known:
            there_are = ", ".join(str(broker) for broker in sorted(known)) or "none"
            raise Refused(f"there is no broker {number} in the cluster: there are {there_are}")
    placed = {
        (topic.name, partition.index): _replicas(partition)
        for topic in description.topics
        if topics is None or topic.name in topics
        for partition in topic.partitions
    }
    most = max(map(len, placed.values()), default=0)
    if most > len(chosen):
        largest = next(f"{name}-{index}" for (name, index), replicas in placed.items() if len(replicas) == most)
        raise Refused(f"{largest} has {most} replicas, which do not fit on {len(chosen)} brokers: name more brokers")
    candidates = [Candidate(number, known[number].rack, down=known[number].fenced) for number in sorted(chosen)]
    ids = {topic.name: topic.id for topic in description.topics}
    names = {topic_id: name for name, topic_id in ids.items()}
    plan = rebalanced({(ids[name], index): replicas for (name, index), replicas in placed.items()}, candidates)
    return {(names[topic_id], index): replicas for (topic_id, index), replicas in sorted(plan.items())}


def replication_plan(description: Described, topics: Collection[str], count: int) -> Plan:
    """Plan more replicas for the partitions of these topics that have fewer than `count`. No replica is removed.

    Raises Refused if too few brokers can take replicas.
    """
    candidates = open_brokers(description)
    if count > len(candidates):
        raise Refused(f"{count} replicas need {count} brokers that serve and stay, but there are {len(candidates)}")
    names = {topic.id: topic.name for topic in description.topics}
    placed = {(topic.id, each.index): _replicas(each) for topic in description.topics for each in topic.partitions}
    short = [key for key in sorted(placed) if names[key[0]] in topics and len(placed[key]) < count]
    plan = extended(placed, short, count, candidates)
    return dict(sorted(((names[topic_id], index), replicas) for (topic_id, index), replicas in plan.items()))


def open_brokers(description: Described) -> list[Candidate]:
    """Return the brokers that can take new replicas now."""
    return [Candidate(each.broker, each.rack) for each in description.brokers if not (each.fenced or each.draining)]


class Effect(NamedTuple):
    """The effect of a plan: the number of replicas that are copied, the number of all replicas, and the replicas of
    each broker before and after.
    """

    moved: int
    replicas: int
    before: Mapping[int, int]
    after: Mapping[int, int]

    @property
    def share(self) -> float:
        """Return the fraction of all replicas that the plan copies to another broker."""
        return self.moved / self.replicas if self.replicas else 0.0


def effect_of(description: Described, plan: Mapping[Place, Iterable[int]]) -> Effect:
    """Compute the effect of a plan without executing it."""
    before: Counter[int] = Counter({broker.broker: 0 for broker in description.brokers})
    after: Counter[int] = Counter({broker.broker: 0 for broker in description.brokers})
    moved = 0
    for topic in description.topics:
        for partition in topic.partitions:
            now = _replicas(partition)
            then = tuple(plan.get((topic.name, partition.index), now))
            before.update(now)
            after.update(then)
            moved += len(set(then) - set(now))
    return Effect(moved, before.total(), dict(sorted(before.items())), dict(sorted(after.items())))


def _replicas(partition: PartitionDescription) -> tuple[int, ...]:
    """Return the replicas of a partition. If the partition is being moved, return the target replicas."""
    return tuple(partition.target or partition.replicas)
