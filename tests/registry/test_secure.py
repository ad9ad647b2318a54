"""The registry of a secure cluster: HTTPS, logins with the cluster's users, and ACLs for changes."""

import asyncio
import json
import sys
import threading
from base64 import b64encode
from contextlib import ExitStack, closing
from http.client import HTTPSConnection
from itertools import count

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from hypothesis import given
from hypothesis import strategies as st

from barnabas import Cluster
from barnabas.actors.access_refusals import AccessRefusals
from barnabas.actors.messages.security import FetchCredential
from barnabas.cli.main import main
from barnabas.client import AsyncAdmin, acls_for
from barnabas.client.errors import BarnabasError
from barnabas.cluster.access_files import export_access
from barnabas.cluster.directory.certificates import renew_server
from barnabas.cluster.directory.secret_files import SecretFiles
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.registry import guard, rest
from barnabas.registry.errors import Code, RegistryError
from barnabas.transport import passwords
from barnabas.transport.http_server import Request
from support.certificates import client_context
from support.limits import at_limit
from support.real_clusters import eventually
from support.registry import record

PASSWORD = "pass:wörd"
NUMBERS = count()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, registry=True, secure=True) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def admin(cluster):
    with cluster.admin() as admin:
        yield admin


@pytest.fixture
def user(admin):
    name = f"user-{next(NUMBERS)}"
    admin.create_user(name, PASSWORD)
    await_metadata(admin)
    return name


def authority(cluster):
    return str(SecretFiles(cluster.directory).authority)


def basic(user, password=PASSWORD):
    return b"Basic " + b64encode(f"{user}:{password}".encode())


def connected(cluster):
    place = cluster.registry.removeprefix("https://")
    return closing(HTTPSConnection(place, context=client_context(authority(cluster)), timeout=60))


