"""The parsers of the login take any input, and raise only their own errors."""

import json
from base64 import urlsafe_b64encode
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID
from jwt.algorithms import RSAAlgorithm

from barnabas.cluster.config.jaas import plain_users
from barnabas.transport.changing_files import Reloaded, UnusableFile
from barnabas.transport.kafka.login.bearer import TokenCheck, signing_keys
from barnabas.transport.kafka.login.principal_rules import PrincipalRules
from barnabas.transport.kafka.login.tokens import (
    LoginFailed,
    read_bearer,
    read_client_final,
    read_client_first,
    read_plain,
)
from barnabas.transport.tls_subject import subject_of
from support.certificates import TokenIssuer
from support.seeds import seeds

JAAS = """// a comment
KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required user_client="no"; };
KafkaServer {
  org.apache.kafka.common.security.scram.ScramLoginModule required user_scram="no";
  org.apache.kafka.common.security.plain.PlainLoginModule required /* user_old="no" */
    username="broker" password="no" user_alice = "a;b//c\\"d" user_bob='b' user_carol=c;
};"""
ODD = [None, True, -1, 1e400, 10**400, "", "x", "\0", [], ["x"], {}, {"x": []}]


def mutations(sample: bytes, seed: int, count: int = 500):
    chance = Random(seed)
    for _ in range(count):
        data = bytearray(sample)
        for _ in range(chance.randint(1, 3)):
            at, other = chance.randint(0, len(data)), chance.randrange(len(sample))
            piece = chance.choice([b"", chance.randbytes(1), sample[other : other + chance.randint(1, 8)]])
            data[at : at + chance.randrange(3)] = piece
        yield bytes(data)


@pytest.mark.parametrize("seed", seeds(1, 10))
@pytest.mark.parametrize(
    ("read", "sample"),
    [
        (read_plain, b"user\0user\0hunter2"),
        (read_client_first, b"n,a=u=2Cx,n=u=2Cx,r=abc,ext=1"),
        (read_client_final, b"c=biws,r=abcdef,ext=1,p=hunter2A"),
        (read_bearer, b"n,a=u,\x01host=h\x01auth=Bearer hunter2\x01\x01"),
    ],
)
def test_a_damaged_message_is_read_or_refused_without_its_secret(read, sample, seed):
    read(sample)
    causes = set()
    for message in mutations(sample, seed):
        try:
            read(message)
        except LoginFailed as failure:
            causes.add(failure.cause + failure.told)
    assert causes and not any("hunter" in cause for cause in causes)


