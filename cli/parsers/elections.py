"""The options of `elect-leaders`."""

from ..common.arguments import Commands, add_cluster, seconds
from . import on_demand


def register(commands: Commands) -> None:
    elect = commands.add_parser(
        "elect-leaders",
        help="elect preferred leaders, or make a replica leader that may lack records",
        examples="""
            barnabas elect-leaders                          all whose preferred leader is in sync and does not lead
            barnabas elect-leaders orders:0 orders:1
            barnabas elect-leaders orders:0 --unclean       show which records would be lost
            barnabas elect-leaders orders:0 --unclean --yes
        """,
        notes="An unclean election is for partitions without a leader whose complete replicas will never return: "
        "records that only those had are lost. The replica with the longest log is chosen.",
    )
    elect.add_argument(
        "partitions",
        nargs="*",
        metavar="TOPIC:PARTITION",
        help="the partitions (default: all; with --unclean you must name them)",
    )
    elect.add_argument(
        "--unclean", action="store_true", help="make a running replica the leader, even if it lacks records"
    )
    elect.add_argument("--yes", action="store_true", help="with --unclean: do it, instead of only showing the loss")
    add_cluster(elect)
    elect.add_argument("--timeout", type=seconds, default=30.0, metavar="SECONDS", help="default: 30")
    elect.set_defaults(run=on_demand("elections", "run_elect"))
