"""Matches topic names with regular expressions in RE2's syntax, in a time that is linear for every expression.

With Python's own `re`, a client could send an expression that runs practically forever, and a coordinator has only one
thread. Kafka's brokers use RE2 too (KIP-848), so an expression has the same meaning in both. It must match the whole
name. Internal topics never match; a consumer must subscribe to them by name.

Linear time can still be seconds. So the coordinator matches for a limited number of steps in one turn, and continues in
later turns.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import lru_cache

from ...metadata.internal_topics import INTERNAL_TOPICS
from .automaton import Automaton
from .syntax import InvalidRegex, parse_regex

MAX_PATTERN = 8_192
"""The longest expression, in characters. librdkafka joins all patterns of a consumer into one."""

TURN_STEPS = 10_000  # after so many steps of matching, the broker does its other work first
NAMES_AT_ONCE = 4_096  # more names in one run of the automaton would make each step slower
SPARE_RESULTS = 32  # results of unused expressions may stay until there are this many


def pattern_problem(pattern: str) -> str | None:
    """Return why the expression cannot be used, as a sentence; None if it is valid."""
    if len(pattern) > MAX_PATTERN:
        return f"An expression has at most {MAX_PATTERN} characters, this one has {len(pattern)}."
    compiled = _compiled(pattern)
    return f"{pattern!r} is not a regular expression (RE2): {compiled}." if isinstance(compiled, str) else None


class PatternMatcher:
    """Finds and remembers the topics of each expression. `names` is a live view of the names of all topics."""

    def __init__(self, names: Collection[str]) -> None:
        self._names = names
        self._matches: dict[str, dict[str, bool]] = {}  # by expression and name, from the last finished search
        self._current: set[str] = set()  # the expressions whose last search began after the last change of names
        self._searches: dict[str, Iterator[int]] = {}  # the unfinished ones; the first continues next
        self._steps_left = TURN_STEPS
        self._spare_results = SPARE_RESULTS  # with more remembered results, the unused ones are dropped
        self._asked: set[str] = set()  # in this turn, perhaps for a member that is not stored yet

    @property
    def busy(self) -> bool:
        """Whether `resume` has work to do."""
        return bool(self._searches)

    def names_changed(self) -> None:
        """Topics were created or deleted."""
        self._current.clear()

    def search(self, pattern: str) -> bool:
        """Begin to match new names. Return whether there is a result, which may lack the newest topics."""
        self._asked.add(pattern)
        if pattern not in self._current and pattern not in self._searches:
            self._current.add(pattern)
            self._run(pattern, self._search(pattern))
        return pattern in self._matches

    def matching(self, pattern: str) -> list[str]:
        """Return the result, after `search` has said that there is one. An invalid expression matches nothing."""
        return [name for name, matches in self._matches[pattern].items() if matches]

    def resume(self) -> set[str]:
        """Continue the searches in rotation, so that none waits for a long one. Return the finished expressions."""
        continued = set()
        while self._searches and self._steps_left > 0:
            pattern = next(iter(self._searches))
            self._run(pattern, self._searches.pop(pattern))
            continued.add(pattern)
        return continued.difference(self._searches)

    def end_turn(self, used: Iterable[str]) -> None:
        """Allow the steps of the next turn. If many expressions have piled up, keep only those in `used`."""
        self._steps_left = TURN_STEPS
        if len(self._matches) + len(self._searches) > self._spare_results:
            kept = self._asked.union(used)
            self._matches = {pattern: found for pattern, found in self._matches.items() if pattern in kept}
            self._searches = {pattern: search for pattern, search in self._searches.items() if pattern in kept}
            self._current &= kept
            self._spare_results = 2 * len(kept) + SPARE_RESULTS
        self._asked.clear()

    def _run(self, pattern: str, search: Iterator[int]) -> None:
        while self._steps_left > 0:
            steps = next(search, None)
            if steps is None:
                return
            self._steps_left -= steps
        self._searches[pattern] = search

    def _search(self, pattern: str) -> Iterator[int]:
        """Match the names that the last search did not have. Yields the steps of each piece of the work."""
        known, compiled = self._matches.get(pattern, {}), _compiled(pattern)
        verdicts = {name: known.get(name, False) for name in self._names if name not in INTERNAL_TOPICS}
        new = [name for name in verdicts if name not in known]
        yield len(pattern) + len(compiled) + len(verdicts) // 4
        if isinstance(compiled, Automaton):
            for start in range(0, len(new), NAMES_AT_ONCE):
                found = yield from compiled.select(new[start : start + NAMES_AT_ONCE])
                verdicts.update(dict.fromkeys(found, True))
        self._matches[pattern] = verdicts


@lru_cache(32)
def _compiled(pattern: str) -> Automaton | str:
    """Return the compiled expression, or a sentence that says what is wrong with it."""
    try:
        return Automaton(parse_regex(pattern))
    except InvalidRegex as error:
        return str(error)
