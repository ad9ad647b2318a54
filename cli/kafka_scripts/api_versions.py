"""`kafka-broker-api-versions`: lists each broker with the versions of the APIs that it serves."""

import sys
from argparse import Namespace
from collections.abc import Sequence

from ...transport.kafka.api_keys import APIS
from ...transport.kafka.messages.api_versions import ApiVersionsRequest
from ...transport.kafka.messages.metadata import MetadataResponseBroker
from .common import NO_ANSWER, ScriptParser, address_of, connect, first_answer, show
from .logins import LoginRefused


def main(words: Sequence[str]) -> int:
    """Run the script. It does not wait for a broker: a health check calls it again."""
    parser = ScriptParser("kafka-broker-api-versions", "List the versions of the APIs that each broker serves.")
    arguments = parser.parse(words)
    if arguments.bootstrap_server is None:
        parser.error("--bootstrap-server must be specified")
    try:
        answer = first_answer(arguments.bootstrap_server, arguments.timeout, arguments.properties)
    except LoginRefused as refusal:
        print(refusal, file=sys.stderr)
        return 1
    if answer is None:
        print(f"Request METADATA failed on brokers [{', '.join(arguments.bootstrap_server)}]", file=sys.stderr)
        return 1
    connection, brokers = answer
    connection.socket.close()
    show([_described(broker, arguments) for broker in brokers])
    return 0


def _described(broker: MetadataResponseBroker, arguments: Namespace) -> str:
    head = f"{address_of(broker)} (id: {broker.node_id} rack: {broker.rack or 'null'} isFenced: false) ->"
    try:
        with connect(address_of(broker), arguments.timeout, arguments.properties) as connection:
            served = {api.api_key: api for api in connection.ask(ApiVersionsRequest(), 0).api_keys}
    except (LoginRefused, *NO_ANSWER) as error:
        return f"{head} ERROR: {error}"
    lines = []
    for key, api in APIS.items():
        versions = "UNSUPPORTED"
        if found := served.get(key):
            least, newest = found.min_version, found.max_version
            versions = f"{'' if least == newest else f'{least} to '}{newest} [usable: {min(newest, api.newest)}]"
        lines.append(f"\t{api.name}({key}): {versions}")
    return f"{head} (\n" + ",\n".join(lines) + "\n)"
