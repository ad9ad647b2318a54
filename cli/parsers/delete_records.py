"""The options of `delete-records`."""

from ..common.arguments import Commands, add_cluster, add_json, seconds
from . import on_demand


def register(commands: Commands) -> None:
    command = commands.add_parser(
        "delete-records",
        help="delete the oldest records of a topic, up to an offset",
        examples="""
            barnabas delete-records orders 0:1000          all records of partition 0 below offset 1000
            barnabas delete-records orders 0:end 1:end     all records that partitions 0 and 1 have now
        """,
    )
    command.add_argument("topic", metavar="TOPIC", help="name of the topic")
    command.add_argument(
        "places", nargs="+", metavar="PARTITION:OFFSET", help="delete records below OFFSET; `end` (or -1) deletes all"
    )
    add_json(command)
    add_cluster(command)
    command.add_argument("--timeout", type=seconds, default=15.0, metavar="SECONDS", help="default: 15")
    command.set_defaults(run=on_demand("delete_records", "run_delete_records"))
