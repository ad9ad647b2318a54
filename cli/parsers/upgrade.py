"""The options of `cluster upgrade`."""

from ..common.arguments import Commands, add_cluster
from . import on_demand


def register(verbs: Commands) -> None:
    upgrade = verbs.add_parser(
        "upgrade",
        help="raise the cluster level; earlier releases cannot return afterwards",
        examples="""
            barnabas cluster upgrade --dry-run   check that all nodes run and know the newest level
            barnabas cluster upgrade
        """,
        notes="Run it when every node has the new release. Until then the earlier release can return.",
    )
    upgrade.add_argument("--level", type=int, metavar="N", help="the new level (default: the newest of this release)")
    upgrade.add_argument("--dry-run", action="store_true", help="only check, and say what cannot be undone")
    add_cluster(upgrade)
    upgrade.set_defaults(run=on_demand("upgrade", "run_upgrade"))
