"""The rules for the names of topics."""

from __future__ import annotations

import re

MAX_NAME = 249  # as in Kafka: with a partition's number it must fit into a file name
_NAME = re.compile(r"[A-Za-z0-9._-]+", re.ASCII)


def name_problem(name: str) -> str | None:
    """Return why this is not a valid topic name, as a sentence; None if it is valid. The rules are Kafka's."""
    if not name:
        return "A topic needs a name."
    if name in {".", ".."}:
        return f"A topic cannot be called {name!r}."
    if len(name) > MAX_NAME:
        return f"The name of a topic has at most {MAX_NAME} characters, this one has {len(name)}."
    if not _NAME.fullmatch(name):
        return f"The name of a topic has letters, digits, '.', '_' and '-' of ASCII only, not {name!r}."
    return None
