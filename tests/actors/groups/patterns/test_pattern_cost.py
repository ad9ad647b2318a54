"""The time to match a pattern grows only with its size and with the number of new names."""

from __future__ import annotations

from functools import partial
from random import Random
from string import ascii_lowercase

import pytest

from barnabas.actors.groups.patterns.automaton import Automaton
from barnabas.actors.groups.patterns.matching import PatternMatcher
from barnabas.actors.groups.patterns.syntax import parse_regex
from support.processor_time import processor_time

NAMES = ["".join(Random(seed).choices(ascii_lowercase, k=8)) for seed in range(200)]


def cost(pattern, names):
    return processor_time(lambda: partial(sum, Automaton(parse_regex(pattern)).select(names)), 3)


@pytest.mark.heavy
def test_a_hundred_times_as_many_names_cost_about_a_hundred_times_as_much():
    names = [f"topic-{number:010}" for number in range(200_000)]
    assert cost(".*7", names) < 400 * cost(".*7", names[:2_000])


def test_nested_loops_cost_about_as_much_as_one():
    nested = "(" * 26 + "(_?){300}" + "".join(f"|{letter})*" for letter in ascii_lowercase)
    assert cost(nested, NAMES) < 5 * cost("((_?){300}|[a-z])*", NAMES)


def test_known_names_are_not_matched_again():
    pattern, names, in_one_turn = "(.*){600}a", [], []
    matcher = PatternMatcher(names)
    for current in (NAMES[:100], NAMES[50:], NAMES[60:], [], NAMES):
        names[:] = current
        matcher.names_changed()
        matcher.end_turn([pattern])
        matcher.search(pattern)
        in_one_turn.append(not matcher.busy)
        while matcher.busy:
            matcher.end_turn([pattern])
            matcher.resume()
        assert matcher.matching(pattern) == [name for name in names if name.endswith("a")]
    assert in_one_turn == [False, False, True, True, False]
