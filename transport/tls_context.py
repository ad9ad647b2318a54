"""Builds the TLS context of a server from a user's certificates, and again when their files change.

contexts = server_contexts(TlsSettings("server.pem"), "the registry", log)
contexts.current()                          # for each new connection
"""

from __future__ import annotations

import math
import re
import shlex
import ssl
import tempfile
from base64 import b64decode
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from .changing_files import Reloaded, UnusableFile, content_of
from .clock import wall_ns
from .pem import is_pem_text, normal_pem
from .tls_subject import validity_of

_JAVA_STORES = (b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")  # the first bytes of JKS and JCEKS
_NO_ISSUER = (2, 20, 21)  # the codes of OpenSSL for a chain that ends before its root
_OLD_CIPHER = re.compile(rb"\x2a\x86\x48\x86\xf7\x0d\x01\x05[\x01\x03\x04\x06\x0a\x0b]")  # PBES1 in RFC 8018, A.3
_VERIFY = {"none": ssl.CERT_NONE, "requested": ssl.CERT_OPTIONAL, "required": ssl.CERT_REQUIRED}


def _no_password() -> str:
    return ""


class TlsSettings(msgspec.Struct, frozen=True):
    """`certificate`, `key` and `ca` are paths of files in PEM or PKCS12, or text in PEM."""

    certificate: str
    key: str | None = None  # None: `certificate` has it
    key_password: Callable[[], str] = _no_password  # called for each load; may raise UnusableFile
    ca: str | None = None  # None: clients are not asked for certificates
    ca_password: Callable[[], str] = _no_password
    client_auth: str = "none"
    versions: tuple[str, ...] = ("TLSv1.2", "TLSv1.3")
    password_files: tuple[str, ...] = ()  # a change of them loads everything again

    def __repr__(self) -> str:
        return "TlsSettings(...)"  # a text may be a private key


class ServerContexts(Reloaded[ssl.SSLContext]):
    """A certificate outside of its time never replaces a valid one. At the start it is taken, since tests want it."""

    def __init__(self, settings: TlsSettings, server: str, log: Callable[[str], None]) -> None:
        self._settings, self.source = settings, settings.certificate
        self.begins = self.ends = 0  # of the certificate in use, in seconds since 1970
        self._again_at = math.inf  # when a certificate that came too early begins
        paths = [each for each in (settings.certificate, settings.key, settings.ca) if each and not is_pem_text(each)]
        super().__init__(f"certificates of {server}", [*paths, *settings.password_files], self._checked, log)

    @property
    def invalid(self) -> str:
        """Why clients refuse the certificate in use now, or an empty text."""
        return _untimely(self.begins, self.ends)

    def current(self) -> ssl.SSLContext:
        if wall_ns() / 1e9 >= self._again_at:
            self._again_at, self._versions = math.inf, []
        return super().current()

    def _checked(self) -> ssl.SSLContext:
        context = _context(self._settings)
        try:
            own, *_ = _blocks(_pem(self.source, self._settings.key_password()), b"(?:X509 |TRUSTED )?CERTIFICATE")
            begins, ends = validity_of(own)
        except ValueError:
            raise UnusableFile(f"{_named(self.source)} has no certificate with a readable time") from None
        if (why := _untimely(begins, ends)) and not self.invalid:
            self._again_at = begins if begins > wall_ns() / 1e9 else self.ends
            raise UnusableFile(f"the new certificate is not valid: {why}")
        self.begins, self.ends = begins, ends
        return context


def _untimely(begins: int, ends: int) -> str:
    now = wall_ns() / 1e9
    return "it has expired" if now >= ends else "its time has not begun" if now < begins else ""


def _blocks(text: bytes, label: bytes) -> list[bytes]:
    """Return the blocks of PEM with this label in DER. Raises ValueError."""
    return [b64decode(each) for each in re.findall(rb"-----BEGIN %b-----([^-]*)-----END" % label, text)]


def server_contexts(settings: TlsSettings, server: str, log: Callable[[str], None]) -> ServerContexts:
    """Return the contexts of the server with this description. Raises UnusableFile."""
    return ServerContexts(settings, server, log)


def client_context(settings: TlsSettings, *, check_host: bool) -> ssl.SSLContext:
    """Return the context of a client that trusts `ca`, or else the system's authorities. It shows `certificate`, unless
    that is empty. Raises UnusableFile.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = check_host
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if settings.certificate:
        _load_own(context, settings)
    if settings.ca is None:
        context.load_default_certs()
    else:
        _load_authorities(context, settings.ca, settings.ca_password())
    return context


def certificates_in(settings: TlsSettings) -> str:
    """Return the certificates of `certificate` and `ca` in PEM, without keys. Raises UnusableFile."""
    text = _pem(settings.certificate, settings.key_password())
    if settings.ca is not None:
        text += _pem(settings.ca, settings.ca_password())
    blocks = re.findall(rb"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----", text)
    return "".join(f"{block.decode('ascii', 'ignore')}\n" for block in blocks)


def leads_to_root(settings: TlsSettings, trusted: str) -> bool:
    """Whether a client with these certificates in PEM trusts the server, whatever its name. Raises UnusableFile."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(cadata=trusted)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client, server = context.wrap_bio(down, up), _context(settings).wrap_bio(up, down, server_side=True)
    try:
        for side in (client, server, client):
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLCertVerificationError as error:
        return error.verify_code not in _NO_ISSUER
    return True


def _context(settings: TlsSettings) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2 if "TLSv1.2" in settings.versions else ssl.TLSVersion.TLSv1_3
    if "TLSv1.3" not in settings.versions:
        context.maximum_version = ssl.TLSVersion.TLSv1_2
    # A resumed session would skip the check of the client's certificate, and a renegotiation the queue of handshakes.
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION
    context.num_tickets = 0
    _load_own(context, settings)
    if settings.ca is not None:
        _load_authorities(context, settings.ca, settings.ca_password())
        context.verify_mode = _VERIFY[settings.client_auth]
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # as in Java, each certificate of the file is trusted
    return context


def _load_own(context: ssl.SSLContext, settings: TlsSettings) -> None:
    password = settings.key_password()
    sources = [settings.certificate, *([settings.key] if settings.key else [])]
    texts = [_pem(source, password) for source in sources]
    names = " with ".join(map(_named, sources))
    if b"PRIVATE KEY-----" not in texts[-1]:
        raise UnusableFile(f"{_named(sources[-1])} has no private key")
    if b"CERTIFICATE-----" not in texts[0]:
        raise UnusableFile(f"{_named(sources[0])} has no certificate")
    in_files = not any(map(is_pem_text, sources)) and texts == [*map(content_of, sources)]
    try:
        if in_files:  # the password is never None, because then OpenSSL would ask at the terminal
            context.load_cert_chain(sources[0], sources[-1], password)
        else:
            with tempfile.TemporaryDirectory(prefix="barnabas-") as private:  # `ssl` reads keys only from files
                for name, text in (("certificate", texts[0]), ("key", texts[-1])):
                    Path(private, name).write_bytes(text)
                context.load_cert_chain(Path(private, "certificate"), Path(private, "key"), password)
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", None)
        if reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise UnusableFile(f"{names} cannot be used: the key belongs to another certificate") from None
        _load_authorities(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), sources[0], password, "certificate")
        with suppress(ValueError):
            if any(_OLD_CIPHER.search(key[:24]) for key in _blocks(texts[-1], b"ENCRYPTED PRIVATE KEY")):
                advice = "convert it with `openssl pkcs8 -topk8 -provider legacy -provider default`"
                raise UnusableFile(f"{names} cannot be used: the key is encrypted with DES or RC2; {advice}") from None
        if b"ENCRYPTED" in texts[-1] and reason in (None, "PEM_LIB"):
            raise UnusableFile(f"{names} cannot be used: the password of the key is wrong or missing") from None
        raise UnusableFile(f"{names} cannot be used: {error}") from None


