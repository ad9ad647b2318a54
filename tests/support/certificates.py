"""Certificates and signed tokens for tests, as files in a directory.

authority = Authority(tmp_path)
server, alice = authority.server(), authority.issue("CN=alice,O=Shop")
"""

from __future__ import annotations

import json
import ssl
import time
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

import jwt
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, pkcs12

from barnabas.transport.tls_context import TlsSettings, server_contexts


def _encryption(password):
    return serialization.BestAvailableEncryption(password.encode()) if password else serialization.NoEncryption()


class Issued(NamedTuple):
    """The paths of a certificate and of its key in PEM."""

    certificate: str
    key: str

    def pkcs12(self, password: str) -> str:
        """Write both into one file, and return its path."""
        key = serialization.load_pem_private_key(Path(self.key).read_bytes(), None)
        certificate = x509.load_pem_x509_certificate(Path(self.certificate).read_bytes())
        path = Path(self.key).with_suffix(".p12")
        path.write_bytes(pkcs12.serialize_key_and_certificates(b"key", key, certificate, None, _encryption(password)))
        return str(path)


class Authority:
    """`ca` is the path of its certificate. All keys are elliptic, because they are made fastest."""

    def __init__(self, directory: Path, name: str = "ca", extensions=()) -> None:
        self._directory, self._label, self._count = directory, name, 0
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name.from_rfc4514_string(f"CN={name}")
        usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        extensions = [x509.BasicConstraints(True, None), usage, *extensions]
        self._certificate = self._signed(self._name, self._key, 30, extensions)
        self.ca = self._written("pem", self._certificate.public_bytes(Encoding.PEM))

    def issue(
        self, subject: str | x509.Name, *, days: int = 30, password: str = "", extensions=(), begins: int = -60
    ) -> Issued:
        """Return a certificate that ends in so many days. With a negative number it has expired."""
        key = ec.generate_private_key(ec.SECP256R1())
        name = x509.Name.from_rfc4514_string(subject) if isinstance(subject, str) else subject
        return Issued(
            self._written("pem", self._signed(name, key, days, extensions, begins).public_bytes(Encoding.PEM)),
            self._written("key", key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, _encryption(password))),
        )

    def server(self, subject: str = "CN=broker", **options) -> Issued:
        """Return a certificate for this machine."""
        hosts = x509.SubjectAlternativeName([x509.DNSName("localhost"), x509.IPAddress(ip_address("127.0.0.1"))])
        return self.issue(subject, extensions=[hosts], **options)

    def server_contexts(self, **settings):
        """Return the contexts of a server with a new certificate."""
        return server_contexts(TlsSettings(*self.server(), **settings), "the test", lambda line: None)

    def truststore(self, password: str) -> str:
        """Return the path of the authority's certificate in PKCS12."""
        store = pkcs12.serialize_key_and_certificates(None, None, None, [self._certificate], _encryption(password))
        return self._written("p12", store)

    def client_context(self, own: Issued | None = None) -> ssl.SSLContext:
        """Return the context of a client that trusts this authority."""
        return client_context(self.ca, own)

    def _signed(self, subject, key, days, extensions, begins=-60):
        now = datetime.now(UTC)
        builder = x509.CertificateBuilder(
            self._name,
            subject,
            key.public_key(),
            x509.random_serial_number(),
            now + timedelta(begins),
            now + timedelta(days),
        )
        for extension in (
            *extensions,
            x509.SubjectKeyIdentifier.from_public_key(key.public_key()),
            x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()),
        ):
            builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
        return builder.sign(self._key, hashes.SHA256())

    def _written(self, suffix: str, data: bytes) -> str:
        self._count += 1
        path = self._directory / f"{self._label}-{self._count}.{suffix}"
        path.write_bytes(data)
        return str(path)


def client_context(ca: str, own: Issued | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ca)
    context.set_ecdh_curve("prime256v1")  # some builds of OpenSSL need five times as long for the default, X25519
    if own is not None:
        context.load_cert_chain(*own)
    return context


class TokenIssuer:
    """Signs tokens for OAUTHBEARER. `jwks` is the path of its public key."""

    AUDIENCE, ISSUER = "kafka", "https://issuer.example"

    def __init__(self, directory: Path, key_id: str = "one") -> None:
        self._key, self._id = ec.generate_private_key(ec.SECP256R1()), key_id
        public = jwt.algorithms.ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        self.jwks = str(directory / f"jwks-{key_id}.json")
        Path(self.jwks).write_text(json.dumps({"keys": [public | {"kid": key_id}]}))

    def token(self, user: str = "alice", *, key_id: str | None = None, **claims: object) -> str:
        """Return a token for an hour. A claim of None is left out."""
        claims = {"sub": user, "aud": self.AUDIENCE, "iss": self.ISSUER, "exp": int(time.time()) + 3600} | claims
        claims.setdefault("iat", int(time.time()))
        given = {name: value for name, value in claims.items() if value is not None}
        return jwt.encode(given, self._key, "ES256", {"kid": key_id or self._id})
