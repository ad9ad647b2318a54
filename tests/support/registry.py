"""Calls a registry without any client library, and makes small Avro schemas."""

import json
from contextlib import closing
from http.client import HTTPConnection

from barnabas.registry import records
from barnabas.registry.schema_log import TOPIC
from barnabas.transport.http_server import Request


class Rest:
    """Each call returns the answer, or the `error_code` of a refusal. `message` has the sentence of the last one."""

    def __init__(self, url):
        self.address = url.removeprefix("http://")
        self.message = ""

    def __call__(self, method, path, body=None):
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with closing(HTTPConnection(self.address, timeout=60)) as connection:
            connection.request(method, path, data, {"Content-Type": "application/vnd.schemaregistry.v1+json"})
            response = connection.getresponse()
            answer = json.loads(response.read())
        if response.status == 200:
            return answer
        assert str(answer["error_code"]).startswith(str(response.status))
        self.message = answer["message"]
        return Refusal(answer["error_code"])

    def register(self, subject, schema, query="", **more):
        """Return the id, or the refusal."""
        answer = self("POST", f"/subjects/{subject}/versions{query}", {"schema": schema, **more})
        return answer if isinstance(answer, Refusal) else answer["id"]


class Calls:
    """The same calls for the `service` of a subclass, in this process."""

    async def call(self, method, path, body=None):
        response = await self.service.handle(Request(method, path, json.dumps(body).encode()))
        answer = json.loads(response.body)
        return answer if response.status == 200 else Refusal(answer["error_code"])

    async def register(self, subject, schema, query="", **more):
        answer = await self.call("POST", f"/subjects/{subject}/versions{query}", {"schema": schema, **more})
        return answer if isinstance(answer, Refusal) else answer["id"]


class Refusal:
    """Equal only to the refusal with the same code, and never to an id or a version."""

    def __init__(self, code):
        self.code = code

    def __eq__(self, other):
        return isinstance(other, Refusal) and other.code == self.code

    def __hash__(self):
        return hash(self.code)

    def __repr__(self):
        return f"Refusal({self.code})"


def record(name, *fields, doc=""):
    """Return an Avro record of ints. A field that ends with `=` has a default."""
    listed = [
        {"name": one.rstrip("="), "type": "int"} | ({"default": 0} if one.endswith("=") else {}) for one in fields
    ]
    return json.dumps({"type": "record", "name": name, "doc": doc, "fields": listed})


def stored(cluster, topic=TOPIC):
    with cluster.consumer(topic) as consumer:
        [end] = consumer.end_offsets([(topic, 0)]).values()
        found = []
        while consumer.position(topic, 0) < end:
            found += consumer.poll(10)
    return [records.decode(one.key, one.value) for one in found]
