"""The options of `kill`, `restart` and `node`."""

import argparse
import signal

from ...cluster.config.shipped import CONFIGS
from ..common.arguments import Commands, add_data, whole
from ..common.log_format import add_log_format
from . import on_demand


def register(commands: Commands) -> None:
    kill = commands.add_parser(
        "kill",
        help="kill one node, or send it another signal",
        examples="""
            barnabas kill 2                  kill -9: the others continue without it
            barnabas kill 2 --signal STOP    pause it; --signal CONT continues it
            barnabas kill 2 --signal TERM    it hands over its partitions, and ends
            barnabas restart 2               start it again
        """,
    )
    kill.add_argument("node", type=whole, metavar="NODE", help="id of the node")
    kill.add_argument("--signal", type=named_signal, default=signal.SIGKILL, metavar="NAME", help="default: KILL")
    add_data(kill)
    kill.set_defaults(run=on_demand("nodes", "run_kill"))

    restart = commands.add_parser(
        "restart",
        help="restart one node, or start it if it does not run",
        examples="""
            barnabas restart 2
        """,
        notes="The node keeps its port and its data. A running node hands over its partitions first.",
    )
    restart.add_argument("node", type=whole, metavar="NODE", help="id of the node")
    add_data(restart)
    restart.set_defaults(run=on_demand("nodes", "run_restart"))

    node = commands.add_parser(
        "node",
        help="run one node in the foreground (systemd, containers, other machines)",
        description="Run one node in the foreground. Its data directory must have been formatted, by `barnabas up` or, "
        "once, with --format, which ends when it is done.",
        examples="""
            barnabas node cluster.toml --id 1 --format --cluster-id new    once, on the first machine: prints the id
            barnabas node cluster.toml --id 2 --format --cluster-id 1gyIBP17QhqQijxZNMlgGg    once, on each other one
            barnabas node cluster.toml --id 2                              each time
        """,
        notes=f"A unit for systemd and a Containerfile are in this folder:\n  {CONFIGS / 'examples'}",
    )
    node.add_argument("config", metavar="CONFIG", help="the cluster file, the same on every machine")
    node.add_argument("--id", type=whole, required=True, metavar="N", help="id of the node in the cluster file")
    node.add_argument("--data", metavar="DIR", help="data directory (default: as in the cluster file)")
    node.add_argument("--format", action="store_true", help="create the node's data directory, and end")
    node.add_argument("--cluster-id", metavar="ID", help="with --format: the same id for all nodes; `new` creates one")
    node.add_argument("--join", action="store_true", help="with --format: the cluster has run before")
    node.add_argument(
        "--make-secrets",
        action="store_true",
        help="create DATA/secrets, which all machines of a secure cluster copy, and end",
    )
    node.add_argument("--no-secure", action="store_true", help="open a cluster that was secure to everybody")
    add_log_format(node)
    node.set_defaults(run=on_demand("nodes", "run_node"))


def named_signal(text: str) -> signal.Signals:
    """Parse the name of a signal: KILL, kill or SIGKILL."""
    name = text.upper()
    try:
        return signal.Signals[name if name.startswith("SIG") else f"SIG{name}"]
    except KeyError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a signal, expected a name such as KILL, TERM, STOP or CONT"
        ) from None
