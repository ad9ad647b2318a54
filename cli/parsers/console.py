"""The options of `console`."""

from ..common.arguments import Commands, add_cluster, whole
from ..common.registry_options import add_registry
from . import on_demand


def register(commands: Commands) -> None:
    console = commands.add_parser(
        "console",
        help="show the cluster, its records, groups and schemas in a browser",
        examples="""
            barnabas console                         prints a URL, and serves it until Ctrl-C
            barnabas console --write --port 8080
            barnabas console --access ann.access     shows what the ACLs allow to this user
        """,
        notes="It listens only on 127.0.0.1. The URL has a secret, which is new at each start.",
    )
    console.add_argument("--write", action="store_true", help="allow to send records, create topics and reset groups")
    console.add_argument("--port", type=whole, default=0, metavar="PORT", help="default: a free port")
    add_cluster(console)
    add_registry(console)
    console.set_defaults(run=on_demand("console", "run_console"))
