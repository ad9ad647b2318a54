"""The options of `health`."""

from ..common.arguments import Commands, add_cluster, add_json, seconds, whole
from . import on_demand


def register(commands: Commands) -> None:
    health = commands.add_parser(
        "health",
        help="say in one line whether the cluster can take writes",
        examples="""
            barnabas health
            barnabas health --wait 60                until it can, for a script that has just started it
            barnabas health --node 2 --wait 60       until node 2 is ready; it needs `metrics`
        """,
        notes="The exit code is 0 only if the controllers have a majority, and every partition has a leader that\n"
        "serves, and enough replicas in sync whose disks have room and flush. Brokers and controllers flush for this.\n"
        "No Kafka listener may have an expired certificate.",
    )
    add_cluster(health)
    health.add_argument("--node", type=whole, metavar="N", help="ask only whether this node is ready")
    health.add_argument("--wait", type=seconds, default=0.0, metavar="SECONDS", help="ask again so long until it is")
    health.add_argument("--timeout", type=seconds, default=2.0, metavar="SECONDS", help="of each request (default: 2)")
    add_json(health)
    health.set_defaults(run=on_demand("health", "run_health"))