@pytest.mark.timeout(60)
@pytest.mark.parametrize("start", [b"", b"n,a=", b"n,,n=a,r=a", b"c=a,r=a", b"n,,\x01"])
@pytest.mark.parametrize("piece", [b"a", b",a=", b"=2C", b"a=\x01", b",p="])
def test_no_long_message_makes_a_pattern_try_again_and_again(start, piece):
    for read in (read_plain, read_client_first, read_client_final, read_bearer):
        with pytest.raises(LoginFailed):
            read(start + piece * ((512 << 10) // len(piece)) + b"\0")


@pytest.mark.parametrize(
    "message",
    [b"p=tls-unique,,n=a,r=b", b"n,a=b,n=a,r=b", b"n,,m=x,n=a,r=b", b"n,,n=a,r=b,tokenauth=true", b"n,,n==,r=b"],
)
def test_scram_refuses_what_it_cannot_honour(message):
    with pytest.raises(LoginFailed):
        read_client_first(message)


@pytest.mark.parametrize("seed", seeds(1, 5))
def test_no_damaged_token_names_another_user(tmp_path, seed):
    issuer = TokenIssuer(tmp_path)
    keys = Reloaded("keys", [], lambda: signing_keys(Path(issuer.jwks).read_text(), "F"), print)
    check, token = TokenCheck(keys, (issuer.AUDIENCE,), issuer.ISSUER, 0, "sub"), issuer.token("alice")
    tokens = [each.decode("latin-1") for each in mutations(token.encode(), seed)]
    tokens += [issuer.token(**{claim: value}) for claim in ("exp", "nbf", "iat", "aud", "jti") for value in ODD]
    for name in ("alg", "kid", "crit", "b64", "typ"):
        headers = (json.dumps({"alg": "ES256", name: value}).encode() for value in [*ODD, "ES384", "RS256"])
        tokens += [urlsafe_b64encode(header).decode().rstrip("=") + token[token.index(".") :] for header in headers]
    users = set()
    for each in [token, *tokens]:
        with suppress(LoginFailed):
            users.add(check.user_of(each)[0])
    assert users == {"alice"}


@pytest.mark.parametrize("seed", seeds(1, 10))
def test_damaged_files_and_rules_get_clear_errors(tmp_path, authority, seed):
    for text in mutations(Path(TokenIssuer(tmp_path).jwks).read_bytes(), seed, 200):
        with suppress(UnusableFile):
            signing_keys(text.decode("latin-1"), "F")
    for text in mutations(JAAS.encode(), seed):
        with suppress(ValueError):
            plain_users(text.decode("latin-1"), "OUTSIDE")
    for text in mutations(rb"RULE:^CN=(.*?),O=(a|\/)$/$1@$2/L, DEFAULT", seed):
        with suppress(ValueError):
            PrincipalRules(text.decode("latin-1")).name_of("CN=x,O=a")
    for data in mutations(der(authority, "CN=a,O=b"), seed):
        with suppress(ValueError):
            subject_of(data)


def der(authority, subject):
    return x509.load_pem_x509_certificate(Path(authority.issue(subject).certificate).read_bytes()).public_bytes(
        Encoding.DER
    )


@pytest.mark.parametrize(
    "subject", [r"CN=Zoë\, Inc.,OU=a\+b,O=\ x\ ,L=l,ST=s,C=DE", "UID=u,DC=example,DC=com", "CN=a+OU=b"]
)
def test_a_subject_is_written_as_in_rfc_2253(authority, subject):
    assert subject_of(der(authority, subject)) == subject


def test_an_attribute_without_a_keyword_is_written_in_hexadecimal(authority):
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "a=b"), x509.NameAttribute(NameOID.EMAIL_ADDRESS, "a@b")])
    assert subject_of(der(authority, name)) == r"1.2.840.113549.1.9.1=#1603614062,CN=a\=b"


@pytest.mark.parametrize(
    ("subject", "name"),
    [("CN=Pay,OU=a/b", "pay"), ("CN=x,O=Shop", "x@Shop$3"), ("CN=x,OU=a/b,C=DE", "CN=x,OU=a/b,C=DE")],
)
def test_the_first_rule_that_matches_the_whole_subject_gives_the_name(subject, name):
    rules = PrincipalRules(r"RULE:CN=(\w{1,9}),OU=a\/b/$1/L, RULE:^CN=(.*),O=(.*)$/$1@$2$3/,DEFAULT")
    assert rules.name_of(subject) == name


def test_jaas_gives_the_plain_users_of_the_broker():
    assert plain_users(JAAS, "A") == {"alice": 'a;b//c"d', "bob": "b", "carol": "c"}
    assert plain_users('org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b";', "A") == {
        "a": "b"
    }


def section(options, name="KafkaServer"):
    return f"{name} {{ org.apache.kafka.common.security.plain.PlainLoginModule {options} }};"


@pytest.mark.parametrize(
    ("options", "password"),
    [
        (r'required user_a="\101\7\477\0\8\a\b\f\v\q\u0041";', "A\a'7\08\a\b\f\vqu0041"),
        ('required user_a="a\\\nb";', "a\nb"),
        ('required user_a="${x";', "${x"),
        ('required user_a="${{x}}";', "${{x}}"),
        ("REQUIRED user_a=b-c_d$e;", "b-c_d$e"),
        ("optional user_a=b\xa0c;", "b\xa0c"),
        ('required user_a="x" user_a="y";', "y"),
        ("required user_a=b; org.apache.kafka.common.security.plain.PlainLoginModule required user_a=c;", "b"),
    ],
)
def test_jaas_gives_the_password_that_java_17_gives(options, password):
    assert plain_users(section(options), "A") == {"a": password}


