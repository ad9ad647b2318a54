"""Matches names with a parsed regular expression, in time linear in their length (Thompson's construction).

The automaton never goes back: it follows all states that are possible after each character. It does so for many names
at once. A set of names is an integer with one bit for each name, so a thousand names cost little more than one.
"""

from __future__ import annotations

from bisect import insort
from collections import defaultdict
from collections.abc import Container, Generator, Iterable

from .syntax import WORD, Choice, InvalidRegex, Regex, Repeat

MAX_STATES = 10_000
"""The size of an expression with its repetitions written out. Each character may visit every state twice."""

_MATCH = 0


class Automaton:
    """A compiled expression. The constructor raises InvalidRegex if it is too large."""

    def __init__(self, regex: Regex) -> None:
        # By state: the characters that it takes, an assertion, or "" for no condition; and the states that follow.
        self._states: list[tuple[frozenset[str] | str, list[int]]] = [("", [])]
        self._start = self._compile(regex, _MATCH)

    def __len__(self) -> int:
        return len(self._states)

    def _state(self, condition: frozenset[str] | str, *following: int) -> int:
        if len(self._states) >= MAX_STATES:
            raise InvalidRegex(f"with its repetitions written out it has more than {MAX_STATES} parts")
        self._states.append((condition, list(following)))
        return len(self._states) - 1

    def _compile(self, regex: Regex, then: int) -> int:
        """Return the first state of an expression that continues with the state `then`."""
        if isinstance(regex, Choice):
            starts = []
            for branch in regex.branches:
                start = then if branch else self._state("", then)
                for item in reversed(branch):
                    start = self._compile(item, start)
                starts.append(start)
            return self._state("", *starts)
        if not isinstance(regex, Repeat):
            return self._state(regex, then)
        start, least = self._state("", then), regex.least
        if regex.most is None:
            body = self._compile(regex.inner, start)
            self._states[start][1].append(body)
            if least:
                start, least = body, least - 1
            else:
                start = self._state("", then, body)
        else:
            for _ in range(regex.most - least):
                start = self._state("", then, self._compile(regex.inner, start))
        for _ in range(least):
            start = self._compile(regex.inner, start)
        return start

    def select(self, candidates: Iterable[str]) -> Generator[int, None, list[str]]:
        """Return the names that match as a whole. After each position in the names, yield how many steps it took, so
        that the caller can pause. A step is one state, or four characters.
        """
        names = sorted(candidates, key=len, reverse=True)
        everyone = (1 << len(names)) - 1
        matched = after_word = 0
        active, unfinished = {self._start: everyone}, len(names)
        position = 0
        while active:
            column = "".join([name[position : position + 1] for name in names[:unfinished]])
            having = _places(column)  # by character at this position; "" is the end of the name
            having[""] = (1 << unfinished) - (1 << len(column))
            unfinished = len(column)
            word = _having_any(having, WORD)
            boundary = word ^ after_word
            passing: dict[frozenset[str] | str, int] = {
                "": everyone, "A": 0 if position else everyone, "z": having[""], "b": boundary, "B": ~boundary,
            }  # fmt: skip
            active, reached = self._step(active, having, passing)
            matched |= reached[_MATCH] & having[""]
            after_word, position = word, position + 1
            yield len(reached) + len(having) + unfinished // 4
        return [name for name, bit in zip(names, reversed(f"{matched:b}"), strict=False) if bit == "1"]

    def _step(
        self, active: dict[int, int], having: dict[str, int], passing: dict[frozenset[str] | str, int]
    ) -> tuple[dict[int, int], dict[int, int]]:
        """Take one character. Return the names in each state after it, and before it.

        `passing` has the names that meet each condition. Higher states come earlier in the expression and are handled
        first. Only the end of a loop leads to a higher state, which waits for a second pass. Two passes are enough,
        however deeply loops are nested: a path that goes back twice visits some state twice.
        """
        after: dict[int, int] = defaultdict(int)
        reached = defaultdict(int, active)
        todo, queued = sorted(active), set(active)
        next_pass: list[int] = []
        while todo or next_pass:
            if not todo:
                todo, next_pass = next_pass, []
            state = todo.pop()
            queued.remove(state)
            condition, following = self._states[state]
            if condition not in passing:
                passing[condition] = _having_any(having, condition)
            names = reached[state] & passing[condition]
            for other in following if names else ():
                if not isinstance(condition, str):
                    after[other] |= names
                elif names & ~reached[other]:
                    reached[other] |= names
                    if other not in queued:
                        queued.add(other)
                        insort(todo if other < state else next_pass, other)
        return after, reached


def _places(text: str) -> dict[str, int]:
    """Return the places of each character in the text, as the bits of an integer."""
    backwards, zeros = text[::-1], dict.fromkeys(map(ord, set(text)), "0")
    return {chr(code): int(backwards.translate(zeros | {code: "1"}), 2) for code in zeros}


def _having_any(having: dict[str, int], characters: Container[str]) -> int:
    return sum(names for character, names in having.items() if character in characters)
