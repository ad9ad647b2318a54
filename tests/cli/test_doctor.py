"""`doctor` and `run --doctor`, with the requests of real clusters."""

import json
import sys
from contextlib import suppress

import pytest

from barnabas import Cluster, Producer
from barnabas.storage.records.batch import Record, encode_batch
from support.commands import Shell
from support.kafka_client import KafkaClient
from support.real_clusters import home


def test_the_doctor_sees_keys_and_aborts_in_the_log_of_a_cluster(capsys):
    barnabas = Shell(capsys)
    with Cluster(1, isolation="thread", faults="allowed", topics={"t": 2, "u": 1}) as cluster:
        with (
            Producer(cluster.access, transactional_id="x") as producer,
            suppress(KeyError),
            producer.transaction() as transaction,
        ):
            transaction.send("u", "aborted").result(timeout=30)
            raise KeyError
        assert cluster.records("u") == []  # it waits for the marker
        with KafkaClient(cluster.kafka) as client:
            for index in (0, 1):
                client.produce("t", encode_batch([Record(b"\x1b", b"v")]), index)
            client.fetch(client.metadata("u"))
        doctor = ("doctor", "--data", cluster.directory, "--skip", "no-idempotence")
        assert [hint["rule"] for hint in json.loads(barnabas(*doctor, "--json"))["hints"]] == [
            "split-key",
            "aborted-reads",
        ]
        report = barnabas(*doctor, "--client", "te*", code=1)
    assert r"wrote the key b'\x1b' to partition 0 of 't'" in report
    assert "FINDING aborted-reads: the client 'test'" in report


@pytest.mark.long
def test_a_finding_fails_a_command_that_passes(tmp_path):
    program = """if True:
        import os, confluent_kafka
        producer = confluent_kafka.Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
        producer.produce("t", b"x")
        print(producer.flush(60))
    """
    words = ["run", "--brokers=1", "--topic=t", "--doctor-json=found.json", "--", sys.executable, "-c"]
    with home(tmp_path) as place:
        process = place.begin(["-m", "barnabas", *words, program])
        output, said = process.communicate(timeout=300)
    assert (process.returncode, output) == (1, "0\n")
    assert "FINDING no-idempotence" in said
    assert [each["rule"] for each in json.loads((tmp_path / "found.json").read_text())["findings"]] == [
        "no-idempotence"
    ]
