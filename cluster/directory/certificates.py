"""Makes the certificate authority of a secure cluster, and with it the certificate of the brokers.

The certificates have the extensions that strict clients demand, such as Python's `ssl` since 3.13.
"""

import ipaddress
from collections.abc import Collection
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from ...transport.clock import wall_ns
from .layout import ClusterRefused
from .own_secrets import read_secret, write_secret
from .secret_files import SecretFiles

AUTHORITY_LIFE = timedelta(days=30 * 365)
SERVER_LIFE = timedelta(days=820)  # macOS refuses more than 825 days
RENEWAL = timedelta(days=365)  # a start renews a certificate that has less time left
CLOCK_SKEW = timedelta(days=1)


def make_authority(files: SecretFiles, cluster_name: str) -> None:
    """Write a new authority. Its certificate comes last, so that an interrupted call is repeated."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name(f"Barnabas CA {x509.random_serial_number() & 0xFFFFFFFF:08x}", cluster_name)
    certificate = (
        _begun(name, key, name, key, AUTHORITY_LIFE)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(authority=True), critical=True)
        .sign(key, hashes.SHA256())
    )
    write_secret(files.authority_key, _key_text(key))
    write_secret(files.authority, certificate.public_bytes(serialization.Encoding.PEM).decode())


def renew_server(files: SecretFiles, cluster_name: str, hosts: Collection[str]) -> None:
    """Write a certificate for these hosts, unless the present one is good for them. Raises ClusterRefused."""
    names = [_host(host) for host in sorted(hosts)]
    try:
        authority = x509.load_pem_x509_certificate(read_secret(files.authority).encode())
        if files.server.exists() and _is_good(read_secret(files.server), authority, names):
            return
        signer = serialization.load_pem_private_key(read_secret(files.authority_key).encode(), None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        signer = None
    if not isinstance(signer, ec.EllipticCurvePrivateKey) or signer.public_key() != authority.public_key():
        raise ClusterRefused(
            f"{files.authority} and {files.authority_key} are not the certificate and the key of an authority that "
            "Barnabas has made: put back their copies, or remove both to get a new authority."
        )
    key = ec.generate_private_key(ec.SECP256R1())
    certificate = (
        _begun(_name("Barnabas broker", cluster_name), key, authority.subject, signer, SERVER_LIFE)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(signer, hashes.SHA256())
    )
    write_secret(files.server, _key_text(key) + certificate.public_bytes(serialization.Encoding.PEM).decode())


def _is_good(text: str, authority: x509.Certificate, names: Collection[x509.GeneralName]) -> bool:
    with suppress(ValueError, TypeError, InvalidSignature, x509.ExtensionNotFound):
        certificate = x509.load_pem_x509_certificate(text.encode())
        certificate.verify_directly_issued_by(authority)
        covered = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        now = _now()
        in_time = certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc - RENEWAL
        return in_time and set(names) <= set(covered)
    return False


def _begun(
    subject: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    issuer: x509.Name,
    signer: ec.EllipticCurvePrivateKey,
    life: timedelta,
) -> x509.CertificateBuilder:
    start = _now() - CLOCK_SKEW
    return (
        x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number(), start, start + life)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )


def _now() -> datetime:
    """Return the real time. A test may have frozen Python's clock, but TLS libraries do not see that."""
    return datetime.fromtimestamp(wall_ns() / 1e9, UTC)


def _usage(*, authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True, content_commitment=False, key_encipherment=False, data_encipherment=False,
        key_agreement=False, key_cert_sign=authority, crl_sign=authority, encipher_only=False, decipher_only=False,
    )  # fmt: skip


def _name(common: str, cluster_name: str) -> x509.Name:
    parts = {NameOID.ORGANIZATION_NAME: cluster_name, NameOID.COMMON_NAME: common}
    return x509.Name([x509.NameAttribute(kind, text) for kind, text in parts.items()])


def _host(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _key_text(key: ec.EllipticCurvePrivateKey) -> str:
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()).decode()
