"""`topic dump`, `topic load` and `Cluster.load`, and the parts of `consume` that need schemas or transactions."""

import json
import struct
from contextlib import suppress
from io import BytesIO
from itertools import count
from pathlib import Path
from random import Random

import pytest

from barnabas import Cluster, Producer
from barnabas.cli.main import main
from barnabas.client.errors import TopicExists
from barnabas.client.json_records import NoEvent
from barnabas.cluster.dumps.loading import CheckedDump
from barnabas.registry.framing import encoder
from barnabas.registry.rest_client import RestClient
from support.registry import Rest, record
from support.saved_text import FORMS

ORDER = {"type": "record", "name": "Order", "fields": [{"name": "item", "type": "Item"}]}
ITEM = {"type": "record", "name": "Item", "fields": [{"name": "name", "type": "string"}]}
LARGE_KEY = struct.pack(">q", 2 << 24)  # begins like the schema id 2
SAMPLE = """\
{"dump":1,"topic":"sample","partitions":2,"configs":{"retention.ms":"-1"}}
{"schema":{"schema":"\\"string\\"","subject":"sample-value","version":1,"id":7}}

{"partition":1,"timestamp":5,"key":"Zoë","value":"5 €","value_schema_id":7,"headers":[["a",null],["a",{"base64":"/w=="}]]}
{"key_base64":"AAAAAAcCeA==","key_schema_id":7,"value":null}
"""  # noqa: E501
_names = count()


@pytest.fixture(scope="module")
def source():
    with Cluster(brokers=1, registry=True, isolation="thread") as cluster:
        rest = Rest(cluster.registry)
        rest.register("item", json.dumps(ITEM))
        rest.register("orders-value", json.dumps(ORDER), references=[{"name": "Item", "subject": "item", "version": 1}])
        framed = encoder(RestClient(cluster.registry), "orders-value", None)
        cluster.create_topic("orders", 3, configs={"retention.ms": -1, "max.message.bytes": 50_000})
        with Producer(cluster.access, compression="zstd") as producer:
            producer.send("orders", framed(b'{"item": {"name": "ink"}}'), LARGE_KEY, partition=0, timestamp=1)
            producer.send("orders", None, "gone", partition=0, headers=[("a", b"\xff"), ("a", None), ("ü", b"")])
            producer.send("orders", b"\r\n" * 40_000, "", partition=0)
        with Producer(cluster.access, transactional_id="t") as producer:
            with suppress(ZeroDivisionError), producer.transaction() as transaction:
                transaction.send("orders", "aborted", partition=2).result()
                raise ZeroDivisionError
            with producer.transaction() as transaction:
                transaction.send("orders", "committed", partition=2)
        yield cluster


@pytest.fixture(scope="module")
def target():
    """Its ids and versions differ from those of `source`."""
    with Cluster(brokers=1, registry=True, isolation="thread") as cluster:
        rest = Rest(cluster.registry)
        rest.register("other", '"int"')
        rest.register("item", json.dumps(ITEM | {"doc": "an earlier version"}))
        yield cluster


@pytest.fixture
def run(capfd):
    def one(cluster, *words):
        registry = ["--registry", cluster.registry] if words[0] == "topic" or "--decode" in words else []
        return main([*map(str, words), "--bootstrap", cluster.bootstrap, *registry]), *capfd.readouterr()

    return one


@pytest.fixture
def name():
    return f"topic-{next(_names)}"


def saved(folder: Path, topic: str, *records: dict, **configs) -> Path:
    head = {"dump": 1, "topic": topic, "partitions": 1, "configs": {k.replace("_", "."): v for k, v in configs.items()}}
    (path := folder / "dump.jsonl").write_text("\n".join(map(json.dumps, [head, *records])))
    return path


