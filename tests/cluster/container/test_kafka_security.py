"""The usual ways to write TLS and SASL in the variables of a container."""

import shutil
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from barnabas.cluster.config import jaas
from barnabas.cluster.config.loading import ConfigError
from barnabas.cluster.container.container_data import IMAGE_ROOT, container_service
from barnabas.cluster.container.registry_environment import read_registry
from support.certificates import Authority, TokenIssuer
from support.seeds import examples

PLAIN = (
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="x" password="hidden" user_a="hidden";'
)
SCRAM = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="b" password="hidden";'
SASL, SSL = {"LISTENERS": "SASL_PLAINTEXT://:1"}, {"LISTENERS": "SSL://:1"}
STORE = {"SSL_KEYSTORE_LOCATION": "/etc/kafka/secrets/key.p12", "SSL_KEYSTORE_PASSWORD": "hidden"}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    root = tmp_path_factory.mktemp("root")
    authority, secrets = Authority(root), root / "etc/kafka/secrets"
    secrets.mkdir(parents=True)
    shutil.copy(authority.server().pkcs12("hidden"), secrets / "key.p12")
    shutil.copy(authority.truststore("hidden"), secrets / "trust.p12")
    shutil.copy(TokenIssuer(root).jwks, root / "jwks.json")
    for path, name in zip((*authority.server(password="hidden"), authority.ca), ("chain", "key", "ca"), strict=True):
        shutil.copy(path, root / name)
    (secrets / "password").write_text("hidden\r\n")
    (root / "old.jks").write_bytes(b"\xfe\xed\xfe\xed")
    (root / "jaas.conf").write_text(
        f"KafkaServer {{ {PLAIN} {SCRAM} }};\nother.KafkaServer {{ {PLAIN.replace('user_a', 'user_o')} }};\n"
        f"Client {{ {PLAIN.replace('user_a', 'user_zookeeper')} }};"
    )
    return root


def read(root, variables):
    service = container_service({IMAGE_ROOT: str(root)} | {f"KAFKA_{name}": text for name, text in variables.items()})
    assert "hidden" not in repr(service)
    return service


@pytest.mark.parametrize(
    ("variables", "plain", "scram"),
    [
        ({"SASL_JAAS_CONFIG": PLAIN}, "a", ""),
        ({"LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG": PLAIN}, "a", ""),
        ({"CFG_LISTENER_NAME_SASL__PLAINTEXT_SCRAM___SHA___256_SASL_JAAS_CONFIG": SCRAM}, "", "b"),
        ({"LISTENER_NAME_SASL_PLAINTEXT_SCRAM-SHA-512_SASL_JAAS_CONFIG": SCRAM}, "", "b"),
        ({"LISTENER_NAME_CONTROLLER_PLAIN_SASL_JAAS_CONFIG": PLAIN}, "", ""),
        ({"OPTS": "-Xmx1g -Djava.security.auth.login.config=/jaas.conf -Da=b"}, "a", "b"),
        ({"OPTS": "-Djava.security.auth.login.config=/jaas.conf", "SASL_ENABLED_MECHANISMS": "PLAIN"}, "a", ""),
        ({"CLIENT_USERS": "a,b", "CLIENT_PASSWORDS": "hidden,hidden"}, "a b", "a b"),
        ({"CLIENT_PASSWORDS": "hidden", "LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS": "plain"}, "user", ""),
    ],
)
def test_users(root, variables, plain, scram):
    service = read(root, SASL | variables)
    assert service.listeners[0].users == dict.fromkeys(plain.split(), "hidden")
    assert service.users == dict.fromkeys(scram.split(), "hidden")


def test_a_listener_has_its_own_section_of_a_file(root):
    variables = {"LISTENERS": "A://:1,OTHER://:2", "OPTS": "-Djava.security.auth.login.config=/jaas.conf"}
    service = read(root, variables | {"LISTENER_SECURITY_PROTOCOL_MAP": "A:SASL_PLAINTEXT,OTHER:SASL_PLAINTEXT"})
    assert [list(listener.users) for listener in service.listeners] == [["a"], ["o"]]


