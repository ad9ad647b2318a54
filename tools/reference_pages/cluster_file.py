"""The page of the cluster file, from the comments of configs/three-brokers.toml. A test keeps that file complete."""

import re
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent, fill

from .markdown import escaped

EXAMPLE = Path(__file__).resolve().parents[2] / "configs" / "three-brokers.toml"
KEY = re.compile(r"[a-z_.]+ = ")
INTRODUCTION = """# The cluster file

Every key of the file that [describes a cluster](../guides/running.md#the-cluster-file). `barnabas up --example` prints
the same as a file to begin with. A key that begins with `#` shows its default, or an example if the text names another
default or none. Times are in milliseconds, sizes in bytes. Barnabas refuses a file with an unknown key, and names the
line.

<!-- Generated from configs/three-brokers.toml by tools/reference.py. -->"""


def prose(lines: list[str]) -> str:
    text = escaped(" ".join(line.removeprefix("# ") for line in lines))
    text = re.sub(r"docs/([\w/-]+/([\w-]+\.md))", r"[\2](../\1)", text)
    return fill(text, 120, break_on_hyphens=False, break_long_words=False)


def parts(text: str) -> Iterator[str]:
    """Return the headings, comments and keys of the file, without its opening comment and its further nodes."""
    seen = set()
    for paragraph in text[text.index("\n[cluster]") :].strip().split("\n\n"):
        lines = paragraph.splitlines()
        code = [line for line in lines if KEY.match(line.removeprefix("# "))]
        example = dedent("\n".join(line[1:] for line in lines if line.startswith("#   ")))
        comment = [line for line in lines if re.match(r"# \S", line) and line not in code]
        if not comment:
            continue
        title = re.match(r"(?:# Each )?(\[+[\w.]+\]+)", paragraph)
        if title and title[1] not in seen:
            seen.add(title[1])
            yield f"## `{title[1]}`"
        yield prose(comment)
        if code or example:
            yield "\n".join(["```toml", *(code or [example]), "```"])


def page() -> str:
    return "\n\n".join([INTRODUCTION, *parts(EXAMPLE.read_text("utf-8"))]) + "\n"
