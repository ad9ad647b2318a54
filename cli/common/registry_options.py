"""The options with which commands find the schema registry, and log in."""

import argparse
import os
from typing import TYPE_CHECKING

from .arguments import ACCESS, Parser, WrongUsage, data_of, elsewhere, running

if TYPE_CHECKING:
    from ...registry.rest_client import RestClient

REGISTRY = "SCHEMA_REGISTRY_URL"
LOGIN = "BARNABAS_REGISTRY_LOGIN"


def add_registry(parser: Parser) -> None:
    parser.add_argument(
        "--registry", metavar="URL", help=f"the schema registry (default: ${REGISTRY}, or the cluster's own)"
    )
    parser.add_argument(
        "--registry-login", metavar="FILE", help=f"a file with USER:PASSWORD (default: the text of ${LOGIN})"
    )
    parser.add_argument(
        "--registry-ca", metavar="FILE", help="the authority of its certificate, in PEM (default: the access file's)"
    )


def registry_option(arguments: argparse.Namespace) -> str | None:
    """Return the first of these options that is given, or None."""
    given = (name for name in ("registry", "registry_login", "registry_ca") if getattr(arguments, name) is not None)
    return next((f"--{name.replace('_', '-')}" for name in given), None)


def subject_name(text: str) -> str:
    if not text or not text.isprintable():
        raise argparse.ArgumentTypeError(f"{text!r} is not the name of a subject")
    return text


def registry_of(arguments: argparse.Namespace) -> "RestClient":
    """Return a client for the registry of --registry, --data, the environment, or the default directory."""
    url: str | None = arguments.registry
    if url is None and arguments.data is None:
        url = os.environ.get(REGISTRY) or None
    if url is None and elsewhere(arguments):  # a cluster in ./barnabas-data would have other schemas
        raise WrongUsage(f"the address of a broker does not name a registry: give --registry or {REGISTRY}")
    if url is None:
        url = running(arguments).registry
    if url is None:
        from ...cluster.directory.layout import ClusterRefused

        raise ClusterRefused("the cluster has no schema registry: start one with `up --registry`, or give --registry")
    from ...registry.rest_client import RestClient

    try:
        client = RestClient(url)
    except ValueError:
        raise WrongUsage("the registry's URL must be like http://HOST:PORT, without a login") from None
    if client.has_tls:
        _secure(client, arguments)
    elif arguments.registry_login or arguments.registry_ca:
        raise WrongUsage(f"--registry-login and --registry-ca need a URL with https://, not {url}")
    return client


def registry_if_any(arguments: argparse.Namespace) -> "RestClient | None":
    """Like `registry_of`, but return None if nothing names a registry and the cluster has none that is known."""
    named = registry_option(arguments) or (arguments.data is None and os.environ.get(REGISTRY))
    return registry_of(arguments) if named or (not elsewhere(arguments) and running(arguments).registry) else None


def _secure(client: "RestClient", arguments: argparse.Namespace) -> None:
    """Give the client its authorities and its login. A data directory has both, but only for its own registry."""
    import ssl

    from ...client.access import Access
    from ...cluster.directory.layout import read_formatted
    from ...cluster.directory.own_secrets import own_access
    from ...registry.own_login import own_login

    login = _login(arguments)
    here = None if elsewhere(arguments) else read_formatted(data_of(arguments))
    own = own_access(here) if here is not None and here.registry == client.url.rstrip("/") else None
    file = arguments.access or os.environ.get(ACCESS)
    try:
        if arguments.registry_ca:
            client.trust = ssl.create_default_context(cafile=arguments.registry_ca)
        elif own is not None:
            client.trust = ssl.create_default_context(cadata=own.authority)
        elif file and (authority := Access.read(file).authority):
            client.trust = ssl.create_default_context()  # the registry may be another one than the cluster's
            client.trust.load_verify_locations(cadata=authority)
    except (OSError, TypeError) as error:  # TypeError: the text is not ASCII
        source = arguments.registry_ca or ("the cluster's ca.pem" if own else file)
        unread = isinstance(error, OSError) and not isinstance(error, ssl.SSLError)
        raise WrongUsage(f"{source} {'cannot be read' if unread else 'has no certificate in PEM'}") from None
    if login is not None:
        client.log_in(login)
    elif own is not None:
        client.log_in(own_login(own))


def _login(arguments: argparse.Namespace) -> bytes | None:
    """Return USER:PASSWORD from the file or the environment, or None if neither is given."""
    from ...client.user_text import NotText, read_user_file

    file: str | None = arguments.registry_login
    try:
        text = read_user_file(file).partition("\n")[0] if file else os.environ.get(LOGIN) or None
    except (OSError, NotText):  # the name is not shown, because it may be the password itself
        raise WrongUsage("the file of --registry-login cannot be read as text") from None
    if text is not None and not all(text.partition(":")):
        raise WrongUsage(f"{'the file of --registry-login' if file else LOGIN} must have USER:PASSWORD")
    return None if text is None else text.encode(errors="surrogateescape")
