"""Records for the tests of the console, over HTTP and in a browser."""

import json

import pytest

from barnabas.registry.framing import encoder
from barnabas.registry.rest_client import RestClient
from support.registry import Rest

SCRIPT = "</pre>\"'><script>window.hit=1</script><img src=x onerror=window.hit=1>"


@pytest.fixture(scope="session")
def script():
    return SCRIPT


@pytest.fixture(scope="module")
def filled(cluster):
    """`orders` has 300 records in 3 partitions, `kinds` one of each kind, and `hostile` markup in every place."""
    rest, registry = Rest(cluster.registry), RestClient(cluster.registry)
    fields = [{"name": "item", "type": "string"}]
    for more in ([], [{"name": "note", "type": "string", "default": "", "doc": SCRIPT}]):
        rest.register("kinds-value", json.dumps({"type": "record", "name": "Order", "fields": fields + more}))
    rest.register("proto", 'syntax = "proto3"; message Order { string item = 1; }', schemaType="PROTOBUF")
    registry.call("POST", ["subjects", SCRIPT, "versions"], dict, {"schema": '"string"'})
    for topic, partitions in {"orders": 3, "kinds": 1, "hostile": 1}.items():
        cluster.create_topic(topic, partitions, configs={"retention.ms": -1})
    with cluster.producer() as producer:
        for number in range(300):
            place = {"partition": number % 5 % 3, "timestamp": 1_700_000_000_000 + number * 1000}
            producer.send("orders", f"order {number}.", f"key-{number % 100}", headers={"n": b"%d" % number}, **place)
        producer.send("kinds", encoder(registry, "kinds-value", 1)(b'{"item": "avro ink"}'), "avro")
        producer.send(
            "kinds", encoder(registry, "proto", 1)(b'{"item": "proto ink"}'), encoder(registry, SCRIPT, 1)(b'"proto"')
        )
        producer.send("kinds", b"\xde\xad\xbe\xef", "binary")
        producer.send("kinds", '{"large": 12345678901234567890123, "exact": 1.50}', "json")
        producer.send("kinds", None, "gone")
        for value in (SCRIPT, json.dumps({SCRIPT: SCRIPT}), b"\xff<b>"):
            producer.send("hostile", value, SCRIPT, headers={SCRIPT: SCRIPT.encode()})
    with cluster.consumer("hostile", group=SCRIPT, client_id=SCRIPT) as member:
        assert member.poll(30)
        member.commit()
        yield cluster
