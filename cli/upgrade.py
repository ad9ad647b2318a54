"""`cluster upgrade`: raise the cluster level after all nodes have got a new release."""

import argparse

from ..actors.levels import FIRST_RELEASE, HIGHEST_LEVEL
from .common.arguments import admin_of


def run_upgrade(arguments: argparse.Namespace) -> int:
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
