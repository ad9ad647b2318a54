"""The option with which commands find the schema registry."""

import argparse
import os
from typing import TYPE_CHECKING

from .arguments import Parser, WrongUsage, elsewhere, running

if TYPE_CHECKING:
    from ...registry.rest_client import RestClient

REGISTRY = "SCHEMA_REGISTRY_URL"


def add_registry(parser: Parser) -> None:
    parser.add_argument(
        "--registry", metavar="URL", help=f"the schema registry (default: ${REGISTRY}, or the cluster's own)"
    )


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
        return RestClient(url)
    except ValueError:
        raise WrongUsage("the registry's URL must be like http://HOST:PORT, without a login") from None
