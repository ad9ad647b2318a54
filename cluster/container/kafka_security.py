"""Gives the listeners of a container their certificates and users, from Kafka's configs and the images' own variables.

The name of a variable does not show where the name of a listener or a mechanism ends, so all names are compared with
dots in place of underscores and dashes. No error has the value of a setting.
"""

import os
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import cast, get_args

from msgspec.structs import replace

from ...transport.changing_files import UnusableFile
from ..config import jaas
from ..config.listeners import JWKS_URL, MECHANISMS, PASSWORD_MECHANISMS, with_defaults
from ..config.security_rules import listener_problems
from ..config.settings import ClientAuth, ClusterConfig, Listener, Mechanism
from ..config.toml_files import ConfigError
from ..directory.layout import ClusterRefused
from ..node.login_settings import login_settings, text_of
from .kafka_variables import Setting, dotted, items

Locate = Callable[[str], str]
"""Returns the path on this machine for a path in the container."""

SECRETS = "/etc/kafka/secrets"  # of Confluent and Apache
BITNAMI_FOLDERS = ("/bitnami/kafka/config/certs", "/opt/bitnami/kafka/config/certs")
JAAS_OPTION = re.compile(r"""-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)""")

_OF_LISTENER = "listener.name."
_JAAS = "sasl.jaas.config"
_MECHANISM = "|".join(re.escape(dotted(name)) for name in (*get_args(Mechanism), "GSSAPI"))
_WITHOUT_EFFECT = re.compile(  # for the broker as a client, for Java, or for a mechanism that the listener lacks
    rf"(({_MECHANISM})\.)?(sasl\.(jaas\.config|login\..*|oauthbearer\.token\.endpoint\.url))|ssl\.(key|trust)store\..*"
    r"|ssl\.(key\.password|endpoint\.identification\.algorithm|client\.auth|principal\.mapping\.rules)"
    r"|sasl\.enabled\.mechanisms"
)
_OWN_HANDLER = "org.apache.kafka.common.security.oauthbearer."  # its validators check tokens as brokers here do


