"""[[node.listener]] and `secure`: their defaults, their rules, and where their secrets are stored."""

import pytest

from barnabas import Cluster
from barnabas.cluster.config.listeners import listeners_of, open_port_warning
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.config.overrides import with_broker_configs, with_listeners
from barnabas.cluster.config.ports import chosen_ports
from barnabas.cluster.directory.layout import ClusterRefused, FormattedCluster, read_formatted, write_formatted
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from support.kafka_client import KafkaClient
from support.logins import log_in

NODE = "[[node]]\nid = 1\n"
LISTENER = NODE + "[[node.listener]]\n"
SSL = LISTENER + 'protocol = "SSL"\ncertificate = "c.pem"\n'
SASL = LISTENER + 'protocol = "SASL_PLAINTEXT"\n'
SECURE = "[cluster]\nsecure = true\n"
FAR = 'address = "10.0.0.1:9093"\n'


def listeners(text):
    config = parse(text)
    return listeners_of(config, config.nodes[0])


def test_a_listener_has_defaults(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    first, second = listeners(SSL + "address = 9093")
    assert (first.name, first.protocol) == ("PLAINTEXT", "PLAINTEXT")
    assert (second.name, second.advertised, second.certificate) == ("SSL", "127.0.0.1:9093", str(tmp_path / "c.pem"))


def test_broker_configs_are_the_defaults_of_listeners():
    broker = """[broker]
        sasl.enabled.mechanisms = "OAUTHBEARER"
        sasl.oauthbearer.jwks.endpoint.url = "file:///keys"
        sasl.oauthbearer.expected.audience = "a,b"
        sasl.oauthbearer.allow.unverified.issuer = true
        connections.max.reauth.ms = 5
        ssl.client.auth = "required"
    """
    _, sasl = listeners(broker + SASL)
    assert (sasl.mechanisms, sasl.jwks, sasl.audience, sasl.reauth_ms) == (("OAUTHBEARER",), "/keys", ("a", "b"), 5)
    _, own = listeners(broker + SASL + 'mechanisms = "PLAIN"\nreauth_ms = 0')
    assert (own.mechanisms, own.reauth_ms) == (("PLAIN",), 0)
    assert listeners(broker + SSL + 'ca = "ca.pem"')[1].client_auth == "required"


def test_a_secure_cluster_has_sasl_ssl_and_may_be_reached_by_other_machines():
    node = NODE + 'address = "10.0.0.1:9000"\nbroadcast = "10.0.0.1:9001"\n[[node.listener]]\naddress = 9093'
    first, second = listeners(SECURE + node)
    assert (first.name, first.protocol, first.address) == ("SASL_SSL", "SASL_SSL", "10.0.0.1:9092")
    assert first.mechanisms == ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
    assert (second.protocol, second.address) == ("PLAINTEXT", "10.0.0.1:9093")


def test_a_listener_with_a_login_may_be_reached_by_other_machines():
    assert listeners(SASL + FAR + 'mechanisms = ["SCRAM-SHA-256"]')
    assert listeners(SSL + FAR + 'ca = "ca.pem"\nclient_auth = "required"')


def test_only_parts_without_secure_get_the_warning():
    acls = '[broker]\nauthorizer.class.name = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"\n'
    texts = (SSL, acls + NODE, SECURE + SSL, LISTENER + 'name = "other"')
    assert [bool(open_port_warning(parse(text))) for text in texts] == [True, True, False, False]


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        (
            LISTENER + 'protocol = "TLS"',
            r'line 4: `protocol` in \[\[node.listener\]\] is "TLS", expected "PLAINTEXT" or',
        ),
        (LISTENER + 'protocol = ["SSL"]', "`protocol`"),
        (NODE + "[node.listener]", r"expected \[\[node.listener\]\] with two brackets"),
        (LISTENER, "line 3: node 1 has two listeners called PLAINTEXT"),
        (SSL + 'address = "x"', r'line 6: `address` in \[\[node.listener\]\] is "x"'),
        (SSL + 'advertised = "*:1"', "expected the HOST:PORT by which clients connect"),
        (SSL.replace("id = 1", "id = 1\nkafka = 9092") + "address = 9092", "line 7: .* as on line 3"),
        (SSL + FAR, "may reach without a password"),
        (SASL + FAR, "without encryption"),
        (SECURE + SASL + FAR, "without encryption"),
        (LISTENER + 'protocol = "SSL"', "expected a `certificate`"),
        (SSL + 'client_auth = "required"', "line 6: .* expected `ca`"),
        (SSL + 'principal_rules = "RULE:(/x/"', "is not a regular expression"),
        (SSL + 'key_password = "hunter2"\nkey_password_file = "f"', "expected one of them"),
        (SSL + 'key_password = ["hunter2"]', "`key_password` .* is not valid"),
        (SSL + 'users = { a = "hunter2" }', "has `users`, expected the protocol SASL_PLAINTEXT or SASL_SSL"),
        (SASL + 'users = "a:hunter2"', "`users` .* is not valid"),
        (SASL + 'certificate = "c"', "expected the protocol SSL or SASL_SSL"),
        (SASL + 'mechanisms = ["SCRAM-SHA-256"]\nusers_file = "f"', "expected the mechanism PLAIN"),
        (SASL + 'mechanisms = ["GSSAPI"]', "`mechanisms`"),
        (SASL + 'mechanisms = ["OAUTHBEARER"]', "expected `jwks`"),
        (SASL + 'jwks = "f"\nissuer = "i"', "expected the `audience`"),
        (
            SASL + SSL.replace("id = 1", "id = 2\nactors = ['broker']") + 'name = "sasl_plaintext"',
            "one protocol for each",
        ),
        (NODE + SASL.replace("id = 1", "id = 2\nactors = ['producer']"), "a node without a broker"),
        ("[cluster]\nlevel = 1\n" + SASL, "0.2.0 cannot read"),
        (SECURE + "level = 1\n" + NODE, "line 2: `secure` .* expected a `level` above 1"),
        (SECURE + "[broker]\nallow.everyone.if.no.acl.found = true\n" + NODE, "line 4: .* denies what no ACL allows"),
        ('[broker]\nsasl.enabled.mechanisms = "PLAIN,GSSAPI"\n' + NODE, "there is no Kerberos"),
        ('[broker]\nssl.enabled.protocols = "TLSv1.1"\n' + NODE, "neither TLSv1.2 nor TLSv1.3"),
        ('[broker]\nsasl.oauthbearer.jwks.endpoint.url = "https://a:hunter2@h"\n' + NODE, "brokers fetch no keys"),
    ],
)
def test_a_mistake_is_refused_with_its_reason_and_without_a_secret(text, sentence):
    with pytest.raises(ConfigError, match=sentence) as caught:
        parse(text)
    assert "hunter2" not in str(caught.value)


