"""The options of `explain`."""

from ..common.arguments import Commands, add_cluster, add_json, whole
from ..common.time_arguments import moment
from . import on_demand


def register(commands: Commands) -> None:
    explain = commands.add_parser(
        "explain",
        help="summarize what happened in the cluster, and why",
        examples="""
            barnabas explain --since 10m                 the last ten minutes
            barnabas explain --follow                    continue with new events, until Ctrl-C
            barnabas explain --partition orders:0        one partition, and the brokers that it depends on
            barnabas explain --bootstrap HOST:PORT       a cluster on another machine
        """,
        notes="`barnabas events` shows every single event.",
    )
    explain.add_argument("--follow", "-f", action="store_true", help="continue with new events, until Ctrl-C")
    explain.add_argument(
        "--since",
        type=moment,
        metavar="WHEN",
        help="only events since then: 30s, 10m, 2h or 1d ago, or 2026-03-01T12:00:00Z",
    )
    explain.add_argument("--partition", metavar="TOPIC:PARTITION", help="only events about this partition")
    explain.add_argument("--node", type=whole, metavar="N", help="only events about this node")
    add_json(explain)
    add_cluster(explain)
    explain.set_defaults(run=on_demand("explain", "run_explain"))
