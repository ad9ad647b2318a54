"""The options of `up`, `down`, `ps` and `cluster`."""

from ...cluster.config.shipped import CONFIGS
from ..common.arguments import DATA, Commands, add_cluster, add_data, add_json
from ..common.cluster_options import add_cluster_options
from . import on_demand, upgrade


def register(commands: Commands) -> None:
    up = commands.add_parser(
        "up",
        help="start a cluster (default: three brokers that are controllers too)",
        examples="""
            barnabas up                            three brokers in ./barnabas-data; Ctrl-C stops them
            barnabas up --detach                   the same in the background
            barnabas up --kafka 9092 --brokers 1   one broker, for Kafka clients at 127.0.0.1:9092
            barnabas up --topic orders:6           with a topic of six partitions
            barnabas up --secure                   with encryption, logins and ACLs
            barnabas up --registry-port 8081       with a schema registry at http://127.0.0.1:8081
            barnabas up five-brokers --chaos       a cluster file that comes with Barnabas, with all faults allowed
            barnabas up --example > cluster.toml   a cluster file to begin with
            barnabas up cluster.toml --data /tmp/test
        """,
        notes="Without CONFIG a cluster is started again with the configuration that is stored in its data directory,\n"
        "which includes --brokers, --kafka, --registry, --metrics, --secure and --chaos of earlier starts.\n"
        f"\nThe cluster files that come with Barnabas are in this folder:\n  {CONFIGS}",
    )
    up.add_argument(
        "config", nargs="?", metavar="CONFIG", help="a cluster file, or the name of one that comes with Barnabas"
    )
    up.add_argument("--detach", "-d", action="store_true", help="return when the cluster is ready, and keep it running")
    up.add_argument("--data", metavar="DIR", help=f"where the cluster keeps its data (default: {DATA})")
    add_cluster_options(up)
    up.add_argument("--example", action="store_true", help="print a cluster file that explains every option, and end")
    up.set_defaults(run=on_demand("clusters", "run_up"))

    down = commands.add_parser(
        "down",
        help="stop the cluster",
        examples="""
            barnabas down
            barnabas down --data /tmp/test
        """,
    )
    add_data(down)
    down.set_defaults(run=on_demand("clusters", "run_down"))

    ps = commands.add_parser(
        "ps",
        help="list the processes of the cluster",
        examples="""
            barnabas ps
            barnabas ps --json
        """,
    )
    add_data(ps)
    add_json(ps)
    ps.set_defaults(run=on_demand("clusters", "run_ps"))

    verbs = commands.add_group("cluster", help="describe or upgrade the cluster")
    describe = verbs.add_parser(
        "describe",
        help="show the brokers, the active controller and the number of topics",
        examples="""
            barnabas cluster describe
            barnabas cluster describe --bootstrap 127.0.0.1:23741 --json
        """,
        notes="The exit code is 1 if the cluster has no majority of its controllers.",
    )
    add_cluster(describe)
    add_json(describe)
    describe.set_defaults(run=on_demand("clusters", "run_describe"))
    upgrade.register(verbs)
