"""Barnabas answers as Apache Kafka does: runs `tools/kafka_conformance` with Kafka's recorded answers."""

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

TOOL = Path(__file__).resolve().parents[3] / "tools" / "kafka_conformance"


def check(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, TOOL, *arguments], capture_output=True, text=True, check=False)


@pytest.mark.long
def test_every_api_and_version_differs_only_as_documented() -> None:
    done = check()
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.heavy
def test_so_does_a_broker_that_is_neither_controller_nor_coordinator():
    done = check("--cluster")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.heavy
def test_a_cluster_like_kafka_has_only_the_differences_that_remain():
    done = check("--like", "kafka")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.long
def test_so_do_the_answers_to_users_with_too_few_and_with_the_needed_acls():
    done = check("--acls")
    assert done.returncode == 0, done.stdout + done.stderr


def test_at_most_twenty_differences_remain_and_seven_in_a_cluster_like_kafka() -> None:
    known = tomllib.loads((TOOL / "differences.toml").read_text())["difference"]
    assert len(known) <= 20
    assert sum(not difference.get("default_only") for difference in known) <= 7


@pytest.mark.long
def test_another_field_and_a_missing_answer_fail_the_check(tmp_path: Path) -> None:
    [recorded] = TOOL.glob("*[0-9].jsonl")
    changed = recorded.read_text().replace('"high_watermark":3', '"high_watermark":4').replace("SaslHandshake", "Gone")
    (tmp_path / "answers").write_text(changed)
    done = check("--answers", tmp_path / "answers", "Fetch", "SaslHandshake")
    assert done.returncode == 1
    assert "/high_watermark: Kafka 4, Barnabas 3" in done.stdout
    assert 'SaslHandshake, valid, /: Kafka "not recorded"' in done.stdout
