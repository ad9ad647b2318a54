"""confluent-kafka, aiokafka and kafka-python log in at the listeners of a real broker."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from barnabas import Cluster
from support.certificates import Authority, TokenIssuer
from support.kafka_client import KafkaClient
from support.logins import LIBRARIES, Credentials, log_in, over_tls
from support.real_clusters import eventually

PASSWORD, STATIC_PASSWORD, KEY_PASSWORD = "pässwörd²-of-alice", "password-of-bob", "password-of-the-key"
WAYS = ["SCRAM-SHA-512", pytest.param("static", marks=pytest.mark.long)]  # test_login_secure_cluster.py has all others

pytestmark = pytest.mark.xdist_group("login libraries")


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    directory = tmp_path_factory.mktemp("certificates")
    authority, issuer = Authority(directory), TokenIssuer(directory)
    tls = {"certificate": authority.server().pkcs12(KEY_PASSWORD), "key_password": KEY_PASSWORD}
    tokens = {"jwks": issuer.jwks, "audience": issuer.AUDIENCE, "issuer": issuer.ISSUER}
    listeners = [
        {"protocol": "SASL_SSL", "users": {"bob": STATIC_PASSWORD}, **tls, **tokens},
        {"protocol": "SASL_SSL", "name": "short", "reauth_ms": 2000, **tls},  # kafka-python needs at least 1 s
        {"protocol": "SSL", "ca": authority.ca, "client_auth": "required", **tls},
    ]
    with Cluster(1, listeners=listeners, faults="allowed") as cluster:
        with cluster.admin() as admin:
            admin.create_user("alice", PASSWORD)
        yield SimpleNamespace(cluster=cluster, authority=authority, issuer=issuer)


def credentials(place, way):
    servers, ca = place.cluster.bootstrap_servers, place.authority.ca
    if way == "certificate":
        return Credentials(servers["SSL"], ca, certificate=place.authority.issue("CN=carol"))
    if way == "static":
        return Credentials(servers["SASL_SSL"], ca, "PLAIN", "bob", STATIC_PASSWORD)
    return Credentials(servers["SASL_SSL"], ca, way, "alice", PASSWORD)


def events(place):
    return (place.cluster.directory / "node-1" / "events.jsonl").read_text()


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("library", LIBRARIES)
def test_a_library_writes_and_reads(place, library, way):
    topic, values = f"{library}-{way}", [b"small", bytes(700_000)]
    place.cluster.create_topic(topic)
    client = LIBRARIES[library](credentials(place, way))
    client.write(topic, values)
    assert client.read(topic, 2) == values


@pytest.mark.long
@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("way", ["PLAIN", "SCRAM-SHA-512", "certificate"])
def test_a_refused_library_fails_and_an_event_has_the_reason(place, library, way):
    who = credentials(place, way)
    if way == "certificate":
        who, cause = who._replace(certificate=place.authority.issue("CN=carol", days=-1)), "certificate has expired"
    else:
        who, cause = who._replace(secret="wrong-password"), f"SASL_SSL: {way}: the password is wrong"
    client = LIBRARIES[library](who)
    if library == "kafka-python":
        client.config["bootstrap_timeout_ms"] = 500
    with pytest.raises(Exception, match=r"Invalid username or password|certificate expired|Unable to bootstrap"):
        client.write("never", [b"x"])
    assert eventually(lambda: cause in events(place))


@pytest.mark.long
@pytest.mark.parametrize("library", ["confluent-kafka", "kafka-python"])
def test_a_library_logs_in_again_on_the_same_connection(place, library):
    def again():
        logins = [each.connection for each in place.cluster.requests(api="SaslHandshake") if each.time > began]
        return len(logins) > len(set(logins))

    began = max((each.time for each in place.cluster.requests()), default=0)
    place.cluster.create_topic(topic := f"again-{library}")
    who = credentials(place, "SCRAM-SHA-256")._replace(servers=place.cluster.bootstrap_servers["SHORT"])
    LIBRARIES[library](who).write(topic, iter(lambda: None if again() else b"x", None))


def test_no_file_that_others_may_read_has_a_secret(place):
    token = place.issuer.token()
    for mechanism, user, secret in (
        ("PLAIN", "bob", STATIC_PASSWORD),
        ("PLAIN", "alice", PASSWORD + "?"),
        ("OAUTHBEARER", "", token),
    ):
        with over_tls(KafkaClient(credentials(place, "PLAIN").servers), place.authority.client_context()) as client:
            log_in(client, mechanism, user, secret)
    bodies = [each.body for each in place.cluster.requests(api="SaslAuthenticate")]
    assert bodies and not any(body["auth_bytes"] for body in bodies)
    having = set()
    for path in place.cluster.directory.rglob("*"):
        with suppress(OSError):
            if any(secret.encode() in path.read_bytes() for secret in (PASSWORD, STATIC_PASSWORD, KEY_PASSWORD, token)):
                having.add((path.name, path.stat().st_mode & 0o777))
    assert having == {("listeners.json", 0o600)}
    assert "password-of" not in repr(place.cluster.formatted)


def test_the_log_warns_about_the_native_port(place):
    assert "the native port of each node stays open" in (place.cluster.directory / "node-1" / "node.log").read_text()
