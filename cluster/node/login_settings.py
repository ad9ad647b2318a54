"""Reads the certificates, passwords and keys of a listener with TLS or SASL when its node starts."""

from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from ...actors.metadata.broker_config_table import TABLE
from ...client.user_text import NotText, read_user_file
from ...transport.changing_files import Reloaded, UnusableFile
from ...transport.kafka.login.principal_rules import PrincipalRules
from ...transport.kafka.login.settings import LoginSettings
from ...transport.tls_context import TlsSettings, server_contexts
from ..config.jaas import plain_users
from ..config.listeners import listed_in
from ..config.settings import ClusterConfig, Listener
from ..directory.layout import ClusterRefused
from ..directory.secret_files import SecretFiles

if TYPE_CHECKING:
    from ...transport.kafka.login.bearer import TokenCheck


def login_settings(config: ClusterConfig, listener: Listener, log: Callable[[str], None]) -> LoginSettings:
    """Return the settings for a listener that has its defaults. Raises ClusterRefused."""
    name = f"the listener {listener.name}"
    try:
        return LoginSettings(
            contexts=server_contexts(tls_settings(config, listener), name, log) if listener.has_tls else None,
            principal_rules=None if listener.principal_rules is None else PrincipalRules(listener.principal_rules),
            mechanisms=listener.mechanisms,
            users=static_users(listener),
            tokens=_tokens(config, listener, log) if "OAUTHBEARER" in listener.mechanisms else None,
            reauth_ms=listener.reauth_ms or 0,
            failure_delay_ms=int(_value(config, "connection.failed.authentication.delay.ms")),
            request_bytes=int(_value(config, "sasl.server.max.receive.size")),
        )
    except UnusableFile as error:
        raise ClusterRefused(f"{name} cannot start: {error}.") from None


def static_users(listener: Listener) -> dict[str, str]:
    """Return the passwords of the listener's own users. Raises UnusableFile."""
    return _users_in(listener.users_file, listener.name) | listener.users


def _value(config: ClusterConfig, name: str) -> str:
    return config.broker.given.get(name) or TABLE[name].default


def tls_settings(config: ClusterConfig, listener: Listener) -> TlsSettings:
    """Return the certificates and keys of a listener with TLS."""
    return TlsSettings(
        certificate=listener.certificate or str(SecretFiles(Path(config.cluster.data)).server),
        key=listener.key,
        key_password=lambda: listener.key_password or _password_in(listener.key_password_file),
        ca=listener.ca,
        ca_password=lambda: listener.ca_password or _password_in(listener.ca_password_file),
        client_auth=listener.client_auth or "none",
        versions=listed_in(config.broker.given, "ssl.enabled.protocols") or ("TLSv1.2", "TLSv1.3"),
        password_files=tuple(filter(None, (listener.key_password_file, listener.ca_password_file))),
    )


def _tokens(config: ClusterConfig, listener: Listener, log: Callable[[str], None]) -> "TokenCheck":
    if not (find_spec("jwt") and find_spec("cryptography")):
        raise UnusableFile("OAUTHBEARER needs PyJWT and cryptography: install Barnabas with its extra `secure`")
    from ...transport.kafka.login.bearer import TokenCheck, signing_keys

    path = listener.jwks
    assert path is not None, "the configuration was checked"
    keys = Reloaded(
        f"JWKS file of the listener {listener.name}", [path], lambda: signing_keys(text_of(path), path), log
    )
    skew_s, claim = (_value(config, f"sasl.oauthbearer.{name}") for name in ("clock.skew.seconds", "sub.claim.name"))
    return TokenCheck(keys, listener.audience, listener.issuer, int(skew_s), claim)


def _users_in(path: str | None, listener: str) -> dict[str, str]:
    try:
        return {} if path is None else plain_users(text_of(path), listener)
    except ValueError as error:
        raise UnusableFile(f"{path} is not a JAAS file for PLAIN: {error}") from None


def _password_in(path: str | None) -> str:
    return "" if path is None else text_of(path).partition("\n")[0]


def text_of(path: str) -> str:
    """Return the text of a user's file. Raises UnusableFile."""
    try:
        return read_user_file(path)
    except OSError as error:
        raise UnusableFile(f"{path} cannot be read: {(error.strerror or 'unreadable').lower()}") from None
    except NotText as error:
        raise UnusableFile(f"{path} cannot be read: {error}") from None