def _load_authorities(
    context: ssl.SSLContext, source: str, password: str, what: str = "certificate of an authority"
) -> None:
    try:
        context.load_verify_locations(cadata=_pem(source, password).decode("ascii", "ignore"))
    except (ssl.SSLError, ValueError):
        raise UnusableFile(f"{_named(source)} has no valid {what}") from None


def _named(source: str) -> str:
    return "the text in PEM" if is_pem_text(source) else source


def _pem(source: str, password: str) -> bytes:
    """Return the certificates and the key of a source in PEM."""
    if is_pem_text(source):
        return normal_pem(source).encode()
    data = content_of(source)
    if data.startswith(_JAVA_STORES):
        old, new = shlex.quote(source), shlex.quote(str(Path(source).with_suffix(".p12")))
        command = f"keytool -importkeystore -srckeystore {old} -destkeystore {new} -deststoretype PKCS12"
        raise UnusableFile(f"{source} is a JKS store, expected PEM or PKCS12; convert it with `{command}`")
    if b"-----BEGIN " in data:
        return re.sub(rb"(?m)^[ \t]+", b"", data)  # OpenSSL would skip an indented block
    if not data.startswith(b"\x30"):  # a sequence in ASN.1
        raise UnusableFile(f"{source} is neither PEM in ASCII nor PKCS12")
    return _from_pkcs12(source, data, password)


def _from_pkcs12(path: str, data: bytes, password: str) -> bytes:
    try:
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, pkcs12
    except ImportError:
        raise UnusableFile(f"{path} is not PEM, and PKCS12 needs Barnabas with its extra `secure`") from None
    try:
        store = pkcs12.load_pkcs12(data, password.encode() or None)
    except (ValueError, UnsupportedAlgorithm) as error:
        if "password" in str(error):
            raise UnusableFile(f"{path} cannot be opened: its password is wrong or missing") from None
        if "PKCS12" in str(error):
            raise UnusableFile(f"{path} is damaged or in DER, expected PEM or PKCS12") from None
        raise UnusableFile(f"{path} has a key or certificate that cannot be used, expected RSA, EC or EdDSA") from None
    key = b"" if store.key is None else store.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    chain = (each.certificate.public_bytes(Encoding.PEM) for each in (store.cert, *store.additional_certs) if each)
    return key + b"".join(chain)
