"""The comparison with Apache Kafka also runs on a machine without Java."""

import json
from contextlib import contextmanager, nullcontext
from types import SimpleNamespace

import pytest

from barnabas.bench import traffic, versus, versus_program
from barnabas.cli import main
from barnabas.storage.records import compiled


@pytest.mark.heavy
def test_without_java_barnabas_is_measured_alone(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main.main(["bench", "versus", "--rounds", "1", "--seconds", "0.05", "--json"]) == 0
    report = json.loads(capsys.readouterr().out)
    assert "no `java`" in report["kafka_skipped"]
    assert report["compiled"] is compiled.IN_USE
    medians = report["medians"]
    assert list(medians["produce 100 B, records/s"]) == ["Barnabas os", "Barnabas fsync"]
    assert list(medians["kill -9 to the next acknowledgement, s"]) == ["Barnabas os"]
    assert all(value > 0 for figure, columns in medians.items() if "CPU" not in figure for value in columns.values())
    assert medians["produce JSON of 20 waiting producers, brokers' CPU s per million"]["Barnabas fsync"] > 0
    assert sum(" JSON" in figure for figure in medians) == 10  # a rate and a cost for four shapes and a consumer


@pytest.mark.long
def test_so_are_its_transactions(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main.main(["bench", "transaction", "--rounds", "1", "--seconds", "0.05", "--json"]) == 0
    medians = json.loads(capsys.readouterr().out)["medians"]
    for column in ("Barnabas os", "Barnabas fsync"):
        commit, whole = (medians[f"{what} small transaction, p50, ms"][column] for what in ("commit of a", "whole"))
        assert 0 < commit < whole and medians["in transactions of 100 ms, records/s"][column] > 0


def test_a_ratio_compares_the_same_round_and_the_same_durability():
    columns = {"Barnabas os": [2, 9], "Kafka": [1, 10], "Barnabas fsync": [3, 3], "Kafka flush": [6, 1]}
    assert versus.ratios({"both": columns, "alone": {"Barnabas os": [1]}}) == {
        "both": {"Barnabas os": [2, 0.9], "Barnabas fsync": [0.5, 3]},
        "alone": {},
    }


def test_both_clusters_get_the_same_backlog_and_go_first_equally_often():
    backlogs, reads = [], []

    def program(name, rates):
        def read():
            reads.append(name)
            return SimpleNamespace(records_per_s=rates.pop())

        @contextmanager
        def backlog(records):
            backlogs.append(records)
            yield read

        return SimpleNamespace(backlog=backlog)

    rates = versus.consume_in_turn({"a": program("a", [100] * 6), "b": program("b", [100, 300] * 3)}, 0.01)
    assert backlogs == [2_000, 2_000]
    assert "".join(reads) == "abbaabbaabba"
    assert rates == {"a": 100, "b": 150}  # all records divided by all seconds, so that a stall counts in full


def test_the_warm_up_ends_after_three_rounds_in_which_no_rate_gains():
    small, large = [10, 20, 20, 19, 20.5, 20, 9, 20, 99], [5, 5, 5, 5, 6, 6, 6, 6, 99]
    costs = iter(range(1, 99))
    versus.warm_up(lambda: {"a, records/s": small.pop(0), "b, records/s": large.pop(0), "CPU s": next(costs)}, None)
    assert small == large == [99]


@pytest.mark.parametrize("only_traffic", [False, True])
def test_the_warm_up_has_an_idempotent_producer_if_the_measurement_has_one(monkeypatch, only_traffic):
    moved = SimpleNamespace(records_per_s=1, broker_cpu_s_per_million=1)
    program = SimpleNamespace(
        produce=lambda *_: moved, traffic=lambda *_: moved, backlog=lambda *_, **__: nullcontext(lambda: moved)
    )

    def comparison(running, warm_up_s, load, durabilities):
        return SimpleNamespace(note=None, turns=lambda _: (), systems=(), report=lambda _: load(program))

    monkeypatch.setattr(versus, "Comparison", comparison)
    warmed = versus.measure(1, 0.001, None, only_traffic=only_traffic)
    assert ("produce 100 B, records/s" in warmed) != only_traffic


def test_the_first_seconds_of_a_shape_do_not_count(monkeypatch):
    sent = iter([1, 1_000])
    monkeypatch.setattr(versus_program, "send_records", lambda *_: next(sent))
    program = versus_program.Program("", {}, {})
    program._topic = lambda _: nullcontext("topic")
    program._producer = lambda *_, **__: SimpleNamespace(flush=lambda _: 0)
    assert program.traffic(traffic.JSON, 1).records == 1_000


def test_the_events_are_json_of_every_length_from_80_to_145_bytes():
    assert {len(value) for _, value in traffic.events()} == set(range(80, 146))
    assert all(key == b"user-%d" % json.loads(value)["user"] for key, value in traffic.events())
