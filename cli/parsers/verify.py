"""The options of `verify`."""

from ..common.arguments import Commands, add_json
from . import on_demand


def register(commands: Commands) -> None:
    verify = commands.add_parser(
        "verify",
        help="check the logs of a stopped cluster, and show how to repair them",
        examples="""
            barnabas verify barnabas-data             a whole cluster; also compares the replicas
            barnabas verify barnabas-data/node-2      one node
            barnabas verify barnabas-data --set-aside
        """,
    )
    verify.add_argument("data", metavar="DATA", help="a cluster's data directory, or one node's")
    verify.add_argument(
        "--set-aside",
        action="store_true",
        help="rename damaged logs that are intact on another node; the next start copies them again",
    )
    add_json(verify)
    verify.set_defaults(run=on_demand("verify", "run_verify"))
