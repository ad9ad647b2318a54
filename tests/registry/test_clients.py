"""The clients of others work with the registry: confluent-kafka and python-schema-registry-client."""

import asyncio
import json
from pathlib import Path

import pytest
from confluent_kafka.schema_registry import AsyncSchemaRegistryClient, Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import (
    AsyncAvroDeserializer,
    AsyncAvroSerializer,
    AvroDeserializer,
    AvroSerializer,
)
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import (
    AsyncJSONDeserializer,
    AsyncJSONSerializer,
    JSONDeserializer,
    JSONSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext

from support.recipes import recipes, run
from support.registry import record

VALUE = {"price": {"cents": 250}}
PRICES = {
    "AVRO": ("Price", record("Price", "cents")),
    "JSON": ("price.json", json.dumps({"type": "object", "properties": {"cents": {"type": "integer"}}})),
}
ORDERS = {
    "AVRO": {"type": "record", "name": "Order", "fields": [{"name": "price", "type": "Price"}]},
    "JSON": {"title": "Order", "type": "object", "properties": {"price": {"$ref": "price.json"}}},
}


@pytest.fixture(params=["AVRO", "JSON"])
def order(request, rest, subject):
    """A schema that refers to a registered one."""
    kind = request.param
    name, price = PRICES[kind]
    rest.register(f"{subject}-price", price, schemaType=kind)
    return Schema(json.dumps(ORDERS[kind]), kind, [SchemaReference(name, f"{subject}-price", 1)])


@pytest.mark.parametrize("conf", [{}, {"auto.register.schemas": False, "use.latest.version": True}])
def test_confluent_kafka_writes_and_reads_with_references(registry_cluster, subject, order, conf):
    context, url = SerializationContext(subject, MessageField.VALUE), {"url": registry_cluster.registry}
    with SchemaRegistryClient(url) as writer, SchemaRegistryClient(url) as reader:
        if conf:
            writer.register_schema(f"{subject}-value", order)
        if order.schema_type == "AVRO":
            serializer, deserializer = AvroSerializer(writer, order, conf=conf), AvroDeserializer(reader)
        else:
            serializer = JSONSerializer(order, writer, conf=conf)
            deserializer = JSONDeserializer(None, schema_registry_client=reader)
        data = serializer(VALUE, context)
        assert deserializer(data, context) == VALUE
        assert int.from_bytes(data[1:5]) == reader.get_latest_version(f"{subject}-value").schema_id


def test_confluent_kafka_does_so_with_asyncio(registry_cluster, subject, order):
    context, url = SerializationContext(subject, MessageField.VALUE), {"url": registry_cluster.registry}

    async def there_and_back():
        async with AsyncSchemaRegistryClient(url) as writer, AsyncSchemaRegistryClient(url) as reader:
            if order.schema_type == "AVRO":
                serializer, deserializer = await AsyncAvroSerializer(writer, order), await AsyncAvroDeserializer(reader)
            else:
                serializer = await AsyncJSONSerializer(order, writer)
                deserializer = await AsyncJSONDeserializer(None, schema_registry_client=reader)
            return await deserializer(await serializer(VALUE, context), context)

    assert asyncio.run(there_and_back()) == VALUE


def test_confluent_kafka_administers_subjects(registry_cluster, subject):
    with SchemaRegistryClient({"url": registry_cluster.registry}) as client:
        first, broken = Schema(record("R", "a", doc=subject)), Schema(record("R", "a", "b"))
        number = client.register_schema(subject, first)
        client.set_compatibility(subject, "full")
        assert client.get_compatibility(subject) == "FULL"
        assert (client.test_compatibility(subject, first), client.test_compatibility(subject, broken)) == (True, False)
        with pytest.raises(SchemaRegistryError, match="incompatible") as refused:
            client.register_schema(subject, broken)
        assert (refused.value.http_status_code, refused.value.error_code) == (409, 409)
        assert client.get_subjects_by_schema_id(number) == [subject]
        assert client.get_global_mode() == "READWRITE"
        assert client.delete_subject(subject) == client.delete_subject(subject, permanent=True) == [1]


def test_python_schema_registry_client_registers_checks_and_serializes(registry_cluster, subject):
    from schema_registry.client import SchemaRegistryClient as Client
    from schema_registry.client.schema import AvroSchema, JsonSchema
    from schema_registry.serializers import AvroMessageSerializer, JsonMessageSerializer

    writer, reader = Client(registry_cluster.registry), Client(registry_cluster.registry)
    avro, other = AvroSchema(record("Price", "cents")), JsonSchema(PRICES["JSON"][1])
    for name, schema, serializer in (
        (subject, avro, AvroMessageSerializer),
        (f"{subject}-json", other, JsonMessageSerializer),
    ):
        data = serializer(writer).encode_record_with_schema(name, schema, {"cents": 250})
        assert serializer(reader).decode_message(data) == {"cents": 250}
    assert reader.check_version(subject, avro).version == 1
    assert reader.update_compatibility("FULL", subject) and reader.get_compatibility(subject) == "FULL"
    assert reader.test_compatibility(subject, AvroSchema(record("Price", "cents", "more"))) is False
    assert (reader.delete_subject(subject), reader.get_versions(subject)) == ([1], [])


@pytest.mark.long
def test_the_first_example_prints_what_its_page_says(capsys):
    first = recipes(Path(__file__).resolve().parents[2] / "docs" / "guides" / "schema-registry.md")[0]
    run(first)
    assert capsys.readouterr().out == first.prints


def test_the_settings_for_an_open_registry_are_only_its_url(registry_cluster):
    assert registry_cluster.client_config("schema-registry", "ann") == {"url": registry_cluster.registry}
