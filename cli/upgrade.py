"""`cluster upgrade`: raise the cluster level after all nodes have got a new release."""

import argparse

from .common.arguments import Commands, add_cluster, admin_of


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
    upgrade.set_defaults(run=run_upgrade)


def run_upgrade(arguments: argparse.Namespace) -> int:
    from ..actors.levels import FIRST_RELEASE, HIGHEST_LEVEL

    level = HIGHEST_LEVEL if arguments.level is None else arguments.level
    with admin_of(arguments) as admin:
        before = admin.describe_cluster().level
        if before == level or (before > level and arguments.level is None):
            print(f"the cluster has level {before} already")
            return 0
        admin.upgrade_cluster(level, validate_only=arguments.dry_run)
    release = FIRST_RELEASE.get(level, f"the first one with level {level}")
    print(f"the cluster {'can go' if arguments.dry_run else 'has gone'} from level {before} to level {level}")
    print(f"this cannot be undone: at level {level}, releases before {release} cannot join it or open its data")
    return 0
