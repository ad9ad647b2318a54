"""JSON becomes the message indexes and the message of a record, and back."""

from __future__ import annotations

import pytest

from barnabas.registry.formats.protobuf import parse
from barnabas.registry.formats.schema import InvalidValue

pytestmark = pytest.mark.xdist_group("protobuf payloads")

TEXT = f"""package p; import "google/protobuf/timestamp.proto"; import "google/protobuf/any.proto";
message A {{
  optional int32 n = 1; optional string user_name = 2; optional A next = 3; optional google.protobuf.Timestamp at = 4;
  optional google.protobuf.Any any = 5; optional int64 big = 6; optional bytes raw = 7;
}}
message B {{ map<string, bool> m = 1; message C {{ required bool ok = 1; }} }}
{"".join(f"message M{index} {{}}" for index in range(2, 65))}
"""


@pytest.fixture(scope="module")
def schema():
    return parse(TEXT)


@pytest.mark.parametrize(
    ("document", "payload"),
    [
        ("{}", "00"),
        ('{"n":150,"userName":"é"}', "00 089601 1202c3a9"),
        ('{"at":"1970-01-01T00:00:01Z"}', "00 22020801"),
        ('{"big":"1","raw":"/w=="}', "00 3001 3a01ff"),
        ('{"any":{"@type":"x/p.A","n":1}}', "00 2a0b 0a05782f702e41 12020801"),
        ('{"@type":"p.B","m":{"k":true}}', "0202 0a050a016b1001"),
        ('{"@type":"p.B.C","ok":true}', "040202 0801"),  # the entry of the map has the index 0
        ('{"@type":"p.M64"}', "028001"),
    ],
)
def test_a_document_and_its_bytes(schema, document, payload):
    assert schema.encode(document.encode()) == bytes.fromhex(payload)
    assert schema.decode(bytes.fromhex(payload)).decode() == document


def test_the_other_spellings_are_read_too(schema):
    assert schema.encode(b'{"@type": "p.A", "user_name": "a"}') == b"\0\x12\x01a"
    assert schema.decode(b"\x02\x00\x08\x01") == b'{"n":1}'


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (b"{", "JSON"),
        (b"\xff", "Unicode"),
        (b"[]", "must be a JSON object"),
        (b'{"x": 1}', 'no field named "x"'),
        (b'{"n": "a"}', "n field"),
        (b'{"n": 4294967296}', "n field"),
        (b'{"n": 1e999}', "finite"),
        (b'{"at": 1}', "at field"),
        (b'{"any": {"@type": 1}}', "is no p.A"),
        (b'{"userName": "\\ud800"}', "Unicode"),
        (b'{"@type": "p.B.MEntry"}', "full name of a message"),
        (b'{"@type": []}', "full name of a message"),
        (b'{"@type": "p.B.C"}', "required fields: ok"),
        pytest.param(b'{"next":' * 10_000 + b"{}" + b"}" * 10_000, "nested", id="deep"),
    ],
)
def test_a_document_that_does_not_fit_is_refused(schema, document, reason):
    with pytest.raises(InvalidValue, match=reason):
        schema.encode(document)


@pytest.mark.parametrize(
    ("payload", "reason"),
    [
        ("", "no message indexes"),
        ("0402", "no message indexes"),
        ("01", "no message indexes"),
        pytest.param("ff" * 10_000, "no message indexes", id="endless"),
        ("0201", r"indexes \[-1\]"),
        ("040200", r"indexes \[1, 0\]"),
        ("00 1205", "is no p.A"),
        ("00 2207 08ffffffffff7f", "is no p.A"),
        ("00 2a03 0a0178", "is no p.A"),
        ("040202", "required fields: ok"),
    ],
)
def test_bytes_that_do_not_fit_are_refused(schema, payload, reason):
    with pytest.raises(InvalidValue, match=reason):
        schema.decode(bytes.fromhex(payload))