def call(cluster, authorization, method="GET", path="/schemas/types", body=None):
    """Return the status, the challenge and the answer."""
    with connected(cluster) as connection:
        headers = {"Authorization": authorization} if authorization else {}
        connection.request(method, path, json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.getheader("WWW-Authenticate"), json.loads(response.read())


@pytest.fixture
def client(cluster):
    with ExitStack() as stack:
        yield lambda user: stack.enter_context(SchemaRegistryClient(cluster.client_config("schema-registry", user)))


def written(cluster):
    return "".join(path.read_text() for path in cluster.directory.glob("*/events.jsonl"))


def test_a_serializer_registers_with_the_acl_of_its_producer_and_each_user_reads(client, cluster, admin):
    admin.create_acls(acls_for("writer", "write", topic="orders"))
    await_metadata(admin)
    value, order = SerializationContext("orders", MessageField.VALUE), record("Order", "n")
    framed = AvroSerializer(client("writer"), order)({"n": 7}, value)
    reader = client("reader")
    assert AvroDeserializer(reader)(framed, value) == {"n": 7}
    assert reader.lookup_schema("orders-value", Schema(order, "AVRO")).version == 1
    assert reader.test_compatibility("orders-value", Schema(order, "AVRO"))
    with pytest.raises(SchemaRegistryError, match="needs WRITE on the topic 'orders' or '_schemas'") as refused:
        reader.register_schema("orders-value", Schema(record("Order", "n", "m="), "AVRO"))
    assert (refused.value.http_status_code, refused.value.error_code) == (403, 40301)
    assert eventually(lambda: "schema registry: User:reader at 127.0.0.1 may not WRITE" in written(cluster))


def test_settings_for_the_registry_refuse_what_it_cannot_use(cluster):
    with pytest.raises(ValueError, match="no colon"):
        cluster.client_config("schema-registry", "a:b")
    with pytest.raises(ValueError, match="no mechanism"):
        cluster.client_config("schema-registry", mechanism="PLAIN")


def test_all_other_changes_need_the_right_to_write_the_topic_of_schemas(cluster, admin, user):
    admin.create_acls(acls_for(user, "all", topic="own", prefixed=True))
    await_metadata(admin)
    schema = {"schema": record("Own", "n")}
    for subject, status in (
        ("own-key", 200),
        (":.dev:own-key", 200),
        (":.own-:other-key", 403),
        ("own-shop.Order", 200),
        ("other-value", 403),
        ("-value", 403),
    ):
        assert call(cluster, basic(user), "POST", f"/subjects/{subject}/versions", schema)[0] == status
    assert call(cluster, basic(user), "POST", "/subjects/own-key/versions", schema | {"id": 77})[0] == 403
    changes = [(one, "/" + "/".join(path)) for path, of in rest._ROUTES.items() for one in of.keys() - {"GET", "POST"}]
    assert ("DELETE", "/subjects/*") in changes
    for method, path in changes:
        assert call(cluster, basic(user), method, path.replace("*", "own-key"))[0] == 403, path
    admin.create_acls(acls_for(user, "write", topic="_schemas"))
    await_metadata(admin)
    assert call(cluster, basic(user), "DELETE", "/subjects/own-key") == (200, None, [1])


def test_all_failed_logins_get_the_same_answer_and_only_events_have_the_cause(cluster, user):
    assert call(cluster, basic(user))[0] == 200
    refusal = (401, 'Basic realm="SchemaRegistry", charset="UTF-8"', {"error_code": 40101, "message": "Unauthorized"})
    for header in (None, b"Bearer abc", b"Basic !", basic(user, "mistaken"), basic("nobody"), basic("", "")):
        assert call(cluster, header) == refusal
    assert call(cluster, None, "GET", "/no/such/path") == refusal
    causes = ("the request has no user and password", "the password is wrong", "there is no such user")
    assert eventually(lambda: all(f"schema registry: {cause}" in written(cluster) for cause in causes))
    assert "mistaken" not in written(cluster)


@given(st.binary() | st.binary().map(lambda data: b"Basic " + data))
def test_each_header_is_a_login_or_none(header):
    login = guard._basic_login(header)
    assert login is None or b":" in login


@pytest.mark.long
def test_a_changed_password_and_a_deleted_user_take_effect(cluster, admin, user):
    assert call(cluster, basic(user))[0] == 200
    admin.set_password(user, "new")
    assert eventually(lambda: call(cluster, basic(user))[0] == 401)
    assert call(cluster, basic(user, "new"))[0] == 200
    admin.delete_user(user)
    assert eventually(lambda: call(cluster, basic(user, "new"))[0] == 401)


def test_no_user_can_fetch_a_credential_not_even_a_super_user(cluster, tmp_path):
    async def fetch():
        async with AsyncAdmin(access=tmp_path / "admin.access") as native:
            await native.list_users()
            await native._bridge.answer(native._query(FetchCredential(0, "admin"), 0.3, lambda found: found))

    export_access(cluster.access, "admin", tmp_path / "admin.access")
    with pytest.raises(BarnabasError):
        asyncio.run(fetch())
    assert eventually(lambda: "only nodes may send FetchCredential" in written(cluster))


@pytest.mark.long
@at_limit("guard.MAX_CHECKS")
def test_a_client_that_has_logged_in_passes_a_full_queue_of_wrong_passwords(cluster, user, monkeypatch):
    free, costs, fits = threading.Event(), set(), passwords.password_fits

    def held(credential, password):
        costs.add((credential.scram, credential.iterations))
        return free.wait() and fits(credential, password)

    async def script():
        def admit(*login, host="10.0.0.1"):
            return checker.admit(Request("GET", "/", b"", host, basic(*login)))

        checker = guard.Guard(cluster.access, AccessRefusals(lambda event: None, lambda: 0.0))
        running = asyncio.create_task(checker.keep_open())
        await admit(user)
        monkeypatch.setattr(passwords, "password_fits", held)
        names = [user, "nobody"] * (guard.MAX_CHECKS // 2)
        flood = asyncio.gather(*(admit(name, "mistaken") for name in names), return_exceptions=True)
        try:
            await asyncio.sleep(0)
            with pytest.raises(RegistryError, match="too many logins"):
                await admit(user, host="10.0.0.2")
            await admit(user)
        finally:
            free.set()
        assert {error.code for error in await flood} == {Code.UNAUTHORIZED}
        await admit(user, host="10.0.0.2")
        running.cancel()

    monkeypatch.setattr(guard, "FRESH_S", 0.0)
    asyncio.run(script())
    assert len(costs) == 1


def test_a_new_certificate_needs_no_restart(cluster):
    renew_server(SecretFiles(cluster.directory), "test", {"127.0.0.1", "localhost", "new.example"})
    with connected(cluster) as connection:
        connection.connect()
        assert ("DNS", "new.example") in connection.sock.getpeercert()["subjectAltName"]


@pytest.mark.long
def test_commands_work_with_the_data_directory_and_from_elsewhere(cluster, admin, user, tmp_path, monkeypatch, capfd):
    def run(*words):
        code = main([str(word) for word in words])
        return code, "".join(capfd.readouterr())

    monkeypatch.chdir(tmp_path)
    for name, text in (("s.avsc", record("Item", "n")), ("login", f"{user}:{PASSWORD}\n"), ("input", '{"n": 1}\n')):
        (tmp_path / name).write_text(text)
    cluster.create_topic("items", partitions=1)
    admin.set_password("admin", "not the one in the data directory")
    data, url = ("--data", cluster.directory), ("--registry", cluster.registry)
    assert run("schema", "register", "items-value", "s.avsc", *data)[0] == 0
    with open("input") as source:
        monkeypatch.setattr(sys, "stdin", source)
        assert run("produce", "items", "--schema", "items-value", *data)[0] == 0

    ca = ("--registry-ca", authority(cluster))
    assert "give the cluster's ca.pem with --registry-ca" in run("schema", "list", *url)[1]
    assert "needs a login" in run("schema", "list", *url, *ca)[1]
    assert "has no certificate in PEM" in run("schema", "list", *url, "--registry-ca", "login")[1]
    assert "must have USER:PASSWORD" in run("schema", "list", *url, *ca, "--registry-login", authority(cluster))[1]
    assert "items-value" in run("schema", "list", *url, *ca, "--registry-login", "login")[1]
    assert "needs WRITE" in run("schema", "delete", "items-value", *data, "--registry-login", "login")[1]
    plain = ("--registry", cluster.registry.replace("https", "http"))
    assert "a secure cluster needs https://" in run("schema", "list", *plain)[1]
    assert "need a URL with https://" in run("schema", "list", *plain, "--registry-login", "login")[1]

    admin.create_acls(acls_for(user, "read", topic="items"))
    await_metadata(admin)
    export_access(cluster.access, user, tmp_path / "user.access")
    consume = ("consume", "items", "--from-beginning", "--to-end", "--decode", "--access", "user.access", *url)
    monkeypatch.setenv("BARNABAS_REGISTRY_LOGIN", f"{user}:mistaken")
    assert "refuses this user or password" in run(*consume)[1]
    monkeypatch.setenv("BARNABAS_REGISTRY_LOGIN", f"{user}:{PASSWORD}")
    assert run(*consume) == (0, '{"n":1}\n')


@pytest.mark.long
def test_nobody_logs_in_while_no_broker_answers(cluster, user):
    cluster.kill(1)
    try:
        assert call(cluster, basic(user))[0] == 503
    finally:
        cluster.restart(1)
    assert eventually(lambda: call(cluster, basic(user))[0] == 200)