@pytest.mark.parametrize(
    "options",
    ['required user_a="${hunter.two}";', "required user_a=b/hunter\n;", "wrong user_a=b;", 'required user_a="b\rc";'],
)
def test_jaas_refuses_what_java_reads_in_another_way(options):
    with pytest.raises(ValueError, match=r"^(?!.*hunter)"):
        plain_users(section(options), "A")


def test_a_listener_gets_only_the_users_of_its_section():
    text = section("required user_in=a;", "inside.KafkaServer") + section("required user_all=b;")
    assert (plain_users(text, "INSIDE"), plain_users(text, "OUTSIDE")) == ({"in": "a"}, {"all": "b"})
    with pytest.raises(ValueError, match="expected a PlainLoginModule"):
        plain_users(text + "outside.KafkaServer { Other required; };", "OUTSIDE")


@pytest.mark.parametrize(
    ("rule", "subject", "name"),
    [
        (r"CN=(\w+).*/$1/", "CN=Jürgen", "J"),
        (r"CN=([\w-.]+)/$1/", "CN=a-b.c", "a-b.c"),
        (r"CN=(\p{L}+)/$1/", "CN=Jürgen", "Jürgen"),
        ("CN=(?<n>.*)/${n}/", "CN=a", "a"),
        (r"\QCN=a.\E(.*)/$1/", "CN=a.b", "b"),
        ("(?i)cn=(ü)/$1/", "CN=Ü", None),
        ("(?i)cn=(a)/$1/", "CN=A", "A"),
        ("CN=(.*?)/$1x/", "CN=ab", "xab"),
        ("(.*)/$1@x/", "CN=a", "CN=a@x@x"),
        ("CN=(.*)/$10/", "CN=a", "a0"),
        ("CN=(.*)/$2/", "CN=a", "$2"),
        ("CN=(.*)/$01/", "CN=a", "a"),
        (r"CN=(.*)/\$1/", "CN=a", "$1"),
        ("CN=(.*)/$1/", "CN=a\u2028b", None),
        ("CN=(.*)$/$1/", "CN=a\x85", None),
        ("CN=(.*)/$1/U", "CN=ß", "SS"),
        ("CN=(.*?),OU=.*?/$1/", "CN=a,OU=b", "ab"),
        ("CN=(a)(b)?/$1$2/", "CN=a", "a"),
        ("CN=(a)(b)/$12$21/", "CN=ab", "a2b1"),
        (r"CN=(\d+)/$1/", "CN=\u0663", None),
        (r"CN=(\s)/x/", "CN=\xa0", None),
    ],
)
def test_a_rule_gives_the_name_that_kafka_4_4_gives(rule, subject, name):
    assert PrincipalRules(f"RULE:{rule}").name_of(subject) == name


@pytest.mark.parametrize(
    "rule", ["[a-z&&[^x]]/x/", "[[:alpha:]]/x/", "a{,2}/x/", r"a\b/x/", "(?P<n>a)/x/", "(?x)a/x/", "(a)/a$/", "a/$1/"]
)
def test_a_rule_that_would_mean_something_else_than_in_java_is_refused(rule):
    with pytest.raises(ValueError, match=r"not supported|names no group"):
        PrincipalRules(f"RULE:{rule}")


def test_a_key_that_cannot_check_signatures_is_ignored(tmp_path):
    [good] = json.loads(Path(TokenIssuer(tmp_path).jwks).read_text())["keys"]
    short = RSAAlgorithm.to_jwk(rsa.generate_private_key(65537, 1024).public_key(), as_dict=True)
    exchange = {"kty": "OKP", "crv": "X25519", "x": "A" * 43}
    others = [exchange, short, good | {"key_ops": ["encrypt"]}, good | {"crv": "new"}, {"kty": "EC"}, {}, 7]
    assert [key.id for key in signing_keys(json.dumps({"keys": [*others, good]}), "F")] == ["one"]
    with pytest.raises(UnusableFile, match="has no public key"):
        signing_keys(json.dumps({"keys": others}), "F")
