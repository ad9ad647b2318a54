"""Facts about all topics that the controller needs to create more. It counts them once, not for each new topic."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import chain
from operator import attrgetter, itemgetter

from ..metadata.image import MetadataImage


def unified(name: str) -> str:
    """Return the form in which two topic names collide, as in Kafka: its metrics do not tell `a.b` from `a_b`."""
    return name.replace(".", "_")


class Creations:
    """The topics of an image, and the partitions that were decided since, for the same commit."""

    def __init__(self, image: MetadataImage) -> None:
        self._image = image
        self.end = image.end  # this object is outdated when the image goes beyond it

    @cached_property
    def names(self) -> dict[str, str]:
        """The names of the existing topics by their unified form."""
        return {unified(name): name for name in sorted(self._image.topic_ids, reverse=True)}

    @cached_property
    def replicas(self) -> Counter[int]:
        """The number of replicas on each broker."""
        return Counter(chain.from_iterable(self._replica_sets))

    @cached_property
    def leaders(self) -> Counter[int]:
        """The number of partitions whose preferred leader each broker is."""
        return Counter(map(itemgetter(0), self._replica_sets))

    @property
    def _replica_sets(self) -> Iterable[Sequence[int]]:
        return map(attrgetter("replicas"), self._image.partitions.values())

    def add(self, replica_sets: Iterable[Sequence[int]]) -> None:
        """Count new partitions, so that the next topics of the same commit go to other brokers."""
        for replicas in replica_sets:
            self.replicas.update(replicas)
            self.leaders[replicas[0]] += 1