def test_stores_as_files_and_as_text(root):
    texts = {name: Path(root, name).read_text().replace("\n", " ") for name in ("chain", "key", "ca")}
    variables = {
        "LISTENERS": "SSL://:1,SASL_SSL://:2,SSL_TWO://:3",
        "LISTENER_SECURITY_PROTOCOL_MAP": "SSL_TWO:SSL",
        "SSL_CLIENT_AUTH": "required",
        "SSL_KEYSTORE_FILENAME": "key.p12",
        "SSL_KEYSTORE_CREDENTIALS": "password",
        "SSL_TRUSTSTORE_FILENAME": "trust.p12",
        "SSL_TRUSTSTORE_CREDENTIALS": "password",
        "SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": " ",
        "LISTENER_NAME_SSL_TWO_SSL_KEYSTORE_CERTIFICATE_CHAIN": texts["chain"],
        "LISTENER_NAME_SSL_TWO_SSL_KEYSTORE_KEY": texts["key"],
        "LISTENER_NAME_SSL_TWO_SSL_KEY_PASSWORD": "hidden",
        "LISTENER_NAME_SSL_TWO_SSL_TRUSTSTORE_CERTIFICATES": texts["ca"],
        "LISTENER_NAME_SSL_TWO_SSL_CLIENT_AUTH": "requested",
    }
    first, sasl, two = read(root, variables).listeners
    assert [each.client_auth for each in (first, sasl, two)] == ["required", "none", "requested"]
    assert first.certificate == sasl.certificate == str(root / "etc/kafka/secrets/key.p12")
    assert (two.certificate, two.ca) == (texts["chain"].strip(), texts["ca"].strip())


def test_the_files_of_bitnami_require_client_certificates(root, tmp_path):
    certs = tmp_path / "bitnami/kafka/config/certs"
    certs.mkdir(parents=True)
    shutil.copy(root / "etc/kafka/secrets/key.p12", certs / "kafka.keystore.jks")
    shutil.copy(root / "etc/kafka/secrets/trust.p12", certs / "kafka.truststore.jks")
    variables = SSL | {"CERTIFICATE_PASSWORD": "hidden"}
    assert read(tmp_path, variables).listeners[0].client_auth == "required"
    assert read(tmp_path, variables | {"TLS_CLIENT_AUTH": "none"}).listeners[0].client_auth == "none"


def test_tokens_are_checked_against_a_file(root):
    own = "LISTENER_NAME_SASL_PLAINTEXT_OAUTHBEARER_SASL"
    variables = {
        "SASL_ENABLED_MECHANISMS": "OAUTHBEARER",
        "SASL_OAUTHBEARER_EXPECTED_ISSUER": "me",
        f"{own}_OAUTHBEARER_JWKS_ENDPOINT_URL": "file:///jwks.json",
        f"{own}_OAUTHBEARER_EXPECTED_AUDIENCE": "kafka",
        f"{own}_JAAS_CONFIG": "a.OAuthBearerLoginModule required;",
        f"{own}_SERVER_CALLBACK_HANDLER_CLASS": "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",  # noqa: E501
    }
    [listener] = read(root, SASL | variables).listeners
    assert (listener.jwks, listener.audience, listener.issuer) == (str(root / "jwks.json"), ("kafka",), "me")


def test_the_security_between_nodes_does_not_stop_a_single_one(root):
    variables = {
        "LISTENERS": "CLIENTS://:1,BROKERS://:2,CONTROLLER://:3",
        "LISTENER_SECURITY_PROTOCOL_MAP": "BROKERS:SSL,CONTROLLER:SASL_SSL",
        "INTER_BROKER_LISTENER_NAME": "BROKERS",
        "SSL_KEYSTORE_LOCATION": "/old.jks",
        "SASL_MECHANISM_CONTROLLER_PROTOCOL": "PLAIN",
        "ZOOKEEPER_SSL_CLIENT_ENABLE": "true",
    }
    service = read(root, variables)
    assert [listener.name for listener in service.listeners] == ["CLIENTS"]
    assert "keytool" in service.closed[0] and "KAFKA_SASL_MECHANISM_CONTROLLER_PROTOCOL" in service.harmless


