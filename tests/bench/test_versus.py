"""The comparison with Apache Kafka also runs on a machine without Java."""

import json

import pytest

from barnabas.bench import versus
from barnabas.cli import main


@pytest.mark.long
def test_without_java_barnabas_is_measured_alone(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main.main(["bench", "versus", "--rounds", "1", "--seconds", "0.05", "--json"]) == 0
    report = json.loads(capsys.readouterr().out)
    assert "no `java`" in report["kafka_skipped"]
    medians = report["medians"]
    assert list(medians["produce 100 B, records/s"]) == ["Barnabas os", "Barnabas fsync"]
    assert list(medians["kill -9 to the next acknowledgement, s"]) == ["Barnabas os"]
    assert all(value > 0 for columns in medians.values() for value in columns.values())


def test_a_ratio_compares_the_same_round_and_the_same_durability():
    columns = {"Barnabas os": [2, 9], "Kafka": [1, 10], "Barnabas fsync": [3, 3], "Kafka flush": [6, 1]}
    assert versus.ratios({"both": columns, "alone": {"Barnabas os": [1]}}) == {
        "both": {"Barnabas os": [2, 0.9], "Barnabas fsync": [0.5, 3]},
        "alone": {},
    }
