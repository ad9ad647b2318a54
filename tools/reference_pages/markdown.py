"""The pieces of Markdown that the generated pages share."""

import re
from collections.abc import Iterable, Mapping, Sequence


def escaped(text: str) -> str:
    """Return text for a terminal as Markdown that shows the same characters. What is in backticks stays code."""
    return re.sub(r"`[^`]*`|[\\*|<\[]", lambda found: {"<": "&lt;"}.get(found[0], _with_backslash(found[0])), text)


def _with_backslash(part: str) -> str:
    return part.replace("|", "\\|") if part.startswith("`") else f"\\{part}"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, ["---"] * len(head), *rows))


def with_parts(page: str, parts: Mapping[str, str]) -> str:
    """Return the page with new content between the two marks of each generated part."""
    for name, content in parts.items():
        begin, end = f"<!-- {name} begins: tools/reference.py -->", f"<!-- {name} ends -->"
        page = f"{page[: page.index(begin)]}{begin}\n\n{content}\n\n{page[page.index(end) :]}"
    return page
