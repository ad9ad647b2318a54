"""Checks whether `secure`, the listeners and the broker configs for TLS and SASL fit together. Nodes read the files."""

from collections.abc import Iterator, Mapping

from .addresses import parse_address
from .listeners import JWKS_URL, MECHANISMS, listed_in, listeners_of
from .settings import ClusterConfig, Listener
from .toml_files import Problem
from .toml_lines import KeyPath

_OF_TLS = ("certificate", "key", "key_password", "key_password_file", "ca", "ca_password", "ca_password_file")
_OF_MECHANISMS = {"PLAIN": ("users", "users_file"), "OAUTHBEARER": ("jwks", "audience", "issuer")}
_OF_SASL = ("mechanisms", "reauth_ms", *_OF_MECHANISMS["PLAIN"], *_OF_MECHANISMS["OAUTHBEARER"])
_UNSET = Listener()


def security_problems(config: ClusterConfig) -> Iterator[Problem]:
    yield from _secure(config)
    yield from _broker_configs(config.broker.given)
    protocols: dict[str, tuple[str, KeyPath]] = {}
    for index, node in enumerate(config.nodes):
        if node.listeners and not node.is_broker:
            text = '[[node.listener]] is given to a node without a broker, expected "broker" among its `actors`'
            yield Problem(("node", index, "listener"), text)
        if node.listeners and config.level == 1:
            text = "the cluster has a [[node.listener]], which release 0.2.0 cannot read; expected a `level` above 1"
            yield Problem(("node", index, "listener"), text)
        every = listeners_of(config, node)
        for number, listener in enumerate(every):
            place = number - (len(every) - len(node.listeners))
            path: KeyPath = ("node", index, "kafka") if place < 0 else ("node", index, "listener", place)
            if listener.name in (other.name for other in every[:number]):
                text = f"node {node.id} has two listeners called {listener.name}, expected another `name`"
                yield Problem(path, f"{text} (the listener at `kafka` is named like its protocol)")
            protocol, first = protocols.setdefault(listener.name, (listener.protocol, path))
            if protocol != listener.protocol:
                text = f"the listener {listener.name} uses {listener.protocol}, but {protocol} on line {{other}}"
                yield Problem(path, f"{text}; expected one protocol for each name", first)
            given = _UNSET if place < 0 else node.listeners[place]
            for key, text in listener_problems(given, listener, config):
                yield Problem((*path, key), f"the listener {listener.name} {text}")


def _secure(config: ClusterConfig) -> Iterator[Problem]:
    if not config.cluster.secure:
        return
    if config.level == 1:
        text = "`secure` in [cluster] needs users and ACLs, which release 0.2.0 cannot read; expected a `level` above 1"
        yield Problem(("cluster", "secure"), text)
    name = "allow.everyone.if.no.acl.found"
    if config.broker.given.get(name) == "true":
        yield Problem(("broker", name), f"`{name}` is true, but a secure cluster denies what no ACL allows")


def _broker_configs(configs: Mapping[str, str]) -> Iterator[Problem]:
    mechanisms, versions = listed_in(configs, MECHANISMS), listed_in(configs, "ssl.enabled.protocols")
    if "GSSAPI" in mechanisms and len(mechanisms) > 1:
        yield Problem(("broker", MECHANISMS), f"`{MECHANISMS}` has GSSAPI, but there is no Kerberos")
    if versions and not {"TLSv1.2", "TLSv1.3"} & set(versions):
        yield Problem(("broker", "ssl.enabled.protocols"), "`ssl.enabled.protocols` has neither TLSv1.2 nor TLSv1.3")
    if not configs.get(JWKS_URL, "file:/").startswith("file:/"):
        yield Problem(("broker", JWKS_URL), f"`{JWKS_URL}` is not a file, expected file:/PATH: brokers fetch no keys")


def listener_problems(given: Listener, listener: Listener, config: ClusterConfig) -> Iterator[tuple[str, str]]:
    """Yield keys with the ends of sentences about a listener: as the user has `given` it, and with its defaults."""
    for keys, applies, wanted in (
        ((*_OF_TLS, "client_auth"), listener.has_tls, "the protocol SSL or SASL_SSL"),
        (("principal_rules",), listener.protocol == "SSL", "the protocol SSL"),
        (_OF_SASL, listener.has_sasl, "the protocol SASL_PLAINTEXT or SASL_SSL"),
        *((keys, name in listener.mechanisms, f"the mechanism {name}") for name, keys in _OF_MECHANISMS.items()),
    ):
        for key in keys:
            if not applies and getattr(given, key) != getattr(_UNSET, key):
                yield key, f"has `{key}`, expected {wanted} with it"
    for key in ("key_password", "ca_password"):
        if getattr(given, key) and getattr(given, f"{key}_file"):
            yield key, f"has `{key}` and `{key}_file`, expected one of them"
    if listener.has_tls:
        yield from _tls(listener, config)
    if "OAUTHBEARER" in listener.mechanisms:
        if listener.jwks is None:
            yield "mechanisms", "has OAUTHBEARER, expected `jwks`, a file with the keys that sign the tokens"
        for key in ("audience", "issuer"):
            waived = f"sasl.oauthbearer.allow.unverified.{key}"
            if not getattr(listener, key) and config.broker.given.get(waived) != "true":
                yield "jwks", f"has OAUTHBEARER, expected the `{key}` of its tokens, or `{waived} = true` in [broker]"
    endpoint = parse_address(listener.address)
    exposed = endpoint is not None and not endpoint.is_loopback and not config.cluster.insecure
    if exposed and not listener.has_tls and {"PLAIN", "OAUTHBEARER"} & set(listener.mechanisms):
        advice = "expected SASL_SSL, only SCRAM as `mechanisms`, or `insecure = true` in [cluster]"
        yield "protocol", f"would get passwords or tokens from other machines without encryption; {advice}"


def _tls(listener: Listener, config: ClusterConfig) -> Iterator[tuple[str, str]]:
    if listener.certificate is None and (listener.key is not None or not config.cluster.secure):
        yield "protocol", f"uses {listener.protocol}, expected a `certificate`"
    if listener.client_auth not in (None, "none") and listener.ca is None:
        yield "client_auth", "asks clients for certificates, expected `ca`, the authority that signs them"
    if listener.principal_rules is not None:
        from ...transport.kafka.login.principal_rules import PrincipalRules

        try:
            PrincipalRules(listener.principal_rules)
        except ValueError as error:
            yield "principal_rules", f"cannot use its rules for principals: {error}"