def test_another_cluster_gets_the_same_records_in_the_same_partitions(source, target, run, tmp_path):
    code, _, said = run(source, "topic", "dump", "orders", path := tmp_path / "orders.jsonl")
    assert code == 0 and "1 keys or values look framed" in said and said.endswith("dumped 4 records of orders\n")
    assert run(target, "topic", "load", path) == (0, "loaded 4 records and 2 schemas into orders\n", "")
    first, second = (
        [json.loads(line) for line in text.splitlines()]
        for text in (path.read_text(), run(target, "topic", "dump", "orders")[1])
    )
    assert first[0] == second[0] and first[0]["configs"] == {"max.message.bytes": "50000", "retention.ms": "-1"}
    assert second[2]["schema"]["references"] == [{"name": "Item", "subject": "item", "version": 2}]
    assert (first[3].pop("value_schema_id"), second[3].pop("value_schema_id")) == (2, 4)
    assert first[3:] == second[3:] and first[3]["value"] == {"item": {"name": "ink"}}
    before, after = (
        [one._replace(offset=0) for one in each.records("orders", decode=True)] for each in (source, target)
    )
    assert before == after and [one.key for one in after] == [LARGE_KEY, b"gone", b"", None]


@pytest.mark.long
@pytest.mark.parametrize("context", ["", "/contexts/.dev"])
def test_confluent_kafka_reads_a_loaded_record_whose_schema_is_in_a_header(
    source, target, run, tmp_path, name, context
):
    from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
    from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
    from confluent_kafka.serialization import MessageField, SerializationContext

    where, value = SerializationContext(name, MessageField.VALUE, []), {"n": 1 << 30, "m": 7}
    source.create_topic(name, 1)
    with SchemaRegistryClient({"url": source.registry + context}) as client, source.producer() as producer:
        conf = {"schema.id.serializer": header_schema_id_serializer}
        data = AvroSerializer(client, record(f"R{len(context)}", "n", "m"), conf=conf)(value, where)
        producer.send(name, data, headers=where.headers)
    run(source, "topic", "dump", name, tmp_path / "dump")
    assert target.load(tmp_path / "dump", "new-" + name) == 1
    [loaded] = target.records("new-" + name)
    with SchemaRegistryClient({"url": target.registry}) as client:
        assert AvroDeserializer(client)(loaded.value, SerializationContext(name, "value", [*loaded.headers])) == value
        assert context or f"new-{name}-value" in client.get_subjects()


def test_framed_bytes_get_the_new_id(target, tmp_path, name):
    (tmp_path / "dump").write_text(SAMPLE, "utf-8")
    target.load(tmp_path / "dump", name)
    assert {(one.key, one.value) for one in target.records(name, decode=True)} == {("Zoë".encode(), "5 €"), ("x", None)}


def test_an_open_transaction_ends_its_partition_with_a_warning(source, run, name):
    source.create_topic(name, 1)
    with Producer(source.access, transactional_id=name) as producer, producer.transaction() as transaction:
        transaction.send(name, "open").result()
        code, out, said = run(source, "topic", "dump", name)
    assert (code, len(out.splitlines())) == (0, 1) and "an open transaction hides" in said


def test_a_failed_dump_leaves_the_earlier_file(source, run, tmp_path):
    (path := tmp_path / "dump").write_text("earlier")
    assert run(source, "topic", "dump", "missing", path)[0] == 1
    assert [file.read_text() for file in tmp_path.iterdir()] == ["earlier"]


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ({"partition": 1}, "has partition 1, expected less than 1"),
        ({"\x1b[2J": 1}, "has `\\x1b[2J`, expected some of"),
        ({"value": 1, "value_schema_id": 3}, "has the schema id 3, which no earlier line has"),
        ({"dump": 1}, "begins a second dump"),
        ({"value_base64": "ü"}, "has a `value_base64` that is not base64"),
    ],
)
def test_a_bad_line_is_named_and_nothing_is_created(target, run, tmp_path, name, line, sentence):
    code, _, said = run(target, "topic", "load", saved(tmp_path, name, {"value": "fine"}, line))
    assert code == 1 and said.startswith(f"barnabas: line 3 {sentence}") and said.endswith("no record was written.\n")
    with target.admin() as admin:
        assert name not in admin.list_topics()


