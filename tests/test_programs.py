"""Every program in the guides to the Python clients runs and prints what its page says, and the manual's tests pass.

The programs run in order with one cluster, in this process. The tests are files with their own clusters, and run with
pytest. Types are checked if mypy is installed.
"""

from __future__ import annotations

import importlib.util
import inspect
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import barnabas
from barnabas.client import errors
from barnabas.client.errors import BarnabasError
from support.recipes import CLIENT_PAGES, DOCS, HARD_TESTS, TEST_PAGES, Recipe, recipes_of, run, run_tests

PAGE = DOCS / "reference" / "python-options.md"
PROGRAMS, TESTS = recipes_of(CLIENT_PAGES), recipes_of(TEST_PAGES)


@pytest.fixture(scope="module")
def bootstrap() -> Iterator[str]:
    """A cluster for all programs."""
    with barnabas.Cluster(brokers=3) as cluster:
        yield cluster.bootstrap


@pytest.fixture(scope="module")
def topics(bootstrap: str) -> str:
    """Run the first program, which creates the topics of the others. Return its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BARNABAS_BOOTSTRAP", bootstrap)
        printed: list[str] = []
        patch.setattr("builtins.print", lambda *words: printed.append(" ".join(map(str, words)) + "\n"))
        run(PROGRAMS[0])
    return "".join(printed)


def test_the_page_has_programs_and_says_what_they_print() -> None:
    assert len(PROGRAMS) >= 13
    assert [recipe.title for recipe in PROGRAMS if recipe.prints is None] == []


@pytest.mark.parametrize(("client", "title"), [(barnabas.Producer, "Producer"), (barnabas.Consumer, "Consumer")])
def test_the_page_has_every_option_with_its_default(client: type, title: str) -> None:
    section = PAGE.read_text().partition(f"## {title} options\n")[2].partition("\n## ")[0]
    rows = re.findall(r"^\| `(\w+)` \| `([^|]*)` \|", section, re.MULTILINE)
    options = list(inspect.signature(client).parameters.values())
    left_out = {"bootstrap", "runtime"}  # the first has its own parameter, the second is for tests
    assert sorted(rows) == sorted(
        (option.name, repr(option.default)) for option in options if option.name not in left_out
    )


def test_the_page_has_every_error() -> None:
    named = re.findall(
        r"^\| `(\w+)` \|", PAGE.read_text().partition("## Errors\n")[2].partition("\n## ")[0], re.MULTILINE
    )
    kinds = [name for name, kind in vars(errors).items() if isinstance(kind, type) and issubclass(kind, BarnabasError)]
    assert named == sorted(set(kinds) - {"BarnabasError"})


def test_no_page_with_a_test_is_left_out() -> None:
    pages = {
        page.relative_to(DOCS).as_posix() for page in DOCS.rglob("*.md") if "```python\n# test_" in page.read_text()
    }
    assert pages == set(TEST_PAGES)


def test_the_topics_are_made(topics: str) -> None:
    assert topics == PROGRAMS[0].prints


@pytest.mark.parametrize("recipe", PROGRAMS[1:], ids=[recipe.title for recipe in PROGRAMS[1:]])
def test_a_program_prints_what_the_page_says(
    recipe: Recipe, topics: str, bootstrap: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert topics
    monkeypatch.setenv("BARNABAS_BOOTSTRAP", bootstrap)
    run(recipe)
    assert capsys.readouterr().out == recipe.prints


@pytest.mark.long
def test_the_tests_of_the_pages_about_testing_pass(tmp_path: Path) -> None:
    found = [recipe for recipe in TESTS if recipe.title != HARD_TESTS]
    tests = sum(recipe.code.count("def test_") for recipe in found)
    assert f"\n{tests} passed" in run_tests(found, tmp_path)


@pytest.mark.long
@pytest.mark.skipif(importlib.util.find_spec("mypy") is None, reason="mypy is not installed")
def test_the_programs_have_right_types(tmp_path: Path) -> None:
    for number, recipe in enumerate([*PROGRAMS, *TESTS]):
        (tmp_path / f"recipe_{number}.py").write_text(recipe.code)
    words = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "."]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=100, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
