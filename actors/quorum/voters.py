"""The voters of the metadata quorum, and their majorities. No other module computes a majority of the voters."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from ..metadata.state import Voter as Voter


class ReplicaKey(NamedTuple):
    """A copy of the metadata log. A controller with a new disk has the same id, but nothing of the old copy."""

    id: int
    directory_id: str


class VoterSet(dict[int, Voter]):
    """The voters by id. Raft, its leader state and the controller of a node all read the same object."""

    @property
    def endpoints(self) -> dict[int, str]:
        return {number: voter.endpoint for number, voter in self.items() if voter.endpoint}

    @property
    def broadcasts(self) -> dict[int, str]:
        return {number: voter.broadcast for number, voter in self.items() if voter.broadcast}

    def has(self, voter: int, directory_id: str) -> bool:
        """Whether this data directory votes. Another directory with the same id is an observer."""
        return voter in self and self[voter].directory_id == directory_id

    def key_of(self, voter: int) -> ReplicaKey:
        return ReplicaKey(voter, self[voter].directory_id)

    def without(self, voter: int) -> list[int]:
        """Return the ids of the other voters, in order."""
        return sorted(other for other in self if other != voter)

    def is_majority(self, nodes: Iterable[int]) -> bool:
        """Whether these nodes include more than half of the voters."""
        return is_majority(nodes, self)

    def reached_by_majority(self, end_of: Callable[[int], int]) -> int:
        """Return the highest offset that more than half of the voters have reached."""
        return sorted(map(end_of, self), reverse=True)[len(self) // 2]


def is_majority(nodes: Iterable[int], voters: Collection[int]) -> bool:
    """The same as `VoterSet.is_majority`, for code that has only the ids of the voters."""
    return len(set(nodes).intersection(voters)) * 2 > len(voters)
