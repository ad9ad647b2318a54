"""`schema`, `produce --schema` and `consume --decode`, in this process."""

import json
import socket
import subprocess
import sys
from itertools import islice
from uuid import UUID

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from barnabas import Cluster, Consumer, Producer
from barnabas.cli.main import main
from barnabas.client.errors import BarnabasError
from barnabas.registry.rest_client import RestClient
from support.registry import record

# For each format: the name of a reference, its text, and a schema that uses it.
SCHEMAS = {
    "avsc": ("Item", record("Item", "n"), '{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}'),
    "json": ("item.json", '{"properties":{"n":{"type":"integer"}}}', '{"properties":{"item":{"$ref":"item.json"}}}'),
    "proto": (
        "item.proto",
        'syntax = "proto3"; message Item { int32 n = 1; }',
        'syntax = "proto3"; import "item.proto"; message Order { Item item = 1; }',
    ),
}
ALL = ("--from-beginning", "--to-end")


@pytest.fixture
def run(registry_cluster, tmp_path, monkeypatch, capfdbinary):
    """Run a command, and return its exit code, its output and its messages. Keywords are files to write first."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BARNABAS_DATA", str(registry_cluster.directory))
    for name in ("BARNABAS_BOOTSTRAP", "SCHEMA_REGISTRY_URL"):
        monkeypatch.delenv(name, raising=False)

    def one(*words, given="", **files):
        for suffix, text in {"input": given, **files}.items():
            (tmp_path / f"s.{suffix}").write_text(text)
        with (tmp_path / "s.input").open() as source:
            monkeypatch.setattr(sys, "stdin", source)
            code = main([str(word) for word in words])
        out, err = capfdbinary.readouterr()
        return code, out.decode(errors="backslashreplace"), err.decode()

    return one


@pytest.fixture
def topic(registry_cluster, subject):
    registry_cluster.create_topic(subject, partitions=1)
    return subject


def test_a_body_that_was_saved_for_curl_is_registered_as_that_request(run, rest, subject):
    body = {"schema": record("R", "a"), "metadata": {"properties": {"owner": "ann"}}}
    assert run("schema", "register", subject, "s.json", json=json.dumps(body))[0] == 0
    stored = rest("GET", f"/subjects/{subject}/versions/1")
    assert (stored["schemaType"], stored["metadata"]) == ("AVRO", body["metadata"])
    code, _, said = run("schema", "check", subject, "s.json", "--type", "json", json=json.dumps(stored))
    assert (code, "schemaType AVRO" in said) == (2, True)


def test_register_names_the_version_that_only_new_metadata_has_made(run, rest, subject):
    rest.register(subject, '"int"')
    rest("PUT", f"/config/{subject}", {"defaultMetadata": {"properties": {"owner": "ann"}}})
    assert "is version 2 of" in run("schema", "register", subject, "s.avsc", avsc='"int"')[1]
    assert (
        "is version 3 of" in run("schema", "register", subject, "s.json", json='{"metadata": {"sensitive": ["a"]}}')[1]
    )


@pytest.mark.long
def test_the_life_of_a_subject(run, subject):
    subject += "/a b"
    code, out, _ = run("schema", "register", subject, "s.avsc", "--json", avsc="\ufeff" + record("subject", "a"))
    first = json.loads(out)
    assert (code, first) == (0, {"subject": subject, "version": 1, "id": first["id"], "type": "AVRO"})

    code, out, _ = run("schema", "check", subject, "s.avsc", avsc=record("subject", "a", "b"))
    assert (code, "not compatible" in out, "`subject.b`" in out) == (1, True, True)
    code, _, said = run("schema", "register", subject, "s.avsc")
    assert (code, "`subject.b`" in said) == (1, True)
    code, out, _ = run("schema", "check", subject, "s.avsc", "--version", 1, "--json", avsc=record("subject", "b="))
    assert (code, json.loads(out)) == (0, {"compatible": True, "problems": []})
    assert f"version 2 of {subject}" in run("schema", "register", subject, "s.avsc")[1]

    assert [row["version"] for row in json.loads(run("schema", "list", subject, "--json")[1])] == [1, 2]
    assert [line.split()[2] for line in run("schema", "list")[1].splitlines() if subject in line] == ["2"]
    _, out, said = run("schema", "show", subject, "--version", 1)
    assert (json.loads(out), "compatibility BACKWARD" in said) == (json.loads(record("subject", "a")), True)
    assert json.loads(json.loads(run("schema", "show", "--id", first["id"], "--json")[1])["schema"]) == json.loads(out)

    assert run("schema", "delete", subject, "--version", 1)[1] == f"deleted 1 version of {subject}: 1\n"
    assert run("schema", "delete", subject, "--version", 1)[0] == 1
    assert run("schema", "delete", subject, "--version", 1, "--permanent")[0] == 0
    assert json.loads(run("schema", "delete", subject, "--permanent", "--json")[1])["versions"] == [2]
    code, _, said = run("schema", "show", subject)
    assert (code, "not found" in said) == (1, True)


@pytest.mark.parametrize("suffix", ["avsc", *(pytest.param(one, marks=pytest.mark.long) for one in ("json", "proto"))])
def test_records_are_written_and_shown_as_json(run, topic, suffix):
    name, inner, outer = SCHEMAS[suffix]
    run("schema", "register", f"{topic}-key", f"s.{suffix}", **{suffix: inner})
    reference = ("--reference", f"{name}={topic}-key")
    code, out, said = run("schema", "register", topic, f"s.{suffix}", *reference, "--json", **{suffix: outer})
    assert code == 0, said
    schemas = ("--schema", topic, "--key-schema", f"{topic}-key")

    lines = '{"n": 1}|{"item": {"n": 2}}\n\n{"n": 3}|gone\n{"n": 4}|{"item": {"n": "x"}}\n{"n": 5}|gone\n'
    code, _, said = run("produce", topic, *schemas, "--key-separator", "|", "--null", "gone", given=lines)
    assert (code, "the value of line 4" in said, "2 records written" in said) == (1, True, True), said
    shown = '{"n":1}|{"item":{"n":2}}\n{"n":3}|\n'
    assert run("consume", topic, *ALL, "--decode", "--key-separator", "|") == (0, shown, "")

    lines = run("consume", topic, *ALL, "--decode", "--json")[1]
    first, second = map(json.loads, lines.splitlines())
    assert (first["value"], first["value_schema_id"]) == ({"item": {"n": 2}}, json.loads(out)["id"])
    assert (second["key"], second["value"]) == ({"n": 3}, None)
    assert run("produce", topic, *schemas, "--json", given=lines)[0] == 0
    assert run("consume", topic, *ALL, "--decode", "--format", "{key}|{value}")[1] == shown * 2


@pytest.mark.long
def test_confluents_serializers_and_the_commands_read_each_other(run, topic, registry_cluster):
    context = SerializationContext(topic, MessageField.VALUE)
    with SchemaRegistryClient({"url": registry_cluster.registry}) as client:
        with Producer(registry_cluster.bootstrap) as producer:
            producer.send(topic, AvroSerializer(client, record("R", "a"))({"a": 1}, context))
        run("schema", "register", f"{topic}-value", "s.avsc", avsc=record("R", "b="))
        run("produce", topic, "--schema", f"{topic}-value", "--schema-version", 1, given='{"a": 2}')
        with Consumer(registry_cluster.bootstrap, topic, start="earliest") as consumer:
            values = [AvroDeserializer(client)(one.value, context) for one in islice(consumer, 2)]
    assert values == [{"a": 1}, {"a": 2}]
    assert run("consume", topic, *ALL, "--decode")[1] == '{"a":1}\n{"a":2}\n'


def test_an_avro_record_in_a_json_file(run, subject):
    out = run("schema", "register", subject, "s.json", "--json", json=record("R", "a"))[1]
    assert json.loads(out)["type"] == "AVRO"


@pytest.mark.long
def test_a_whole_file_from_windows_is_one_value(run, topic, rest):
    rest.register(topic, record("R", "a"))
    assert run("produce", topic, "--schema", topic, "--whole", given='\ufeff{\r\n  "a": 1\r\n}\r\n')[0] == 0
    assert run("consume", topic, *ALL, "--decode")[1] == '{"a":1}\n'


def test_records_that_are_not_framed_are_shown_as_they_are(run, topic, registry_cluster, rest):
    header = b"\0" + rest.register(topic, '"string"').to_bytes(4)
    with Producer(registry_cluster.bootstrap) as producer:
        for value in (b"plain", b"", b"\0\0", bytes(8), b"\0\x7f\0\0\0x", header + b"\x7e"):
            producer.send(topic, value)
    plain = run("consume", topic, *ALL, "--json")[1]
    run("produce", topic, "--json", "--schema", topic, given='{"value": "ink"}')
    code, out, said = run("consume", topic, *ALL, "--json", "--decode")
    assert (code, out.startswith(plain), json.loads(out.removeprefix(plain))["value"]) == (0, True, "ink")
    unknown, broken = said.splitlines()
    assert ("offset 4" in unknown, "no schema with the id" in unknown, "offset 5" in broken) == (True, True, True)


def test_a_header_with_the_schema_is_obeyed_and_not_copied(run, topic, registry_cluster, rest):
    stored = rest("POST", f"/subjects/{topic}/versions", {"schema": '"string"'})
    with Producer(registry_cluster.bootstrap) as producer:
        for header in (b"\1" + UUID(stored["guid"]).bytes, b"\0" + stored["id"].to_bytes(4), b"\1" * 17, b""):
            producer.send(topic, b"\6ink", headers=[("__value_schema_id", header)])
    _, out, said = run("consume", topic, *ALL, "--decode", "--json")
    assert ("no schema with the GUID" in said, "neither a GUID nor an id" in said) == (True, True)
    run("produce", topic, "--json", "--schema", topic, given=out.splitlines()[0])
    assert run("consume", topic, *ALL, "--decode")[1] == '"ink"\n' * 2 + "\6ink\n" * 2 + '"ink"\n'


@pytest.mark.long
def test_a_copied_null_does_not_become_a_tombstone(run, topic, rest):
    rest.register(topic, '["null", "int"]')
    run("produce", topic, "--schema", topic, "--null", "gone", given="null\ngone\n")
    run("produce", topic, "--schema", topic, "--json", given=run("consume", topic, *ALL, "--decode", "--json")[1])
    assert run("consume", topic, *ALL, "--decode")[1] == "null\n\n" * 2


@pytest.mark.long
def test_a_group_does_not_skip_records_when_the_registry_fails(run, topic, rest, monkeypatch):
    rest.register(topic, '"int"')
    run("produce", topic, given="plain")
    run("produce", topic, "--schema", topic, given="1\n2")
    words = ("consume", topic, "--group", topic, "--from-beginning", "--decode", "--timeout", 10)

    def fail(self, number, subject):
        raise BarnabasError("the registry is away")

    with monkeypatch.context() as patch:
        patch.setattr(RestClient, "with_id", fail)
        assert run(*words)[:2] == (1, "plain\n")
    assert run(*words, "-n", 2)[1] == "1\n2\n"


def test_how_commands_find_the_registry(run, registry_cluster, monkeypatch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        nobody = f"http://127.0.0.1:{closed.getsockname()[1]}"
        monkeypatch.setenv("http_proxy", nobody)
        monkeypatch.setenv("SCHEMA_REGISTRY_URL", nobody)
        assert f"no schema registry answers at {nobody}" in run("schema", "list")[2]
        assert run("schema", "list", "--registry", registry_cluster.registry + "/")[0] == 0
        assert run("schema", "list", "--data", registry_cluster.directory)[0] == 0
    monkeypatch.delenv("SCHEMA_REGISTRY_URL")
    code, _, said = run("consume", "t", "--decode", "--bootstrap", registry_cluster.bootstrap)
    assert (code, "give --registry" in said) == (2, True)


@pytest.mark.parametrize(
    "words",
    [
        "schema list --registry localhost:8081",
        "schema list --registry http://localhost:port",
        "schema show",
        "schema show --id 1 --version 1",
        "schema register s s.avsc --reference s",
        "produce t --schema-version 1",
        "produce t --key-schema s",
        "produce t --registry x",
        "consume t --registry x",
    ],
)
def test_wrong_usage(run, words):
    assert run(*words.split())[0] == 2


@pytest.mark.long
def test_a_cluster_without_a_registry_and_standard_input(run, registry_cluster, subject):
    with Cluster(1) as bare:
        assert "has no schema registry" in run("schema", "list", "--data", bare.directory)[2]
    command = [sys.executable, "-m", "barnabas", "schema", "register", subject, "-", "--type", "JSON", "--json"]
    assert json.loads(subprocess.check_output(command, input=b"{}"))["type"] == "JSON"
