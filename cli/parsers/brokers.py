"""The options of `broker`."""

from ..common.arguments import Commands, add_cluster, add_data, add_json, seconds, whole
from ..common.configs import add_all, add_changes
from . import on_demand


def register(commands: Commands) -> None:
    verbs = commands.add_group("broker", help="list, add, decommission and configure brokers")

    listing = verbs.add_parser(
        "list",
        help="list brokers, their replicas and how many partitions they lead",
        examples="""
            barnabas broker list
            barnabas broker list --json
        """,
    )
    add_json(listing)
    listing.set_defaults(run=on_demand("brokers", "run_list"))

    add = verbs.add_parser(
        "add",
        help="add brokers to the cluster that runs from the data directory",
        examples="""
            barnabas broker add                       one more, on free ports of this machine
            barnabas broker add --rack r2
            barnabas broker add cluster.toml          the nodes of this file that are new
        """,
        notes="The new broker has no replicas until `barnabas reassign execute` moves some to it. On another machine, "
        "or in a container, format a node with `barnabas node CONFIG --id N --format --cluster-id ID`, and start it.",
    )
    add.add_argument("config", nargs="?", metavar="CONFIG", help="a cluster file with additional [[node]] tables")
    add.add_argument("--id", type=whole, metavar="N", help="id of the new broker (default: the next free one)")
    add.add_argument("--rack", metavar="RACK", help="rack of the new broker; replicas are spread over racks")
    add_data(add)
    add.set_defaults(run=on_demand("brokers", "run_add"))

    decommission = verbs.add_parser(
        "decommission",
        help="move all replicas of a broker to other brokers, before you remove it",
        examples="""
            barnabas broker decommission 1            and wait until it has no replicas
            barnabas broker decommission 1 --no-wait
            barnabas broker decommission 1 --cancel
        """,
        notes="You may interrupt this command: the controller continues. Afterwards remove the broker with "
        "`barnabas broker remove`.",
    )
    decommission.add_argument("broker", type=whole, metavar="N", help="id of the broker")
    decommission.add_argument(
        "--cancel", action="store_true", help="keep the broker; replicas that have moved do not return"
    )
    decommission.add_argument("--no-wait", action="store_true", help="return at once")
    decommission.set_defaults(run=on_demand("brokers", "run_decommission"))

    remove = verbs.add_parser(
        "remove",
        help="remove a broker that has no replicas from the cluster",
        examples="""
            barnabas broker remove 4
        """,
        notes="If the broker runs from the data directory, this command stops it first. Its files are kept.",
    )
    remove.add_argument("broker", type=whole, metavar="N", help="id of the broker")
    remove.set_defaults(run=on_demand("brokers", "run_remove"))

    configs = verbs.add_parser(
        "configs",
        help="show the configs of a broker, or of all brokers",
        examples="""
            barnabas broker configs                   the configs of all brokers
            barnabas broker configs 2 --all
        """,
    )
    configs.add_argument("broker", nargs="?", type=whole, metavar="N", help="id of the broker (default: all brokers)")
    add_all(configs)
    add_json(configs)
    configs.set_defaults(run=on_demand("brokers", "run_configs"))

    alter = verbs.add_parser(
        "alter",
        help="change configs of a broker, or of all brokers",
        examples="""
            barnabas broker alter --config log.retention.ms=86400000        for topics without a value of their own
            barnabas broker alter 2 --config follower.replication.throttled.rate=20000000
            barnabas broker alter --delete-config log.retention.ms
        """,
    )
    alter.add_argument("broker", nargs="?", type=whole, metavar="N", help="id of the broker (default: all brokers)")
    add_changes(alter)
    alter.set_defaults(run=on_demand("brokers", "run_alter"))

    for verb in (listing, decommission, remove, configs, alter):
        add_cluster(verb)
        verb.add_argument(
            "--timeout", type=seconds, default=30.0, metavar="SECONDS", help="of one request; default: 30"
        )
