"""`Cluster.client_config` gives each library all that it needs."""

import pytest

from barnabas import Admin, Cluster
from barnabas.client import acls_for
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.cluster.launch.scaling import another
from support.certificates import Authority, TokenIssuer
from support.logins import LIBRARIES, round_trip

each_library = pytest.mark.parametrize("library", LIBRARIES)


@pytest.fixture(scope="module")
def secure():
    with Cluster(3, secure=True, isolation="thread") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def mixed(authority, tmp_path_factory):
    server, issuer = authority.server(), TokenIssuer(tmp_path_factory.mktemp("tokens"))
    store = {"certificate": server.pkcs12("hidden"), "key_password": "hidden"}
    tokens = {"jwks": issuer.jwks, "audience": issuer.AUDIENCE, "issuer": issuer.ISSUER}
    listeners = [
        {"name": "mutual", "protocol": "SSL", **store, "ca": authority.ca, "client_auth": "required"},
        {"protocol": "SSL", **store, "ca": authority.ca},
        {"name": "foreign", "protocol": "SSL", **store},
        {"name": "tokens", "protocol": "SASL_PLAINTEXT", "mechanisms": "OAUTHBEARER", **tokens},
        {"protocol": "SASL_PLAINTEXT", "users": {"zoe": "one", "bob": "two"}},
    ]
    with Cluster(1, listeners=listeners, isolation="thread") as cluster:
        yield cluster


def test_an_open_cluster_needs_only_its_addresses():
    with Cluster(1, isolation="thread") as cluster:
        assert cluster.client_config("confluent-kafka") == {"bootstrap.servers": cluster.kafka}
        assert cluster.client_config("aiokafka") == {"bootstrap_servers": [cluster.kafka]}
        with pytest.raises(ValueError, match="no listener with login by password"):
            cluster.client_config("kafka-python", "alice")
        with pytest.raises(ValueError, match="confluent-kafka"):
            cluster.client_config("pykafka")


@pytest.mark.long
@each_library
def test_the_first_user_of_a_secure_cluster_may_do_everything(secure, library):
    round_trip(library, secure.client_config(library))


@pytest.mark.long
@each_library
def test_a_new_user_has_only_its_acls(secure, library):
    secure.create_topic(library)
    with secure.admin() as admin:
        admin.create_acls([*acls_for(library, "all", topic=library), *acls_for(library, "read", group=library)])
        config = secure.client_config(library, library)
        assert not admin.explain_access(library, "create").allowed
    round_trip(library, config, library)


@each_library
@pytest.mark.parametrize("listener", [None, pytest.param("ssl", marks=pytest.mark.long)])
def test_the_libraries_use_further_listeners(mixed, library, listener):
    round_trip(library, mixed.client_config(library, listener=listener))


@pytest.mark.long
def test_the_caller_adds_a_client_certificate(mixed, authority):
    config = mixed.client_config("aiokafka", listener="mutual")
    config["ssl_context"].load_cert_chain(*authority.issue("CN=alice"))
    round_trip("aiokafka", config)


@pytest.mark.long
def test_the_caller_names_an_authority(mixed, authority):
    round_trip("confluent-kafka", mixed.client_config("confluent-kafka", listener="foreign", ca=authority.ca))


def login(cluster, *user, **options):
    config = cluster.client_config("confluent-kafka", *user, **options)
    return tuple(config.get(f"sasl.{key}") for key in ("mechanism", "username", "password"))


def test_static_users_are_known(mixed):
    assert (login(mixed), login(mixed, "bob")) == (("PLAIN", "zoe", "one"), ("PLAIN", "bob", "two"))
    assert login(mixed, "bob", password="wrong") == ("PLAIN", "bob", "wrong")
    assert login(mixed, mechanism="OAUTHBEARER") == ("OAUTHBEARER", None, None)


def test_only_the_passwords_of_created_users_are_known(mixed, monkeypatch):
    assert login(mixed, "new") == login(mixed, "new") != login(mixed, "new", mechanism="SCRAM-SHA-256")
    assert login(mixed, "new")[2] != login(mixed, "other")[2]
    assert login(mixed, "chosen", password="mine") == login(mixed, "chosen") == ("SCRAM-SHA-512", "chosen", "mine")
    with mixed.admin() as admin:
        admin.create_user("old", "unknown")
        await_metadata(admin)
    with pytest.raises(ClusterRefused, match="give `password=`"):
        login(mixed, "old")
    assert login(mixed, "old", password="unknown")[2] == "unknown"
    monkeypatch.setattr(Admin, "list_users", lambda self: [])  # as a broker that is behind
    with pytest.raises(ClusterRefused, match="give `password=`"):
        login(mixed, "old")


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ({"listener": "foreign"}, "is not known: give its file as `ca=`"),
        ({"listener": "foreign", "ca": "/absent.pem"}, "ca is /absent.pem, which cannot be read"),
        ({"listener": "foreign", "ca": __file__}, "which has no certificate in PEM"),
        ({"listener": "x"}, "expected one of: PLAINTEXT, MUTUAL"),
        ({"listener": "ssl", "user": "a"}, "the listener ssl has no login by password"),
        ({"listener": "tokens", "mechanism": "PLAIN"}, "has no PLAIN"),
        ({"mechanism": "OAUTHBEARER", "user": "a"}, "takes no user"),
    ],
)
def test_impossible_choices_are_refused(mixed, options, sentence):
    with pytest.raises(ValueError, match=sentence):
        mixed.client_config("aiokafka", **options)


@pytest.mark.long
def test_a_fork_knows_the_passwords_of_its_snapshot():
    with Cluster(1, secure=True, isolation="thread") as cluster:
        before = login(cluster, "alice")
        with cluster.snapshot() as snapshot, Cluster.fork(snapshot) as fork:
            assert login(fork, "alice") == before
            round_trip("confluent-kafka", fork.client_config("confluent-kafka"))


def test_an_added_broker_has_the_same_listeners(mixed):
    names = [listener.name for listener in mixed.formatted.listeners_of(another(mixed.formatted))]
    assert names == list(mixed.bootstrap_servers)
