"""The options of `trace`."""

from ..common.arguments import Commands, add_cluster, add_json, positive, seconds, whole
from . import on_demand


def register(commands: Commands) -> None:
    trace = commands.add_parser(
        "trace",
        help="follow one record from the producer to the consumer, with times",
        examples="""
            barnabas trace orders                   a record of 100 bytes to partition 0
            barnabas trace orders --partition 3     to another partition
        """,
        notes="This writes a real record: consumers of the topic see it.",
    )
    trace.add_argument("topic", metavar="TOPIC", help="name of the topic")
    trace.add_argument("--partition", type=whole, default=0, metavar="P", help="default: 0")
    trace.add_argument("--size", type=positive, default=100, metavar="BYTES", help="bytes of the value (default: 100)")
    trace.add_argument(
        "--timeout", type=seconds, default=10.0, metavar="S", help="seconds until the command gives up (default: 10)"
    )
    add_json(trace)
    add_cluster(trace)
    trace.set_defaults(run=on_demand("trace", "run_trace"))
