"""Reads the way into a listener from the properties of a Java client."""

from collections.abc import Mapping
from typing import get_args

from ...registry.kafka_link import Login
from ...transport.tls_context import TlsSettings, client_context
from ..config import jaas
from ..config.listeners import PASSWORD_MECHANISMS
from ..config.settings import SecurityProtocol
from ..node.login_settings import text_of
from .kafka_security import JAAS_OPTION, Locate


def client_login(properties: Mapping[str, str], java_options: str, locate: Locate = str) -> Login:
    """`java_options` may name a JAAS file. Raises UnusableFile or ValueError."""

    def store(text: str, location: str) -> str | None:
        return get(text) or (locate(properties[location]) if get(location) else None)

    protocol, get = properties["security.protocol"].upper(), properties.get
    if protocol not in get_args(SecurityProtocol):
        raise ValueError(f"security.protocol is {protocol}, expected one of {', '.join(get_args(SecurityProtocol))}")
    context = None
    if protocol.endswith("SSL"):
        settings = TlsSettings(
            store("ssl.keystore.certificate.chain", "ssl.keystore.location") or "",
            get("ssl.keystore.key"),
            lambda: get("ssl.keystore.password") or get("ssl.key.password", ""),
            store("ssl.truststore.certificates", "ssl.truststore.location"),
            lambda: get("ssl.truststore.password", ""),
        )
        context = client_context(settings, check_host=bool(get("ssl.endpoint.identification.algorithm", "https")))
    if not protocol.startswith("SASL"):
        return Login(context)
    mechanism = get("sasl.mechanism", "").upper()
    if mechanism not in PASSWORD_MECHANISMS:
        raise ValueError(f"expected one of {', '.join(PASSWORD_MECHANISMS)} as sasl.mechanism")
    file = JAAS_OPTION.search(java_options)
    for entry in jaas.entries(get("sasl.jaas.config") or (text_of(locate(file[1])) if file else "")):
        if entry.section in ("", "KafkaClient") and entry.login:
            return Login(context, mechanism, *entry.login)
    raise ValueError("expected a username and a password in sasl.jaas.config")
