"""Certificates in each form that users have, and the sentences for those that cannot be used."""

import shutil
import ssl
import subprocess
import tempfile
from base64 import b64encode
from pathlib import Path
from textwrap import indent

import pytest

from barnabas.transport.changing_files import UnusableFile
from barnabas.transport.tls_context import TlsSettings, server_contexts
from support.certificates import Authority


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


def load(*arguments, **settings):
    return server_contexts(TlsSettings(*arguments, **settings), "the test", print).current()


def shake_hands(server, client):
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [client.wrap_bio(back, there, server_hostname="localhost"), server.wrap_bio(there, back, server_side=True)]
    for end in ends:
        with pytest.raises(ssl.SSLWantReadError):
            end.do_handshake()
    for end in ends:
        end.do_handshake()
    return ends[1].getpeercert()["subject"]


def test_every_form_of_certificates_works_and_leaves_no_key_behind(authority, tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", tempfile.mkdtemp(dir=tmp_path))
    plain, locked = authority.server(), authority.server(password="pw")
    texts, ca = [Path(path).read_text() for path in locked], Path(authority.ca).read_text()
    both = tmp_path / "both.pem"
    both.write_text(Path(plain.key).read_text() + Path(plain.certificate).read_text(), "utf-8-sig", newline="\r\n")
    common = {"client_auth": "required", "key_password": lambda: "pw", "ca_password": lambda: "other"}
    for own, trusted in (
        (plain, authority.ca),
        (locked, ca),
        ([str(both)], authority.truststore("other")),
        ([plain.pkcs12("pw")], ca.replace("\n", "\\n")),
        (texts, ca),
        ([text.replace("\n", " ") for text in texts], ca),
    ):
        client = authority.client_context(authority.issue("CN=alice"))
        assert shake_hands(load(*own, ca=trusted, **common), client) == ((("commonName", "alice"),),)
    assert not any(Path(tempfile.gettempdir()).iterdir())


def test_a_file_that_cannot_be_used_is_named_with_the_reason(authority, tmp_path):
    server, jks = authority.server(), tmp_path / "my store.jks"
    jks.write_bytes(b"\xfe\xed\xfe\xed\0\0\0\2")
    for arguments, settings, sentence in (
        ([str(jks)], {}, r"keytool -importkeystore -srckeystore '.*my store.jks' -destkeystore '.*my store.p12'"),
        (server, {"ca": str(jks)}, "is a JKS store"),
        ([str(tmp_path / "none")], {}, "none cannot be read: no such file"),
        ([server.certificate], {}, "has no private key"),
        ([server.key], {}, "has no certificate"),
        ([server.certificate, authority.server().key], {}, "the key belongs to another certificate"),
        (authority.server(password="pw"), {}, "the password of the key is wrong or missing"),
        ([server.pkcs12("pw")], {"key_password": lambda: "hunter2"}, "its password is wrong or missing"),
        ([Path(server.key).read_text()], {}, "^the text in PEM has no certificate$"),
        ([pytest.__file__], {}, "is neither PEM in ASCII nor PKCS12"),
        (server, {"ca": server.key}, "no valid certificate of an authority"),
    ):
        with pytest.raises(UnusableFile, match=sentence):
            load(*arguments, **settings)


def test_a_right_password_is_not_blamed(authority, tmp_path):
    locked, der, bad, old = authority.server(password="pw"), tmp_path / "der", tmp_path / "bad", tmp_path / "old"
    der.write_bytes(ssl.PEM_cert_to_DER_cert(Path(locked.certificate).read_text()))
    bad.write_text("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    start = b64encode(bytes.fromhex("3081b0301b06092a864886f70d010503300e0408")).decode()  # of a key with PBE-MD5-DES
    old.write_text(f"-----BEGIN ENCRYPTED PRIVATE KEY-----\n{start}\n-----END ENCRYPTED PRIVATE KEY-----\n")
    for certificate, key, sentence in (
        (der, locked.key, "der is damaged or in DER"),
        (bad, locked.key, "bad has no valid certificate$"),
        (locked.certificate, old, "encrypted with DES or RC2"),
    ):
        with pytest.raises(UnusableFile, match=sentence):
            load(str(certificate), str(key), key_password=lambda: "pw")


@pytest.mark.skipif(not shutil.which("keytool"), reason="needs Java's keytool, whose DSA certificates differ from ours")
@pytest.mark.filterwarnings("ignore:DSA is deprecated")  # from cryptography, which reads the key that we then refuse
@pytest.mark.long
def test_the_right_password_of_a_store_with_a_dsa_key_is_not_blamed(tmp_path):
    store = str(tmp_path / "dsa.p12")
    options = ["-keyalg", "DSA", "-dname", "CN=broker", "-keystore", store, "-storepass", "secret"]
    subprocess.run(["keytool", "-genkeypair", *options], check=True, capture_output=True)
    with pytest.raises(UnusableFile, match="expected RSA, EC or EdDSA"):
        load(store, key_password=lambda: "secret")


def test_an_indented_certificate_counts(authority, tmp_path):
    both = tmp_path / "both.pem"
    both.write_text(Path(Authority(tmp_path, "other").ca).read_text() + indent(Path(authority.ca).read_text(), "  "))
    server = load(*authority.server(), ca=str(both), client_auth="required")
    assert shake_hands(server, authority.client_context(authority.issue("CN=a"))) == ((("commonName", "a"),),)
