"""`bench secure` measures both kinds of cluster."""

import json

import pytest

from barnabas.bench import kafka_clients
from barnabas.cli import main


@pytest.mark.heavy
def test_each_figure_has_a_value_for_the_open_and_the_secure_cluster(monkeypatch, capsys):
    monkeypatch.setattr(kafka_clients, "WARM_UP_S", 0.05)
    assert main.main(["bench", "secure", "--rounds", "1", "--seconds", "0.05", "--json"]) == 0
    rounds = json.loads(capsys.readouterr().out)["rounds"]
    for figure in ("first start, s", "later start, s", "produce, records/s", "consume, records/s"):
        assert [kind for kind, (value,) in rounds[figure].items() if value > 0] == ["open", "secure"]
