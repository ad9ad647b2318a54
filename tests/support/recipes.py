"""Runs the programs on a documentation page, and compares their output with the page."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib.metadata import entry_points
from pathlib import Path
from typing import NamedTuple

FENCED = re.compile(r"^```python\n(?P<code>.*?)^```\n(?:\n```text\n(?P<prints>.*?)^```\n)?", re.MULTILINE | re.DOTALL)
TITLE = re.compile(r"^## (.+)$", re.MULTILINE)
HARD_TESTS = "Five hard tests"  # a section of docs/guides/hard-tests.md that has a long test of its own
DOCS = Path(__file__).resolve().parents[2] / "docs"
# Their programs run in this order with one cluster.
CLIENT_PAGES = ("guides/python.md", "guides/python-consumers.md")
# Their programs are files for pytest.
TEST_PAGES = (
    "start/first-test.md",
    "guides/testing.md",
    "guides/snapshots.md",
    "guides/faults.md",
    "guides/hard-tests.md",
)

# An installation of a checkout has only the entry points that existed when it was made.
PLUGIN_INSTALLED = bool(entry_points(group="pytest11", name="barnabas"))
PYTEST = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "no:hypothesispytest", "-p", "no:anyio"]
PYTEST += [] if PLUGIN_INSTALLED else ["-p", "barnabas.testing.plugin"]


class Recipe(NamedTuple):
    """A program, its place on the page, and its expected output (None: not given)."""

    page: Path
    title: str
    line: int
    code: str
    prints: str | None

    @property
    def is_a_test(self) -> bool:
        return self.code.startswith("# test_")


def recipes(page: Path) -> list[Recipe]:
    text = page.read_text("utf-8")
    found = []
    for block in FENCED.finditer(text):
        title = TITLE.findall(text, 0, block.start())[-1]
        line = text.count("\n", 0, block.start("code"))
        found.append(Recipe(page, title, line, block["code"], block["prints"]))
    return found


def recipes_of(pages: tuple[str, ...]) -> list[Recipe]:
    """Return the programs of several pages of the manual."""
    return [recipe for page in pages for recipe in recipes(DOCS / page)]


def run(recipe: Recipe) -> None:
    """Run it in this process. A traceback names the page and the line."""
    code = compile("\n" * recipe.line + recipe.code, str(recipe.page), "exec")
    exec(code, {"__name__": "__main__"})


def run_tests(found: list[Recipe], directory: Path) -> str:
    """Run it with pytest, which must pass. Return the output."""
    for recipe in found:
        name = recipe.code.partition("\n")[0].removeprefix("# ")
        (directory / name).write_text(recipe.code, "utf-8")
    words = [sys.executable, *PYTEST]
    done = subprocess.run(words, cwd=directory, capture_output=True, text=True, timeout=400, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
