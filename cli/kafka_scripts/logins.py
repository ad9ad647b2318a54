"""Opens the connection of a script with TLS and SASL: as its client properties say, or as the broker of its container
needs it.
"""

import os
import ssl
from collections.abc import Mapping
from ipaddress import ip_address
from pathlib import Path

from ...actors.metadata.authorizer import SUPER_USERS
from ...bench.kafka_connection import KafkaConnection
from ...cluster.config.listeners import PASSWORD_MECHANISMS, preferred_mechanism
from ...cluster.config.settings import FIRST_USER, Listener
from ...cluster.config.toml_files import ConfigError
from ...cluster.container.client_login import client_login
from ...cluster.container.container_data import container_service
from ...cluster.container.kafka_environment import Service
from ...cluster.directory.secret_files import SecretFiles
from ...cluster.node.login_settings import text_of, tls_settings
from ...registry.kafka_link import Login
from ...transport.changing_files import UnusableFile
from ...transport.endpoints import host_and_port
from ...transport.kafka.login.account import Account
from ...transport.kafka.login.tokens import LoginFailed
from ...transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest
from ...transport.kafka.messages.sasl_handshake import SaslHandshakeRequest
from ...transport.tls_context import TlsSettings, certificates_in, client_context


class LoginRefused(Exception):
    """Another attempt would fail too. The message says why."""


def log_in(connection: KafkaConnection, place: str, properties: Mapping[str, str]) -> None:
    """Do all that must precede the first request. Raises LoginRefused, or the errors of a connection."""
    options = os.environ.get("KAFKA_OPTS", "")
    try:
        login = client_login(properties, options) if "security.protocol" in properties else _own(connection, place)
    except (UnusableFile, ValueError) as error:
        raise LoginRefused(f"The client's settings cannot be used: {error}.") from None
    if login.context is not None:
        try:
            connection.socket = login.context.wrap_socket(connection.socket, server_hostname=host_and_port(place)[0])
        except ssl.SSLCertVerificationError as error:
            raise LoginRefused(f"SSL handshake failed: {error.verify_message}") from None
    if login.mechanism is None:
        return
    if connection.ask(SaslHandshakeRequest(login.mechanism)).error_code:
        raise LoginRefused(f"The listener at {place} has no mechanism {login.mechanism}.")
    tokens = Account(login.mechanism, login.user, login.password).tokens(os.urandom(16).hex())
    token = next(tokens)
    try:
        while token is not None:
            token = tokens.send(_exchange(connection, token))
    except LoginFailed as failure:
        raise LoginRefused(failure.cause) from None


def _own(connection: KafkaConnection, place: str) -> Login:
    """Only a listener of this container may get the secrets of its variables."""
    try:
        service = container_service(os.environ)
    except (ConfigError, OSError):  # the variables are not those of a broker
        return Login()
    host, port = connection.socket.getpeername()[:2]
    is_local = host == connection.socket.getsockname()[0] or ip_address(host).is_loopback
    bound = (each for each in service.listeners if is_local and each.endpoint.port == port)
    listener = next(bound, None) or next((each for each in service.listeners if each.advertised == place), None)
    if listener is None:
        return Login()
    context = None
    if listener.has_tls and listener.certificate is None and service.secrets is not None:
        authority = text_of(str(Path(service.secrets, SecretFiles(Path()).authority.name)))
        context = client_context(TlsSettings("", ca=authority), check_host=False)
    elif listener.has_tls:  # as between Kafka's brokers, the broker's certificate is also that of the client
        own = tls_settings(service.config, listener)
        shown = own.certificate if listener.client_auth != "none" else ""
        context = client_context(TlsSettings(shown, own.key, own.key_password, certificates_in(own)), check_host=False)
    return Login(context, *_own_user(service, listener)) if listener.has_sasl else Login(context)


def _own_user(service: Service, listener: Listener) -> tuple[str, str, str]:
    """Return a mechanism, a name and a password: of a super user if possible."""
    logins = [
        (mechanism, *user)
        for mechanism in PASSWORD_MECHANISMS
        if mechanism in listener.mechanisms
        for user in (listener.users if mechanism == "PLAIN" else service.users).items()
    ]
    if not logins and service.secrets is not None:
        password = text_of(str(Path(service.secrets, SecretFiles(Path()).password.name)))
        return preferred_mechanism(listener), FIRST_USER, password.strip()
    if not logins:
        raise LoginRefused(f"The variables have no user for the listener {listener.name}: give --command-config.")
    supers = [name.strip() for name in service.config.broker.given.get(SUPER_USERS, "").split(";")]
    return min(logins, key=lambda login: f"User:{login[1]}" not in supers)


def _exchange(connection: KafkaConnection, token: bytes) -> bytes:
    response = connection.ask(SaslAuthenticateRequest(token))
    if response.error_code:
        raise LoginRefused(response.error_message or "Authentication failed.")
    return bytes(response.auth_bytes)
