"""`chaos error`, `disconnect`, `delay` and `requests`: protocol faults for Kafka clients, and what the clients sent."""

import argparse
import time
from typing import TYPE_CHECKING

from ...cluster.directory.discovery import existing, find
from ..common.arguments import WrongUsage, data_of
from ..common.output import as_json, table

if TYPE_CHECKING:
    from ...cluster.faults.protocol import Filters


def _filters(arguments: argparse.Namespace) -> "Filters":
    return {
        "client_id": arguments.client_id,
        "topic": arguments.topic,
        "partition": arguments.partition,
        "group": arguments.group,
        "node": arguments.node,
    }


def run_fault(arguments: argparse.Namespace) -> int:
    from ...cluster.faults.protocol import ProtocolFaults

    faults = ProtocolFaults(find(data_of(arguments)))
    api, when, filters = arguments.api, arguments.when, _filters(arguments)
    count = None if arguments.always else arguments.count or 1
    try:
        if arguments.verb == "error":
            error = int(arguments.error) if arguments.error.removeprefix("-").isdecimal() else arguments.error
            print(faults.error(api, error, count=count, when=when, **filters))
        elif arguments.verb == "delay":
            print(faults.delay(api, arguments.seconds, count=count, when=when, **filters))
        else:
            print(faults.disconnect(api, count=count, when=when, **filters))
    except ValueError as wrong:
        raise WrongUsage(str(wrong)) from None
    return 0


def run_requests(arguments: argparse.Namespace) -> int:
    from ...cluster.faults.protocol import Requests

    try:
        requests = Requests(existing(data_of(arguments)))(arguments.api, **_filters(arguments))
    except ValueError as wrong:
        raise WrongUsage(str(wrong)) from None
    if arguments.json:
        as_json(requests)
        return 0
    rows = []
    for request in requests:
        places = [f"{topic}/{index}" for topic, index in request.partitions] or request.topics
        texts = (request.client_id, ",".join([*request.groups, *places]), request.fault or "")
        at = f"{time.strftime('%H:%M:%S', time.localtime(request.time))}.{int(request.time % 1 * 1000):03}"
        shown = [(text or "-") if text.isprintable() else repr(text) for text in texts]
        rows.append((at, request.node, request.api, request.version, *shown))
    table(("TIME", "NODE", "API", "VERSION", "CLIENT", "FOR", "FAULT"), rows)
    return 0
