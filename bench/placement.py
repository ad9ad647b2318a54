"""Compares two ways to place replicas when brokers are added or removed: the hash ring, and Kafka's round robin. It
prints the table of docs/internals/performance.md.

    python -m barnabas.bench.placement         prints the table of that page

100 topics of 100 partitions with three replicas are placed one after the other. Then one broker is added or removed,
and a reassignment plan is made. `moved` is the share of all replicas that the plan copies to another broker. `most` is
the largest load of a broker, divided by the mean load. Round robin is Kafka's method for a manual assignment. Partition
i begins at broker i, and its other replicas follow at a distance that grows with each round. A new plan places every
partition again for the present brokers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from ..actors.controller.placement import Candidate, place
from ..actors.controller.replica_balancer import rebalanced

TOPICS = 100
PARTITIONS = 100
REPLICATION = 3
BROKERS = (3, 4, 5, 6, 8, 10, 20, 50, 100)

Sets = Mapping[tuple[str, int], tuple[int, ...]]


class PlacementFigures(msgspec.Struct, frozen=True):
    """The figures for one size of a cluster: shares of all replicas, and loads divided by the mean load."""

    brokers: int
    most: float
    added: float  # the share that moves when a broker is added
    added_most: float  # `most` after a broker is added
    removed: float  # the share that moves when a broker is removed
    removed_own: float  # the share that the removed broker had
    removed_most: float  # `most` after a broker is removed
    robin_added: float  # `added` with round robin
    robin_removed: float  # `removed` with round robin


def measure(brokers: int, topics: int = TOPICS, partitions: int = PARTITIONS) -> PlacementFigures:
    """Compute the figures for a cluster of this size. They are -1 if one broker less would be too few for the
    replicas.
    """
    before = by_ring(range(1, brokers + 1), topics, partitions)
    added = {**before, **rebalanced(before, candidates(range(1, brokers + 2)))}
    robin = round_robin(brokers, topics, partitions)
    own = moved = removed_most = robin_removed = -1.0
    if brokers > REPLICATION:
        removed = {**before, **rebalanced(before, candidates(range(2, brokers + 1)))}
        own, moved, removed_most = share_of(1, before), share_moved(before, removed), most(removed, brokers - 1)
        others = round_robin(brokers - 1, topics, partitions).items()
        robin_removed = share_moved(robin, {key: tuple(broker + 1 for broker in members) for key, members in others})
    return PlacementFigures(
        brokers=brokers,
        most=most(before, brokers),
        added=share_moved(before, added),
        added_most=most(added, brokers + 1),
        removed=moved,
        removed_own=own,
        removed_most=removed_most,
        robin_added=share_moved(robin, round_robin(brokers + 1, topics, partitions)),
        robin_removed=robin_removed,
    )


def candidates(brokers: Iterable[int]) -> list[Candidate]:
    """Return candidates without racks."""
    return [Candidate(broker) for broker in brokers]


def by_ring(brokers: Sequence[int], topics: int, partitions: int) -> dict[tuple[str, int], tuple[int, ...]]:
    """Place the topics one after the other, as the controller does."""
    load: Counter[int] = Counter()
    led: Counter[int] = Counter()
    sets = {}
    for number in range(topics):
        known = [Candidate(broker, "", load[broker], led[broker]) for broker in brokers]
        for index, members in enumerate(place(f"topic{number}", range(partitions), REPLICATION, known)):
            sets[f"topic{number}", index] = members
            load.update(members)
            led[members[0]] += 1
    return sets


def round_robin(brokers: int, topics: int, partitions: int) -> dict[tuple[str, int], tuple[int, ...]]:
    """Place the replicas on the brokers 1 to `brokers`, as Kafka does without racks."""
    sets = {}
    for number in range(topics):
        for index in range(partitions):
            first = (number + index) % brokers
            shift = (number + index // brokers) % (brokers - 1)
            others = [(first + 1 + (shift + place) % (brokers - 1)) % brokers for place in range(REPLICATION - 1)]
            sets[f"topic{number}", index] = (first + 1, *(other + 1 for other in others))
    return sets


def share_moved(before: Sets, after: Sets) -> float:
    """Return the share of all replicas that are on another broker afterwards."""
    moved = sum(len(set(after[key]) - set(before[key])) for key in before)
    return moved / sum(map(len, before.values()))


def share_of(broker: int, sets: Sets) -> float:
    """Return the share of all replicas that are on this broker."""
    return sum(broker in members for members in sets.values()) / sum(map(len, sets.values()))


def most(sets: Sets, brokers: int) -> float:
    """Return the largest load of a broker, divided by the mean load."""
    load = Counter(broker for members in sets.values() for broker in members)
    return max(load.values()) * brokers / sum(load.values())


def row(figures: PlacementFigures) -> str:
    """Return a row of the table."""

    def percent(share: float) -> str:
        return "-" if share < 0 else f"{100 * share:.1f} %"

    promised = 1.5 / (figures.brokers + 1)
    cells = [
        str(figures.brokers),
        f"{figures.most:.3f}",
        percent(figures.added),
        percent(promised),
        f"{figures.added_most:.3f}",
        percent(figures.robin_added),
        percent(figures.removed),
        percent(figures.removed_own),
        "-" if figures.removed_most < 0 else f"{figures.removed_most:.3f}",
        percent(figures.robin_removed),
    ]
    return f"| {' | '.join(cells)} |"


HEAD = ("brokers", "largest load", "one added: moved", "bound", "largest load", "round robin")
HEAD_REMOVED = ("one removed: moved", "its own", "largest load", "round robin")


def table() -> str:
    """Return the whole table in Markdown."""
    head = (*HEAD, *HEAD_REMOVED)
    lines = [f"| {' | '.join(head)} |", f"|{' --- |' * len(head)}"]
    return "\n".join([*lines, *(row(measure(brokers)) for brokers in BROKERS)])


if __name__ == "__main__":
    print(table())
