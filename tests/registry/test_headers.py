"""confluent-kafka and our decoder read records with the schema in a header, and records of a context."""

import json

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message_factory import GetMessages

from barnabas import Cluster
from barnabas.registry.framing import Decoder
from barnabas.registry.rest_client import RestClient
from support.registry import Rest, record

FIELD = {"name": "n", "number": 1, "type": "TYPE_INT32", "label": "LABEL_OPTIONAL"}
FILE = FileDescriptorProto(
    name="two.proto", syntax="proto3", message_type=[{"name": "A"}, {"name": "B", "field": [FIELD]}]
)
SECOND = GetMessages([FILE])["B"]


@pytest.fixture(scope="module", params=["kafka", pytest.param("barnabas", marks=pytest.mark.long)])
def cluster(request):
    """With like="kafka", the first id of each context also means another schema in the default context."""
    with Cluster(brokers=1, registry=True, like=request.param) as started:
        Rest(started.registry).register("other", '"string"')
        yield started


def serdes(kind, writer, reader, conf):
    """Return a value, its serializer, a deserializer, and the value as our decoder shows it."""
    if kind == "avro":
        value = {"n": 1 << 30, "m": 7}  # the deserializer wants six bytes, also without a prefix
        return value, AvroSerializer(writer, record("R", "n", "m"), conf=conf), AvroDeserializer(reader), value
    if kind == "json":
        serializer = JSONSerializer('{"title": "R", "type": "object"}', writer, conf=conf)
        return {"n": 7}, serializer, JSONDeserializer(None, schema_registry_client=reader), {"n": 7}
    serializer = ProtobufSerializer(SECOND, writer, conf)
    return SECOND(n=7), serializer, ProtobufDeserializer(SECOND, None, reader), {"@type": "B", "n": 7}


@pytest.mark.parametrize("kind", ["avro", "json", "protobuf"])
@pytest.mark.parametrize(
    ("in_header", "in_context"), [(True, False), (False, True), pytest.param(True, True, marks=pytest.mark.long)]
)
def test_a_reader_that_names_no_context_finds_the_schema(cluster, subject, kind, in_header, in_context):
    url = cluster.registry + (f"/contexts/.{subject}" if in_context else "")
    conf = {"schema.id.serializer": header_schema_id_serializer} if in_header else {}
    with SchemaRegistryClient({"url": url}) as writer, SchemaRegistryClient({"url": cluster.registry}) as reader:
        value, serializer, deserializer, shown = serdes(kind, writer, reader, conf)
        context = SerializationContext(subject, MessageField.VALUE, [])
        data = serializer(value, context)
        assert (bool(context.headers), deserializer(data, context)) == (in_header, value)
        assert (f":.{subject}:{subject}-value" in reader.get_subjects()) == in_context
    header = dict(context.headers).get("__value_schema_id")
    assert json.loads(Decoder(RestClient(cluster.registry)).decode(data, header, f"{subject}-value")[1]) == shown
