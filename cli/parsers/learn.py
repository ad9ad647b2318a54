"""The options of `learn`."""

from ..common.arguments import Commands, add_json
from . import on_demand


def register(commands: Commands) -> None:
    learn = commands.add_parser(
        "learn",
        help="learn how a cluster works, in short lessons on a real one",
        examples="""
            barnabas learn               list the lessons
            barnabas learn failover      one of them
            barnabas learn all           one after the other, on one cluster
        """,
        notes="A lesson runs in a new cluster and deletes it afterwards. The exit code is 1 if a check fails.",
    )
    learn.add_argument("lesson", nargs="?", metavar="LESSON", help="name of a lesson, or all")
    add_json(learn)
    learn.set_defaults(run=on_demand("learn", "run_learn"))
