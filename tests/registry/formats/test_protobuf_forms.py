"""A Protobuf schema is the same as text and as a descriptor, and its printed text compiles to the same descriptor."""

from __future__ import annotations

import base64
from importlib import import_module

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from protobuf_batches import compile_all
from random_protos import OPTIONS, RandomFile

from barnabas.registry.formats.protobuf import ProtobufSchema, parse
from barnabas.registry.formats.protobuf.well_known import CONFLUENT_TEXTS, well_known_texts
from barnabas.registry.formats.schema import InvalidSchema, Source

WRITTEN = """// An order.
syntax='proto3'; package shop; import "confluent/meta.proto"; import "google/type/money.proto";
message Order { map<string,Line> lines=2; message Line { google.type.Money price=1; }
  oneof payer { string user_name=4; int64 account=3 [json_name="id"]; }
  optional string note=1 [(confluent.field_meta).doc="für dich"]; reserved 9 to max; }
"""
PRINTED = """syntax = "proto3";
package shop;

import "confluent/meta.proto";
import "google/type/money.proto";

message Order {
  map<string, .shop.Order.Line> lines = 2;
  oneof payer {
    string user_name = 4;
    int64 account = 3 [json_name = "id"];
  }
  optional string note = 1 [(.confluent.field_meta) = { doc: "für dich" }];
  message Line {
    .google.type.Money price = 1;
  }
  reserved 9 to max;
}
"""


def serialized(file: FileDescriptorProto) -> str:
    return base64.b64encode(file.SerializeToString()).decode()


def test_text_and_a_descriptor_with_any_file_name_are_the_same_schema():
    schema = parse(WRITTEN)
    assert schema.text == schema.formatted("resolved") == PRINTED
    file = FileDescriptorProto.FromString(base64.b64decode(schema.formatted("serialized")))
    assert [message.name for message in file.message_type[0].nested_type] == ["LinesEntry", "Line"]
    file.name = "shop/order.proto"
    assert parse(serialized(file)).formatted("serialized") == schema.formatted("serialized")


@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 70), marks=pytest.mark.search)], ids=str)
def test_the_text_of_a_random_file_compiles_to_the_same_descriptor(seeds):
    references = {"options.proto": OPTIONS}
    originals = compile_all([RandomFile(seed).text for seed in seeds], references)
    schemas = [ProtobufSchema(files) for files in originals]
    assert all(any(word in each.text for each in schemas) for word in ("group ", "map<", "oneof ", "edition", "proto3"))
    printed = compile_all([schema.text for schema in schemas], references)
    normalized = compile_all([schema.normalized for schema in schemas], references)
    for seed, schema, before, after, ordered in zip(seeds, schemas, originals, printed, normalized, strict=True):
        assert ProtobufSchema(after).text == schema.text, seed
        assert with_custom_options(after) == with_custom_options(before), seed
        assert ProtobufSchema(ordered).normalized == schema.normalized, seed
        assert ProtobufSchema(ordered).messages == schema.messages, seed
        assert ProtobufSchema(ordered).problems_reading(schema) == [], seed


def with_custom_options(files: list[FileDescriptorProto]) -> bytes:
    """Return the last descriptor. Its custom options are parsed, so that their order does not count."""
    pool = DescriptorPool()
    for file in files:
        pool.Add(file)
    kind = GetMessageClass(pool.FindMessageTypeByName("google.protobuf.FileDescriptorProto"))
    return kind.FromString(files[-1].SerializeToString()).SerializeToString(deterministic=True)


@pytest.mark.long
def test_each_well_known_file_can_be_imported():
    names = [*well_known_texts(), *CONFLUENT_TEXTS]
    assert {"google/protobuf/any.proto", "google/type/date.proto", "confluent/type/decimal.proto"} <= set(names)
    assert parse("".join(f'import "{name}";' for name in names)).text.count("import") == len(names)


@pytest.mark.long
@pytest.mark.parametrize("name", ["google/protobuf/struct", "google/type/datetime"])
def test_the_descriptor_in_generated_code_is_the_same_schema_as_its_source(name):
    generated = import_module(f"{name.replace('/', '.')}_pb2").DESCRIPTOR.serialized_pb
    source = well_known_texts()[f"{name}.proto"].read_text()
    assert parse(base64.b64encode(generated).decode()).text == parse(source).text


@pytest.mark.long
def test_a_reference_may_be_a_descriptor_and_replaces_a_well_known_file():
    own = parse('syntax = "proto3"; package google.type; message Own {}').formatted("serialized")
    text = 'syntax = "proto3"; import "google/type/date.proto"; message A { google.type.Own own = 1; }'
    assert ".google.type.Own own" in parse(text, [Source("google/type/date.proto", own)]).text


@pytest.mark.long
def test_a_chain_of_a_thousand_references_is_resolved():
    references = [Source("0.proto", "message M0 {}")]
    references += [
        Source(f"{n}.proto", f'import "{n - 1}.proto"; message M{n} {{ optional M{n - 1} m = 1; }}')
        for n in range(1, 1000)
    ]
    schema = parse('import "999.proto"; message A { optional M999 m = 1; }', references)
    assert schema.problems_reading(schema) == []


@pytest.mark.long
def test_an_import_for_options_only_is_kept():
    text = 'edition = "2024"; import option "options.proto"; option (opt.File.level) = HIGH;'
    printed = parse(text, [Source("options.proto", OPTIONS)]).text
    assert printed == 'edition = "2024";\n\nimport option "options.proto";\n\noption (.opt.File.level) = HIGH;\n'


@pytest.mark.long
def test_normalizing_sorts_fields_and_imports_but_not_messages():
    a, b = 'import "google/protobuf/any.proto";', 'import "google/protobuf/empty.proto";'
    one = parse(f'syntax = "proto3"; {a} {b} message A {{ bool a = 1; bool b = 2; }} message B {{}}')
    other = parse(f'syntax = "proto3"; {b} {a} message A {{ bool b = 2; bool a = 1; }} message B {{}}')
    moved = parse(f'syntax = "proto3"; {a} {b} message B {{}} message A {{ bool a = 1; bool b = 2; }}')
    assert one.text != other.text and one.normalized == other.normalized != moved.normalized


@pytest.mark.long
def test_a_descriptor_is_refused_if_its_text_would_change_the_indexes_of_its_messages():
    groups = parse("message A { optional group G = 1 {} optional group H = 2 {} }")
    file = FileDescriptorProto.FromString(base64.b64decode(groups.formatted("serialized")))
    file.message_type[0].nested_type.reverse()
    with pytest.raises(InvalidSchema, match="in their order"):
        parse(serialized(file))


@pytest.mark.long
def test_a_map_that_is_written_as_its_entry_is_a_map():
    entry = "message MEntry { option map_entry = true; string key = 1; bool value = 2; }"
    head = """syntax = "proto3"; /* it's */ option java_package = "option map_entry = true;";"""
    text = parse(f"{head} message A {{ repeated MEntry m = 1; {entry} }}").text
    assert text == parse(f"{head} message A {{ map<string, bool> m = 1; }}").text
    assert '"option map_entry = true;"' in text
