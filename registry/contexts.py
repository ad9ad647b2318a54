"""The names of subjects in contexts: `:.dev:orders-value` is the subject `orders-value` in the context `:.dev:`.

A context has its own ids and settings. The default context has no prefix, or `:.:`, and is "" here.
"""

from __future__ import annotations

EVERY = ":*:"  # in a prefix of subjects
GLOBAL = ":.__GLOBAL:"  # has no subjects; its settings hold for all contexts


def split(subject: str) -> tuple[str, str]:
    """Return the context, and the name within it."""
    if not subject.startswith(":."):
        return "", subject
    context, _, name = subject[1:].partition(":")
    return "" if context == "." else f":{context}:", name


def context_of(subject: str) -> str:
    return split(subject)[0] if subject.startswith(":.") else ""


def qualified(subject: str, context: str) -> str:
    """Return the full name of a subject that is named within this context. A context in the name wins."""
    return "".join(split(subject)) if subject.startswith(":.") else context + subject


def shown(context: str) -> str:
    """Return the context as answers list it."""
    return context.strip(":") or "."