def test_secrets_are_stored_beside_the_runtime_file_until_they_are_gone(tmp_path):
    secrets = {"certificate": "-----BEGIN hunter2", "key_password": "hunter2", "users": {"a": "hunter2"}}
    config = with_listeners(local(2), [{"protocol": "SASL_SSL", **secrets}]).with_data(str(tmp_path))
    write_formatted(FormattedCluster("", config, {}))
    assert read_formatted(tmp_path).config == config
    assert "hunter2" not in (tmp_path / "cluster.json").read_text() + repr(config)
    write_formatted(FormattedCluster("", local().with_data(str(tmp_path)), {}))
    assert "listener" not in (tmp_path / "cluster.json").read_text()
    assert not any((tmp_path / "secrets").iterdir())


def test_a_listener_keeps_its_port_when_another_is_removed():
    before = chosen_ports(with_listeners(local(1), [{"name": "a"}, {"name": "b"}]), None)
    after = chosen_ports(with_listeners(local(1), [{"name": "b"}]), before)
    assert after.nodes[0].listeners == before.nodes[0].listeners[1:]


def test_the_listeners_of_a_node_share_its_connections(tmp_path):
    jaas = tmp_path / "jaas.conf"
    jaas.write_text('KafkaServer { a.PlainLoginModule required user_a="Zoë"; };', "utf-16")
    config = with_listeners(local(1), [{"protocol": "SASL_PLAINTEXT", "users_file": jaas}])
    with (
        Cluster(config=with_broker_configs(config, {"max.connections": 1}), isolation="thread") as cluster,
        KafkaClient(cluster.formatted.bootstrap_servers["SASL_PLAINTEXT"]) as client,
    ):
        assert log_in(client, "PLAIN", "a", "Zoë").error_code == 0
        with KafkaClient(cluster.kafka) as second:
            assert second.is_closed()
        assert client.ask(ApiVersionsRequest()).error_code == 0


@pytest.mark.parametrize("isolation", ["thread", "process"])
def test_a_node_does_not_start_without_its_certificate(tmp_path, isolation):
    config = with_listeners(local(1), [{"protocol": "SSL", "certificate": tmp_path / "none.pem"}])
    with pytest.raises(ClusterRefused, match=r"the listener SSL cannot start: .*none.pem cannot be read"):
        Cluster(config=config, isolation=isolation).start()
