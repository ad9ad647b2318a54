"""The options of the verbs of `chaos` that inject faults into requests."""

from ..common.arguments import Commands, Parser, add_data, add_json, positive, seconds, whole
from . import on_demand

NOTES = 'The cluster needs `faults = "allowed"` in [cluster]. `barnabas chaos heal` removes the faults.'
API = "Kafka's name of the API, for example Produce"


def register(verbs: Commands) -> None:
    error = verbs.add_parser(
        "error",
        help="answer requests of Kafka clients with an error",
        examples="barnabas chaos error Produce NOT_ENOUGH_REPLICAS --topic orders --count 2",
        notes=NOTES,
    )
    _add_fault(error, "error", ("received", "handled"))
    error.add_argument("error", metavar="ERROR", help="Kafka's name or number of the error")
    disconnect = verbs.add_parser(
        "disconnect",
        help="close the connection of a Kafka client at a request",
        examples="barnabas chaos disconnect Fetch --client-id billing --when answered",
        notes=NOTES,
    )
    _add_fault(disconnect, "disconnect", ("handled", "received", "answered"))
    delay = verbs.add_parser(
        "delay", help="answer requests of Kafka clients late", examples="barnabas chaos delay JoinGroup 3", notes=NOTES
    )
    _add_fault(delay, "delay", ("handled", "received"))
    delay.add_argument("seconds", type=seconds, metavar="SECONDS", help="how long each request waits")
    requests = verbs.add_parser(
        "requests",
        help="list the requests that Kafka clients have sent",
        examples="barnabas chaos requests Fetch --client-id billing",
    )
    requests.add_argument("api", metavar="API", nargs="?", help=f"{API} (default: all)")
    _add_filters(requests)
    add_json(requests)
    requests.set_defaults(run=on_demand("chaos.protocol", "run_requests"))


def _add_fault(parser: Parser, verb: str, moments: tuple[str, ...]) -> None:
    parser.add_argument("api", metavar="API", help=API)
    how_many = parser.add_mutually_exclusive_group()
    how_many.add_argument("--count", type=positive, metavar="N", help="number of requests (default: 1)")
    how_many.add_argument("--always", action="store_true", help="all requests, until `barnabas chaos heal`")
    parser.add_argument(
        "--when", choices=moments, default=moments[0], help=f"how far a request gets (default: {moments[0]})"
    )
    _add_filters(parser)
    parser.set_defaults(run=on_demand("chaos.protocol", "run_fault"), verb=verb)


def _add_filters(parser: Parser) -> None:
    parser.add_argument("--client-id", metavar="ID", help="only requests with this client.id")
    parser.add_argument("--topic", metavar="TOPIC", help="only requests for this topic")
    parser.add_argument("--partition", type=whole, metavar="N", help="only requests for this partition of the topic")
    parser.add_argument("--group", metavar="GROUP", help="only requests for this group")
    parser.add_argument("--node", type=whole, metavar="ID", help="only requests to this broker")
    add_data(parser)
