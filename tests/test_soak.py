"""How the soak judges the growth of a node."""

import runpy
import sys
from pathlib import Path

import pytest

SOAK = Path(__file__).parents[1] / "tools" / "soak"


def test_growth_is_judged_only_from_six_and_a_half_minutes_on(monkeypatch):
    pytest.importorskip("confluent_kafka.schema_registry")
    monkeypatch.syspath_prepend(SOAK)
    growth = runpy.run_path(str(SOAK / "soak.py"))["growth"]
    del sys.modules["churn"], sys.modules["ledger"]
    assert [growth([100 + sample for sample in range(count)]) for count in range(2, 13)] == [None] * 11
    assert growth([100] * 10 + [110] * 3) == pytest.approx(0.1)
    assert growth([100] * 90) == 0
