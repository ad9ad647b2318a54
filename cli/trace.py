"""`trace TOPIC`: show when one record reaches the leader, the followers, the high watermark and a consumer."""

import argparse

from .common.arguments import access_of
from .common.output import as_json


def run_trace(arguments: argparse.Namespace) -> int:
    from ..client.tracer import Tracer

    with Tracer(access_of(arguments)) as tracer:
        tracer.trace(
            arguments.topic, arguments.partition, 1 + 40, arguments.timeout
        )  # opens every connection before the measurement
        way = tracer.trace(arguments.topic, arguments.partition, arguments.size, arguments.timeout)
    if arguments.json:
        as_json(way)
        return 0
    print(
        f"record {way.topic}-{way.partition}, offset {way.offset}, {way.bytes} bytes, acks=all; in sync: "
        + ", ".join(map(str, way.isr))
    )
    for step in way.steps:
        certain = f"  (not before {step.after_ms:.2f} ms)" if step.at_ms - step.after_ms >= 0.005 else ""
        print(f"{step.at_ms:9.2f} ms  {step.sentence}{certain}")
    print(
        "Times are in milliseconds since the record was sent. Replicas report their progress when asked; "
        f"one question and its answer take {way.round_trip_ms:.2f} ms."
    )
    return 0
