"""Matches the regular expressions of schemas with RE2, whose time is linear. Python's `re` can take for ever, and stops
all other threads meanwhile.
"""

from __future__ import annotations

import re

import re2

from ..json_text import Budget, Json

_ESCAPE = re.compile(r"\\(?:u([0-9A-Fa-f]{4})|.)")
_WRONG_IN_EVERY_DIALECT = ("missing )", "unexpected )", "trailing \\", "no argument for repetition", "missing ]")
_PREFIX = re.compile(r"\^((?:[\w-](?![*?{]))*+)[^|]*")


class Patterns:
    """The patterns of one task, whose budget pays for compiling and matching."""

    def __init__(self, budget: Budget, *, large: bool = False) -> None:
        self._budget = budget
        self._options = re2.Options()
        self._options.max_mem = 8 << 20 if large else 1 << 18
        self._options.log_errors = False
        self._options.never_capture = True
        self._programs: dict[str, Json] = {}  # RE2's program, or the reason why there is none

    def fault(self, pattern: str) -> str | None:
        """Say why this is no regular expression. RE2 lacks look-around and back-references, which are no faults."""
        program = self._program(pattern)
        wrong = isinstance(program, str) and program.startswith(_WRONG_IN_EVERY_DIALECT)
        return program.partition(":")[0] if wrong else None

    def matches(self, pattern: str, text: str) -> bool | None:
        """Return None if RE2 cannot run the pattern."""
        program = self._program(pattern)
        if isinstance(program, str):
            return None
        self._budget.spend(2 + len(text) * (10 + program.programsize) // 1_000)
        return program.search(text) is not None

    def _program(self, pattern: str) -> Json:
        if pattern not in self._programs:
            # RE2 writes Unicode classes and repetitions out before it applies its own limit.
            classes = pattern.lower().count(r"\p")
            self._budget.spend(100 + len(pattern) + 300 * classes + 100 * pattern.count("{"))
            spelled = _ESCAPE.sub(lambda found: rf"\x{{{found[1]}}}" if found[1] else found[0], pattern)
            try:
                self._programs[pattern] = re2.compile(spelled.replace("[^]", r"[\s\S]"), self._options)
                self._budget.spend(self._programs[pattern].programsize // 10)
            except re2.error as error:
                self._programs[pattern] = error.args[0].decode(errors="replace")
                self._budget.spend(2_000 if "too large" in self._programs[pattern] else 0)
        return self._programs[pattern]


def exclude_each_other(first: str, second: str) -> bool:
    """Whether the patterns demand different beginnings."""
    one, other = _PREFIX.fullmatch(first), _PREFIX.fullmatch(second)
    return bool(one and other and not one[1].startswith(other[1]) and not other[1].startswith(one[1]))
