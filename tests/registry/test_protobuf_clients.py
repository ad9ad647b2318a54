"""confluent-kafka's Protobuf serializers against a real registry. They send and fetch serialized descriptors."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from urllib.parse import quote

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import AsyncSchemaRegistryClient, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.protobuf import (
    AsyncProtobufDeserializer,
    AsyncProtobufSerializer,
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.message_factory import GetMessages

from barnabas.registry.formats import parse
from barnabas.registry.formats.schema import Source
from support.registry import Refusal

MONEY = 'syntax = "proto3"; package shop; message Money { sint64 cents = 1; }'
ITEM = 'syntax = "proto3"; package shop; import "shop/money.proto"; message Item { string name = 1; Money price = 2; }'
ORDER = """syntax = "proto3"; package shop; import "shop/item.proto"; import "google/protobuf/timestamp.proto";
message Order {
  map<string, Line> lines = 1;
  message Line { Item item = 1; optional int32 count = 2; }
  google.protobuf.Timestamp placed_at = 2;
}
message Refund { oneof reason { string text = 1; Item broken = 2; } }
"""
FILES = {
    "shop/money.proto": MONEY,
    "shop/item.proto": ITEM,
    "shop/order.proto": ORDER,
    "other.proto": 'syntax = "proto3"; package other; message Order { float a = 1; }',
}
INK = {"name": "ink", "price": {"cents": "-250"}}
VALUES = {
    "shop.Order": {"lines": {"a": {"item": INK, "count": 0}}, "placedAt": "2024-02-29T12:00:00Z"},
    "shop.Order.Line": {"item": INK, "count": 3},
    "shop.Refund": {"broken": INK},
}


@pytest.fixture(scope="module")
def messages(tmp_path_factory):
    """A message of each type, whose class comes from protoc as a user runs it."""
    folder = tmp_path_factory.mktemp("protos")
    (folder / "shop").mkdir()
    for name, text in FILES.items():
        (folder / name).write_text(text)
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--include_imports", "--descriptor_set_out=set"]
    subprocess.run([*protoc, *FILES], cwd=folder, check=True)
    classes = GetMessages(FileDescriptorSet.FromString((folder / "set").read_bytes()).file)
    classes["shop.Order.Line"] = classes["shop.Order"].Line
    values = VALUES | {"other.Order": {}}
    return {name: json_format.ParseDict(value, classes[name]()) for name, value in values.items()}


@pytest.fixture
def client(registry_cluster):
    with SchemaRegistryClient({"url": registry_cluster.registry}) as client:
        yield client


@pytest.fixture
def context(subject):
    return SerializationContext(subject, MessageField.VALUE)


def test_the_blocking_serializer_registers_the_imports_and_another_client_reads_each_message(
    registry_cluster, client, context, messages, rest
):
    records = [ProtobufSerializer(type(messages[name]), client)(messages[name], context) for name in VALUES]
    with SchemaRegistryClient({"url": registry_cluster.registry}) as reader:
        for name, record in zip(VALUES, records, strict=True):
            assert ProtobufDeserializer(type(messages[name]), None, reader)(record, context) == messages[name]

    stored = rest("GET", f"/subjects/{context.topic}-value/versions/latest")
    assert stored["version"] == 1 and "map<string, .shop.Order.Line> lines = 1;" in stored["schema"]
    assert stored["references"] == [{"name": "shop/item.proto", "subject": "shop/item.proto", "version": 1}]
    assert rest.register(context.topic, ORDER, schemaType="PROTOBUF", references=stored["references"]) == stored["id"]

    ours = parse("PROTOBUF", stored["schema"], [Source("shop/money.proto", MONEY), Source("shop/item.proto", ITEM)])
    for (name, value), record in zip(VALUES.items(), records, strict=True):
        document = value if name == "shop.Order" else {"@type": name, **value}
        assert json.loads(ours.decode(record[5:])) == document
        assert ours.encode(json.dumps(document).encode()) == record[5:]


@pytest.mark.long
@pytest.mark.parametrize(
    "settings",
    [{}, {"normalize.schemas": True, "skip.known.types": False}],
    ids=["defaults", "all imports"],
)
def test_the_asyncio_serializer_and_deserializer(registry_cluster, context, messages, settings):
    async def there_and_back(message):
        async with (
            AsyncSchemaRegistryClient({"url": registry_cluster.registry}) as writer,
            AsyncSchemaRegistryClient({"url": registry_cluster.registry}) as reader,
        ):
            serializer = await AsyncProtobufSerializer(type(message), writer, dict(settings))
            deserializer = await AsyncProtobufDeserializer(type(message), None, reader)
            return await deserializer(await serializer(message, context), context)

    for name in VALUES:
        assert asyncio.run(there_and_back(messages[name])) == messages[name]


@pytest.mark.long
@pytest.mark.parametrize("settings", [{}, {"use.latest.version": True}], ids=["look-up", "latest version"])
def test_a_serializer_that_may_not_register_finds_a_schema_that_was_registered_as_text(
    registry_cluster, client, context, messages, rest, settings
):
    references = []
    for subject, text in (("shop/money.proto", MONEY), ("shop/item.proto", ITEM), (f"{context.topic}-value", ORDER)):
        schema_id = rest.register(quote(subject, safe=""), text, schemaType="PROTOBUF", references=references)
        references = [{"name": subject, "subject": subject, "version": 1}]
    order = messages["shop.Order"]
    serializer = ProtobufSerializer(type(order), client, {"auto.register.schemas": False, **settings})
    producer = Producer({"bootstrap.servers": registry_cluster.kafka})
    producer.produce(context.topic, serializer(order, context), partition=0)
    assert producer.flush(30) == 0
    with Consumer({"bootstrap.servers": registry_cluster.kafka, "group.id": context.topic}) as consumer:
        consumer.assign([TopicPartition(context.topic, 0, 0)])
        record = consumer.poll(30).value()
    assert int.from_bytes(record[1:5]) == schema_id
    assert ProtobufDeserializer(type(order), None, client)(record, context) == order


@pytest.mark.long
def test_a_serializer_learns_why_its_schema_is_incompatible(client, context, messages, rest):
    rest.register(f"{context.topic}-value", FILES["other.proto"].replace("float", "string"), schemaType="PROTOBUF")
    with pytest.raises(SchemaRegistryError, match=r"other\.Order\.a = 1: .*FIELD_SCALAR_KIND_CHANGED") as refusal:
        ProtobufSerializer(type(messages["other.Order"]), client)(messages["other.Order"], context)
    assert refusal.value.http_status_code == 409


@pytest.mark.long
@pytest.mark.parametrize("level", ["BACKWARD", "FORWARD", "FULL"])
def test_only_a_transitive_level_refuses_a_number_that_returns_with_another_type(rest, subject, level):
    def register(field):
        return rest.register(subject, f'syntax = "proto3"; message M {{ {field} }}', schemaType="PROTOBUF")

    rest("PUT", f"/config/{subject}", {"compatibility": f"{level}_TRANSITIVE"})
    assert isinstance(register("int32 a = 1;"), int) and isinstance(register(""), int)
    assert register("string a = 1;") == Refusal(409) and "M.a = 1" in rest.message
    rest("PUT", f"/config/{subject}", {"compatibility": level})
    assert isinstance(register("string a = 1;"), int)


@pytest.mark.long
def test_the_node_outlives_a_schema_that_crashes_protoc(rest, subject):
    text = f"""import "google/protobuf/descriptor.proto"; message R {{ optional R r = 1; }}
        extend google.protobuf.FileOptions {{ optional R o = 5000; }} option (o){".r" * 10_000} = {{}};"""
    assert rest.register(subject, text, schemaType="PROTOBUF") == Refusal(42201) and "too deeply" in rest.message
    assert isinstance(rest.register(subject, MONEY, schemaType="PROTOBUF"), int)
