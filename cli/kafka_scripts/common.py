"""The shared parts of the scripts: the options that find a broker, and the first requests to it."""

import argparse
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import NoReturn

from ... import __version__
from ...bench.kafka_connection import Closed, KafkaConnection
from ...client.user_text import NotText, read_properties
from ...transport.endpoints import is_address
from ...transport.kafka.messages.metadata import MetadataRequest, MetadataResponseBroker
from ...transport.kafka.wire import Malformed
from .logins import log_in

NO_ANSWER = (OSError, UnicodeError, Closed, Malformed)  # UnicodeError: the name of the host is impossible
TIMEOUT = "default.api.timeout.ms"
TIMEOUT_MS = 60_000  # its default in Kafka


class ScriptParser(argparse.ArgumentParser):
    """Like Kafka's parser, it ends with 1 for wrong usage."""

    def __init__(self, prog: str, description: str) -> None:
        super().__init__(prog=prog, description=description, allow_abbrev=False)
        self.add_argument("--bootstrap-server", type=_addresses, metavar="HOST:PORT,...", help="brokers to ask first")
        self.add_argument(
            "--command-config",
            dest="properties",
            type=_properties,
            default={},
            metavar="FILE",
            help="properties of the client: TLS, SASL, and `default.api.timeout.ms` for the wait for a broker",
        )
        self.add_argument("--version", action="version", version=f"{__version__} (Barnabas)")

    def error(self, message: str) -> NoReturn:
        self.exit(1, f"{self.prog}: {message}; see `{self.prog} --help`.\n")

    def parse(self, words: Sequence[str]) -> argparse.Namespace:
        """Parse the arguments. Kafka's long options may also begin with one dash."""
        known = self._option_string_actions
        arguments = self.parse_args([f"-{word}" if f"-{word.partition('=')[0]}" in known else word for word in words])
        arguments.timeout = int(arguments.properties.get(TIMEOUT, TIMEOUT_MS)) / 1000
        return arguments


def _addresses(text: str) -> list[str]:
    places = [place.strip().rpartition("://")[2] for place in text.split(",") if place.strip()]
    places = [f"localhost{place}" if place.startswith(":") else place for place in places]  # as in Java
    if not places or not all(map(is_address, places)):
        raise argparse.ArgumentTypeError(f"{text!r} is not HOST:PORT, or several of them with commas between")
    return places


def _properties(path: str) -> dict[str, str]:
    try:
        properties = read_properties(path)
    except (OSError, NotText) as error:
        raise argparse.ArgumentTypeError(f"{path} cannot be read: {error}") from None
    timeout = properties.get(TIMEOUT, str(TIMEOUT_MS))
    if not (timeout.isascii() and timeout.isdecimal() and len(timeout) <= 10):
        raise argparse.ArgumentTypeError(f"default.api.timeout.ms is {timeout!r}, expected a whole number")
    return properties


def connect(place: str, timeout: float, properties: Mapping[str, str]) -> KafkaConnection:
    """Return a connection that is ready for requests. Raises LoginRefused, or one of NO_ANSWER."""
    with ExitStack() as failure:
        connection = failure.enter_context(KafkaConnection(place, max(timeout, 0.001)))
        log_in(connection, place, properties)
        failure.pop_all()
    return connection


def first_answer(
    places: Sequence[str], timeout: float, properties: Mapping[str, str]
) -> tuple[KafkaConnection, list[MetadataResponseBroker]] | None:
    """Try each address once. Return the first connection that answers and the brokers that it names, or None. Raises
    LoginRefused.
    """
    for place in places:
        with suppress(*NO_ANSWER), ExitStack() as failure:
            connection = failure.enter_context(connect(place, timeout, properties))
            if brokers := connection.ask(MetadataRequest(topics=[], allow_auto_topic_creation=False)).brokers:
                failure.pop_all()
                return connection, brokers
    return None


def address_of(broker: MetadataResponseBroker) -> str:
    return f"{broker.host}:{broker.port}"


def show(lines: Sequence[str]) -> None:
    """Print lines. A reader may leave early, as `grep -q` does."""
    with suppress(BrokenPipeError):
        try:
            print(*lines, sep="\n", flush=True)
        except BrokenPipeError:
            sys.stdout.close()  # or Python would report the error at its end
