"""The five tests of docs/guides/hard-tests.md pass, and each fails for the right reason without its remedy."""

import re
from pathlib import Path

import pytest

from support.real_clusters import home
from support.recipes import HARD_TESTS, PYTEST, recipes

pytestmark = pytest.mark.long

PAGE = Path(__file__).resolve().parents[2] / "docs" / "guides" / "hard-tests.md"
# In the order of the page: the remedy, what replaces it, and the assertion that then fails.
CASES = {
    "a_consumer_survives": ("commit(consumer, message, retries=30)", "pass", "b'before' == b'next'"),
    "retries_duplicate_nothing": (", idempotent=True", "", "b'pay' == b'ship'"),
    "a_poison_message": ("commit(consumer, message)", "pass", "[] == ['book']"),
    "clicks_expire": (', configs={"retention.ms": -1}', "", "b'new' == b'old'"),
    "a_rebalance": (", retries=30", "", "b'first' == b'second'"),
}


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    [code] = [recipe.code for recipe in recipes(PAGE) if recipe.title == HARD_TESTS]
    broken = code
    for line, (remedy, instead, _) in zip(re.findall(r".*# remedy", code), CASES.values(), strict=True):
        broken = broken.replace(line, line.replace(remedy, instead))
    with home(tmp_path_factory.mktemp("hard")) as place:
        (place.directory / "test_with.py").write_text(code)
        (place.directory / "test_without.py").write_text(broken)
        place.env["COLUMNS"] = "300"  # pytest cuts the lines of its summary
        return "".join(place.begin([*PYTEST, "-rfEp", "--tb=short"]).communicate(timeout=550))


@pytest.mark.parametrize("name", CASES)
def test_an_example_passes(report, name):
    assert f"PASSED test_with.py::test_{name}" in report, report


@pytest.mark.parametrize("name", CASES)
def test_an_example_fails_without_its_remedy(report, name):
    assert re.search(rf"FAILED test_without.py::test_{name}.*assert {re.escape(CASES[name][2])}", report), report
