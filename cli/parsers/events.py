"""The options of `events`."""

from ..common.arguments import Commands, add_data, whole
from ..common.time_arguments import moment
from . import on_demand


def register(commands: Commands) -> None:
    events = commands.add_parser(
        "events",
        help="show what the cluster decided, and why",
        examples="""
            barnabas events                         all stored events
            barnabas events --follow --since 10m    the last ten minutes, and new events
            barnabas events --node 2 --json         one node, one JSON object per line
        """,
        notes="docs/reference/events.md describes every event with its fields.",
    )
    events.add_argument("--follow", "-f", action="store_true", help="continue with new events, until Ctrl-C")
    events.add_argument("--json", action="store_true", help="print one JSON object per line")
    events.add_argument("--node", type=whole, metavar="N", help="only events that this node wrote")
    events.add_argument(
        "--since",
        type=moment,
        metavar="WHEN",
        help="only events since then: 30s, 10m, 2h or 1d ago, or 2026-03-01T12:00:00Z",
    )
    add_data(events)
    events.set_defaults(run=on_demand("events", "run_events"))
