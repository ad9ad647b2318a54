"""Patterns mean what they mean in RE2, and none takes exponential time."""

from __future__ import annotations

from itertools import product
from random import Random

import pytest

from barnabas.actors.groups.patterns.automaton import MAX_STATES
from barnabas.actors.groups.patterns.matching import MAX_PATTERN, SPARE_RESULTS, PatternMatcher, pattern_problem
from barnabas.actors.groups.patterns.syntax import MAX_NESTING, MAX_REPEAT
from barnabas.actors.messages.envelope import TopicId, TopicName
from barnabas.actors.messages.groups import AT_LEADER
from support.limits import at_limit
from support.scenes.group_scene import PENS, Scene, settle

TOKENS = r"""a a b A 1 - _ . . .* \. * + ? *? | | ( ) (a|b) (a*) (|-) (?: (?i)a (?i:b) (?-i:a) (?= [ [^ ] [a-c] [^a]
[[:upper:]] [[:^digit:]] [\w-] {2} {1,} {0,2} {,2} {2,1} { } ^ $ \b \B \A \z \d \W \s \pL \p{Lu} \P{^Nd} \p{Latin} \x61
\x{41} \141 \8 \Qa.\E \n \y é [b-a]"""
NAMES = ["".join(name) for length in (1, 2, 3) for name in product("abA1.-", repeat=length)]
SLOW = "(.*){800}"
MANY = [TopicName(TopicId(f"T{number}"), f"topic-{number}", 1) for number in range(10_000)]


def matching(pattern, names):
    matcher = PatternMatcher(names)
    while not matcher.search(pattern):
        matcher.end_turn([pattern])
        matcher.resume()
    return matcher.matching(pattern)


def test_random_patterns_are_refused_and_matched_as_by_re2():
    re2 = pytest.importorskip("re2", reason="google-re2 is not installed")
    options, random, matches = re2.Options(), Random(1), 0
    options.log_errors = False
    for _ in range(1_000):
        pattern = "".join(random.choices(TOKENS.split(), k=random.randint(1, 5)))
        pattern = random.choice(("%s", "(%s)+", "(?i)(?P<n>%s).*")) % pattern
        names = random.sample(NAMES, 40)
        try:
            expected = list(filter(re2.compile(pattern, options).fullmatch, names))
        except re2.error:
            assert pattern_problem(pattern), pattern
            continue
        assert (pattern_problem(pattern), matching(pattern, names)) == (None, expected), pattern
        matches += bool(expected)
    assert matches > 100


@pytest.mark.parametrize("pattern", ["(a+)+b", "(a|a)*b", "(.*){30}b", "((a*)*)*b"])
def test_patterns_that_backtracking_never_finishes_are_matched(pattern):
    assert matching(pattern, ["a" * 249, "a" * 248 + "b"]) == ["a" * 248 + "b"]


@pytest.mark.parametrize(
    ("limit", "make"),
    [
        (MAX_PATTERN, lambda size: "a|".ljust(size, "b")),
        (MAX_NESTING, lambda depth: "(" * depth + "a" + ")+" * depth),
        (MAX_REPEAT, lambda count: f"a{{1,{count}}}"),
        (MAX_STATES, lambda size: "a|" + "b{999}" * ((size - 3) // 1000) + "b" * ((size - 3) % 1000)),
    ],
)
@at_limit("matching.MAX_PATTERN", "syntax.MAX_NESTING", "syntax.MAX_REPEAT", "automaton.MAX_STATES")
def test_a_pattern_at_a_limit_matches_and_a_larger_one_is_refused_with_the_number(limit, make):
    assert matching(make(limit), ["a", "c"]) == ["a"]
    assert str(limit) in pattern_problem(make(limit + 1))


def test_a_slow_pattern_takes_many_turns_and_other_groups_do_not_wait_for_it():
    scene = Scene(topics=[*MANY, PENS])
    slow = scene.member("slow", pattern=SLOW + "s")
    quick = scene.member("quick", pattern="pens", group="other")
    scene.sleep(8)
    settle(slow, quick)
    assert (slow.owns(PENS), quick.owns(PENS)) == ([], [0, 1, 2, 3])
    scene.sleep(200)
    settle(slow)
    assert slow.owned == quick.owned


def test_members_keep_their_partitions_while_a_new_coordinator_matches_and_get_new_topics_afterwards():
    scene = Scene()
    members = scene.member("a", "orders"), scene.member("b", pattern=SLOW + "ders")
    scene.sleep(100)
    settle(*members)
    before = [(member.epoch, member.owned) for member in members]
    assert [len(member.owned) for member in members] == [3, 3]
    scene.begin()
    for _ in range(10):
        scene.sleep(1)
        settle(*members)
        assert [(member.epoch, member.owned) for member in members] == before
    new = [TopicName(TopicId(name), name, 1) for name in ("very-long-ladders", "very-long-borders")]
    for topic in new:
        scene.move(topic)
        assert scene.groups.topics.patterns.busy
    scene.sleep(100)
    settle(*members)
    assert [members[1].owns(topic) for topic in new] == [[0], [0]]


@pytest.mark.parametrize(("ending", "topics"), [("pens", [PENS]), ("nothing", [])])
def test_a_leader_that_assigns_gets_its_task_when_the_pattern_is_matched(ending, topics):
    scene = Scene()
    leader = scene.member("a", pattern=SLOW + ending, assignor=AT_LEADER)
    assert leader.last.task is None
    scene.sleep(100)
    assert leader.beat().task.topics == topics


def test_results_are_kept_for_all_patterns_in_use_and_for_few_others():
    scene = Scene()
    patterns = [f"pens|{number}" for number in range(4 * SPARE_RESULTS)]
    member = scene.member("a", "pens")
    for pattern in patterns:
        member.beat(pattern=pattern)
    with pytest.raises(KeyError):
        scene.groups.topics.patterns.matching(patterns[0])
    for pattern in patterns:
        scene.member("a", pattern=pattern, group=pattern)
    assert all(scene.groups.topics.patterns.matching(pattern) == ["pens"] for pattern in patterns)
