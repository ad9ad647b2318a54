"""The commands and programs in the README run as written, and its figures are the measured ones."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import NamedTuple

import pytest

from support.real_clusters import home

ROOT = Path(__file__).resolve().parent.parent
README = (ROOT / "README.md").read_text("utf-8")
START = ROOT / "docs" / "start"
FENCED = re.compile(r"^```(sh|python)\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", re.MULTILINE | re.DOTALL)


class Block(NamedTuple):
    """A block of the README and its expected output (None: not given)."""

    language: str
    code: str
    prints: str | None

    @property
    def installs(self) -> bool:
        return "pip install" in self.code


BLOCKS = [Block(*found) for found in FENCED.findall(README)]


def test_the_first_screen_installs_runs_and_tests() -> None:
    commands = [block.code for block in BLOCKS if block.installs]
    install = "python3 -m venv .venv && .venv/bin/pip install -e"
    demo, tests, in_a_project = commands
    assert (demo, tests) == (f"{install} . && .venv/bin/barnabas demo\n", f"{install} '.[test]' && .venv/bin/pytest\n")
    assert README.count("\n", 0, README.index(in_a_project)) < 30


def test_the_lines_for_a_project_are_those_of_the_page_and_name_our_python() -> None:
    lines = [
        line.partition("  #")[0].strip() for line in [block for block in BLOCKS if block.installs][-1].code.splitlines()
    ]
    assert set(lines) <= {line for page in START.glob("*.md") for line in page.read_text("utf-8").splitlines()}
    least = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["requires-python"].removeprefix(">=")
    assert [f"; python_version >= '{least}'" in line for line in lines] == [True, True, False]


@pytest.mark.parametrize(
    "page", [ROOT / "README.md", pytest.param(START / "first-cluster.md", marks=pytest.mark.long)], ids=lambda p: p.name
)
def test_every_other_block_runs_in_order_in_a_fresh_directory(page: Path, tmp_path: Path) -> None:
    blocks = [Block(*found) for found in FENCED.findall(page.read_text("utf-8"))]
    assert blocks
    with home(tmp_path) as place:
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        for block in blocks:
            if block.installs:
                continue
            words = ["bash", "-euo", "pipefail", "-c"] if block.language == "sh" else [sys.executable, "-c"]
            done = subprocess.run(
                [*words, block.code],
                cwd=tmp_path,
                env={**place.env, "PATH": path},
                capture_output=True,
                text=True,
                timeout=100,
                check=False,
            )
            assert done.returncode == 0, done.stdout + done.stderr
            assert block.prints in ("", done.stdout)


def rows(text: str) -> list[tuple[str, ...]]:
    """Return the cells of every row of every table."""
    lines = re.findall(r"^\| (.*) \|$", text, re.MULTILINE)
    return [tuple(cell.strip() for cell in line.split(" | ")) for line in lines]


@pytest.mark.parametrize(
    "row", rows(README.partition("## Figures")[2].partition("\n## ")[0])[2:], ids=lambda row: row[0]
)
def test_a_figure_is_the_same_as_on_the_page_about_performance(row: tuple[str, ...]) -> None:
    page = (ROOT / "docs" / "internals" / "performance.md").read_text("utf-8")
    [cells] = [found[1:] for found in rows(page) if found[0] == row[0]]
    assert row[1] in cells, "the README and docs/internals/performance.md name the same figures"
