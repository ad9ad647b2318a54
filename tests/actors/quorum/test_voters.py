"""Majorities of the voters."""

import pytest

from barnabas.actors.quorum.voters import Voter, VoterSet


def voters(count: int) -> VoterSet:
    return VoterSet({number: Voter(f"c{number}", f"d{number}") for number in range(count)})


@pytest.mark.parametrize(
    ("ends", "end"), [([7], 7), ([7, 3], 3), ([7, 3, 5], 5), ([9, 1, 1], 1), ([9, 9, 1], 9), ([4, 3, 2, 1], 2)]
)
def test_an_offset_counts_when_more_than_half_of_the_voters_have_it(ends: list[int], end: int) -> None:
    assert voters(len(ends)).reached_by_majority(ends.__getitem__) == end


def test_half_is_no_majority_and_strangers_and_repetitions_do_not_count() -> None:
    assert voters(4).is_majority([0, 1, 2])
    assert not voters(4).is_majority([0, 1, 1, 9])