def test_a_load_that_the_cluster_ends_says_how_far_it_got(target, run, tmp_path, name):
    path = saved(
        tmp_path,
        name,
        {"key": "a", "value": "x" * 900},
        {"value": "x" * 900},
        max_message_bytes=1024,
        cleanup_policy="compact",
    )
    code, _, said = run(target, "topic", "load", path)
    assert code == 1 and f"{name} got only 1 of the 2 records" in said and len(target.records(name)) == 1


def test_an_existing_topic_needs_append(target, tmp_path, name):
    target.load(path := saved(tmp_path, name, {"value": "a"}))
    with pytest.raises(TopicExists, match="no record was written"):
        target.load(path)
    target.load(path, append=True)
    assert [one.value for one in target.records(name)] == [b"a", b"a"]


def test_old_records_keep_their_times_and_are_not_deleted(target, run, tmp_path, name):
    path = saved(tmp_path, name, {"timestamp": 1_700_000_000}, message_timestamp_type="LogAppendTime")
    assert "retention.ms=-1" in run(target, "topic", "load", path)[2]
    head, line = map(json.loads, run(target, "topic", "dump", name)[1].splitlines())
    assert head["configs"] == {"message.timestamp.type": "LogAppendTime", "retention.ms": "-1"}
    assert line["timestamp"] == 1_700_000_000
    target.create_topic(f"{name}-short", 1)
    assert "older than the retention" in run(target, "topic", "load", path, "--topic", f"{name}-short", "--append")[2]


def checked(data: bytes):
    dump = CheckedDump([data], BytesIO())
    return dump.topic, dump.parser.schemas, list(dump.records())


@pytest.mark.parametrize("form", FORMS)
def test_a_dump_means_the_same_however_it_was_saved(form):
    assert checked(FORMS[form]("\n" + SAMPLE)) == checked(SAMPLE.replace("\n\n", "\n").encode())


@pytest.mark.long
def test_a_damaged_dump_is_read_or_refused_with_its_line():
    """Each example changes some bytes, or replaces one value in a line with a value of another kind."""
    random, refused = Random(51), 0
    odd = [None, True, -1, 1 << 70, 1.5, "", "\ud800", "ü", [], [[1]], [[None, {}]], {}, {"base64": 1}, 7]
    for _ in range(600):
        lines = [json.loads(line) for line in SAMPLE.split("\n") if line]
        fields = random.choice([*lines, lines[1]["schema"]])
        fields[random.choice([*fields, "references", "value_base64", "key_schema_id"])] = random.choice(odd)
        data = bytearray("\n".join(map(json.dumps, lines)).encode())
        if random.random() < 0.5:
            data, at = bytearray(SAMPLE.encode()), random.randrange(len(SAMPLE))
            data[at : at + random.randrange(3)] = random.randbytes(random.randrange(3))
        try:
            checked(bytes(data))
        except NoEvent as error:
            refused += 1
            assert str(error).startswith("line "), data  # noqa: PT017
    assert 200 < refused < 600


# --- consume ---


def test_a_search_sees_decoded_values_and_says_when_it_cannot(source, run):
    words = ("consume", "orders", "--from-beginning", "--to-end", "--grep", '"name":"ink"')
    assert run(source, *words, "--decode")[:2] == (0, '{"item":{"name":"ink"}}\n')
    _, out, said = run(source, *words)
    assert out == "" and said.count("--decode") == 1


def test_json_with_aborted_records_names_the_option(source, run):
    words = ("consume", "orders", "--from-beginning", "--to-end", "--json", "--partition", 2)
    _, out, said = run(source, *words)
    assert "aborted" in out and said.count("--isolation committed") == 1
    _, out, said = run(source, *words, "--isolation", "committed")
    assert "aborted" not in out and said == ""