def test_the_registry_needs_no_login_at_its_broker(root):
    names = {"BOOTSTRAP_SERVERS": "SASL_PLAINTEXT://localhost:1", "SECURITY_PROTOCOL": "SASL_PLAINTEXT"}
    variables = {
        f"SCHEMA_REGISTRY_KAFKASTORE_{name}": text for name, text in (names | {"SASL_JAAS_CONFIG": PLAIN}).items()
    }
    assert read_registry(variables, read(root, SASL).listeners).http.port == 8081


@pytest.mark.parametrize(
    ("variables", "sentence"),
    [
        (SSL | {"SSL_KEYSTORE_LOCATION": "/old.jks"}, "convert it with `keytool -importkeystore"),
        (SSL | {"SSL_KEYSTORE_LOCATION": "/missing"}, "missing cannot be read"),
        (SSL | {"SSL_KEYSTORE_CERTIFICATE_CHAIN": "hidden"}, "is not text in PEM"),
        (SSL | STORE | {"SSL_KEYSTORE_PASSWORD": "hidden2"}, "its password is wrong"),
        (SSL | STORE | {"SSL_KEYSTORE_CREDENTIALS": "missing"}, "KAFKA_SSL_KEYSTORE_CREDENTIALS cannot be used"),
        (SSL | STORE | {"SSL_CLIENT_AUTH": "required"}, "expected a truststore"),
        (SSL | STORE | {"TLS_CLIENT_AUTH": "yes"}, "another value than none"),
        (SSL | STORE | {"LISTENER_NAME_SSL_SSL_CIPHER_SUITES": "a"}, "a single listener has no such setting"),
        (SASL | {"SASL_JAAS_CONFIG": PLAIN[:-2]}, "KAFKA_SASL_JAAS_CONFIG is not valid JAAS"),
        (SASL | {"SASL_JAAS_CONFIG": PLAIN.replace('a="hidden"', 'a=""')}, "no password"),
        (SASL | {"CLIENT_USERS": "a,b", "CLIENT_PASSWORDS": "hidden"}, "one password for each"),
        (SASL | {"SASL_ENABLED_MECHANISMS": "GSSAPI"}, "no Kerberos"),
        (SASL | {"SASL_ENABLED_MECHANISMS": "OAUTHBEARER"}, "expected `jwks`"),
        (SASL | {"LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_SERVER_CALLBACK_HANDLER_CLASS": "a.B"}, "cannot be used"),
    ],
)
def test_refusals(root, variables, sentence):
    with pytest.raises(ConfigError, match=sentence) as refusal:
        read(root, variables)
    assert "hidden" not in str(refusal.value)


PIECES = [*PLAIN.split(), SCRAM, "hidden", "user_hidden", "KafkaServer", *"{};=\"'\\\n\0é", "//", "/*", "*/", " "]


@settings(max_examples=examples(300))
@given(st.lists(st.sampled_from(PIECES)).map(" ".join))
def test_any_jaas_gives_users_or_an_error_without_its_text(root, text):
    try:
        read(root, SASL | {"SASL_JAAS_CONFIG": text})
    except ConfigError as error:
        said = str(error)
    else:
        said = ""
    with suppress(ValueError):
        said += repr(jaas.entries(text))
    assert "hidden" not in said


@given(st.dictionaries(st.text("ab.-_", min_size=1), st.text("an{};=/*é \"'\\\n", min_size=1)))
def test_any_password_can_be_written_in_jaas(users):
    escapes = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})
    options = " ".join(f'user_{name}="{password.translate(escapes)}"' for name, password in users.items())
    assert jaas.plain_users(f"a.PlainLoginModule required {options};") == users