class SecuritySettings:
    """The settings for TLS and SASL. It notes which of them were used."""

    def __init__(self, given: Mapping[str, Setting], names: Collection[str], locate: Locate) -> None:
        """`names` are those of all listeners, also of those that are not opened."""
        self._given, self._locate = given, locate
        self._prefixes = sorted((f"{_OF_LISTENER}{dotted(name)}." for name in names), key=len, reverse=True)
        self._used: set[str] = set()

    def unused(self) -> list[str]:
        return [setting.source for name, setting in self._given.items() if name not in self._used]

    def complete(self, listener: Listener, config: ClusterConfig) -> tuple[Listener, dict[str, str]]:
        """Return the listener with all its settings, and the passwords of its SCRAM users. Raises ConfigError."""
        scram: dict[str, str] = {}
        if listener.has_tls:
            listener = self._with_tls(listener, config)
        if listener.has_sasl:
            listener, scram = self._with_sasl(listener, config)
        self._refuse_others(listener)
        full = with_defaults(listener, config.broker.given)
        exposed = replace(config, cluster=replace(config.cluster, insecure=True))  # a container has its own network
        for _, text in listener_problems(listener, full, exposed):
            raise ConfigError(f"the listener {listener.name} {text}.")
        try:
            if listener.protocol != "PLAINTEXT" and (full.certificate or not full.has_tls):  # else the start makes it
                login_settings(config, full, lambda line: None)
        except ClusterRefused as refusal:
            raise ConfigError(str(refusal)) from None
        return full, scram

    # --- Looking up

    def _get(self, name: str) -> Setting | None:
        self._used.add(name)
        return self._given.get(name)

    def _own(self, listener: Listener, name: str) -> Setting | None:
        return self._get(f"{_OF_LISTENER}{dotted(listener.name)}.{name}")

    def _value(self, listener: Listener, name: str) -> str | None:
        """Return the listener's own value of a config, or else that for all listeners."""
        setting = self._own(listener, name) or self._get(name)
        return None if setting is None else setting.value

    def _refuse_others(self, listener: Listener) -> None:
        own = f"{_OF_LISTENER}{dotted(listener.name)}."
        for name, setting in self._given.items():
            if name not in self._used and next(filter(name.startswith, self._prefixes), None) == own:
                rest = name.removeprefix(own)
                handler = rest.endswith("callback.handler.class") and setting.value.startswith(_OWN_HANDLER)
                if not (handler or _WITHOUT_EFFECT.fullmatch(rest)):
                    raise ConfigError(f"{setting.source} cannot be used, since a single listener has no such setting.")

    # --- TLS

    def _with_tls(self, listener: Listener, config: ClusterConfig) -> Listener:
        certificate = self._store(listener, "keystore", "certificate.chain")
        key = self._value(listener, "ssl.keystore.key") if certificate and "-----" in certificate else None
        default = config.broker.given.get("ssl.client.auth")
        if certificate is None:
            certificate = self._of_bitnami("keystore")
            key = f"{certificate[:-4]}.key" if certificate and certificate.endswith(".pem") else None
            default = default or (certificate and "required")  # as in Bitnami's image
        if certificate is None and not config.cluster.secure:
            raise ConfigError(
                f"the listener {listener.name} uses {listener.protocol}, expected a keystore in PEM or PKCS12: set "
                "KAFKA_SSL_KEYSTORE_LOCATION."
            )
        is_pem = key is not None or (self._value(listener, "ssl.keystore.type") or "").upper() == "PEM"
        order = ("key", "keystore") if is_pem else ("keystore", "key")
        listener = replace(listener, certificate=certificate, key=key, key_password=self._password(listener, *order))
        own = self._own(listener, "ssl.client.auth") or self._get(f"tls.{dotted(listener.name)}.client.auth")
        if listener.protocol == "SSL":  # as in Kafka, SASL_SSL has only a setting of its own
            general = None if "ssl.client.auth" in config.broker.given else self._get("tls.client.auth")
            own = own or general or Setting("ssl.client.auth", default or "none")
            listener = replace(listener, principal_rules=self._value(listener, "ssl.principal.mapping.rules"))
        if own is None or own.value.lower() == "none":
            return replace(listener, client_auth="none")
        if own.value.lower() not in get_args(ClientAuth):
            raise ConfigError(f"{own.source} has another value than none, requested or required.")
        file = self._get("tls.truststore.file")
        ca = self._store(listener, "truststore", "certificates")
        ca = ca or (self._locate(file.value) if file else self._of_bitnami("truststore"))
        if ca is None:
            raise ConfigError(
                f"the listener {listener.name} asks clients for certificates, expected a truststore in PEM or PKCS12: "
                "set KAFKA_SSL_TRUSTSTORE_LOCATION, or KAFKA_SSL_CLIENT_AUTH=none."
            )
        client_auth = cast(ClientAuth, own.value.lower())
        return replace(listener, client_auth=client_auth, ca=ca, ca_password=self._password(listener, "truststore"))

    def _store(self, listener: Listener, store: str, inline: str) -> str | None:
        """Return the path or the text of the keystore or the truststore."""
        for prefix in (f"{_OF_LISTENER}{dotted(listener.name)}.", ""):
            if text := self._get(f"{prefix}ssl.{store}.{inline}"):
                if "-----BEGIN " not in text.value:
                    raise ConfigError(f"{text.source} is not text in PEM.")
                return text.value
            if name := self._get(f"{prefix}ssl.{store}.filename"):
                return self._locate(f"{SECRETS}/{name.value}")
            if path := self._get(f"{prefix}ssl.{store}.location"):
                return self._locate(path.value)
        return None

    def _of_bitnami(self, store: str) -> str | None:
        kind = self._get("tls.type")
        suffixes = ("pem",) if kind is not None and kind.value.upper() == "PEM" else ("jks", "pem")
        paths = (self._locate(f"{folder}/kafka.{store}.{suffix}") for suffix in suffixes for folder in BITNAMI_FOLDERS)
        return next(filter(os.path.exists, paths), None)

    def _password(self, listener: Listener, *kinds: str) -> str | None:
        for prefix in (f"{_OF_LISTENER}{dotted(listener.name)}.", ""):
            for kind in kinds:
                if file := self._get(f"{prefix}ssl.{kind}.credentials"):
                    return self._text(file.source, f"{SECRETS}/{file.value}").partition("\n")[0]
                if password := self._get(f"{prefix}ssl.{kind}.password"):
                    return password.value
        password = self._get("certificate.password")
        return None if password is None else password.value

    def _text(self, source: str, path: str) -> str:
        try:
            return text_of(self._locate(path))
        except UnusableFile as error:
            raise ConfigError(f"{source} cannot be used, since {error}.") from None

    # --- SASL

    def _with_sasl(self, listener: Listener, config: ClusterConfig) -> tuple[Listener, dict[str, str]]:
        own = self._own(listener, MECHANISMS)
        if own is not None and not {name.upper() for name in items(own)} <= set(get_args(Mechanism)):
            raise ConfigError(f"{own.source} has another mechanism than {', '.join(get_args(Mechanism))}.")
        if own is None and config.broker.given.get(MECHANISMS) == "GSSAPI":
            raise ConfigError(f"the listener {listener.name} has only GSSAPI, but there is no Kerberos.")
        tokens = {
            name: setting.value
            for name in (JWKS_URL, "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.expected.issuer")
            if (setting := self._own(listener, f"oauthbearer.{name}") or self._own(listener, name))
        }
        if not tokens.get(JWKS_URL, "file:/").startswith("file:/"):
            raise ConfigError(f"`{JWKS_URL}` of the listener {listener.name} is no file:/PATH: brokers fetch no keys.")
        mechanisms = cast(tuple[Mechanism, ...], tuple(name.upper() for name in items(own)))
        full = with_defaults(replace(listener, mechanisms=mechanisms), config.broker.given | tokens)
        if "OAUTHBEARER" in full.mechanisms:
            listener = replace(full, jwks=full.jwks and self._locate(full.jwks))
        users = {name: self._users(listener, name) for name in PASSWORD_MECHANISMS if name in full.mechanisms}
        listener = replace(listener, mechanisms=full.mechanisms, users=users.pop("PLAIN", {}))
        return listener, {name: password for each in users.values() for name, password in each.items()}

    def _users(self, listener: Listener, mechanism: str) -> dict[str, str]:
        module = jaas.PLAIN if mechanism == "PLAIN" else jaas.SCRAM
        found = (jaas.users_in(entries, module) for entries in self._jaas_entries(listener, mechanism))
        users = self._client_users()
        try:
            users |= next(filter(None, found), {})
        except ConfigError:
            raise
        except ValueError as error:
            raise ConfigError(f"the JAAS file of the listener {listener.name} cannot be used: {error}.") from None
        if not all(name and password for name, password in users.items()):
            raise ConfigError(f"a user of {mechanism} at the listener {listener.name} has no name or no password.")
        return users

    def _jaas_entries(self, listener: Listener, mechanism: str) -> Iterator[list[jaas.Entry]]:
        """Yield the entries of each source, from the narrowest to the widest."""
        for prefix in (f"{dotted(listener.name)}.{dotted(mechanism)}.", f"{dotted(listener.name)}.", None):
            if setting := self._get(_JAAS if prefix is None else f"{_OF_LISTENER}{prefix}{_JAAS}"):
                yield _entries(setting.source, setting.value)
        for name, setting in self._given.items():
            if name.endswith("opts") and (option := JAAS_OPTION.search(setting.value)):
                self._used.add(name)
                entries = _entries(f"the JAAS file of {setting.source}", self._text(setting.source, option[1]))
                for section in (f"{listener.name.lower()}.{jaas.SERVER}", jaas.SERVER):
                    if own := [entry for entry in entries if entry.section == section]:
                        yield own
                        break

    def _client_users(self) -> dict[str, str]:
        """Return the users of Bitnami's variables. Its image has a default password, which everybody knows."""
        names, passwords = self._get("client.users"), self._get("client.passwords")
        if names is None and passwords is None:
            return {}
        listed = re.findall(r"[^,;\s]+", names.value) if names else ["user"]
        secrets = re.findall(r"[^,;\s]+", passwords.value) if passwords else []
        if len(listed) != len(secrets):
            raise ConfigError("KAFKA_CLIENT_PASSWORDS does not have one password for each of KAFKA_CLIENT_USERS.")
        return dict(zip(listed, secrets, strict=True))


def _entries(source: str, text: str) -> list[jaas.Entry]:
    try:
        return jaas.entries(text)
    except ValueError as error:
        raise ConfigError(f"{source} is not valid JAAS: {error}.") from None
