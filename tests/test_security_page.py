"""The commands and programs in docs/guides/security.md run, and print what the page says."""

import re
from pathlib import Path

import pytest

from support.recipes import recipes, run
from support.transcripts import Home

PAGE = Path(__file__).resolve().parent.parent / "docs" / "guides" / "security.md"

pytestmark = pytest.mark.long


@pytest.mark.parametrize("recipe", recipes(PAGE), ids=lambda recipe: recipe.title)
def test_a_program_prints_what_the_page_says(recipe, capsys):
    run(recipe)
    assert capsys.readouterr().out == recipe.prints


def test_the_commands_work():
    [commands] = re.findall(r"^```sh\n(.*?)^```", PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    with Home() as home:
        shown = [home.shell(line) for line in commands.splitlines()]
    assert [one for one in shown if "(exit code" in one] == []
    assert "orders" in shown[-2].partition("\n")[2]
